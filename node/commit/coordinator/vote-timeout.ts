/**
 * How long a coordinator waits for the last votes, which would save it a second round trip. Both paths are correct, so
 * this affects only speed.
 */
import { Vote } from '../../../client/wire/messages/messages.ts';
import type { Coordination } from './coordination.ts';
import type { TunedValue } from '../../../client/wire/messages/tuning.ts';

/** A replica's stall is waited out for at most this multiple of the usual wait. */
const stallWaitsMax = 8;
/** Well before replicas start to recover the transactions that hold their locks. */
const stallMsMax = 250;
const stallHalfLifeMs = 10_000;
/** After a stall a replica has a backlog. It counts as slow once it is late for this many consecutive round trips. */
const lateTripsMax = 3;

/**
 * Learns from all transactions how long a majority takes, and waits twice that long after the majority has voted. One
 * slow replica does not change that estimate, and because the wait starts at the majority, a pause of the coordinator
 * itself makes no replica look late.
 *
 * Replicas stall briefly, for example in garbage collection. The wait is extended by twice the length of recent stalls.
 * A replica that is slow, or that timed out, gets no extension until it is on time again. So a hung replica costs the
 * extension only once.
 */
export class AdaptiveVoteTimeout {
  readonly #leastMs: number;
  #majorityMs = 0;
  /** Caps each latency sample. It rises once per round trip, because one stall delays all transactions in flight. */
  #ceiling = { ms: 0, atMs: Number.NEGATIVE_INFINITY };
  #stall = { ms: 0, atMs: 0 };
  /** By replica: for how many consecutive round trips it was late, and when the last of them was counted. */
  readonly #late = new Map<string, { readonly trips: number; readonly atMs: number }>();

  constructor(leastMs: number) {
    this.#leastMs = leastMs;
  }

  get tuning(): TunedValue {
    return {
      name: 'vote-wait',
      value: this.#waitMs,
      min: this.#leastMs,
      max: null,
      observed: this.#majorityMs || null,
    };
  }

  /** When the wait for a transaction's votes ends. */
  endsAtMs({ startedAtMs, majorityAtMs, members, votes }: Coordination): number {
    const waitMs = this.#waitMs;
    if (majorityAtMs === null) return startedAtMs + waitMs;
    if (members.some((member, i) => votes[i] === Vote.none && this.#isSlow(member))) return majorityAtMs + waitMs;
    return majorityAtMs + Math.min(stallWaitsMax * waitMs, waitMs + this.#stallMs(majorityAtMs));
  }

  isOver(coordination: Coordination, nowMs: number): boolean {
    return nowMs >= this.endsAtMs(coordination);
  }

  /** The replica's OK has arrived. It was counted unless the transaction is already decided. */
  voted(coordination: Coordination, replica: string, nowMs: number): void {
    const lagMs = nowMs - (coordination.majorityAtMs ?? nowMs);
    if (lagMs > this.#waitMs) {
      const { trips, atMs } = this.#late.get(replica) ?? { trips: 0, atMs: Number.NEGATIVE_INFINITY };
      if (coordination.startedAtMs >= atMs) this.#late.set(replica, { trips: trips + 1, atMs: nowMs });
      this.#stall = { ms: Math.max(Math.min(stallMsMax, 2 * lagMs), this.#stallMs(nowMs)), atMs: nowMs };
    } else if (this.#late.size > 0) this.#late.delete(replica);
    if (coordination.majorityAtMs !== null) return;
    for (const { ok, majority } of coordination.tallies) if (ok < majority) return;
    coordination.majorityAtMs = nowMs;
    if (coordination.patience !== 'expired') coordination.patience = coordination.path.waitsForAll ? 'fresh' : 'waited';
    if (coordination.startedAtMs >= this.#ceiling.atMs) this.#ceiling = { ms: 1 + 2 * this.#waitMs, atMs: nowMs };
    this.#majorityMs += (Math.min(this.#ceiling.ms, nowMs - coordination.startedAtMs) - this.#majorityMs) / 16;
  }

  /** The coordinator proceeds without the replicas that have not voted. */
  gaveUp({ members, votes, startedAtMs }: Coordination): void {
    members.forEach(
      (member, i) => votes[i] === Vote.none && this.#late.set(member, { trips: lateTripsMax, atMs: startedAtMs }),
    );
  }

  #isSlow(replica: string): boolean {
    return (this.#late.get(replica)?.trips ?? 0) >= lateTripsMax;
  }

  get #waitMs(): number {
    return Math.max(this.#leastMs, 2 * this.#majorityMs);
  }

  #stallMs(nowMs: number): number {
    return this.#stall.ms * 2 ** ((this.#stall.atMs - nowMs) / stallHalfLifeMs);
  }
}
