/**
 * Schedules this node's anti-entropy exchanges with each peer.
 *
 * An exchange starts when a peer connects, and periodically. After one that fetched data, the next follows soon, until
 * both agree. Repair should cost in proportion to the difference, so a node avoids comparing data that is about to
 * change: the node that has just started goes first, and a node that is being queried waits.
 */
import type { Version } from '../../client/wire/messages/transaction.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { SyncState } from '../store/sync-state.ts';
import { sharedWith } from './exchange-messages.ts';

export interface ExchangeScheduleOptions {
  readonly topology: Topology;
  readonly store: { readonly syncState: Pick<SyncState, 'count' | 'isInSync'> };
  readonly outbox: Pick<Outbox, 'isUp'>;
  readonly nowMs: () => number;
  /** The interval between exchanges with a peer that had no differences. */
  readonly intervalMs: number;
}

/** The delay after an exchange that fetched data, because there may be more. */
const againAfterGainMs = 50;
/** The delay if the peer is the one behind. It doubles each time, up to the interval. */
const againAfterDifferenceMs = 1_000;
/** A node that started within this time is the one that may have missed writes, so it queries a new peer at once. */
const freshMs = 10_000;
const hesitationMs = 250;
/** A peer that queried this node recently is about to change, so the exchange is deferred, up to a limit. */
const quietMs = 300;
const deferralMsMax = 10_000;
/** A peer that has fetched values within this time is being repaired, so what differs in detail will soon be equal. */
const servedMs = 1_000;
/** Exchanges become thorough once the peer has fetched no version up to `backlog.upTo` for this long. */
const backlogServedMs = 5_000;

/** The state of anti-entropy between this node and one peer. */
export interface PeerProgress {
  readonly peer: string;
  /** The partitions that both replicate, in order. */
  shared: readonly number[];
  nextAtMs: number;
  /** A caller is waiting for the next exchange. */
  isHurried: boolean;
  /** The delay until the next exchange if the current one finds a difference but no newer version. */
  waitMs: number;
  /** The last exchange found a difference but fetched nothing, so the next one compares in more detail. */
  isFruitless: boolean;
  /** No exchange with the peer has completed since this node started. */
  isFirst: boolean;
  /** When all shared partitions were last equal; null if not since this node started or may have missed writes. */
  agreedAtMs: number | null;
  /**
   * This node may have missed writes: only an exchange that starts at or after this time counts. Null if none is due.
   */
  recheckAtMs: number | null;
  /** Partitions that differed when they were last compared. */
  differing: number;
  /** When the peer last sent a request, and when it last fetched values. */
  askedAtMs: number;
  servedAtMs: number;
  /**
   * This node's newest version when the present series of exchanges began, and when the peer last fetched a version up
   * to that one. Null after an agreement or a thorough exchange.
   */
  backlog: { readonly upTo: Version; servedAtMs: number } | null;
  /**
   * The peer is comparing all shared partitions and so far has found no difference that this node would not see itself.
   */
  isSeenWhole: boolean;
  /** The number of the peer's queued request; 0 for none. */
  pendingRequest: number;
}

/** The result of an exchange. */
export interface ExchangeResult {
  readonly behind: number;
  readonly gained: number;
  readonly isPeerBusy: boolean;
}

export interface Agreement {
  readonly id: string;
  /** The time since all shared partitions were last equal; null if unknown since the last start or reconnection. */
  readonly lastAgreementMs: number | null;
  readonly partitionsBehind: number;
}

function dueAtMs({ nextAtMs, recheckAtMs }: PeerProgress): number {
  return Math.min(nextAtMs, recheckAtMs ?? nextAtMs);
}

export class ExchangeSchedule {
  readonly #options: ExchangeScheduleOptions;
  readonly #peers = new Map<string, PeerProgress>();
  readonly #startedAtMs: number;

  constructor(options: ExchangeScheduleOptions) {
    this.#options = options;
    this.#startedAtMs = options.nowMs();
    this.viewChanged();
  }

  viewChanged(): void {
    const { topology, nowMs } = this.#options;
    const gone = [...this.#peers.keys()].filter((peer) => !topology.active.includes(peer));
    for (const peer of gone) this.#peers.delete(peer);
    // A member that was removed while it was unreachable never reconnects.
    if (gone.some((peer) => !this.#options.outbox.isUp(peer))) this.recheckAll();
    for (const peer of topology.active.filter((id) => id !== topology.self)) {
      const shared = sharedWith(topology, peer);
      const known = this.#peers.get(peer);
      if (known !== undefined) known.shared = shared;
      if (known !== undefined || (shared.length === 0 && topology.full === null)) continue;
      const nextAtMs = topology.full === null ? Number.POSITIVE_INFINITY : nowMs();
      this.#peers.set(peer, {
        peer,
        shared,
        nextAtMs,
        isHurried: false,
        waitMs: againAfterDifferenceMs,
        isFruitless: false,
        isFirst: true,
        agreedAtMs: null,
        recheckAtMs: null,
        differing: 0,
        askedAtMs: Number.NEGATIVE_INFINITY,
        servedAtMs: Number.NEGATIVE_INFINITY,
        backlog: null,
        isSeenWhole: false,
        pendingRequest: 0,
      });
    }
  }

  /** Undefined for a node that shares no partition with this one and cannot be about to. */
  of(peer: string): PeerProgress | undefined {
    return this.#peers.get(peer);
  }

  get all(): readonly PeerProgress[] {
    return [...this.#peers.values()].filter(({ shared }) => shared.length > 0);
  }

  get agreements(): Agreement[] {
    const now = this.#options.nowMs();
    return this.all.map(({ peer, agreedAtMs, recheckAtMs, differing }) => ({
      id: peer,
      lastAgreementMs: agreedAtMs === null || recheckAtMs !== null ? null : Math.round(now - agreedAtMs),
      partitionsBehind: differing,
    }));
  }

  /** The shared partitions of which this node's copy is out of sync. */
  outOfSync({ shared }: PeerProgress): number[] {
    const { syncState } = this.#options.store;
    return syncState.count === 0 ? [] : shared.filter((partition) => !syncState.isInSync(partition));
  }

  peerUp(progress: PeerProgress): void {
    const { nowMs, topology } = this.#options;
    const now = nowMs();
    const hasJustStarted = now - this.#startedAtMs < freshMs;
    Object.assign(progress, {
      nextAtMs: now + (hasJustStarted ? 0 : hesitationMs) + (topology.self < progress.peer ? hesitationMs : 0),
      isFruitless: false,
      waitMs: againAfterDifferenceMs,
      agreedAtMs: null,
      differing: 0,
      backlog: null,
      askedAtMs: Number.NEGATIVE_INFINITY,
      pendingRequest: 0,
    });
  }

  /**
   * A coordinator skips replicas that it is not connected to, even for partitions that it does not replicate itself. An
   * exchange with the coordinator cannot fetch those writes, so this node compares again with the replicas that have
   * them.
   */
  coordinatorUp(coordinator: string): void {
    const { topology } = this.#options;
    const isElsewhere = (partition: number): boolean => !topology.groupOf(partition).members.includes(coordinator);
    for (const progress of this.all) if (progress.shared.some(isElsewhere)) this.#recheck(progress);
  }

  recheckAll(): void {
    for (const progress of this.all) this.#recheck(progress);
  }

  /** The short delay lets the peer apply recently decided transactions first. */
  #recheck(progress: PeerProgress): void {
    progress.recheckAtMs = this.#options.nowMs() + hesitationMs;
  }

  /** Starts the next exchange with the peer as soon as possible. */
  hurry(progress: PeerProgress): void {
    progress.nextAtMs = this.#options.nowMs();
    progress.isHurried = true;
  }

  /** The peer whose exchange is most overdue. */
  next(): PeerProgress | undefined {
    const { outbox, nowMs } = this.#options;
    const now = nowMs();
    const due = this.all.filter(
      (progress) => dueAtMs(progress) <= now && outbox.isUp(progress.peer) && !this.#isToWait(progress, now),
    );
    return due.sort((a, b) => dueAtMs(a) - dueAtMs(b))[0];
  }

  #isToWait(progress: PeerProgress, now: number): boolean {
    const { askedAtMs, isHurried } = progress;
    return (
      now - askedAtMs < quietMs &&
      now - dueAtMs(progress) < deferralMsMax &&
      !isHurried &&
      this.outOfSync(progress).length === 0
    );
  }

  /** The peer has fetched these entries, a flat list of key, version, value. */
  served(progress: PeerProgress, entries: readonly unknown[]): void {
    if (entries.length === 0) return;
    const { backlog } = progress;
    progress.servedAtMs = this.#options.nowMs();
    if (backlog !== null && entries.some((cell, i) => i % 3 === 1 && (cell as Version) <= backlog.upTo))
      backlog.servedAtMs = progress.servedAtMs;
  }

  /**
   * Whether to look also for missed versions that are older than others in their leaf. That waits until the cheap
   * exchanges fetch nothing. Under load they always fetch a commit that is on its way, so only the backlog counts then.
   */
  isThorough(progress: PeerProgress): boolean {
    const { backlog } = progress;
    return (
      this.isQuiet(progress) || (backlog !== null && this.#options.nowMs() - backlog.servedAtMs >= backlogServedMs)
    );
  }

  /** Whether neither side has lately fetched anything from the other. */
  isQuiet({ isFruitless, servedAtMs }: PeerProgress): boolean {
    return isFruitless && this.#options.nowMs() - servedAtMs >= servedMs;
  }

  begun(progress: PeerProgress, newest: Version): void {
    progress.backlog ??= { upTo: newest, servedAtMs: this.#options.nowMs() };
    progress.isHurried = false;
    if (progress.recheckAtMs === null || this.#options.nowMs() < progress.recheckAtMs) return;
    progress.recheckAtMs = null;
    progress.agreedAtMs = null;
  }

  ended(progress: PeerProgress, { behind, gained, isPeerBusy }: ExchangeResult): void {
    const { nowMs, intervalMs } = this.#options;
    const now = nowMs();
    if (!isPeerBusy && this.isThorough(progress)) progress.backlog = null;
    progress.differing = behind;
    progress.isFruitless = gained === 0 && !isPeerBusy;
    progress.isFirst &&= isPeerBusy;
    if (behind === 0) this.agreed(progress);
    else if (gained > 0) {
      progress.waitMs = againAfterDifferenceMs;
      progress.nextAtMs = now + againAfterGainMs;
    } else {
      progress.nextAtMs = now + Math.min(progress.waitMs, intervalMs);
      progress.waitMs *= 2;
    }
    if (progress.isHurried) progress.nextAtMs = now;
  }

  /** The peer stopped responding or disconnected. */
  interrupted(progress: PeerProgress): void {
    progress.nextAtMs = this.#options.nowMs() + againAfterGainMs;
  }

  /** All shared partitions are equal. */
  agreed(progress: PeerProgress): void {
    const { nowMs, intervalMs } = this.#options;
    const now = nowMs();
    Object.assign(progress, {
      agreedAtMs: now,
      backlog: null,
      differing: 0,
      isFruitless: false,
      waitMs: againAfterDifferenceMs,
      nextAtMs: now + intervalMs,
    });
  }
}
