/**
 * The rules of the commit protocols as an observer states them: given all that a node was told, is there any way to come to this
 * proposal or decision? (A node itself asks: given these answers, what next?)
 *
 * There are no messages about what a node tells itself. So each rule asks whether anything that the node may have remembered by itself
 * makes it right, and the rule counts as broken only if nothing does.
 *
 * (A single-decree Paxos whose free choice is not free but follows from the votes: Lamport's "Fast Paxos", 2006, has the
 * argument. What a majority of *each* group must show is from Gray and Lamport's "Consensus on Transaction Commit", 2006.)
 */
import { ABORT, type Decision } from '../../../client/wire/messages/transaction.ts';
import type { CommitProtocolName } from '../../../client/wire/messages/protocols.ts';

export interface Ballot {
  readonly round: number;
  readonly proposer: string;
}

export interface Acceptance extends Ballot {
  /** Null: it may be any. */
  readonly decision: Decision | null;
}

/** What a replica has told a node that recovers a transaction. */
export interface Promised {
  readonly node: string;
  /** The timestamp of its OK vote; 0 for none. */
  readonly vote: number;
  readonly accepted: Acceptance | null;
}

/** What a node that recovers a transaction may know of it by itself; as far as others can tell. */
export interface OwnRecord {
  readonly node: string;
  /** Null: it may have voted OK at any timestamp, or not. */
  readonly vote: number | null;
  /** It may have accepted one of these. */
  readonly offers: readonly Acceptance[];
  /** It has accepted this; null: perhaps nothing. */
  readonly accepted: Ballot | null;
}

/** What is known of a transaction from its prepare on. */
export interface Prepared {
  readonly protocol: CommitProtocolName;
  readonly coordinator: string;
  /** The replica groups that it touches, its home first. */
  readonly groups: readonly (readonly string[])[];
  /** By replica, the groups to which it has limited its OK vote. */
  readonly partialVotes?: ReadonlyMap<string, readonly string[]>;
}

/** Whose promises and acceptances a protocol needs, beside the home group's: all groups', or those of the coordinator's node alone. */
const needed: Record<
  CommitProtocolName,
  { readonly promises: 'groups' | 'coordinator'; readonly acceptances: 'groups' | 'coordinator' | 'home' }
> = {
  dtp: { promises: 'groups', acceptances: 'home' },
  '3pc': { promises: 'groups', acceptances: 'groups' },
  '2pc': { promises: 'coordinator', acceptances: 'coordinator' },
  o2pc: { promises: 'coordinator', acceptances: 'coordinator' },
};

/** The ballot in which the recipient of an endorsed prepare accepts a commit at the timestamp of its vote. */
export const endorsedBallot: Ballot = { round: 0, proposer: '' };

export const isBelow = (a: Ballot, b: Ballot): boolean => a.round < b.round || (a.round === b.round && a.proposer < b.proposer);

export function higherBallot(a: Ballot | null, { round, proposer }: Ballot): Ballot {
  return a === null || isBelow(a, { round, proposer }) ? { round, proposer } : a;
}

/** Are there majorities of all of these groups among them? */
export function isMajority(groups: readonly (readonly string[])[], has: (member: string) => boolean): boolean {
  return groups.every((group) => 2 * group.filter(has).length > group.length);
}

/** Whether the member has left this group out of its OK vote. */
export function abstains({ partialVotes }: Pick<Prepared, 'partialVotes'>, member: string, group: readonly string[]): boolean {
  return partialVotes?.get(member)?.includes(group.toSorted().join(' ')) === false;
}

function hasOkMajorities(prepared: Prepared, isOk: (member: string) => boolean): boolean {
  return prepared.groups.every((group) => isMajority([group], (member) => isOk(member) && !abstains(prepared, member, group)));
}

/**
 * May a recoverer propose this? `told`: the promises of others for its ballot, in the order in which it was told. It need not have
 * waited for
 * the last of them. `own` is null if what it knows by itself doesn't count: it is no replica.
 */
export function mayRecover(prepared: Prepared, decision: Decision, told: readonly Promised[], own: OwnRecord | null): boolean {
  for (let count = 0; count <= told.length; count++) {
    const heard = told.slice(0, count);
    for (const mine of own === null ? [null] : [null, own]) {
      const has = (member: string): boolean => member === mine?.node || heard.some(({ node }) => node === member);
      if (isHeard(prepared, has) && followsFrom(prepared, decision, heard, mine)) return true;
      // Whoever has no record of it can't know its protocol. No group can commit of which a majority has no vote, and never will.
      if (
        decision === ABORT &&
        isMajority(prepared.groups, has) &&
        heard.every(({ vote, accepted }) => vote === 0 && (accepted?.decision ?? ABORT) === ABORT)
      )
        return true;
    }
  }
  return false;
}

function followsFrom(prepared: Prepared, decision: Decision, heard: readonly Promised[], own: OwnRecord | null): boolean {
  let highest: Acceptance | null = null;
  for (const { accepted } of heard) if (accepted !== null && (highest === null || isBelow(highest, accepted))) highest = accepted;
  for (const offer of own?.offers ?? []) {
    const counts = (highest === null || isBelow(highest, offer)) && (own?.accepted == null || !isBelow(offer, own.accepted));
    if (counts && (offer.decision === null || offer.decision === decision)) return true;
  }
  if (own?.accepted != null && (highest === null || isBelow(highest, own.accepted))) return false;
  if (highest !== null) return highest.decision === decision;
  return prepared.protocol === 'dtp' ? followsFromVotes(prepared, decision, heard, own) : decision === ABORT;
}

/**
 * As all who could have committed it at once voted OK, majorities of OK are proof that it may have been; anything less, that it was
 * not.
 */
function followsFromVotes(prepared: Prepared, decision: Decision, heard: readonly Promised[], own: OwnRecord | null): boolean {
  const ok = heard.filter(({ vote }) => vote !== 0);
  const highest = Math.max(0, ...ok.map(({ vote }) => vote));
  const isOk = (member: string): boolean => ok.some(({ node }) => node === member);
  const withOwn = (member: string): boolean => member === own?.node || isOk(member);
  const follows = (all: boolean, timestamp: number): boolean => (all ? decision === timestamp : decision === ABORT);
  if (own === null || own.vote === 0) return follows(hasOkMajorities(prepared, isOk), highest);
  if (own.vote !== null) return follows(hasOkMajorities(prepared, withOwn), Math.max(highest, own.vote));
  return (
    follows(hasOkMajorities(prepared, isOk), highest) ||
    (hasOkMajorities(prepared, withOwn) ? decision !== ABORT && decision >= highest : decision === ABORT)
  );
}

/**
 * May a coordinator propose a commit at this timestamp, or decide it where it may do so alone? `told`: by member, the timestamp of
 * its OK vote, 0 for a
 * refusal. One that came after its voter was lost does not count, so the timestamp need not be above all of them.
 */
export function mayProposeCommit(prepared: Prepared, timestamp: number, told: ReadonlyMap<string, number>): boolean {
  const { coordinator, groups } = prepared;
  const isReplica = groups.some((group) => group.includes(coordinator));
  const isOk = (member: string): boolean => member === coordinator || isBetween(told.get(member) ?? 0, timestamp);
  return hasOkMajorities(prepared, isOk) && (isReplica || [...told.values()].includes(timestamp));
}

/** May a coordinator ask this replica to accept a commit on their two votes? */
export function mayEndorse({ protocol, coordinator, groups }: Prepared, partner: string): boolean {
  return protocol === 'dtp' && isMajority(groups, (member) => member === coordinator || member === partner);
}

const isBetween = (vote: number, timestamp: number): boolean => vote > 0 && vote <= timestamp;

/** May a coordinator say that this is decided, though no acceptor was asked to keep it? */
export function mayDecideAlone(
  prepared: Prepared, decision: Decision, told: ReadonlyMap<string, number>, proposed: Decision | null,
): boolean {
  const { protocol, coordinator, groups } = prepared;
  // Of what it has proposed it may learn in another way that it is decided.
  if (proposed !== null && (proposed !== decision || decision === ABORT || protocol !== 'dtp')) return false;
  if (protocol === '2pc' || protocol === 'o2pc') return decision === ABORT || mayProposeCommit(prepared, decision, told);
  if (protocol === '3pc') return decision === ABORT;
  if (decision !== ABORT && (prepared.partialVotes?.size ?? 0) > 0) return false;
  if (decision !== ABORT) return groups.every((group) => group.every((member) => member === coordinator || told.get(member) === decision));
  return groups.some((group) => isMajority([group], (member) =>
    member === coordinator || told.get(member) === 0 || (told.has(member) && abstains(prepared, member, group))));
}

/** Have enough accepted what was proposed? `isKnown`: some replica has shown a record of it to whoever proposed. */
export function isAccepted(prepared: Prepared, isKnown: boolean, has: (member: string) => boolean): boolean {
  const { protocol, coordinator, groups } = prepared;
  const { acceptances } = needed[protocol];
  return (
    isMajority(isKnown && acceptances === 'groups' ? groups : groups.slice(0, 1), has) &&
    (!isKnown || acceptances !== 'coordinator' || has(coordinator))
  );
}

/** Have enough promised to a recoverer? */
export function isHeard({ protocol, coordinator, groups }: Prepared, has: (member: string) => boolean): boolean {
  return needed[protocol].promises === 'groups' ? isMajority(groups, has) : has(coordinator) && isMajority(groups.slice(0, 1), has);
}
