/**
 * For how long a coordinator waits for the last votes, which would spare it a second round trip. Either way is right, so this is about
 * speed alone.
 */
import { Vote } from '../../../client/wire/messages.ts';
import type { Coordination } from './coordination.ts';

export interface PatienceRule {
  /** Until when the votes on a transaction are waited for. */
  endsAtMs(coordination: Coordination): number;
  isOver(coordination: Coordination, nowMs: number): boolean;
  /** The replica's OK has come, and was counted unless the transaction is decided. */
  voted?(coordination: Coordination, replica: string, nowMs: number): void;
  /** Those that have not voted yet are done without. */
  gaveUp?(coordination: Coordination): void;
  committedFast?(coordination: Coordination, nowMs: number): void;
}

/** A hiccup is sat out for at most so many times the usual wait. */
const hiccupWaitsMax = 8;
/** Well before replicas begin to recover what holds their locks. */
const hiccupMsMax = 250;
const hiccupHalfLifeMs = 10_000;

/**
 * Learns from all transactions how long a majority takes, and waits twice as long once more: one slow replica does not change that time,
 * and counted from the majority, a pause of the coordinator's own is held against nobody.
 *
 * Replicas have hiccups, as a collection of garbage. One whose last vote was on time is waited for as long as these have lately been. One
 * that was late is not, so a replica that is slow, or hangs, has that once.
 */
export class LearningPatience implements PatienceRule {
  readonly #leastMs: number;
  #majorityMs = 0;
  /** No majority counts as longer. It rises once a round trip: a stall meets all that are under way, and is one event. */
  #ceiling = { ms: 0, atMs: Number.NEGATIVE_INFINITY };
  #hiccup = { ms: 0, atMs: 0 };
  readonly #late = new Set<string>();

  constructor(leastMs: number) {
    this.#leastMs = leastMs;
  }

  endsAtMs({ startedAtMs, majorityAtMs, members, votes }: Coordination): number {
    const waitMs = this.#waitMs;
    if (majorityAtMs === null) return startedAtMs + waitMs;
    if (members.some((member, i) => votes[i] === Vote.none && this.#late.has(member))) return majorityAtMs + waitMs;
    return majorityAtMs + Math.min(hiccupWaitsMax * waitMs, waitMs + this.#hiccupMs(majorityAtMs));
  }

  isOver(coordination: Coordination, nowMs: number): boolean {
    return nowMs >= this.endsAtMs(coordination);
  }

  voted(coordination: Coordination, replica: string, nowMs: number): void {
    const lagMs = nowMs - (coordination.majorityAtMs ?? nowMs);
    if (lagMs > this.#waitMs) {
      this.#late.add(replica);
      this.#hiccup = { ms: Math.max(Math.min(hiccupMsMax, lagMs), this.#hiccupMs(nowMs)), atMs: nowMs };
    } else if (this.#late.size > 0) this.#late.delete(replica);
    if (coordination.majorityAtMs !== null) return;
    for (const { ok, majority } of coordination.tallies) if (ok < majority) return;
    coordination.majorityAtMs = nowMs;
    if (coordination.patience === 'waited') coordination.patience = 'fresh';
    if (coordination.startedAtMs >= this.#ceiling.atMs) this.#ceiling = { ms: 1 + 2 * this.#waitMs, atMs: nowMs };
    this.#majorityMs += (Math.min(this.#ceiling.ms, nowMs - coordination.startedAtMs) - this.#majorityMs) / 16;
  }

  gaveUp({ members, votes }: Coordination): void {
    members.forEach((member, i) => votes[i] === Vote.none && this.#late.add(member));
  }

  get #waitMs(): number {
    return Math.max(this.#leastMs, 2 * this.#majorityMs);
  }

  #hiccupMs(nowMs: number): number {
    return this.#hiccup.ms * 2 ** ((this.#hiccup.atMs - nowMs) / hiccupHalfLifeMs);
  }
}

/** Of simulated nodes that stand for the first release: it learns from fast commits alone, and so not at all once none is fast. */
export function firstPatience(leastMs: number): PatienceRule {
  let usualMs = 0;
  const waitMs = (): number => Math.max(leastMs, 2 * usualMs);
  return {
    endsAtMs: ({ startedAtMs }) => startedAtMs + waitMs(), isOver: ({ startedAtMs }, nowMs) => nowMs - startedAtMs >= waitMs(),
    committedFast: ({ startedAtMs }, nowMs) => void (usualMs += (nowMs - startedAtMs - usualMs) / 16),
  };
}
