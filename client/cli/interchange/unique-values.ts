/** Finds the unique values that two rows would have after an import or a restore, in bounded memory. */
import type { RawCluster } from '../../backup/cluster.ts';
import { DiskFolder } from '../../backup/disk-folder.ts';
import type { Folder } from '../../backup/folder.ts';
import { isSameValue, join, type Pair, type Row } from '../../backup/rows.ts';
import { Sorter } from '../../backup/restore/sorter.ts';
import { isIndexKey, spaceIdOf } from '../../formats/space-record.ts';
import { indexNameOf } from '../../formats/tenant-keys.ts';
import type { Database } from '../../index.ts';
import { rowKeyIn, type Index } from '../../keys/indexes.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import { spaceOf } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { knownEntriesOf, uniqueViolation, type Entries } from '../../layers/indexes/entries.ts';
import { firstTaken } from '../../layers/tenants/taken-values.ts';
import { makeScratch } from '../backup/files.ts';
import type { DefinedRows } from './defined-rows.ts';

/** A row that needs an entry of a unique index. */
export interface Claim {
  readonly entry: EncodedKey;
  readonly index: Index;
  readonly row: EncodedKey;
  /** Of the row in its source. For a file, that is the line. */
  readonly version: number;
}

export interface Source {
  nameOf(claim: Claim): string;
  refusal(claim: Claim, problem: string): Error;
  readonly scratch?: (() => Folder) | undefined;
}

export class UniqueValues {
  /** After `check`: a row takes a value that another row has to give up first. */
  hasHandovers = false;
  readonly #rows: DefinedRows;
  readonly #source: Source;
  /** By index entry: the version and the key of the row that takes it. */
  readonly #taken: Sorter;
  /** The entries of the rows that are overwritten or deleted. */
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
    await this.#taken.add(pairs.flatMap(([wanted]) => this.#claimsOf(wanted)));
    await this.#released.add(pairs.flatMap(([, found]) => this.#claimsOf(found)));
  }

  async check(db: Database, cluster: RawCluster): Promise<void> {
    for await (const pairs of join(this.#taken.sorted(), this.#released.sorted())) {
      const [global, others]: [Claim[], Row[]] = [[], []];
      for (const [taken, released] of pairs) {
        this.hasHandovers ||= taken !== undefined && released !== undefined && !isSameValue(taken, released);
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

  #claimsOf(row: Row | undefined): Row[] {
    if (row === undefined) return [];
    return [...this.#entriesOf(row.key, row.value)]
      .filter(([, { index }]) => index.isUnique)
      .map(([key]) => ({ key, version: row.version, value: Buffer.from(row.key, 'latin1') }));
  }

  readonly #decode = ({ key: entry, version, value }: Row): Claim => {
    const row = Buffer.from(value as Uint8Array).toString('latin1');
    const index = spaceOf(this.#rows.keyOf(row))?.indexes.find(({ name }) => spaceIdOf(name) === indexNameOf(entry));
    return { entry, index: index as Index, row, version };
  };

  #entriesOf(row: EncodedKey, value: Row['value']): Entries {
    const space = spaceOf(this.#rows.keyOf(row));
    return space?.indexes.some(({ isUnique }) => isUnique) === true ? knownEntriesOf(space, row, value) : new Map();
  }
}
