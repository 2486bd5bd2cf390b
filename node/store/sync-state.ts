/**
 * For which partitions this node may speak. Its copy is *in sync* while it has at least all that the node ever voted on or answered with
 * there. It is *out of sync* from the moment at which the node finds that some of that may be missing, until other replicas have told it
 * again. Until then the node takes in whatever it hears there, and says nothing: no OK vote, no version.
 *
 * Out of sync counts at once. It is on the disk together with whatever removes its cause from there, at the latest with the next
 * checkpoint: a node that crashes before finds the same damage again. In sync is on the disk with the checkpoint that writes the rows on
 * which it rests: those that were there when the checkpoint froze the overlay.
 */
import { invariant } from '../invariant.ts';
import type { Put, Table } from '../runtime/runtime.ts';
import { bookkeepingPut, bookkeepingValue, metaKey } from './rows.ts';
import type { LostRanges } from './segments/lost-ranges.ts';
import { replaceNode, StoreError } from './store-error.ts';

/** What an operator is told; null when there is nothing to tell. */
export interface OutOfSyncStatus {
  readonly partitions: number;
  /** Since when some partition has been out of sync without a break, in milliseconds of the wall clock; and why, the last time. */
  readonly since: number;
  readonly why: string;
}

interface Stored {
  readonly since: number;
  readonly why: string;
  /** One bit per partition, in base 64. */
  readonly doubtful: string;
  readonly damaged?: readonly number[];
  readonly arriving?: readonly number[];
  /** Not implied by `arriving`, which also lists partitions that had lost data before they arrived. */
  readonly intact?: readonly number[];
}

const rowKey = metaKey('doubts');

export class SyncState {
  readonly #partitions: number;
  readonly #wallMs: () => number;
  readonly #outOfSync: Uint8Array;
  /** What the table is to say: all that is out of sync, and what is in sync by rows that the table does not have yet. */
  readonly #recorded: Uint8Array;
  /** In sync again since the last checkpoint began; and since before that, so that the end of the checkpoint may record it. */
  #recovered = new Set<number>();
  #recoveredAtFreeze = new Set<number>();
  #count = 0;
  #since = 0;
  #why = '';
  #changed = false;
  readonly #damaged = new Set<number>();
  readonly #arriving = new Set<number>();
  /** Of these, the ones that certainly have not been in sync yet: damage there makes this node forget nothing that it has said. */
  readonly #neverInSync = new Set<number>();
  /** Of the arriving ones, those that had lost nothing before either. */
  readonly #intact = new Set<number>();
  /** The loading mark is set: this node neither votes nor answers for client keys (backup/loading.ts). */
  isLoading = false;
  /** How often a partition was marked as out of sync since the start. */
  losses = 0;
  /** How many repairs have ended since the start, and by partition what that count was after its last one. */
  repairs = 0;
  readonly #repairedAt = new Map<number, number>();
  readonly #lost = new Map<number, LostRanges>();
  /** Called for each partition that gets out of sync, also when it was already: what had been found out about it before does not count. */
  onOutOfSync: (partition: number) => void = () => {};

  /** Takes back what the table has. Throws StoreError 'corrupt-table'. */
  constructor(table: Pick<Table, 'get'>, partitions: number, wallMs: () => number) {
    this.#partitions = partitions;
    this.#wallMs = wallMs;
    this.#outOfSync = new Uint8Array(partitions);
    this.#recorded = new Uint8Array(partitions);
    const row = table.get(rowKey);
    if (row !== undefined) this.#restore(bookkeepingValue(rowKey, row));
  }

  /** To be asked after what is going to be said was read: reading may be what finds damage. */
  isInSync(partition: number): boolean {
    return this.#outOfSync[partition] === 0;
  }

  /** Whether it has all that it ever voted on or answered with there. An arriving copy may, although it is out of sync. */
  isIntact(partition: number): boolean {
    return this.isInSync(partition) || this.#intact.has(partition);
  }

  get count(): number {
    return this.#count;
  }

  get arrivingCount(): number {
    return [...this.#arriving].filter((partition) => !this.isInSync(partition)).length;
  }

  get status(): OutOfSyncStatus | null {
    return this.#count === 0 ? null : { partitions: this.#count, since: this.#since, why: this.#why };
  }

  markOutOfSync(partitions: Iterable<number>, why: string): void {
    for (const partition of partitions) {
      invariant(partition >= 0 && partition < this.#partitions, 'no partition', partition);
      if (this.#count === 0) this.#since = Math.round(this.#wallMs());
      if (this.#outOfSync[partition] === 0) this.#count++;
      this.#outOfSync[partition] = 1;
      this.#recorded[partition] = 1;
      if (!this.#neverInSync.has(partition)) this.#arriving.delete(partition);
      this.#intact.delete(partition);
      this.#recovered.delete(partition);
      this.#recoveredAtFreeze.delete(partition);
      this.#lost.delete(partition);
      this.losses++;
      this.#why = why;
      this.#changed = true;
      this.onOutOfSync(partition);
    }
  }

  /** It is out of sync only because it has moved here: this node has said nothing in its new group, so it has forgotten nothing. */
  markArriving(partition: number, isNow = false): void {
    // A crash would undo a resync that no checkpoint has written, so that one does not make up for a loss.
    const isIntact = this.#recorded[partition] === 0 || this.#intact.has(partition);
    this.markOutOfSync([partition], this.#count === 0 ? 'the partition has moved here' : this.#why);
    this.#arriving.add(partition);
    if (isNow) this.#neverInSync.add(partition);
    if (isIntact) this.#intact.add(partition);
  }

  /** Of one that is out of sync. */
  isArriving(partition: number): boolean {
    return this.#arriving.has(partition);
  }

  /** It is out of sync, and its rows are to be mended before others are asked. */
  damage(partition: number, why: string, lost = this.#lost.get(partition)): void {
    this.#damaged.add(partition);
    this.markOutOfSync([partition], why);
    if (lost !== undefined) this.#lost.set(partition, lost);
  }

  /** Undefined unless damaged rows are the only reason for which the partition is out of sync. */
  lostIn(partition: number): LostRanges | undefined {
    return this.#lost.get(partition);
  }

  /** Those in which rows are to be mended, the first first. */
  get damaged(): ReadonlySet<number> {
    return this.#damaged;
  }

  /** Whether the partition has been damaged at any time since `repairs` had this value. */
  wasDamagedSince(partition: number, repairs: number): boolean {
    return this.#damaged.has(partition) || (this.#repairedAt.get(partition) ?? 0) > repairs;
  }

  /** Its rows and its digests fit together: what others have now says what is missing. */
  mended(partition: number): void {
    this.#damaged.delete(partition);
    this.#repairedAt.set(partition, ++this.repairs);
    this.#changed = true;
    if (!this.isInSync(partition)) this.onOutOfSync(partition);
  }

  markInSync(partition: number): void {
    if (this.#outOfSync[partition] !== 1) return;
    this.#outOfSync[partition] = 0;
    this.#neverInSync.delete(partition);
    this.#lost.delete(partition);
    this.#recovered.add(partition);
    this.#count--;
    this.#changed = true;
  }

  /** There never was anything to forget. */
  dismiss(): void {
    this.#outOfSync.fill(0);
    this.#recorded.fill(0);
    this.#recovered.clear();
    this.#recoveredAtFreeze.clear();
    this.#damaged.clear();
    this.#lost.clear();
    this.#count = 0;
  }

  /** Is there anything that the table has otherwise, and no checkpoint is about to write? */
  get changed(): boolean {
    return this.#changed;
  }

  /** A checkpoint freezes the overlay. */
  freeze(): void {
    this.#changed = false;
    for (const partition of this.#recovered) this.#recoveredAtFreeze.add(partition);
    this.#recovered = new Set();
  }

  /** For the end of that checkpoint: what was in sync when it froze the overlay rests on rows that come with this put or are there. */
  putAtCheckpointEnd(): Put {
    for (const partition of this.#recoveredAtFreeze) this.#recorded[partition] = 0;
    this.#recoveredAtFreeze = new Set();
    return this.put();
  }

  /** What to write so that nothing that is out of sync now is taken for in sync after a crash. */
  put(): Put {
    const bits = Buffer.alloc(Math.ceil(this.#partitions / 8));
    for (let partition = 0; partition < this.#partitions; partition++) {
      if (this.#recorded[partition] === 1) bits[partition >> 3] = (bits[partition >> 3] as number) | (1 << (partition & 7));
    }
    const stored: Stored = { since: this.#since, why: this.#why, doubtful: bits.toString('base64'), damaged: [...this.#damaged] };
    const arriving = [...this.#arriving].filter((partition) => this.#recorded[partition] === 1);
    const intact = arriving.filter((partition) => this.#intact.has(partition));
    return bookkeepingPut(rowKey, Buffer.from(JSON.stringify(arriving.length === 0 ? stored : { ...stored, arriving, intact })));
  }

  #restore(value: Buffer): void {
    const { since, why, doubtful, damaged = [], arriving = [], intact = [] } = JSON.parse(value.toString()) as Stored;
    const bits = Buffer.from(doubtful, 'base64');
    if (bits.length !== Math.ceil(this.#partitions / 8)) {
      throw new StoreError('corrupt-table', `the record 'doubts' of the data table can't be read. ${replaceNode}`, { name: 'doubts' });
    }
    this.#since = since;
    this.#why = why;
    for (const partition of arriving) this.#arriving.add(partition);
    for (const partition of intact) this.#intact.add(partition);
    for (const partition of damaged) this.#damaged.add(partition);
    for (let partition = 0; partition < this.#partitions; partition++) {
      this.#outOfSync[partition] = ((bits[partition >> 3] as number) >> (partition & 7)) & 1;
      this.#recorded[partition] = this.#outOfSync[partition] as number;
      this.#count += this.#outOfSync[partition] as number;
    }
  }
}
