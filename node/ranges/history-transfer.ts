/**
 * A replica that lost data, or is new to a partition, copies the history from each of its sync sources
 * (rejoin/resync.ts).
 *
 * An exchange has already fetched all newer versions from the source. So if the source has a version of a key within
 * its history, the newest local version lies within that history too. For each such key the source is asked for all
 * earlier versions, since its newest may be one of them. After damage to a large leaf, that is needed only where rows
 * were lost (store/segments/lost-ranges.ts).
 */
import { limits } from '../../client/wire/limits.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import { EXPIRED, type Recall, type Recalled, type Rows } from '../../client/wire/messages/range-messages.ts';
import { isReserved } from '../../client/wire/placement/reserved-keys.ts';
import type { Key, Value, Version } from '../../client/wire/messages/transaction.ts';
import { bytesOf } from '../anti-entropy/healing-traffic.ts';
import type { Pacer } from '../anti-entropy/pacer.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import { originalGroup } from '../rejoin/sync-sources.ts';
import { workPerSkippedRow, type RecentRows } from '../store/blocks/recent-rows.ts';
import { isBehind } from '../store/hash.ts';
import type { Suspect } from '../store/segments/segment-tally.ts';
import { bytesOfRow } from '../store/history/pages.ts';
import type { Entry, Store } from '../store/store.ts';
import { waiting } from '../store/reading/cold-reads.ts';

export interface HistoryTransferOptions {
  readonly topology: Pick<Topology, 'partitionOf' | 'groupOf' | 'movesOf'>;
  readonly store: Pick<Store, 'cold' | 'past' | 'tree' | 'blocks' | 'head' | 'versions' | 'syncState' | 'rows'>;
  readonly outbox: Outbox;
  readonly pacer: Pick<Pacer, 'whenFree' | 'work' | 'hurry' | 'spent' | 'bytesPerSecond' | 'hasForegroundWork'>;
  readonly pageRowsMax: number;
  readonly nowMs: () => number;
}

interface Job {
  readonly partition: number;
  readonly isWanted: () => boolean;
  readonly done: () => void;
  /** The timestamp from which both nodes have history. */
  floor: Version;
  /** How far the local rows have been scanned, and an upper bound on their versions. */
  leaf: number;
  after: Key | null;
  isWalked: boolean;
  newest: Version;
}

interface SyncSource {
  waiting: Job[];
  current: Job[];
  /** In the format of the `recall` message. */
  keys: (Key | Version)[];
  /** The number of the request that is in flight or waiting for the pacer; 0 for none. */
  request: number;
}

const partitionsPerQuestion = 64;
/** The limit under commit load. A source looks up each key in all its history runs, which are many and on disk. */
const answerMsBesideOthers = 4;
/** Under a low byte rate, a whole page would hold up all other paced work for seconds. */
const answersPerSecondMin = 10;
/** The `readableFrom` of a source that keeps no history yet. */
const never = Number.MAX_SAFE_INTEGER;

export class HistoryTransfer {
  /** Called after some transfers have completed. */
  onDone: () => void = () => {};
  readonly #options: HistoryTransferOptions;
  readonly #sources = new Map<string, SyncSource>();
  /** By peer, the request that waits for the table. A new incarnation may reuse its number. */
  readonly #recalls = new Map<string, Recall>();
  #lastRequest = 0;

  constructor(options: HistoryTransferOptions) {
    this.#options = options;
  }

  /** The transferred history becomes durable with the next checkpoint, as the rows do. */
  take(peer: string, partition: number, isWanted: () => boolean, done: () => void): void {
    const { past } = this.#options.store;
    if (!past.isKept) return done();
    const source = this.#sources.get(peer) ?? { waiting: [], current: [], keys: [], request: 0 };
    const floor = past.history.readableFrom(partition);
    this.#sources.set(peer, source);
    source.waiting.push({ partition, isWanted, done, floor, leaf: 0, after: null, isWalked: false, newest: 0 });
    this.#goOn(peer, source);
  }

  onRecalled(peer: string, message: Recalled): void {
    const [, request, readableFrom, rows, done] = message;
    const source = this.#sources.get(peer);
    if (source?.request !== request) return;
    const keys = rows.filter((_, i) => i % 3 === 0) as Key[];
    if (this.#options.store.cold.waitsForHeads(keys, () => this.onRecalled(peer, message))) return;
    source.request = 0;
    source.current.forEach((job, i) => (job.floor = Math.max(job.floor, readableFrom[i] ?? never)));
    const floors = new Map(
      source.current.filter((job) => job.isWanted()).map(({ partition, floor }) => [partition, floor]),
    );
    this.#options.pacer.spent(bytesOf(rows));
    this.#options.pacer.work(() => this.#keep(peer, rows, floors));
    source.keys = source.keys.slice(2 * done);
    if (rows.length > 0 && rows.at(-3) === source.keys[0]) source.keys[1] = rows.at(-2) as Version;
    if (floors.size === 0) source.keys = [];
    if (source.keys.length === 0) this.#endWalked(source);
    this.#goOn(peer, source);
  }

  peerDown(peer: string): void {
    this.#sources.delete(peer);
    this.#recalls.delete(peer);
  }

  tick(): void {
    if (this.#sources.size === 0) return;
    for (const [peer, source] of this.#sources) this.#goOn(peer, source);
  }

  /** Clients wait for the transfer where there is no majority without this replica. */
  #isAwaited({ partition }: Job): boolean {
    return this.#options.topology.groupOf(partition).members.length <= 2;
  }

  #goOn(peer: string, source: SyncSource): void {
    const { store, pacer } = this.#options;
    if (source.request !== 0 || store.past.filled >= 1) return;
    const job = source.current[0] ?? this.#startable(source)[0];
    if (job === undefined) return;
    source.request = ++this.#lastRequest;
    const ask = (): void => void (this.#sources.get(peer) === source && this.#ask(peer, source));
    if (this.#isAwaited(job) || !pacer.whenFree(ask)) ask();
  }

  /**
   * One source at a time per partition: the resync completes without the last ones, which would only send everything
   * again.
   */
  #startable(source: SyncSource): Job[] {
    const taken = new Set(
      [...this.#sources.values()].flatMap(({ current }) => current.map(({ partition }) => partition)),
    );
    source.waiting = source.waiting.filter((job) => job.isWanted());
    return source.waiting.filter(({ partition }) => !taken.has(partition));
  }

  /** The first request for a partition names no keys. Its response determines which are needed. */
  #ask(peer: string, source: SyncSource): void {
    if (source.current.length === 0) {
      source.current = this.#startable(source).slice(0, partitionsPerQuestion);
      source.waiting = source.waiting.filter((job) => !source.current.includes(job));
    } else if (source.keys.length === 0) {
      // An interrupted walk keeps its place, and the keys that it has found are asked for next.
      const retry = (): void => void (this.#sources.get(peer) === source && this.#ask(peer, source));
      if (this.#options.store.cold.read(() => this.#walk(source), retry) === waiting) return;
    }
    const { request, current, keys } = source;
    const from = Math.min(never, ...current.map(({ floor }) => floor));
    this.#options.outbox.send(peer, [Tag.recall, request, current.map(({ partition }) => partition), from, keys]);
  }

  #walk({ current, keys }: SyncSource): void {
    const { store, pageRowsMax: keysMax } = this.#options;
    let rowsLeft: number = limits.pageRowsMax;
    for (const job of current) {
      const { partition } = job;
      for (; job.leaf < store.tree.leavesPerPartition; job.leaf++, job.after = null) {
        if (rowsLeft <= 0) return;
        const { rows, work, newest } = this.#recentRows(job);
        job.newest = Math.max(job.newest, newest);
        for (const [key, { version, tombstone }] of rows) {
          rowsLeft -= version <= job.floor ? workPerSkippedRow : 1;
          if (keys.length >= 2 * keysMax || rowsLeft < 0) return;
          job.after = key;
          job.newest = Math.max(job.newest, version);
          if (version <= job.floor || isReserved(key)) continue;
          store.past.history.note({ key, partition, version, until: 0, value: tombstone ? null : undefined });
          // The source may be the only node that knows that a deletion was an expiry.
          keys.push(key, tombstone ? version + 1 : version);
        }
        rowsLeft -= work;
      }
      job.isWalked = true;
    }
  }

  /** The rest of the job's current leaf. It is read only if it may have a version above the floor. */
  #recentRows({ partition, leaf, after, floor }: Job): RecentRows {
    const { topology, store } = this.#options;
    const bound = store.versions.newest.inLeaf(partition, leaf);
    if (bound <= floor) return { rows: [], work: 0, newest: bound };
    // A move also needs the versions that only other replicas have voted for.
    const isMoving = topology.movesOf(partition).some(({ isSettled }) => !isSettled);
    const lost = isMoving ? undefined : store.syncState.lostIn(partition)?.behind(leaf, after);
    if (lost === undefined) return store.blocks.recentRows(partition, leaf, after, floor);
    return { rows: this.#rowsIn(partition, lost), work: 0, newest: Math.min(bound, store.past.newest) };
  }

  *#rowsIn(partition: number, ranges: readonly Suspect[]): RecentRows['rows'] {
    for (const { leaf, after, until } of ranges) {
      for (const row of this.#options.store.rows(partition, leaf, after)) {
        if (until !== null && isBehind(row[0], until)) break;
        yield row;
      }
    }
  }

  #keep(peer: string, rows: Rows, floors: ReadonlyMap<number, Version>): void {
    const { topology, store } = this.#options;
    let key = '';
    let partition = 0;
    let until = 0;
    for (let at = 0; at < rows.length; at += 3) {
      const [named, version, value] = rows.slice(at, at + 3) as [Key, Version, Value | typeof EXPIRED];
      if (named !== key) [key, partition, until] = [named, topology.partitionOf(named), 0];
      const floor = floors.get(partition);
      if (floor === undefined) continue;
      // A new replica may have copied a row and missed its deletion. It has voted only above the collection mark.
      const isCollected = version <= store.versions.absentAt(partition);
      if (isCollected && !originalGroup(topology, partition).members.includes(peer)) continue;
      until ||= store.head(key)?.version ?? 0;
      if (version < until) store.past.history.note({ key, partition, version, until, value: value || null });
      if (version > floor) store.past.history.note({ key, partition, version, until: 0, value });
    }
  }

  #endWalked(source: SyncSource): void {
    const wanted = source.current.filter((job) => job.isWanted());
    source.current = wanted.filter(({ isWalked }) => !isWalked);
    for (const { partition, floor, newest, done } of wanted.filter(({ isWalked }) => isWalked)) {
      // From the partition's newest version on, the rows alone describe its contents.
      this.#options.store.past.history.raiseFloor(Math.min(floor, newest), partition);
      done();
    }
    if (source.current.length === wanted.length) return;
    this.onDone();
    this.tick();
  }

  /** The source's side */

  onRecall(requester: string, message: Recall): void {
    const [, request, partitions, from, keys] = message;
    const {
      store: { past, cold },
      outbox,
      pacer,
    } = this.#options;
    pacer.hurry();
    this.#recalls.set(requester, message);
    const retry = (): void => void (this.#recalls.get(requester) === message && this.onRecall(requester, message));
    const recalled = cold.read(() => this.#recall(keys, from), retry);
    if (recalled === waiting) return;
    this.#recalls.delete(requester);
    const { rows, done } = recalled;
    const readableFrom = partitions.map((partition) => (past.isIndexed ? past.history.readableFrom(partition) : never));
    pacer.spent(bytesOf(rows));
    outbox.send(requester, [Tag.recalled, request, readableFrom, rows, done]);
  }

  #recall(keys: readonly (Key | Version)[], from: Version): { rows: Rows; done: number } {
    const { store, pacer, pageRowsMax, nowMs } = this.#options;
    const { history } = store.past;
    const untilMs = pacer.hasForegroundWork ? nowMs() + answerMsBesideOthers : Number.POSITIVE_INFINITY;
    const bytesMax = Math.min(limits.pageBytesTarget, pacer.bytesPerSecond / answersPerSecondMin);
    const rows: Rows = [];
    let bytes = 0;
    const fits = (key: Key, below: Version): boolean => {
      for (const { version, value } of this.#versionsOf(key, below, from)) {
        const isLate = rows.length > 0 && nowMs() > untilMs;
        if (isLate || rows.length >= 3 * pageRowsMax || bytes >= bytesMax) return false;
        rows.push(key, version, value ?? (version > from && history.isExpiry(key, version) ? EXPIRED : null));
        bytes += bytesOfRow(key, value);
      }
      return true;
    };
    for (let at = 0; at < keys.length; at += 2)
      if (store.cold.orSkip(() => fits(keys[at] as Key, keys[at + 1] as Version)) === false)
        return { rows, done: at / 2 };
    return { rows, done: keys.length / 2 };
  }

  *#versionsOf(key: Key, below: Version, from: Version): Generator<Entry> {
    const {
      topology,
      store: {
        versions,
        syncState,
        past: { history },
      },
    } = this.#options;
    const partition = topology.partitionOf(key);
    const floor = Math.max(from, history.readableFrom(partition));
    if (below <= floor) return;
    const head = versions.entryFound(partition, key, undefined);
    if (head !== undefined) yield* history.entriesBetween(key, floor, below, head);
    // The requester may have an older value whose deletion has left no other trace. A source that is not in sync
    // may have the collection mark without the history, so it cannot tell a deletion from a gap.
    const absent = { version: syncState.isInSync(partition) ? versions.absentAt(partition) : 0, value: null };
    const first = (head && history.entryAt(key, floor, head)) ?? absent;
    if (first.version > 0) yield first;
  }
}
