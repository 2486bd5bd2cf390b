/**
 * Chooses how a transaction is decided, from the replicas' recent vote times. All paths are safe, so this affects only speed.
 *
 * Waiting for all votes costs the fewest flushes. Another path is taken only if it usually ends before even the quickest
 * recent vote of the last replica. Noise widens the gap between those two measures, so one site stays on the fast path.
 */
import { knobs } from '../../../../client/wire/knobs.ts';
import type { Outbox } from '../../../membership/outbox.ts';
import { majorityMs, type PeerRecords } from '../../../membership/peer-records.ts';
import { allVotes, mayEndorse, type CommitPath, type Coordination } from '../coordination.ts';

const majorityOfVotes: CommitPath = { waitsForAll: false, partner: null };
/** Releases up to 0.3.0 ignore an endorsement. */
const levelOfEndorsements = 4;

export class CommitPaths {
  readonly #outbox: Pick<Outbox, 'isUp' | 'distances'>;
  readonly #alwaysEndorses: boolean;
  readonly #records: PeerRecords;

  constructor(outbox: Pick<Outbox, 'isUp' | 'distances'>, records: PeerRecords, alwaysEndorses = false) {
    this.#alwaysEndorses = alwaysEndorses;
    this.#outbox = outbox;
    this.#records = records;
  }

  choose(coordination: Coordination): CommitPath {
    if (this.#alwaysEndorses) return { waitsForAll: false, partner: this.#partnerFor(coordination) ?? null };
    const { id, members, groups, spared } = coordination;
    const msOf = (member: string): number => (spared.includes(member) ? Infinity : this.#usualMs(member));
    let lastMs = spared.length > 0 ? Number.POSITIVE_INFINITY : 0;
    let firstMs = Number.POSITIVE_INFINITY;
    for (const member of members) {
      lastMs = Math.max(lastMs, this.#expectedMs(member, this.#records.of(member).votes.leastMs));
      if (member !== id.node) firstMs = Math.min(firstMs, msOf(member));
    }
    const limitMs = Math.min(lastMs - knobs.votes.gainMs, lastMs * (1 - knobs.votes.gainShare));
    // Every path needs the vote of another node.
    if (firstMs >= limitMs) return allVotes;
    const majoritiesMs = groups.map((group) => majorityMs(group, msOf));
    const twoRoundsMs = Math.max(...majoritiesMs) + (majoritiesMs[0] as number);
    const partner = this.#partnerFor(coordination);
    if (partner !== undefined) {
      const endorsedMs = 2 * this.#usualMs(id.node) + this.#usualMs(partner);
      if (endorsedMs < limitMs && endorsedMs <= twoRoundsMs) return { waitsForAll: false, partner };
    }
    return twoRoundsMs < limitMs ? majorityOfVotes : allVotes;
  }

  #partnerFor(coordination: Coordination): string | undefined {
    if (!mayEndorse(coordination)) return undefined;
    const { id, members, spared } = coordination;
    return members
      .filter((member) => member !== id.node && !spared.includes(member))
      .filter((member) => (this.#records.of(member).session?.peer.level ?? Infinity) >= levelOfEndorsements)
      .sort((a, b) => this.#usualMs(a) - this.#usualMs(b))[0];
  }

  #usualMs(replica: string): number {
    return this.#expectedMs(replica, this.#records.of(replica).votes.usualMs);
  }

  /** Heartbeats show a slow link before a vote does. On a slow disk, a vote may have to wait for the flush before its own. */
  #expectedMs(replica: string, measuredMs: number): number {
    const { distances } = this.#outbox;
    // The past votes of an avoided replica say nothing about its next stall.
    if (!this.#outbox.isUp(replica) || distances?.isAvoided(replica) === true) return Number.POSITIVE_INFINITY;
    if (distances === undefined) return measuredMs;
    return Math.max(measuredMs, distances.msTo(replica)) + distances.extraFlushMs(replica);
  }
}
