/** `dtp import --definitions`: checks the records against schemas and indexes before the first key is written. */
import type { RawCluster } from '../../backup/cluster.ts';
import { DiskFolder } from '../../backup/disk-folder.ts';
import { join, type Pair, type Row } from '../../backup/rows.ts';
import { Sorter } from '../../backup/sorter.ts';
import { DtpError, type Key } from '../../index.ts';
import { droppedFields, pathText } from '../../keys/field-paths.ts';
import { rowKeyIn } from '../../keys/indexes.ts';
import { decodeKey, encodeKey, type EncodedKey } from '../../keys/keys.ts';
import { schemaVersionFor, spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { convertedOf, decodeOf, encodeFor } from '../../keys/stored.ts';
import type { Definitions } from '../../layers/definitions.ts';
import { knownEntriesOf, storedEntriesOf, uniqueViolation, type Entries } from '../../layers/indexes/entries.ts';
import { makeScratch } from '../backup/files.ts';
import { formatKey } from '../data/keys.ts';
import { withDateAdvice } from '../data/typed-values.ts';
import { notDefined } from '../definitions.ts';
import { InputError } from '../exit-codes.ts';
import type { DefinedRows } from './defined-rows.ts';
import { encodeAsItIs, InvalidRecord, type Entry } from './entry.ts';

export interface VersionOptions {
  /** The schema version of the records that state none. */
  readonly schemaVersion?: number | undefined;
  /** Given for a file of another program, whose records are taken to have the current version. */
  readonly key?: readonly string[] | undefined;
}

/** Encodes each record as the application would store it. */
export class RecordEncoder {
  /** By space: the record with the lowest schema version. */
  readonly oldest = new Map<string, { readonly key: Key; readonly version: number }>();
  readonly #definitions: Definitions;
  readonly #options: VersionOptions;
  #definedKeys = 0;
  #firstOther: Key | undefined;
  #dropped: string | undefined;

  constructor(definitions: Definitions, options: VersionOptions) {
    this.#definitions = definitions;
    this.#options = options;
  }

  readonly encode = (entry: Entry): Uint8Array => {
    const key = this.#definitions.typed(entry.key);
    if (key === undefined) {
      this.#firstOther ??= entry.key;
      return encodeAsItIs(entry);
    }
    this.#definedKeys++;
    try {
      const value = this.#encode(key, entry);
      storedEntriesOf(spaceOf(key) as SpaceDefinition, encodeKey(key), value);
      return value;
    } catch (error) {
      if (!(error instanceof DtpError)) throw error;
      const [field] = (error.details['path'] ?? []) as unknown[];
      throw new InvalidRecord((withDateAdvice(error, entry.value) as Error).message, field);
    }
  };

  /** Call it after the last record. */
  warnings(): string[] {
    const other = this.#firstOther && `the key ${formatKey(this.#firstOther)}`;
    if (other && this.#definedKeys === 0) throw notDefined(other, this.#definitions);
    return [
      ...(other ? [`--definitions exports no space for ${other}. Such keys are imported without checks.`] : []),
      ...(this.#dropped === undefined ? [] : [this.#dropped]),
    ];
  }

  #encode(key: Key, entry: Entry): Uint8Array {
    const schemaVersion = entry.schemaVersion ?? this.#options.schemaVersion;
    const current = schemaVersionFor(spaceOf(key));
    if (schemaVersion === undefined && this.#options.key === undefined && current.oldestReader > 1)
      throw new InvalidRecord(
        'the record states no schema version, and its space has migration functions. Add --schema-version 1 for a file from ' +
          `dtp export, or --schema-version ${current.version} if such records have the current form`,
      );
    if ((schemaVersion ?? 1) > current.version)
      throw new InvalidRecord(
        `the record has schema version ${schemaVersion}, but --definitions has only ${current.version}`,
      );
    const { name } = spaceOf(key) as SpaceDefinition;
    const version = schemaVersion ?? (this.#options.key === undefined ? 1 : current.version);
    if (version < (this.oldest.get(name)?.version ?? Infinity)) this.oldest.set(name, { key, version });
    const value = encodeFor(
      key,
      schemaVersion === undefined ? entry.value : convertedOf(key, encodeAsItIs({ ...entry, schemaVersion })),
    );
    // A migration function removes fields on purpose.
    const isConverted = (schemaVersion ?? current.version) < current.oldestReader;
    const [field] = isConverted || this.#dropped ? [] : droppedFields(entry.value, decodeOf(key, value));
    if (field !== undefined)
      this.#dropped = `The schema drops the field ${JSON.stringify(pathText(field))} of ${formatKey(key)}, and perhaps others.`;
    return value;
  }
}

/** Finds the unique values that two rows would have after the import, in bounded memory. */
export class UniqueValues {
  readonly #rows: DefinedRows;
  readonly #file: string;
  /** By index entry: the line and the key of the record that takes it. */
  readonly #taken: Sorter;
  /** The entries of the rows that are overwritten. */
  readonly #released: Sorter;

  constructor(rows: DefinedRows, file: string) {
    this.#rows = rows;
    this.#file = file;
    const scratch = (): DiskFolder => new DiskFolder(makeScratch('dtp-import-'), false);
    this.#released = new Sorter(scratch, (earlier) => earlier);
    this.#taken = new Sorter(scratch, (a, b) => {
      const [earlier, later] = a.version < b.version ? [a, b] : [b, a];
      throw this.#error(later, `line ${earlier.version} has the same value in the unique index ${indexOf(later).name}`);
    });
  }

  /** `pairs` are the rows that will be written, each with the row that it replaces. */
  async add(pairs: readonly Pair[]): Promise<void> {
    await this.#taken.add(pairs.flatMap(([wanted]) => this.#claimsOf(wanted)));
    await this.#released.add(pairs.flatMap(([, found]) => this.#claimsOf(found)));
  }

  async check(cluster: RawCluster): Promise<void> {
    for await (const pairs of cluster.lookUp(this.#newClaims())) {
      for (const [claim, stored] of pairs as [Row, Row | undefined][]) {
        const row = Buffer.from(claim.value as Uint8Array).toString('latin1');
        const holder = stored && rowKeyIn(indexOf(claim), claim.key, decodeOf([], stored.value));
        if (!holder || holder === row) continue;
        // The entry alone is no proof, because its row may have been changed without the definition.
        for await (const [found] of cluster.lookUp([[{ key: holder, version: 0, value: null }]])) {
          const entry = this.#entriesOf(holder, found?.[1]?.value ?? null).get(claim.key);
          if (entry !== undefined)
            throw this.#error(claim, uniqueViolation(entry, row, holder).message.replace(/\.$/, ''));
        }
      }
    }
  }

  async *#newClaims(): AsyncGenerator<Row[]> {
    for await (const pairs of join(this.#taken.sorted(), this.#released.sorted()))
      yield pairs.flatMap(([taken, released]) => (released === undefined ? [taken as Row] : []));
  }

  #claimsOf(row: Row | undefined): Row[] {
    if (row === undefined) return [];
    return [...this.#entriesOf(row.key, row.value)]
      .filter(([, { index }]) => index.isUnique)
      .map(([key]) => ({ key, version: row.version, value: Buffer.from(row.key, 'latin1') }));
  }

  #entriesOf(row: EncodedKey, value: Row['value']): Entries {
    const space = spaceOf(this.#rows.keyOf(row));
    return space?.indexes.some(({ isUnique }) => isUnique) === true ? knownEntriesOf(space, row, value) : new Map();
  }

  #error({ version: line }: Row, problem: string): InputError {
    return new InputError(`${this.#file}, line ${line}: ${problem}; nothing was written.`, 'refused');
  }
}

function indexOf({ key }: Row): { space: string; name: string } {
  const [, , space, name] = decodeKey(key)[0] as [unknown, 'index', string, string];
  return { space, name };
}
