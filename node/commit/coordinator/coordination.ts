/** What a coordinator is asked to do, and what it remembers of that until every replica has the outcome. */
import { AbortReason, Tag, Vote, type Accept } from '../../../client/wire/messages/messages.ts';
import { ABORT, UNDECIDED, type Decision, type Key, type TxnId } from '../../../client/wire/messages/transaction.ts';
import { invariant } from '../../invariant.ts';
import { membersOf, type Group, type Views } from '../../membership/topology.ts';
import type { ParsedBody } from '../body.ts';
import { countsIn, type OnlyIn } from '../partial-vote.ts';
import type { Stamps } from '../space-rules.ts';
import { isQuorum, type CommitProtocol, type Patience } from '../protocols/protocol.ts';

/** Why a transaction was aborted, as far as the votes told. */
export interface Refusal {
  readonly reason: AbortReason | Inability | 'moved';
  readonly key: Key | null;
  /** The name of the transaction that holds the key. */
  readonly holder?: string | null;
  /** Of a batch: another replica refused it for something other than this key. */
  readonly isDisputed?: true;
}

/** A partition of it has another group than it was meant for: its client sends it again as it is. */
export const moved: Refusal = { reason: 'moved', key: null };

export interface CoordinationRequest {
  readonly number: number;
  readonly timestamp: number;
  readonly protocolNumber: number;
  readonly protocol: CommitProtocol;
  readonly bytes: Uint8Array;
  readonly body: ParsedBody;
  /** The rules of versioned spaces that it was checked against. */
  readonly stamps?: Stamps | undefined;
  /** Monotonic milliseconds after which the caller has given up. */
  readonly deadlineAtMs: number;
  /** Called once, when the client may hear of the decision. */
  readonly onOutcome: (decision: Decision, refusal: Refusal) => void;
  /**
   * Called at most once, before, when a commit is decided but has to be applied before the client hears of it. Nobody else need
   * wait for that.
   */
  readonly onApplying?: () => void;
  /** Called at most once, when the decision is not this coordinator's any more: others may come to it sooner. */
  readonly onHandedOver: () => void;
}

/** The vote of a member that can't vote. */
export const absent = -1;
export type MemberVote = Vote | typeof absent;

/** How the coordinator intends to reach a decision. */
export interface CommitPath {
  /** If false, it proposes as soon as a majority of each group has voted OK. */
  readonly waitsForAll: boolean;
  /** In an endorsed commit, the one replica that is asked to accept the commit along with its vote. */
  readonly partner: string | null;
}

export const nobody: readonly string[] = [];
export const allVotes: CommitPath = { waitsForAll: true, partner: null };

/** A transaction that this node coordinates, with all that has happened to it so far. */
export interface Coordination {
  readonly request: CoordinationRequest;
  readonly id: TxnId;
  /** Of the view in which it began. Its groups are that view's to the end. */
  readonly epoch: number;
  readonly groups: readonly Group[];
  /** A majority of each must accept what is proposed. */
  readonly acceptors: readonly Group[];
  readonly tallies: { size: number; majority: number; ok: number; no: number; absent: number }[];
  readonly members: readonly string[];
  /** The coordinator is the only replica in that view, and the protocol commits on unanimous votes. */
  readonly isSole: boolean;
  readonly votes: MemberVote[];
  /** By member, the groups of its partial vote; null while there is none. */
  partialVotes: Map<string, OnlyIn> | null;
  readonly startedAtMs: number;
  /** When a majority of each group had voted OK; null before. */
  majorityAtMs: number | null;
  /** How often some node was known to have lost its data then. */
  readonly dataLosses: number;
  /** Lagging members that count as absent (replica-flow.ts). */
  spared: readonly string[];
  /** When a majority had acknowledged the outcome, on the clock `OwnPauses.runningMs`. */
  settledAtMs: number | null;
  /** Members that were sent the writes and have not acknowledged the outcome. */
  readonly unacknowledged: Set<string>;
  /** All members that have acknowledged it, also those who were away when the others were asked. */
  readonly acknowledged: string[];
  phase: 'voting' | 'proposing' | 'handedOver' | 'decided';
  path: CommitPath;
  /** When the other replicas were sent the prepare; null while it waits for the coordinator's own vote. */
  askedAtMs: number | null;
  /** The commit that the partner accepted along with its vote, or UNDECIDED. */
  acceptedByPartner: Decision;
  patience: Patience;
  sameTimestamp: boolean;
  maxTimestamp: number;
  proposed: Decision;
  proposedAtMs: number;
  readonly acceptedBy: string[];
  outcome: Decision;
  refusal: Refusal;
  /** It is decided, and the client is yet to be told. */
  isAnswerDue: boolean;
}

/**
 * What keeps replicas from voting OK, whatever they are asked; running the transaction again does not change it. In words for
 * the client.
 */
export const inabilities = {
  unable: 'the disks of a majority of replicas are rejecting writes (see dtp status)',
  unsure:
    'too few replicas could vote: some are out of sync and must resync first (see dtp status)',
} as const;
export type Inability = keyof typeof inabilities;

const refusalReasons: { readonly [V in Vote]?: Refusal['reason'] } = {
  [Vote.stale]: AbortReason.stale, [Vote.conflict]: AbortReason.conflict, [Vote.unable]: 'unable', [Vote.unsure]: 'unsure',
  [Vote.wrongView]: 'moved',
};

export function isNo(vote: MemberVote): boolean {
  return vote !== Vote.ok && vote !== Vote.none && vote !== absent;
}

export function newCoordination(
  request: CoordinationRequest, topology: Views, incarnation: number, startedAtMs: number, dataLosses: number,
): Coordination {
  const { present } = topology;
  const groups = present.groupsOf(request.body.partitions);
  const members = membersOf(groups);
  return {
    request,
    id: { node: topology.self, incarnation, number: request.number },
    epoch: present.epoch,
    groups,
    acceptors: request.protocol.acceptors(topology.self, groups),
    tallies: groups.map(({ members: { length }, majority }) => ({ size: length, majority, ok: 0, no: 0, absent: 0 })),
    members,
    isSole: members.length === 1 && members[0] === topology.self && request.protocol.hasFastPath === true,
    votes: members.map(() => Vote.none), partialVotes: null,
    startedAtMs, majorityAtMs: null, dataLosses,
    unacknowledged: new Set(), acknowledged: [], spared: nobody, settledAtMs: null,
    path: allVotes, askedAtMs: null, acceptedByPartner: UNDECIDED,
    phase: 'voting', patience: 'fresh', sameTimestamp: true, maxTimestamp: 0,
    proposed: UNDECIDED, proposedAtMs: 0, acceptedBy: [], outcome: UNDECIDED, isAnswerDue: false,
    refusal: { reason: AbortReason.timeout, key: null },
  };
}

/** An endorsed commit requires that the coordinator and any other replica are a majority of all that the transaction touches. */
export function mayEndorse({ id, groups, members }: Coordination): boolean {
  return groups.length === 1 && members.length === 3 && members.includes(id.node);
}

/** The partner's acceptance is in a lower ballot than the proposal, so it counts only if both have the same value. */
export function isEndorsed({ proposed, acceptedByPartner }: Coordination): boolean {
  return proposed !== UNDECIDED && proposed === acceptedByPartner;
}

export function hasAccepted(coordination: Coordination, member: string): boolean {
  return coordination.acceptedBy.includes(member) || (member === coordination.path.partner && isEndorsed(coordination));
}

/** Counts the vote of a member, given by its place among the members. A partial vote is a NO in the groups that it leaves out. */
export function countVote(coordination: Coordination, member: number, vote: MemberVote, timestamp: number, onlyIn?: OnlyIn): void {
  invariant(coordination.votes[member] === Vote.none, 'a vote that is counted twice', coordination.id);
  coordination.votes[member] = vote;
  if (vote === Vote.ok) {
    if (coordination.maxTimestamp !== 0 && coordination.maxTimestamp !== timestamp) coordination.sameTimestamp = false;
    coordination.maxTimestamp = Math.max(coordination.maxTimestamp, timestamp);
  }
  const name = coordination.members[member] as string;
  if (onlyIn !== undefined) {
    (coordination.partialVotes ??= new Map()).set(name, onlyIn);
    noteRefusal(coordination, Vote.unsure, null, null);
  }
  for (let g = 0; g < coordination.groups.length; g++) {
    if (!(coordination.groups[g] as Group).members.includes(name)) continue;
    const tally = coordination.tallies[g] as Coordination['tallies'][number];
    if (vote === Vote.ok && countsIn(onlyIn, coordination.groups[g] as Group)) tally.ok++;
    else if (vote === absent) tally.absent++;
    else tally.no++;
  }
}

/** A member that was counted as absent, and never asked, is about to be asked. */
export function reopenVote({ id, members, votes, groups, tallies, unacknowledged }: Coordination, member: string): void {
  invariant(votes[members.indexOf(member)] === absent && !unacknowledged.has(member), 'a replica is asked twice', id, member);
  votes[members.indexOf(member)] = Vote.none;
  for (const [g, tally] of tallies.entries()) if ((groups[g] as Group).members.includes(member)) tally.absent--;
}

/** A reason that the client can act on takes precedence over a replica's inability. */
export function noteRefusal(coordination: Coordination, vote: Vote, key: Key | null, holder: string | null): void {
  const reason = refusalReasons[vote] ?? AbortReason.superseded;
  const isInability = typeof reason === 'string' || (vote === Vote.superseded && coordination.request.body.dueMs > 0);
  const earlier = coordination.refusal;
  const isFirst = earlier.reason === AbortReason.timeout;
  if (!isInability || isFirst) coordination.refusal = { reason, key, holder };
  if (coordination.request.body.others.length > 0 && !isFirst && (earlier.isDisputed ?? earlier.key !== key)) {
    coordination.refusal = { ...coordination.refusal, isDisputed: true };
  }
}

export function mayNeedSpared({ spared, phase, isAnswerDue }: Coordination): boolean {
  return spared.length > 0 && (phase === 'voting' || phase === 'proposing' || isAnswerDue);
}

/** Too many of the other replicas have disconnected, or cannot vote on anything. */
export function needsSpared(coordination: Coordination, outbox: { isUp(node: string): boolean }): boolean {
  if (!mayNeedSpared(coordination)) return false;
  const { groups, members, votes, spared, partialVotes } = coordination;
  return !groups.every((group) => isQuorum([group], (member) => {
    if (!countsIn(partialVotes?.get(member), group)) return false;
    const vote = votes[members.indexOf(member)];
    return vote !== Vote.unable && vote !== Vote.unsure && !spared.includes(member) && outbox.isUp(member);
  }));
}

/** Ballot 0 is the coordinator's. */
export function proposalOf({ id: { node, incarnation, number }, proposed }: Coordination): Accept {
  return [Tag.accept, node, incarnation, number, 0, node, proposed];
}

/**
 * What holds under every protocol: a proposal is never changed, and a commit has OK votes of a majority of each group and lies
 * at the highest of their timestamps.
 */
export function assertCovered({ id, proposed, maxTimestamp, tallies }: Coordination, decision: Decision): void {
  if (proposed !== UNDECIDED) return invariant(decision === proposed, 'a decision against the proposal', id, proposed, decision);
  if (decision === ABORT) return;
  invariant(decision === maxTimestamp, 'a commit at another timestamp than the one voted', id, decision, maxTimestamp);
  for (const { ok, majority } of tallies) invariant(ok >= majority, 'a commit without a majority', id, ok, majority);
}

export function described({
  request: { number }, phase, patience, votes, sameTimestamp, maxTimestamp, proposed, acceptedBy, outcome, isAnswerDue, acknowledged,
  unacknowledged, path, askedAtMs, acceptedByPartner, partialVotes,
}: Coordination) {
  return {
    path, hasAsked: askedAtMs !== null, acceptedByPartner, partialVotes: [...partialVotes ?? []].sort(),
    number, phase, patience, votes: [...votes], sameTimestamp, maxTimestamp, proposed, acceptedBy: [...acceptedBy].sort(), outcome,
    isAnswerDue, acknowledged: [...acknowledged].sort(), unacknowledged: [...unacknowledged].sort(),
  };
}
