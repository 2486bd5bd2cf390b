/** The progress of a membership change and what it waits for, as shown to operators. */
import type { ChangeStatus } from '../../client/wire/messages/change-status.ts';
import { healthFaults } from '../../client/wire/messages/health.ts';
import {
  groupBefore,
  groupsIn,
  movesTo,
  shapeOf,
  type MembershipChange,
  type FullView,
} from '../../client/wire/placement/full-view.ts';
import type { View } from '../../client/wire/placement/view.ts';
import type { Fitness } from '../membership/health.ts';
import { placementInWords, type Topology } from '../membership/topology.ts';
import type { Learner } from './learner.ts';
import type { Leftovers } from './leftovers.ts';
import { cutSources, type Reports } from './next-view.ts';
import type { RebalanceCoordinator } from './rebalance-coordinator.ts';
import type { ViewWriter } from './view-writer.ts';

export interface ChangeStatusSources {
  readonly topology: Topology;
  readonly writtenView: View | null;
  readonly rebalancer: Pick<RebalanceCoordinator, 'isThisNode' | 'reports'>;
  readonly viewWriter: Pick<ViewWriter, 'deciders'>;
  readonly learner: Pick<Learner, 'toCopy'>;
  readonly leftovers: Pick<Leftovers, 'partitionCount'>;
  readonly health: Fitness;
  readonly outbox: { isUp(node: string): boolean };
}

export function changeStatusOf(sources: ChangeStatusSources): ChangeStatus {
  const { deciders } = sources.viewWriter;
  return { ...progressOf(sources), ...(deciders && { deciders }) };
}

function progressOf({
  topology: { full, evacuated },
  writtenView,
  rebalancer,
  learner,
  leftovers,
  health,
  outbox,
}: ChangeStatusSources): ChangeStatus {
  if (full === null)
    return { isSteward: false, moves: null, members: {}, waitsFor: [], toCopy: 0, toDelete: 0, differences: [] };
  const { change, moves } = full;
  const others = full.members.filter(({ state }) => state !== 'in');
  const isSteward = (change !== null || moves.length + others.length > 0) && rebalancer.isThisNode;
  const unsettled = moves.filter(({ isSettled }) => !isSettled).length;
  return {
    isSteward,
    moves: change && { total: change.moves, left: Math.min(change.moves, movesLeft(change, full)), unsettled },
    members: Object.fromEntries(others.map(({ id, state }) => [id, state])),
    ...(evacuated.length > 0 && { evacuated }),
    ...(change?.healing !== undefined && { isHealing: true }),
    waitsFor: isSteward
      ? [...waitsOf(full, rebalancer.reports, outbox, health), ...neededLinks(full, rebalancer.reports, health)]
      : [],
    toCopy: learner.toCopy.length,
    toDelete: leftovers.partitionCount,
    differences: differencesOf(writtenView, full),
  };
}

/** A client that follows a change polls up to twice a second. */
const leftByView = new WeakMap<FullView, number>();

function movesLeft({ to }: MembershipChange, view: FullView): number {
  const left = leftByView.get(view) ?? movesTo(to, view);
  leftByView.set(view, left);
  return left;
}

function waitsOf(
  { members, change }: FullView,
  reports: Reports,
  outbox: ChangeStatusSources['outbox'],
  health: Fitness,
): string[] {
  const waits = members.flatMap(({ id, url, state, out }) => {
    const report = reports.get(id);
    if (state === 'dead' || out !== undefined) return [];
    const fault = health.faultOf(id);
    if (report === undefined && outbox.isUp(id))
      return [`a report of ${id}${fault === null || fault === 'unreachable' ? '' : ` (${healthFaults[fault]})`}`];
    if (report === undefined && state === 'joining') return [`${id} to be started at ${url} (or dtp abort-change)`];
    if (report === undefined) return [`${id}, which is down (start it, dtp replace it, or dtp drain ${id} --dead)`];
    if (report.blocked.size > 0) return [`blocked transactions at ${id} (dtp resolve)`];
    return report.outOfSync.size > 0 ? [`${id} to be in sync in ${report.outOfSync.size} partitions`] : [];
  });
  return waits.length === 0 && change === null
    ? ['the end of the time in which clients may ask the former replicas for outcomes']
    : waits;
}

/** The broken links without which a new replica has too few sources. */
function neededLinks(view: FullView, reports: Reports, health: Fitness): string[] {
  if (view.change === null) return [];
  const groups = groupsIn(view);
  const links = new Set<string>();
  const check = (receiver: string, group: readonly string[]): void => {
    if (!reports.has(receiver)) return;
    const sources = group.filter((id) => reports.has(id));
    for (const source of cutSources(receiver, sources, group, health))
      links.add([receiver, source].sort().join(' and '));
  };
  for (const [partition, goal] of groupsIn(view.change.to).entries()) {
    const group = groups[partition] ?? [];
    for (const id of goal) if (!group.includes(id)) check(id, group);
  }
  for (const move of view.moves)
    if (!move.isSettled && move.added !== null) check(move.added, groupBefore(groups[move.partition] ?? [], move));
  return [...links].sort().map((ends) => `the link between ${ends}, which is broken`);
}

/** Where the configuration differs from the view, on which it no longer has any effect. */
export function differencesOf(configured: View | null, view: FullView): string[] {
  if (configured === null) return [];
  // On Kubernetes the scheduler chooses the zones, so the file names none.
  const namesZones = configured.members.some(({ zone }) => zone !== null);
  const members = shapeOf(view).members.map((member) => (namesZones ? member : { ...member, zone: null }));
  const [inFile, actual] = [configured, { ...view, members }].map(placementInWords);
  const addresses = configured.members.flatMap(({ id, url }) => {
    const member = view.members.find((each) => each.id === id);
    return member === undefined || member.url === url ? [] : [`it has ${id} at ${url}, the cluster at ${member.url}`];
  });
  return [...(inFile === actual ? [] : [`it has ${inFile}, the cluster ${actual}`]), ...addresses];
}
