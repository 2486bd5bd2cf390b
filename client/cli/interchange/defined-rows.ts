/** Encoded rows of a file or a backup, converted and written through the application's spaces. */
import { isDeepStrictEqual } from 'node:util';
import type { RawCluster } from '../../backup/cluster.ts';
import { isSameValue, keyOf, type Pair, type Row } from '../../backup/rows.ts';
import { writeAsTheyAre } from '../../backup/writer.ts';
import { claimsOf } from '../../data/spaces/claims.ts';
import { noFields } from '../../formats/declared-fields.ts';
import { spaceNameOfId } from '../../formats/space-record.ts';
import { spaceIdOfIndex } from '../../formats/tenant-keys.ts';
import { DtpError, type Database, type Key } from '../../index.ts';
import { decodeKey, type EncodedKey } from '../../keys/keys.ts';
import { spaceOf } from '../../keys/space.ts';
import { decodeOf, strippedFieldsOf } from '../../keys/stored.ts';
import { untilDeadline } from '../../data/calls/write-order.ts';
import type { Definitions } from '../../definitions.ts';
import { inHalves, inSlices } from '../../ranges/steps.ts';
import type { Put } from '../../transaction/batch-call.ts';
import { isTupleKey } from '../../wire/placement/tuple-keys.ts';
import { dueMsOf } from '../../wire/values/expiry.ts';
import { schemaVersionOf } from '../../wire/values/schema-version.ts';
import { InputError } from '../exit-codes.ts';
import { DeletedFunctions, inCurrentVersion } from './conversion.ts';

/** A few rows with many entries must not slow down all others. */
const stepRowsMin = 100;

export class DefinedRows {
  readonly definitions: Definitions;
  readonly deletedFunctions: DeletedFunctions;
  readonly #db: Database;
  readonly #cluster: RawCluster;
  /** The rows that `finish` writes, each with its write once a batch has brought it. */
  #postponed = new Map<EncodedKey, Put | undefined>();
  #groups: readonly (readonly EncodedKey[])[] = [];
  /** Index entries count for the limits of a transaction, and a step that exceeds them wastes its reads. */
  #stepRows = Infinity;

  constructor(db: Database, cluster: RawCluster, definitions: Definitions) {
    this.#cluster = cluster;
    this.#db = db;
    this.definitions = definitions;
    this.deletedFunctions = new DeletedFunctions(db);
  }

  /** A key outside the exported spaces stays plain. */
  keyOf(encoded: EncodedKey): Key {
    const key = decodeKey(encoded);
    return this.definitions.typed(key) ?? key;
  }

  /** Whether the key belongs to an index of an exported space. The writes of its rows keep such keys up to date. */
  maintains(key: EncodedKey): boolean {
    const id = spaceIdOfIndex(key);
    return id !== undefined && this.definitions.spaces.has(spaceNameOfId(id));
  }

  async *allAligned(batches: AsyncIterable<readonly Pair[]>): AsyncGenerator<Pair[]> {
    for await (const pairs of batches) {
      // A key that is not a tuple cannot be decoded, and is left out later.
      const changed = pairs.filter((pair) => isTupleKey(keyOf(pair)) && !isUnchanged(pair));
      await this.definitions.addTables(
        this.#db,
        changed.map((pair) => decodeKey(keyOf(pair))),
      );
      for (const [wanted] of changed)
        if (wanted) await this.deletedFunctions.refuse(this.keyOf(wanted.key), schemaVersionOf(wanted.value).version);
      yield pairs.map((pair) => this.#aligned(pair));
    }
  }

  /** The row as `writeBatch` would store it. */
  converted(row: Row): Row {
    const key = this.keyOf(row.key);
    return spaceOf(key) === undefined || row.value === null ? row : { ...row, value: inCurrentVersion(key, row.value) };
  }

  /** Takes a stored row as the wanted one if the application reads both alike, as it does before a migration has rewritten the row. */
  #aligned(pair: Pair): Pair {
    const [wanted, found] = pair;
    if (wanted === undefined || found === undefined || isSameValue(wanted, found)) return pair;
    const key = this.keyOf(wanted.key);
    const read = ({ value, version }: Row): unknown[] => [decodeOf(key, value), dueMsOf(value, version)];
    try {
      return spaceOf(key) !== undefined && isDeepStrictEqual(read(wanted), read(found)) ? [found, found] : pair;
    } catch (error) {
      // A stored value that does not fit may still be overwritten.
      if (error instanceof DtpError) return pair;
      throw error;
    }
  }

  /** Leaves these rows to `finish`, which writes the groups in order, and each of them atomically. */
  postpone(groups: readonly (readonly EncodedKey[])[]): void {
    this.#groups = groups;
    this.#postponed = new Map(groups.flat().map((key) => [key, undefined]));
  }

  /** Resolves to the number of rows that another client has changed first. Call `finish` after the last batch. */
  readonly writeBatch = async (puts: readonly Put[]): Promise<number> => {
    const defined: Put[] = [];
    const others: Put[] = [];
    for (const put of puts) {
      const key = this.keyOf(put.key);
      if (spaceOf(key) === undefined) others.push(put);
      else defined.push({ ...put, value: put.value && inCurrentVersion(key, put.value) });
    }
    for (const put of defined) if (this.#postponed.has(put.key)) this.#postponed.set(put.key, put);
    const due = defined.filter(({ key }) => !this.#postponed.has(key));
    let overtaken = others.length === 0 ? 0 : await writeAsTheyAre(this.#cluster, others);
    const step = async (some: readonly Put[]): Promise<void> => {
      try {
        overtaken += await this.#commit(some);
      } catch (error) {
        if (error instanceof DtpError && error.code === 'transaction-too-large')
          this.#stepRows = Math.min(this.#stepRows, Math.ceil(some.length / 2));
        stopped(error);
      }
    };
    for (const some of inSlices(due, Math.max(stepRowsMin, this.#stepRows)))
      await inHalves(some, step, ['transaction-too-large']);
    return overtaken;
  };

  /** Writes the postponed rows, and resolves like `writeBatch`. */
  async finish(): Promise<number> {
    let overtaken = 0;
    const step = async (groups: readonly (readonly EncodedKey[])[]): Promise<void> => {
      overtaken += await this.#commit(groups.flat().flatMap((key) => this.#postponed.get(key) ?? [])).catch(stopped);
    };
    for (const some of inSlices(this.#groups, stepRowsMin)) await inHalves(some, step, ['transaction-too-large']);
    return overtaken;
  }

  #commit(puts: readonly Put[]): Promise<number> {
    return this.#db.transaction(async (tx) => {
      const written = await Promise.all(
        puts.map(async ({ key: encoded, value, seen }) => {
          const key = this.keyOf(encoded);
          const found = await tx.committedValue(key);
          if ((found.value === null ? 0 : found.version) !== seen) return false;
          if (value === null) tx.delete(key);
          else tx.writeValue(key, value);
          // The row keeps fields that its schema does not declare, as if it were written without one.
          const space = spaceOf(key);
          if (value !== null && space?.versioning !== undefined && strippedFieldsOf(key, value).length > 0)
            claimsOf(tx.footprint).addFields(space.name, noFields);
          return true;
        }),
      );
      return written.filter((isWritten) => !isWritten).length;
    }, untilDeadline({}));
  }
}

function isUnchanged([wanted, found]: Pair): boolean {
  return wanted !== undefined && found !== undefined && isSameValue(wanted, found);
}

function stopped(error: unknown): never {
  if (!(error instanceof DtpError) || error.code !== 'unique-violation') throw error;
  const advice = 'Other keys may have been written. Correct one of the two rows, and run the command again.';
  throw new InputError(`${error.message} ${advice}`, 'unknown');
}
