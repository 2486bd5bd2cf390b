/**
 * Chooses how a transaction is decided, from the replicas' recent vote times. All paths are safe, so this affects only speed.
 *
 * Waiting for all votes costs the fewest flushes. Another path is taken only if it usually ends before even the quickest
 * recent vote of the last replica. Noise widens the gap between those two measures, so one site stays on the fast path.
 */
import { Vote } from '../../../client/wire/messages/messages.ts';
import type { Outbox } from '../../membership/outbox.ts';
import type { Group } from '../../membership/topology.ts';
import { allVotes, mayEndorse, type CommitPath, type Coordination } from './coordination.ts';
import { VoteTimes } from './vote-times.ts';

/** The least gain for which the fast path is left. */
const gainMin = { ms: 0.05, share: 0.05 } as const;
const majorityOfVotes: CommitPath = { waitsForAll: false, partner: null };

export class CommitPaths {
  readonly #outbox: Pick<Outbox, 'isUp' | 'distances'>;
  readonly #alwaysEndorses: boolean;
  readonly #times = new Map<string, VoteTimes>();
  /** Replicas that ignored an endorsement in their current session, as releases up to 0.3.0 do. */
  readonly #unsuitable = new Set<string>();

  constructor(outbox: Pick<Outbox, 'isUp' | 'distances'>, alwaysEndorses = false) {
    this.#alwaysEndorses = alwaysEndorses;
    this.#outbox = outbox;
  }

  choose(coordination: Coordination): CommitPath {
    if (this.#alwaysEndorses) return { waitsForAll: false, partner: this.#partnerFor(coordination) ?? null };
    const { id, members, groups, spared, startedAtMs: nowMs } = coordination;
    let lastMs = spared.length > 0 ? Number.POSITIVE_INFINITY : 0;
    let firstMs = Number.POSITIVE_INFINITY;
    for (const member of members) {
      lastMs = Math.max(lastMs, this.#expectedMs(member, this.#timesOf(member)?.leastMs(nowMs)));
      // Its quickest votes say nothing about its next stall.
      if (this.#outbox.distances?.isAvoided(member) === true) lastMs = Number.POSITIVE_INFINITY;
      if (member !== id.node && !spared.includes(member)) firstMs = Math.min(firstMs, this.#usualMs(member, nowMs));
    }
    const limitMs = Math.min(lastMs - gainMin.ms, lastMs * (1 - gainMin.share));
    // Every path needs the vote of another node.
    if (firstMs >= limitMs) return allVotes;
    const majoritiesMs = groups.map((group) => this.#majorityMs(group, spared, nowMs));
    const twoRoundsMs = Math.max(...majoritiesMs) + (majoritiesMs[0] as number);
    const partner = this.#partnerFor(coordination);
    if (partner !== undefined) {
      const endorsedMs = 2 * this.#usualMs(id.node, nowMs) + this.#usualMs(partner, nowMs);
      if (endorsedMs < limitMs && endorsedMs <= twoRoundsMs) return { waitsForAll: false, partner };
    }
    return twoRoundsMs < limitMs ? majorityOfVotes : allVotes;
  }

  asked(replica: string, nowMs: number): void {
    this.#timesOf(replica)?.asked(nowMs);
  }

  /** `coordination` is undefined if the transaction is finished. */
  voted(coordination: Coordination | undefined, replica: string, vote: Vote, nowMs: number): void {
    const times = this.#times.get(replica);
    times?.answered();
    if (coordination?.request.protocol.hasFastPath !== true) return;
    const { id, startedAtMs, askedAtMs } = coordination;
    // Other refusals concern one transaction, and say nothing about the replica because they need no flush.
    if (vote === Vote.unable || vote === Vote.unsure) times?.add(Number.POSITIVE_INFINITY, nowMs);
    else if (vote === Vote.ok)
      times?.add(nowMs - (replica === id.node ? startedAtMs : (askedAtMs ?? startedAtMs)), nowMs);
  }

  ignoredEndorsement(replica: string): void {
    this.#unsuitable.add(replica);
  }

  /** It may return with another version, disk or address. */
  peerDown(peer: string): void {
    this.#times.delete(peer);
    this.#unsuitable.delete(peer);
  }

  #partnerFor(coordination: Coordination): string | undefined {
    if (!mayEndorse(coordination)) return undefined;
    const { id, members, spared, startedAtMs } = coordination;
    return members
      .filter((member) => member !== id.node && !spared.includes(member) && !this.#unsuitable.has(member))
      .sort((a, b) => this.#usualMs(a, startedAtMs) - this.#usualMs(b, startedAtMs))[0];
  }

  #majorityMs({ members, majority }: Group, spared: readonly string[], nowMs: number): number {
    return members
      .map((member) => (spared.includes(member) ? Infinity : this.#usualMs(member, nowMs)))
      .sort((a, b) => a - b)[majority - 1] as number;
  }

  #usualMs(replica: string, nowMs: number): number {
    if (this.#outbox.distances?.isAvoided(replica) === true) return Number.POSITIVE_INFINITY;
    return this.#expectedMs(replica, this.#timesOf(replica)?.usualMs(nowMs));
  }

  /** Heartbeats show a slow link before a vote does. On a slow disk, a vote may have to wait for the flush before its own. */
  #expectedMs(replica: string, measuredMs = Number.POSITIVE_INFINITY): number {
    const { distances } = this.#outbox;
    if (distances === undefined) return measuredMs;
    return Math.max(measuredMs, distances.msTo(replica)) + distances.extraFlushMs(replica);
  }

  /** Undefined while the replica is down. */
  #timesOf(replica: string): VoteTimes | undefined {
    let times = this.#times.get(replica);
    if (times === undefined && this.#outbox.isUp(replica)) this.#times.set(replica, (times = new VoteTimes()));
    return times;
  }
}
