/**
 * Times the votes, and decides how long to wait for the last ones, which would save a second round trip. Both paths are
 * correct, so this affects only speed.
 *
 * The wait follows the recent time of a majority, which one slow replica does not change. It starts again when a majority
 * has voted, so a pause of the coordinator itself makes no replica look late.
 */
import { knobs } from '../../../../client/wire/knobs.ts';
import { Vote } from '../../../../client/wire/messages/messages.ts';
import type { TunedValue } from '../../../../client/wire/messages/tuning.ts';
import { majorityMs, type PeerRecords } from '../../../membership/peer-records.ts';
import type { Coordination } from '../coordination.ts';

export class VoteTimeout {
  readonly #leastMs: number;
  readonly #records: PeerRecords | undefined;
  /** For the transaction that waited last. */
  #majorityMs = 0;

  constructor(leastMs: number, records: PeerRecords | undefined) {
    this.#leastMs = leastMs;
    this.#records = records;
  }

  get tuning(): TunedValue {
    const observed = this.#majorityMs || null;
    return { name: 'vote-wait', value: this.#waitMs, min: this.#leastMs, max: null, observed };
  }

  endsAtMs({ startedAtMs, majorityAtMs, groups }: Coordination): number {
    this.#majorityMs = 0;
    for (const group of groups) {
      const ms = majorityMs(group, (member) => this.#records?.of(member).votes.usualMs || Infinity);
      if (Number.isFinite(ms)) this.#majorityMs = Math.max(this.#majorityMs, ms);
    }
    return (majorityAtMs ?? startedAtMs) + this.#waitMs;
  }

  /** `coordination` is undefined if the transaction is finished. */
  voted(coordination: Coordination | undefined, replica: string, vote: Vote, nowMs: number): void {
    const times = this.#records?.of(replica).votes;
    if (coordination === undefined) return;
    const { id, startedAtMs, askedAtMs } = coordination;
    // Other refusals concern one transaction, and say nothing about the replica because they need no flush.
    if (vote === Vote.unable || vote === Vote.unsure) times?.add(Number.POSITIVE_INFINITY, nowMs);
    else if (vote === Vote.ok)
      times?.add(nowMs - (replica === id.node ? startedAtMs : (askedAtMs ?? startedAtMs)), nowMs);
  }

  countedOk(coordination: Coordination, nowMs: number): void {
    if (coordination.majorityAtMs !== null) return;
    for (const { ok, majority } of coordination.tallies) if (ok < majority) return;
    coordination.majorityAtMs = nowMs;
    if (coordination.patience !== 'expired') coordination.patience = coordination.path.waitsForAll ? 'fresh' : 'waited';
  }

  get #waitMs(): number {
    return Math.max(this.#leastMs, knobs.votes.waitFactor * this.#majorityMs);
  }
}
