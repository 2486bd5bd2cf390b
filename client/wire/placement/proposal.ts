/**
 * Operator proposals, and the next view that results from one. A proposal sets the target placement; only the rebalance
 * coordinator changes the current placement (node/moves/next-view.ts).
 */
import { hasMachines, hasRegions, machineField, regionField, sharesMachines } from './domains.ts';
import { DtpError } from '../errors.ts';
import { encodeView } from './full-view-codec.ts';
import {
  groupBefore,
  groupsIn,
  listOf,
  movesTo,
  shapeOf,
  type FullMember,
  type FullView,
  type Goal,
} from './full-view.ts';
import { limits } from '../limits.ts';
import { without } from '../without.ts';
import { withHome, withStandIns } from './stand-ins.ts';
import { validateView } from './view-check.ts';

export type Proposal = GoalProposal | AddressProposal;

/**
 * Members missing from the goal leave, and new ones join. For remaining members the goal sets weight and failure domains,
 * but not the address.
 */
export interface GoalProposal {
  /** `proposedAt` of the base view. Another proposal invalidates it; the rebalance coordinator's steps do not. */
  readonly basis: number;
  readonly goal: Goal;
  /** The leaving members that will never come back. */
  readonly dead?: readonly string[];
  /** True if this proposal aborts the change in progress. */
  readonly isReturn?: boolean;
  /** Required if the cluster has regions. Clients before 0.4.0 omit it, and their goals would remove all regions. */
  readonly knowsRegions?: boolean;
  /** Required if members share a machine. Clients before 0.5.0 omit it, and their goals ignore machines. */
  readonly knowsMachines?: boolean;
}

export interface AddressProposal {
  readonly basis: number;
  readonly id: string;
  readonly url: string;
}

/** The size limit of a proposed view. The rest of the value size limit is reserved for its moves. */
const proposedBytesMax = limits.valueBytesMax - 11 * limits.movesMax;

const refused = (why: string): DtpError => new DtpError('change-refused', why);

/**
 * `proposal` is untrusted and may be any map; it is fully validated here.
 *
 * @throws DtpError `view-changed` or `change-refused`.
 */
export function successorBy(view: FullView, proposal: Proposal): FullView {
  if (proposal.basis !== view.proposedAt) {
    throw new DtpError('view-changed', `Another change was proposed meanwhile, in epoch ${view.proposedAt}.`);
  }
  const epoch = view.epoch + 1;
  const next = {
    ...('goal' in proposal ? withGoal(view, proposal) : withAddress(view, proposal)),
    epoch,
    proposedAt: epoch,
  };
  const checked = validateView(next);
  if (typeof checked === 'string') throw refused(`The change would result in ${checked}.`);
  if (isTooLarge(next)) {
    throw refused('The change would result in a view that is too large: use fewer replicas, or the placement “chain”.');
  }
  return next;
}

export function isTooLarge(view: FullView): boolean {
  return encodeView({ ...view, moves: [] }).length > proposedBytesMax;
}

function withAddress(view: FullView, { id, url }: AddressProposal): FullView {
  const member = view.members.find((each) => each.id === id);
  if (member === undefined || member.state === 'dead')
    throw refused(`There is no such member; there are ${idsOf(view)}.`);
  if (member.url === url)
    throw refused(`Node ${id} is already at ${url}. To give it another disk, start it on an empty directory.`);
  const formerUrls = [...member.formerUrls.filter((former) => former !== url), member.url];
  // The evacuations of the former machine do not count against the new one.
  const kept = without(member, 'healed');
  return { ...view, members: view.members.map((each) => (each === member ? { ...kept, url, formerUrls } : each)) };
}

/** Includes the regions that an abort would bring back. */
export function usesRegions({ members, change }: FullView): boolean {
  return hasRegions(members) || hasRegions(change?.from.members ?? []);
}

export function usesMachines({ members, change }: FullView): boolean {
  return hasMachines(members) || hasMachines(change?.from.members ?? []);
}

function withGoal(
  view: FullView,
  { goal: proposed, dead: proposedDead, isReturn, knowsRegions, knowsMachines }: GoalProposal,
): FullView {
  if (knowsRegions !== true && usesRegions(view))
    throw refused(
      'The cluster has regions, which this client would remove. Use version 0.4.0 or later for the change.',
    );
  if (knowsMachines !== true && [view.members, view.change?.from.members ?? []].some(sharesMachines))
    throw refused('Members share machines, which this client would ignore. Use version 0.5.0 or later for the change.');
  const goal = checkedGoal(view, proposed);
  const dead = new Set<unknown>(Array.isArray(proposedDead) ? proposedDead : []);
  if (isReturn === true && view.change === null) throw refused('No change is under way.');
  const isHealing = view.change?.healing !== undefined;
  if (isReturn === true && isHealing)
    throw refused(
      'The cluster is healing itself, which cannot be aborted. To pause an evacuation, run dtp maintenance.',
    );
  if (view.change !== null && !isHealing && isReturn !== true && dead.size === 0) {
    throw refused('Another change is under way: wait for it to finish (dtp status), or abort it (dtp abort-change).');
  }
  const wanted = goal.members.map((member): FullMember => {
    const known = view.members.find(({ id }) => id === member.id);
    if (known?.state === 'dead' || dead.has(member.id) || view.gone.some(({ id }) => id === member.id)) {
      throw refused(`Node ${member.id} is removed, and its id is never used again: choose another.`);
    }
    if (known === undefined) return { ...member, state: 'joining', disk: null, formerUrls: [] };
    return {
      ...without(without(known, 'region'), 'machine'),
      weight: member.weight,
      zone: member.zone,
      ...regionField(member.region),
      ...machineField(knowsMachines === true ? member.machine : (member.machine ?? known.machine)),
      state: known.state === 'leaving' ? 'in' : known.state,
    };
  });
  // A joining member that has never reported has no data and may never have started, so it is marked dead.
  const others = view.members
    .filter(({ id }) => !wanted.some((member) => member.id === id))
    .map((member): FullMember => {
      const isDead = dead.has(member.id) || member.state === 'dead' || member.state === 'joining';
      return isDead ? { ...without(member, 'out'), state: 'dead' } : { ...member, state: 'leaving' };
    });
  const members = [...wanted, ...others].sort((a, b) => (a.id < b.id ? -1 : 1));
  checkMajorities(
    view,
    others.filter(({ state }) => state === 'dead').map(({ id }) => id),
  );
  const from = view.change === null || isReturn === true ? shapeOf(view) : view.change.from;
  const { replicationFactor, placement } = goal;
  const next = { ...view, members, replicas: listOf(members, groupsIn(view)), replicationFactor, placement };
  const to = withStandIns(next, goal);
  if (to === null) {
    const absent = wanted.filter(({ out }) => out !== undefined).map(({ id }) => id);
    throw refused(
      `Without the absent ${absent.join(', ')}, too few members would be left for ${replicationFactor} replicas. ` +
        'Bring them back, or let another node join first (dtp node --join).',
    );
  }
  const change = { from, to, moves: movesTo(to, view), ...(isReturn === true && { isReturn }) };
  return withHome({ ...next, change }, goal);
}

function checkedGoal({ cluster, partitions }: FullView, proposed: Goal): Goal {
  const checked = validateView({ ...proposed, epoch: 1, cluster, partitions });
  if (typeof checked === 'string') throw refused(`The change would result in ${checked}.`);
  const { members, replicationFactor, replicas, placement } = checked;
  if (replicas === undefined || placement === undefined)
    throw refused('The goal does not specify where the partitions are placed.');
  return { members, replicationFactor, placement, replicas };
}

/**
 * Without a majority of a group, its commits can't be determined. This also applies to earlier groups while they are
 * needed.
 */
function checkMajorities(view: FullView, dead: readonly string[]): void {
  const isLost = (group: readonly string[]): boolean =>
    2 * group.filter((id) => dead.includes(id)).length >= group.length;
  const groups = groupsIn(view);
  const lost = groups.filter(isLost).length;
  const lacking = `Without ${dead.join(', ')}`;
  if (lost > 0) {
    throw refused(
      `${lacking}, ${lost} partitions have no majority. Start the node again, or another machine in its place (dtp replace).`,
    );
  }
  for (const move of view.moves.toReversed()) {
    const before = groupBefore(groups[move.partition] ?? [], move);
    groups[move.partition] = before;
    if (!isLost(before)) continue;
    throw refused(
      `${lacking}, a group that has just handed over a partition has no majority. ` +
        'Start the node again, or another machine in its place (dtp replace).',
    );
  }
}

function idsOf({ members }: FullView): string {
  return members
    .filter(({ state }) => state !== 'dead')
    .map(({ id }) => id)
    .join(', ');
}
