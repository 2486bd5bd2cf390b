/** The state of one replica in the model of instants.ts: newest versions (heads), history and closed timestamps. */

export type InstantsMistake =
  | 'an answer raises no watermark'
  | 'an answer does not wait for what is undecided'
  | 'a single replica is asked'
  | 'closed timestamps are forgotten in a restart'
  | 'a closed timestamp does not raise the clock'
  | 'answers of an earlier incarnation count'
  | 'answers of an earlier view count'
  | 'a confirmation raises no watermark'
  | 'a late version is dropped'
  | 'old versions go while they are readable'
  | 'a commit that repair delivered first is no change'
  | 'the newest does not wait for locks'
  | 'the newest is what the requester proposes'
  | 'the newest may be unreadable'
  | 'answers for different instants are merged'
  | 'a range is not locked'
  | 'the check of a range passes over write locks'
  | 'a range is checked against changes that are gone'
  | 'a vote on a range may be below its instant'
  | 'a committed range raises no watermark'
  | 'instants before a collection stay readable'
  | 'a late version is kept though it was collected'
  | 'a replaced version has no end'
  | 'history is trusted after a loss'
  | 'a new replica receives no history'
  | 'a remaining replica receives no history'
  | 'a sync source sends its history without its head'
  | 'a sync source omits the version at the oldest instant'
  | 'a sync source sends no tombstone for what it collected'
  | 'a transferred head is no change'
  | 'the oldest instant of a sync source is ignored';

export const keys = [0, 1] as const;

export interface Row {
  readonly key: number;
  readonly version: number;
  readonly isTombstone: boolean;
}

interface Replaced extends Row {
  readonly until: number;
}

export const newestOf = (rows: readonly Row[]): Row | undefined =>
  rows.toSorted((a, b) => a.version - b.version).at(-1);

export class Replica {
  heads: (Row | undefined)[] = [];
  replaced: Replaced[] = [];
  /** Changes from commits that it applied itself or received in a history transfer, but not from repair. */
  changes: Row[] = [];
  readableFrom = 0;
  collected = 0;
  clock = 0;
  watermark = 0;
  isInSync = true;
  /** Its version of each key up to the cutoff of a tombstone collection. */
  digest: { readonly cut: number; readonly versions: number[] } | null = null;
  /** The watermark that survives a restart. */
  #durableWatermark = 0;
  readonly #mistake: InstantsMistake | undefined;

  constructor(mistake: InstantsMistake | undefined) {
    this.#mistake = mistake;
  }

  observe(timestamp: number): void {
    this.clock = Math.max(this.clock, timestamp);
  }

  /** Closes the timestamp for a reader. The clock ceiling makes this durable. */
  bar(at: number): void {
    this.watermark = Math.max(this.watermark, at);
    if (this.#mistake !== 'a closed timestamp does not raise the clock') this.observe(at);
    if (this.#mistake !== 'closed timestamps are forgotten in a restart')
      this.#durableWatermark = Math.max(this.#durableWatermark, at);
  }

  /** For an outcome, a collection or a resync. */
  raiseWatermark(at: number): void {
    this.watermark = Math.max(this.watermark, at);
    this.#durableWatermark = Math.max(this.#durableWatermark, at);
    this.observe(at);
  }

  restart(): void {
    this.watermark = this.#durableWatermark;
    this.clock = Math.max(this.watermark, this.readableFrom, ...keys.map((key) => this.versionOf(key)));
    this.digest = null;
  }

  versionOf(key: number): number {
    return this.heads[key]?.version ?? this.collected;
  }

  apply(row: Row): void {
    const until = this.versionOf(row.key);
    if (row.version === until && this.#mistake === 'a commit that repair delivered first is no change') return;
    if (row.version <= this.collected && this.#mistake !== 'a late version is kept though it was collected') return;
    if (row.version < until && this.#mistake === 'a late version is dropped') return;
    if (row.version < until) this.replaced.push({ ...row, until });
    this.#install(row);
    this.changes.push(row);
  }

  #install(row: Row): void {
    if (row.version <= this.versionOf(row.key)) return;
    const head = this.heads[row.key];
    if (head !== undefined) this.replaced.push({ ...head, until: row.version });
    this.heads[row.key] = row;
    this.observe(row.version);
    if (this.digest !== null && row.version <= this.digest.cut) this.digest.versions[row.key] = row.version;
  }

  exchange(peer: Replica): void {
    for (const key of keys) {
      const head = peer.heads[key];
      if (head !== undefined) this.#install(head);
      else if (this.versionOf(key) <= peer.collected) this.heads[key] = undefined;
    }
    this.collect(peer.collected);
  }

  collect(cut: number): void {
    if (cut <= this.collected) return;
    this.collected = cut;
    this.observe(cut);
    this.heads = this.heads.map((head) => (head?.isTombstone === true && head.version <= cut ? undefined : head));
    if (this.#mistake !== 'instants before a collection stay readable')
      this.readableFrom = Math.max(this.readableFrom, cut);
  }

  /** Drops old versions, because the window has passed or the history is out of space. */
  forget(upTo: number): void {
    this.replaced = this.replaced.filter(({ until }) => until > upTo);
    if (this.#mistake === 'old versions go while they are readable') return;
    this.changes = this.changes.filter(({ version }) => version > upTo);
    this.readableFrom = Math.max(this.readableFrom, upTo);
  }

  /** The versions of a key that may have been its newest at this instant or later. */
  #versionsFrom(key: number, at: number): Row[] {
    const isEndless = this.#mistake === 'a replaced version has no end';
    const head = this.heads[key];
    return [
      ...this.replaced.filter((row) => row.key === key && (isEndless || row.until > at)),
      ...(head === undefined ? [] : [head]),
    ];
  }

  rowAt(key: number, at: number): Row | undefined {
    return newestOf(this.#versionsFrom(key, at).filter(({ version }) => version <= at));
  }

  /**
   * As a sync source, returns the versions below the requester's head, newest first, down to the one visible at `from`.
   */
  #recall({ key, version: below }: Row, from: number): Row[] {
    const isHeadless = this.#mistake === 'a sync source sends its history without its head';
    const later = this.#versionsFrom(key, from)
      .filter((row) => row.version > from && row.version < below && !(isHeadless && row === this.heads[key]))
      .sort((a, b) => b.version - a.version);
    const oldest = this.rowAt(key, from);
    if (oldest !== undefined && this.#mistake === 'a sync source omits the version at the oldest instant') return later;
    if (oldest !== undefined) return [...later, oldest];
    // The requester may hold a version older than a tombstone that every replica has collected.
    const tombstone = { key, version: this.collected, isTombstone: true };
    return this.#mistake === 'a sync source sends no tombstone for what it collected' ? later : [...later, tombstone];
  }

  /** Transfers a key's history from the sync source, after an exchange with it. */
  takeOver(source: Replica, key: number): void {
    const from = Math.max(this.readableFrom, source.readableFrom);
    if (this.#mistake !== 'the oldest instant of a sync source is ignored') this.readableFrom = from;
    const head = this.heads[key];
    if (head === undefined || head.version <= from) return;
    if (this.#mistake !== 'a transferred head is no change') this.changes.push(head);
    let until = head.version;
    for (const row of source.#recall(head, from)) {
      this.replaced.push({ ...row, until });
      if (row.version > from) this.changes.push(row);
      until = row.version;
    }
  }
}
