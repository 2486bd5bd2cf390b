/** What must be true in every state. */
import { ABORT, type Decision, type Version } from '../../../client/wire/messages/transaction.ts';
import type { State } from './action.ts';
import { epochs, movingPartition } from './change.ts';
import type { Listing } from './lister.ts';
import type { Scope } from './scope.ts';
import type { View } from './snapshot.ts';

/** What they ask of a state. */
export interface Judged {
  readonly scope: Scope;
  view(state: State, node: number): View;
  batchOf(plan: number): number;
  decisionOf(state: State, plan: number): Decision;
  versionsRead(state: State, plan: number): readonly Version[];
  /** Did the plan begin after the client of the other one, not of its batch, had its answer? */
  beganAfterAnswer(state: State, plan: number, other: number): boolean;
}

/** What a replica holds, against what is decided. */
export function faultOfReplicas(world: Judged, state: State, node: number): string | null {
  const { nodes, plans, keys } = world.scope;
  const { versions } = world.view(state, node);
  for (let key = 0; key < keys.length; key++) {
    const version = versions[key]!;
    const isCommitted = version === 0 || plans.some(({ writes }, plan) => writes.includes(keys[key]!) && world.decisionOf(state, plan) === version);
    if (!isCommitted) return `${nodes[node]} holds ${keys[key]} of version ${version}, at which nothing was committed`;
  }
  return null;
}

/** What is decided, against itself and what the replicas hold of it. */
export function faultOfOutcomes(world: Judged, state: State): string | null {
  const { plans } = world.scope;
  for (let plan = 0; plan < plans.length; plan++) {
    if (world.decisionOf(state, plan) <= ABORT) continue;
    const fault = faultOfReads(world, state, plan) ?? faultOfHolding(world, state, plan) ?? faultOfNewGroup(world, state, plan);
    if (fault !== null) return fault;
  }
  return plans[0]!.hold === undefined ? null : faultOfHold(world, state);
}

/** T1 takes a hold and T3 releases it. Together they are one transaction at the timestamp of T3, with which T2 conflicts. */
function faultOfHold(world: Judged, state: State): string | null {
  const [taken, other, released] = [0, 1, 2].map((plan) => world.decisionOf(state, plan)) as [Decision, Decision, Decision];
  if (taken <= ABORT || other <= ABORT || (released > ABORT && other > released)) return null;
  if (world.scope.plans[1]!.hold === 'take') return 'T1 and T2 hold x at the same time';
  if (world.beganAfterAnswer(state, 1, 0)) return `T2 began after T1 held its keys, and is committed at ${other}, not after their release`;
  const [read = other] = world.versionsRead(state, 0);
  return read < other ? `T1 holds y of version ${read}, but T2 wrote it at ${other}, not after the release` : null;
}

/**
 * A list shows all that is ever committed up to its instant, so this is asked in every later state too. `answered`: bit by batch, of those
 * whose clients had their answers when it began.
 */
export function faultOfList(world: Judged, state: State, { at, versions }: Listing, answered: number): string | null {
  const { plans, keys, letters, list } = world.scope;
  const missed = plans.findIndex(({ batch }, plan) => (answered & (1 << batch)) !== 0 && world.decisionOf(state, plan) > at);
  if (missed >= 0 && list?.at === null) return `a list of the present is at ${at}, before T${missed + 1}, which was acknowledged`;
  for (const [i, key] of keys.entries()) {
    const written = plans.map(({ writes }, plan) => (writes.includes(key) ? world.decisionOf(state, plan) : 0));
    const truth = Math.max(0, ...written.filter((version) => version <= at));
    if (versions[i] !== truth) return `a list at ${at} shows ${letters[i]} of version ${versions[i]} in place of ${truth}`;
  }
  return null;
}

/** By the order of their timestamps each committed transaction read what the ones before it wrote; that order agrees with real time. */
function faultOfReads(world: Judged, state: State, plan: number): string | null {
  const { plans, keys } = world.scope;
  const { reads, writes } = plans[plan]!;
  const timestamp = world.decisionOf(state, plan);
  const versions = world.versionsRead(state, plan);
  for (let other = 0; other < plans.length; other++) {
    const theirs = world.decisionOf(state, other);
    // Those of a batch are committed at one instant.
    if (world.batchOf(other) === world.batchOf(plan) || theirs <= ABORT) continue;
    const { reads: theirReads, writes: theirWrites } = plans[other]!;
    for (let i = 0; i < reads.length; i++) {
      if (!theirWrites.includes(reads[i]!) || theirs > timestamp || versions[i]! >= theirs) continue;
      return `T${plan + 1} is committed at ${timestamp} and read ${reads[i]} of version ${versions[i]}, but T${other + 1} wrote it at ${theirs}`;
    }
    const conflicting = keys.some((key) => (writes.includes(key) && (theirReads.includes(key) || theirWrites.includes(key))) || (reads.includes(key) && theirWrites.includes(key)));
    if (conflicting && theirs === timestamp) return `T${plan + 1} and T${other + 1} conflict and are both committed at ${timestamp}`;
    if (conflicting && theirs > timestamp && world.beganAfterAnswer(state, plan, other)) return `T${plan + 1} began after T${other + 1} was known to be committed at ${theirs}, and is committed at ${timestamp}`;
  }
  for (let i = 0; i < reads.length; i++) {
    if (versions[i]! >= timestamp) return `T${plan + 1} is committed at ${timestamp} and read ${reads[i]} of version ${versions[i]}`;
    const written = versions[i] === 0 || plans.some((other, at) => other.writes.includes(reads[i]!) && world.decisionOf(state, at) === versions[i]);
    if (!written) return `T${plan + 1} is committed and read ${reads[i]} of version ${versions[i]}, at which nothing was committed`;
  }
  return null;
}

/** A commit that anybody knows of has left its lock or its version on the disks of a majority of each group: that is what reads build on. */
function faultOfHolding(world: Judged, state: State, plan: number): string | null {
  const { plans, keys, groups, nodes } = world.scope;
  const timestamp = world.decisionOf(state, plan);
  for (const key of plans[plan]!.writes) {
    const at = keys.indexOf(key);
    const group = groups[at]!;
    const holders = group.filter((node) => {
      const { durableVersions, durablyLocked, standing, versions } = world.view(state, node);
      // A node that lost its disk answers for nothing until it has resynchronized. Its copied rows are in no journal.
      if (world.scope.losesDisk && (standing === 'outOfSync' || (standing === 'level' && versions[at]! >= timestamp))) return true;
      // A new replica that was never in sync has validated nothing, so the others must be a majority.
      if (world.scope.isStalled && standing === 'outOfSync' && world.scope.moving.includes(at)) return false;
      return durablyLocked[plan]! || durableVersions[at]! >= timestamp;
    });
    if (2 * holders.length > group.length) continue;
    return `T${plan + 1} is committed at ${timestamp}, but of ${group.map((node) => nodes[node]).join(', ')} only ${holders.map((node) => nodes[node]).join(', ') || 'none'} would still know after a crash`;
  }
  return null;
}

/**
 * A replica is *ignorant* of a commit if it is in sync, and has neither its locks nor its versions and read watermark. No majority of the
 * new group is, and of what the old group committed nobody is who has gathered evidence: the next move builds on that.
 */
function faultOfNewGroup(world: Judged, state: State, plan: number): string | null {
  const { change, moving, epoch, plans, batches, keys, nodes, topologies } = world.scope;
  if (change === null) return null;
  const { reads, writes, batch } = plans[plan]!;
  const timestamp = world.decisionOf(state, plan);
  const ignorant = change.group.filter((node) => {
    const { standing, locked, versions, watermarks } = world.view(state, node);
    const isInSync = standing === 'before' ? topologies[node]!.isMine(movingPartition) : standing !== 'outOfSync';
    return isInSync && (locked & (1 << batches[batch]!.at(-1)!)) === 0 && moving.some((at) => (
      (versions[at]! < timestamp && writes.includes(keys[at]!)) || (watermarks[at]! < timestamp && reads.includes(keys[at]!))));
  });
  const isMisled = epoch === epochs.before && ignorant.some((node) => world.view(state, node).standing === 'level');
  if (!isMisled && 2 * ignorant.length <= change.group.length) return null;
  return `T${plan + 1} is committed at ${timestamp}; in sync and ignorant of it: ${ignorant.map((node) => nodes[node]).join(', ')}`;
}
