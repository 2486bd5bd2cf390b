/** Finds the unique values that two rows would have after an import or a restore, in bounded memory. */
import type { RawCluster } from '../../backup/cluster.ts';
import { DiskFolder } from '../../backup/disk-folder.ts';
import type { Folder } from '../../backup/folder.ts';
import { join, keyOf, type Pair, type Row } from '../../backup/rows.ts';
import { Sorter } from '../../backup/restore/sorter.ts';
import { isIndexKey, spaceIdOf } from '../../formats/space-record.ts';
import { indexNameOf } from '../../formats/tenant-keys.ts';
import type { Database } from '../../index.ts';
import { rowKeyIn, type Index } from '../../keys/indexes.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import { spaceOf } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { knownEntriesOf, uniqueViolation, type Entries } from '../../data/indexes/entries.ts';
import { firstTaken } from '../../data/indexes/taken-values.ts';
import { makeScratch } from '../backup/files.ts';
import type { DefinedRows } from './defined-rows.ts';
import { WriteDependencies, type RowWrite } from './write-dependencies.ts';

/** A row that needs an entry of a unique index. */
export interface Claim extends RowWrite {
  readonly entry: EncodedKey;
  readonly index: Index;
  /** Of the row in its source. For a file, that is the line. */
  readonly version: number;
}

export interface Source {
  nameOf(claim: Claim): string;
  refusal(claim: Claim, problem: string, advice?: string): Error;
  readonly scratch?: (() => Folder) | undefined;
}

/** For the version of a key that is read, an expiry, and the lengths. */
const keyOverheadBytes = 32;

export class UniqueValues {
  /** After `check`: a row takes the value of one that is deleted, so the deletions must come first. */
  needsDeletions = false;
  readonly #rows: DefinedRows;
  readonly #source: Source;
  /** By index entry: the version, the cost and the key of the row that takes it. */
  readonly #taken: Sorter;
  /** The entries of the rows that are overwritten, or deleted with a cost of 0. */
  readonly #released: Sorter;

  constructor(rows: DefinedRows, source: Source) {
    this.#rows = rows;
    this.#source = source;
    const { scratch = (): Folder => new DiskFolder(makeScratch('dtp-import-'), false) } = source;
    this.#released = new Sorter(scratch, (earlier) => earlier);
    this.#taken = new Sorter(scratch, (a, b) => {
      const [earlier, later] = (a.version < b.version ? [a, b] : [b, a]).map(this.#decode) as [Claim, Claim];
      throw source.refusal(
        later,
        `${source.nameOf(earlier)} has the same value in the unique index ${later.index.name}`,
      );
    });
  }

  /** `pairs` are the rows that will be written, each with the row that it replaces. */
  async add(pairs: readonly Pair[]): Promise<void> {
    const claims = pairs.map((pair) => this.#claimsOf(pair));
    await this.#taken.add(claims.flatMap(({ taken }) => taken));
    await this.#released.add(claims.flatMap(({ released }) => released));
  }

  /** Also postpones the writes that need a value of another row, or refuses them if no order of transactions can succeed. */
  async check(db: Database, cluster: RawCluster): Promise<void> {
    const dependencies = new WriteDependencies<Claim>((claim, problem) =>
      this.#source.refusal(
        claim,
        problem,
        'Delete the rows that are to be overwritten in that space, and run the command again.',
      ),
    );
    for await (const pairs of join(this.#taken.sorted(), this.#released.sorted())) {
      const global: Claim[] = [];
      const others: Row[] = [];
      for (const [taken, released] of pairs) {
        if (taken !== undefined && released !== undefined) this.#addDependency(dependencies, taken, released);
        if (taken === undefined || released !== undefined) continue;
        const claim = this.#decode(taken);
        if (claim.index.isGlobal && isIndexKey(claim.entry)) global.push(claim);
        else others.push(taken);
      }
      const found = await firstTaken(db, global);
      if (found !== undefined) this.#refuse(found.claim, found.error);
      for await (const entries of cluster.lookUp([others]))
        for (const [taken, stored] of entries)
          if (stored !== undefined) await this.#checkHolder(cluster, this.#decode(taken as Row), stored);
    }
    this.#rows.postpone(dependencies.groups());
  }

  #addDependency(dependencies: WriteDependencies<Claim>, taken: Row, released: Row): void {
    const dependency = writeIn(released);
    if (dependency.keyCount === 0) this.needsDeletions = true;
    else if (dependency.row !== writeIn(taken).row) dependencies.add(this.#decode(taken), dependency.row);
  }

  async #checkHolder(cluster: RawCluster, claim: Claim, stored: Row): Promise<void> {
    const holder = rowKeyIn(claim.index, claim.entry, decodeOf([], stored.value));
    if (holder === null || holder === claim.row) return;
    // The entry alone is no proof, because its row may have been changed without the definition.
    for await (const [found] of cluster.lookUp([[{ key: holder, version: 0, value: null }]])) {
      const entry = this.#entriesOf(holder, found?.[1]?.value ?? null).get(claim.entry);
      if (entry !== undefined) this.#refuse(claim, uniqueViolation(entry, claim.row, holder));
    }
  }

  #refuse(claim: Claim, { message }: Error): never {
    throw this.#source.refusal(claim, message.replace(/\.$/, ''));
  }

  #claimsOf(pair: Pair): { taken: Row[]; released: Row[] } {
    const row = keyOf(pair);
    const [wanted, found] = pair;
    const after = this.#entriesOf(row, wanted?.value ?? null);
    const before = this.#entriesOf(row, found?.value ?? null);
    const keys = wanted === undefined ? [] : [...new Set([row, ...after.keys(), ...before.keys()])];
    // A key may be both read and written, and the value of an entry is the key of its row.
    const bytes = keys.reduce(
      (sum, { length }) => sum + 2 * length + row.length + keyOverheadBytes,
      wanted?.value?.length ?? 0,
    );
    const value = Buffer.from(`${keys.length} ${bytes} ${row}`, 'latin1');
    const claims = (entries: Entries, version = 0): Row[] =>
      [...entries].filter(([, { isUnique }]) => isUnique === true).map(([key]) => ({ key, version, value }));
    return { taken: claims(after, wanted?.version), released: claims(before, found?.version) };
  }

  readonly #decode = (claim: Row): Claim => {
    const { key: entry, version } = claim;
    const { row, keyCount, bytes } = writeIn(claim);
    const index = spaceOf(this.#rows.keyOf(row))?.indexes.find(({ name }) => spaceIdOf(name) === indexNameOf(entry));
    return { entry, index: index as Index, row, keyCount, bytes, version };
  };

  #entriesOf(row: EncodedKey, value: Row['value']): Entries {
    const space = spaceOf(this.#rows.keyOf(row));
    return space?.indexes.some(({ isUnique }) => isUnique) === true ? knownEntriesOf(space, row, value) : new Map();
  }
}

function writeIn({ value }: Row): RowWrite {
  const [keyCount, bytes, ...row] = Buffer.from(value as Uint8Array)
    .toString('latin1')
    .split(' ');
  return { keyCount: Number(keyCount), bytes: Number(bytes), row: row.join(' ') };
}
