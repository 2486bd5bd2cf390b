/**
 * Collection of tombstones, on evidence.
 *
 * A tombstone may go when all replicas of its partition have it on their disks and nothing older can ever arrive. Dropped sooner, it lets
 * the deleted value come back: from a replica that missed the deletion, or with a message that was long under way. (Most stores wait for a
 * time instead, and hope that nobody is away for longer: gc_grace_seconds of Cassandra.)
 *
 * The first replica of a partition leads, now and then, a round for it with all the others:
 *
 *   1. `cut` begins a snapshot at a timestamp just ahead: from now on each replica keeps account of what it holds up to there
 *      (digest-snapshots.ts). One that has a later version already, by a clock that is ahead, says so, and the leader cuts above that.
 *   2. `bar`, when that time is long past, closes the timestamp: each replica votes only for later writes from now on. Where no write up to
 *      the timestamp that it voted for is undecided, it notes the snapshot's digest; and answers with it when all that it stands for would
 *      survive a crash.
 *   3. `collect`, where all n answers came and are equal: each drops its tombstones up to the timestamp, and keeps the timestamp in place
 *      of them all (tombstones.ts). It is sent when nobody reads the past before the timestamp any more.
 *
 * Why that is safe. Let w be a write to the partition that is committed, ever, up to the snapshot's timestamp. A majority voted for it,
 * each at most at that timestamp, so each before it closed the timestamp; when it did, each of them found w decided, and so had applied it
 * or something newer. What it had then up to the timestamp is in its digest, and the same is in all others. So of each key every replica
 * durably has the newest version up to the timestamp, or a later one has taken its place, which takes precedence everywhere. What else
 * arrives from before the timestamp is older, and is refused for keys that are absent.
 *
 * Nothing is awaited and nothing is made good: a replica that is away, a difference, a crash, a lost message, or a second leader spoil the
 * round for some partitions, and the next round comes. A replica that missed `collect` keeps tombstones that the others have dropped;
 * comparing digests shows it, and a replica that is told of a later `collected` timestamp than its own drops what that says is deleted
 * (exchange-walk.ts).
 */
import { addNames, namesOf } from '../../client/wire/messages/fields.ts';
import { ticksPerMs } from '../../client/wire/instants.ts';
import { Tag, type Bar, type Barred, type Collect, type Cut } from '../../client/wire/messages/messages.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { Log } from '../runtime/runtime.ts';
import { waiting, type PeriodicRead } from '../store/reading/cold-reads.ts';
import type { Store } from '../store/store.ts';
import { partitionsWithObsoleteLists, type SweepPosition } from '../store/tombstone-sweep.ts';
import { collectAlone } from './lone-collection.ts';

/** What the exchange finds out about a peer's copy of a partition goes here: see `vanished` and `passed`. */
export interface TombstoneCollectionOptions {
  readonly topology: Topology;
  readonly store: Pick<Store, 'versions' | 'syncState' | 'head' | 'markOutOfSync' | 'sweep' | 'full' | 'atRest' | 'past' | 'cold'>;
  readonly ledger: {
    /**
     * From now on there is no vote for a write to the partition at or below the timestamp; in force after a crash once a checkpoint is
     * taken.
     */
    raiseReadWatermark(partition: number, timestamp: number): void;
    /** Partitions in which writes that were voted for here, at or below the timestamp, may still be committed. */
    undecidedUpTo(timestamp: number): ReadonlySet<number>;
  };
  readonly clock: { ahead(ms: number): number; observe(timestamp: number): void };
  readonly outbox: Outbox;
  readonly pacer?: { readonly hasCallers: boolean };
  readonly log: Pick<Log, 'error'>;
  readonly nowMs: () => number;
  readonly during: (work: () => void) => void;
  /** May the past before this instant go? Always, unless told. */
  readonly isPastOver?: (instant: number) => boolean;
  /**
   * The newest version here, where the past is kept. A cut must not lie below it: the digest would lack what the key held at the cut, and
   * afterwards a key of which a replica has no version that old counts as deleted by then (ranges/history-transfer.ts).
   */
  readonly newestVersion?: () => number;
  /** Between rounds. */
  readonly intervalMs: number;
}

/**
 * A snapshot's timestamp lies so far ahead that `cut` reaches the replicas before the first later write does. Rounds that follow each other
 * closely are in a hurry.
 */
const snapshotAheadMsMax = 100;
/** By then nearly every transaction from before the timestamp is decided, and to close it disturbs nobody. */
const closeAfterMsMax = 1_000;
/**
 * Each answer waits for a checkpoint, which all replicas begin at the same moment. At full speed it would delay every commit, so it keeps
 * its pauses for the `pacedMs` that the leader names in `bar`. This maximum covers the longest postponed checkpoint and the next one.
 */
const pacedMsMax = 45_000;
/** If a round has not ended this long after `pacedMs`, it has failed for the partitions for which an answer is missing. */
const hurriedMsMax = 15_000;
/** Partitions of one round; others have their turn in the next. */
const roundPartitionsMax = 4_096;
/** Rows that sweeps read in one tick: a few milliseconds. */
const sweepRows = 1_000;
/** The same while no client commits. */
const idleSweepRows = 8_000;
/** What it costs to begin a step, in rows. */
const rowsPerSeek = 32;
/** Beside clients, sweeps of a cold table read about as many rows per second as a cloud disk lets them delete. */
const coldRowWeight = 16;
const digestBytes = 16;

interface Round {
  /** The snapshot's timestamp, which is the name of the round. */
  readonly at: number;
  partitions: readonly number[];
  readonly members: readonly string[];
  readonly sinceMs: number;
  /** How many cuts before this one came too late for some member. */
  readonly lateCuts: number;
  isClosed: boolean;
  /** Its partitions are those on which all agree. */
  isAgreed: boolean;
  /** By member and partition. */
  readonly answers: Map<string, Map<number, Uint8Array>>;
}

export class TombstoneCollection {
  readonly #options: TombstoneCollectionOptions;
  #round: Round | null = null;
  #nextAtMs: number;
  #hasTicked = false;
  readonly #read: PeriodicRead;
  /** What sweeps may still read in this tick. */
  #rowsLeft = 0;
  #listsCheckedAtMs = Number.NEGATIVE_INFINITY;
  /** Where the last round ended, for what it had no room for. */
  #from = 0;
  /** By partition, the snapshot that was answered for since this node's start: only what was told to a leader may be collected. */
  readonly #answered = new Map<number, number>();
  /** Leaders whose `bar` waits for a checkpoint. A disk that takes none may do so for days, with a new round each minute. */
  readonly #answering = new Set<string>();
  /** Partitions to be swept, each with its position. */
  readonly #sweeps = new Map<number, SweepPosition | null>();
  /** Partitions in which something is left that the peer with whom we compare them now knows to be deleted. */
  readonly #withLeftovers = new Set<number>();
  readonly counters = { rounds: 0, tombstonesCollected: 0, missed: 0 };

  constructor(options: TombstoneCollectionOptions) {
    this.#options = options;
    this.#read = options.store.cold.periodic(() => this.#continueSweeps());
    const { nowMs, intervalMs } = options;
    this.#nextAtMs = nowMs() + intervalMs;
  }

  tick(): void {
    const { nowMs, intervalMs } = this.#options;
    if (!this.#hasTicked) this.#collectAtStart();
    this.#hasTicked = true;
    this.#sweep();
    if (this.#round === null) {
      if (nowMs() >= this.#nextAtMs) this.#begin();
    } else if (!this.#round.isClosed) {
      if (nowMs() - this.#round.sinceMs >= Math.min(closeAfterMsMax, intervalMs)) this.#closeTimestamp(this.#round);
    } else if (this.#round.isAgreed) {
      this.#collectIfOver(this.#round);
    } else if (nowMs() - this.#round.sinceMs >= this.#pacedMs + hurriedMsMax) {
      this.#end(this.#round);
    }
  }

  #collectAtStart(): void {
    const { topology, store } = this.#options;
    if (topology.view.members.length > 1) return;
    const at = Math.min(store.past.history.horizon, store.past.newest);
    const options = { ...this.#options, sweepLater: (partition: number) => this.sweep(partition) };
    this.counters.tombstonesCollected += collectAlone(options, topology.partitionsWhere((each) => this.#isSteady(each)), at);
  }

  viewChanged(): void {
    if (this.#round !== null) this.#round.partitions = this.#round.partitions.filter((partition) => this.#isSteady(partition));
  }

  /**
   * While an earlier group is needed, a write may be committed by votes that the present replicas know nothing of. During a bulk load,
   * rows of an earlier version are still to come.
   */
  #isSteady(partition: number): boolean {
    const { topology, store } = this.#options;
    return topology.isMine(partition) && topology.movesOf(partition).length === 0 && !store.syncState.isLoading;
  }

  /** Has collected tombstones of the partition taken away. */
  sweep(partition: number): void {
    this.#sweeps.set(partition, null);
  }

  /* What a comparison shows of a peer that has collected more than we have */

  /**
   * The peer has no trace of these keys of ours, and of keys that it does not have it knows that they were deleted up to this
   * timestamp. What is a tombstone here too need not stay. Any other version was deleted while we were away or on another disk. That is
   * believed only while our copy is out of sync: if it is in sync, it is the peer that has lost something and does not know it yet.
   */
  vanished(partition: number, collected: number, keys: readonly Key[]): void {
    const { store } = this.#options;
    for (const key of keys) {
      const head = store.head(key);
      if (head === undefined || head.version > collected || (!head.tombstone && store.syncState.isInSync(partition))) continue;
      if (head.version > store.versions.tombstones.collected(partition)) {
        this.#withLeftovers.add(partition);
        continue;
      }
      store.versions.remove(partition, key);
      this.counters.tombstonesCollected++;
    }
  }

  /**
   * A peer that is in sync has a value of this key, which is absent here and, as far as we knew, deleted since. One of two disks has
   * changed, and a row is lost more easily than made.
   */
  missed(partition: number, key: Key): void {
    const { store, log } = this.#options;
    log.error({ partition, key: Buffer.from(key, 'latin1').toString('hex') }, 'another replica has a key that is missing here');
    this.counters.missed++;
    store.markOutOfSync(partition, 'another replica had a key that was missing here', [store.versions.suspectAround(partition, key)]);
  }

  /**
   * Whatever a peer that is in sync has in the partition is here now, so what it knows of absent keys we know too. False if there may be
   * something left here that it knows to be deleted: then another comparison must follow.
   */
  passed(partition: number, collected: number): boolean {
    const { store } = this.#options;
    const hasLeftovers = this.#withLeftovers.delete(partition);
    if (collected <= store.versions.tombstones.collected(partition)) return !hasLeftovers;
    store.versions.collect(partition, collected);
    this.sweep(partition);
    return false;
  }

  /* Leading */

  get #pacedMs(): number {
    return Math.min(pacedMsMax, this.#options.intervalMs);
  }

  #begin(): void {
    const { topology, store, outbox, nowMs, intervalMs } = this.#options;
    this.#nextAtMs = nowMs() + intervalMs;
    const led = topology.partitionsWhere((partition) => topology.preferenceOf(partition)[0] === topology.self && this.#isSteady(partition));
    const due = led.filter((partition) => (
      store.versions.tombstones.kept(partition) > 0 && topology.groupOf(partition).members.every((member) => outbox.isUp(member))
    ));
    const inTurn = [...due.filter((partition) => partition >= this.#from), ...due.filter((partition) => partition < this.#from)];
    const partitions = inTurn.slice(0, roundPartitionsMax);
    if (partitions.length === 0) return;
    this.#from = (partitions.at(-1) as number) + 1;
    this.counters.rounds++;
    this.#cut(partitions, 0, 0);
  }

  /** `theirNewest`: the version for which the last cut came too late. More such may follow before this one arrives. */
  #cut(partitions: readonly number[], theirNewest: number, lateCuts: number): void {
    const { topology, clock, nowMs, intervalMs, newestVersion } = this.#options;
    const aheadMs = Math.min(snapshotAheadMsMax, intervalMs / 4);
    const members = [...new Set(partitions.flatMap((partition) => topology.groupOf(partition).members))];
    const at = Math.max(newestVersion?.() ?? 0, clock.ahead(aheadMs), theirNewest + aheadMs * ticksPerMs);
    this.#round = { at, partitions, members, sinceMs: nowMs(), lateCuts, isClosed: false, isAgreed: false, answers: new Map() };
    this.#tell(this.#round, partitions, Tag.cut);
  }

  #closeTimestamp(round: Round): void {
    round.isClosed = true;
    this.#tell(round, round.partitions, Tag.bar);
  }

  onBarred(from: string, message: Barred): void {
    const [, at, partitions, digests] = message;
    const round = this.#round;
    if (round === null || round.at !== at || !round.members.includes(from)) return;
    const { newest } = namesOf(message);
    if (newest !== undefined) {
      const isWorthIt = Number.isSafeInteger(newest) && !round.isAgreed && round.lateCuts < round.members.length;
      return isWorthIt ? this.#cut(round.partitions, newest as number, round.lateCuts + 1) : undefined;
    }
    const digestOf = (i: number): Uint8Array => digests.subarray(i * digestBytes, (i + 1) * digestBytes);
    round.answers.set(from, new Map(partitions.map((partition, i) => [partition, digestOf(i)])));
    if (round.answers.size === round.members.length) this.#end(round);
  }

  #end(round: Round): void {
    const { topology } = this.#options;
    const agreed = round.partitions.filter((partition) => {
      const digests = topology.groupOf(partition).members.map((member) => round.answers.get(member)?.get(partition));
      const [first] = digests;
      return first !== undefined && digests.every((digest) => digest !== undefined && Buffer.compare(digest, first) === 0);
    });
    this.#collectIfOver(Object.assign(round, { partitions: agreed, isAgreed: true }));
  }

  #collectIfOver(round: Round): void {
    if (round.partitions.length > 0 && this.#options.isPastOver?.(round.at) === false) return;
    this.#round = null;
    this.#tell(round, round.partitions, Tag.collect);
  }

  /** Tells each member about those of these partitions that it keeps. */
  #tell({ at, members }: Round, partitions: readonly number[], tag: typeof Tag.cut | typeof Tag.bar | typeof Tag.collect): void {
    const { topology, outbox } = this.#options;
    for (const member of members) {
      const shared = partitions.filter((partition) => topology.groupOf(partition).members.includes(member));
      if (shared.length === 0) continue;
      outbox.send(member, tag === Tag.bar ? addNames([tag, at, shared], { pacedMs: this.#pacedMs }) : [tag, at, shared]);
    }
  }

  /* Following */

  onCut(from: string, [, at, partitions]: Cut): void {
    const newest = this.#options.newestVersion?.() ?? 0;
    if (newest > at) return void this.#options.outbox.send(from, addNames([Tag.barred, at, [], new Uint8Array()], { newest }));
    for (const partition of partitions) {
      if (!this.#isSteady(partition)) continue;
      this.#options.store.versions.snapshots.begin(partition, at);
      this.#answered.delete(partition);
    }
  }

  onBar(from: string, message: Bar): void {
    const [, at, partitions] = message;
    const { pacedMs } = namesOf(message);
    const { topology, store, ledger, clock, outbox, during } = this.#options;
    const hasSnapshot = (partition: number): boolean => this.#isSteady(partition) && store.versions.snapshots.at(partition) === at;
    clock.observe(at);
    for (const partition of partitions) if (topology.isMine(partition)) ledger.raiseReadWatermark(partition, at);
    if (this.#answering.has(from)) return;
    this.#answering.add(from);
    const undecided = ledger.undecidedUpTo(at);
    const sampled = partitions.filter((partition) => hasSnapshot(partition) && !undecided.has(partition))
      .map((partition) => ({ partition, digest: store.versions.snapshots.digest(partition) }));
    // What came by healing is in no journal, and must outlive a crash too; and so must it that the timestamp is closed.
    store.atRest((_rest, resume) => during(() => {
      this.#answering.delete(from);
      resume();
      const answers = sampled.filter(({ partition }) => hasSnapshot(partition));
      for (const { partition } of answers) this.#answered.set(partition, at);
      outbox.send(from, [Tag.barred, at, answers.map(({ partition }) => partition), Buffer.concat(answers.map(({ digest }) => digest))]);
    }), Number.isSafeInteger(pacedMs) ? Math.min(pacedMsMax, pacedMs as number) : 0);
  }

  onCollect(_from: string, [, at, partitions]: Collect): void {
    const { store } = this.#options;
    for (const partition of partitions) {
      if (this.#answered.get(partition) !== at || store.versions.snapshots.at(partition) !== at || !this.#isSteady(partition)) continue;
      this.#answered.delete(partition);
      store.versions.collect(partition, at);
      this.sweep(partition);
    }
  }

  #sweep(): void {
    const { store, pacer, nowMs, intervalMs } = this.#options;
    if (this.#sweeps.size === 0 && nowMs() - this.#listsCheckedAtMs >= intervalMs) {
      this.#listsCheckedAtMs = nowMs();
      for (const partition of partitionsWithObsoleteLists(store.versions)) this.sweep(partition);
    }
    this.#rowsLeft = pacer?.hasCallers === false ? idleSweepRows : sweepRows;
    this.#continueSweeps();
  }

  #continueSweeps(): void {
    const { store } = this.#options;
    while (this.#rowsLeft > 0) {
      const [next] = this.#sweeps;
      if (next === undefined || store.full) return;
      const [partition, from] = next;
      const weight = store.cold.pages.isCold ? coldRowWeight : 1;
      const step = this.#read(() => store.sweep(partition, from, Math.min(this.#rowsLeft, sweepRows) / weight));
      if (step === waiting) return;
      const { removed, rows, after } = step;
      this.#rowsLeft -= rowsPerSeek + weight * rows;
      this.counters.tombstonesCollected += removed;
      if (after === null) this.#sweeps.delete(partition);
      else this.#sweeps.set(partition, after);
    }
  }
}
