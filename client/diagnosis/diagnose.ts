/**
 * Finds the problems of a cluster, each with its effect on callers, the commands that fix it and its section of the
 * manual. `dtp status`, the dashboard and the metrics all report this one list.
 */
import { sickMembers, withoutAbsentEvacuated } from '../admin/status.ts';
import { size } from '../text/size.ts';
import type { AttentionItem, Availability } from './attention.ts';
import type { Key } from '../keys/keys.ts';
import type { Survey } from '../wire/messages/survey.ts';
import { healingIn, healingProblems, unevenShares } from './healing.ts';
import { isRunning, type NodeReport } from './node-report.ts';
import { describeBlocked, describeGaps, describeOutOfSync, dig, diskFaultOf, isRefusing } from './node-text.ts';
import { noticesOf } from './notices.ts';
import { plural, run, type ClusterProblem } from './problem.ts';
import type { IsCut, ReplicaGroups } from './replicas.ts';
import { surveyProblems } from './survey-problems.ts';
import { survivalOf, type Survival } from './survival.ts';

const freeBytesMin = 1_024 ** 3;
/** Shorter recoveries are routine. */
const inDoubtMsMin = 3_000;

export interface ClusterState {
  readonly nodes: readonly NodeReport[];
  /** Without it, the effect on partitions is not stated. */
  readonly groups?: ReplicaGroups;
  readonly survey?: Survey | null;
  readonly formatKey?: (key: Key) => string;
}

/** Critical problems do not always come first. */
export function diagnose(whole: ClusterState): ClusterProblem[] {
  const state = { ...whole, nodes: withoutAbsentEvacuated(whole.nodes) };
  return [
    ...nodeItems(state),
    ...healingProblems(whole.nodes),
    ...unevenShares(whole.groups, whole.nodes),
    ...transactionItems(state),
    ...connectionItems(state),
    ...noticesOf(state.nodes, state.formatKey),
    ...(state.survey ? surveyProblems(state.survey) : []),
  ];
}

const idsOf = (nodes: readonly NodeReport[]): string => nodes.map(({ id }) => id).join(', ');
/** A move starts only if its group has a majority without the new replica, so arriving partitions are no problem. */
const isResyncing = ({ doubtful, arriving = 0 }: NodeReport): boolean => (doubtful?.partitions ?? 0) > arriving;

function votesIn(nodes: readonly NodeReport[], isExcluded?: (node: NodeReport) => boolean): (id: string) => boolean {
  const voting = nodes.filter(
    (node) => isRunning(node, nodes) && !(diskFaultOf(node) !== null && isRefusing(node)) && !isExcluded?.(node),
  );
  return (id) => voting.some((node) => node.id === id);
}

/** `isStrict`: a node that is resyncing counts as absent from all its partitions, because it does not say which. */
export function availabilityOf(nodes: readonly NodeReport[], groups: ReplicaGroups, isStrict = false): Availability {
  return groups.availability(votesIn(nodes, isStrict ? isResyncing : undefined));
}

/** How many more nodes, whichever they are, can fail at once with all partitions available; -1 if some are not now. */
export function failuresTolerated(nodes: readonly NodeReport[], groups: ReplicaGroups): number {
  if (groups.spareVotes(votesIn(nodes)) < 0) return -1;
  return Math.max(0, groups.spareVotes(dependableIn(nodes), cutsIn(nodes)));
}

export function survivalIn(nodes: readonly NodeReport[], groups: ReplicaGroups): Survival {
  return survivalOf(groups, dependableIn(nodes), cutsIn(nodes));
}

/**
 * A node that is resyncing or unhealthy may vote now, but a majority that needs it would fail calls. One that
 * does not answer may be either.
 */
function dependableIn(nodes: readonly NodeReport[]): (id: string) => boolean {
  const sick = sickMembers(nodes).map(({ node }) => node);
  return votesIn(nodes, ({ id, reachable, doubtful }) => !reachable || Boolean(doubtful) || sick.includes(id));
}

/** A link counts as broken if one end has no session, or gets no timely votes over it. */
function cutsIn(nodes: readonly NodeReport[]): IsCut {
  const missedBy = ({ peers = [], untimely = [] }: NodeReport): string[] => [
    ...peers.filter(({ up }) => !up).map(({ id }) => id),
    ...untimely,
  ];
  const missed = new Map(nodes.map((node) => [node.id, new Set(missedBy(node))]));
  return (one, other) => missed.get(one)?.has(other) === true || missed.get(other)?.has(one) === true;
}

function unavailableIn({ nodes, groups }: ClusterState, isStrict = false): number {
  return groups === undefined ? 0 : availabilityOf(nodes, groups, isStrict).unavailable;
}

/** Only the connections to nodes that meet the condition. */
function gapsTo(nodes: readonly NodeReport[], isMeant: (node: NodeReport) => boolean): string[] {
  const ids = new Set(nodes.filter(isMeant).map(({ id }) => id));
  return describeGaps(nodes.map((node) => ({ ...node, peers: node.peers?.filter(({ id }) => ids.has(id)) })));
}

const silence = ({ id, reason }: NodeReport): string => `${id} does not answer: ${reason ?? 'no reason is known'}`;

function effectOnCallers({ nodes, groups }: ClusterState): string {
  if (groups === undefined) return '';
  const { total, unavailable } = availabilityOf(nodes, groups);
  const worst = availabilityOf(nodes, groups, true);
  const share = (count: number): string =>
    count === total ? 'all partitions' : `${count.toLocaleString('en-US')} of ${plural(total, 'partition')}`;
  if (unavailable > 0) return `Writes fail in ${share(unavailable)}: fewer than a majority of the replicas can vote.`;
  if (worst.unavailable > 0) return `Calls can fail in ${share(worst.unavailable)} until the resync is complete.`;
  const margin = worst.atRisk > 0 ? ` One more failure can make ${share(worst.atRisk)} unavailable.` : '';
  return `Reads and writes continue on the other replicas.${margin}`;
}

function* nodeItems(state: ClusterState): Generator<ClusterProblem> {
  const { nodes } = state;
  const down = nodes.filter((node) => !isRunning(node, nodes));
  const [first] = down;
  if (first !== undefined) {
    const isTotal = down.length === nodes.length;
    const { healing, maintenance } = healingIn(nodes);
    const isPlanned = down.every(({ id }) => maintenance.some(({ node }) => node === id));
    const healsItself = healing.some(({ node, obstacle }) => node === first.id && obstacle === undefined);
    const advice = healsItself
      ? run('If it will be back soon, postpone its evacuation', `maintenance ${first.id} --for 2h`)
      : run('If its machine is lost, see how to replace it', 'help replace');
    yield {
      id: 'node-down',
      level: isPlanned && unavailableIn(state, true) === 0 ? 'warning' : 'critical',
      title: `${idsOf(down)} ${down.length === 1 ? 'is' : 'are'} down`,
      meaning: isTotal ? 'No node answers. The cluster is down, or unreachable from here.' : effectOnCallers(state),
      details: [
        ...down.map(silence),
        ...gapsTo(nodes, (node) => down.includes(node)),
        ...(unavailableIn(state) > 0 ? [effectOnCallers(state)] : []),
      ],
      commands: [
        ...down.slice(0, 3).map(({ id }) => run(`Start ${id} on its machine`, `node --id ${id}`)),
        ...(down.length === 1 && !isTotal ? [advice] : []),
      ],
      manual: isTotal ? 'runbook.md#no-node-responds' : 'runbook.md#a-node-is-down',
    };
  }
  for (const node of nodes) {
    const fault = diskFaultOf(node);
    const freeBytes = node.disk?.freeBytes ?? node.activity?.freeBytes ?? null;
    const disk = {
      commands: [{ purpose: `Check the free space, in the data directory of ${node.id}`, command: 'df -h .' }],
      manual: 'runbook.md#a-disk-rejects-writes',
    };
    if (fault !== null) {
      const effect = isRefusing(node)
        ? effectOnCallers(state)
        : 'It votes only while its memory and journal have room.';
      const isStalled = dig(node, ['disk', 'state']) === 'stalled';
      const advice = isStalled
        ? 'The disk is overloaded or hangs. Reduce the writes or repair it'
        : 'Free some space or repair the disk';
      yield {
        id: 'disk-rejects-writes',
        level: 'critical',
        title: `The disk of ${node.id} ${isStalled ? 'has stalled' : 'rejects writes'}`,
        meaning: `${effect} ${advice}; the node needs no restart.`,
        details: [
          `${node.id} ${isRefusing(node) ? 'does not vote' : 'continues as long as its memory and its journal have room'}: ${fault}`,
        ],
        ...disk,
        ...(isStalled && { commands: [{ purpose: `See how busy the disk of ${node.id} is`, command: 'iostat -x 1' }] }),
      };
    } else if (freeBytes !== null && freeBytes < freeBytesMin) {
      const title = `${node.id} has only ${size(freeBytes)} of disk space left`;
      yield {
        id: 'disk-filling',
        level: 'warning',
        title,
        details: [title],
        meaning: 'The node stops voting when its disk is full.',
        ...disk,
        manual: 'runbook.md#a-disk-is-filling-up',
      };
    }
  }
  const resyncing = nodes.filter(isResyncing);
  if (resyncing.length > 0) {
    const isAlone = (state.groups?.view.replicationFactor ?? nodes.length) === 1;
    const advice = isAlone ? ['There is no other replica. If this lasts, restore a backup or a recovery point'] : [];
    yield {
      id: 'out-of-sync',
      level: unavailableIn(state, true) > 0 ? 'critical' : 'warning',
      title: `${idsOf(resyncing)} ${resyncing.length === 1 ? 'is' : 'are'} resyncing`,
      meaning: `${effectOnCallers(state)} Do not stop another node until it is done.`,
      details: [...resyncing.flatMap(describeOutOfSync), ...advice],
      commands: [run('Follow the column "out of sync"', 'status')],
      manual: 'runbook.md#a-node-is-out-of-sync',
    };
  }
}

function* connectionItems({ nodes }: ClusterState): Generator<ClusterProblem> {
  const hidden = nodes.filter((node) => !node.reachable && isRunning(node, nodes));
  if (hidden.length > 0) {
    yield {
      id: 'node-silent',
      level: 'warning',
      title: `There is no answer from ${idsOf(hidden)}`,
      meaning: 'Other nodes are still connected to it. It is overloaded, or unreachable from here.',
      details: hidden.map(silence),
      manual: 'runbook.md#a-node-is-overloaded',
    };
  }
  const gaps = gapsTo(nodes, (node) => isRunning(node, nodes));
  if (gaps.length > 0) {
    yield {
      id: 'disconnected',
      level: 'warning',
      title: 'Running nodes are not connected to each other',
      meaning:
        'Commits take longer, and fail on a node that reaches no majority. Check the network between these nodes.',
      details: gaps,
      commands: [run('Show the connections', 'status')],
    };
  }
}

function* transactionItems({ nodes }: ClusterState): Generator<ClusterProblem> {
  const inDoubt = nodes.filter(({ transactions }) => (transactions?.inDoubtForMs ?? 0) >= inDoubtMsMin);
  const blocked = describeBlocked(nodes);
  if (blocked.length > 0) {
    const [first] = nodes.flatMap(({ transactions }) => transactions?.blocked.first ?? []);
    yield {
      id: 'transactions-blocked',
      level: 'critical',
      title: 'Transactions are blocked',
      meaning: 'Calls on their keys time out until the nodes that they wait for are back.',
      details: blocked,
      commands: first === undefined ? [] : [run('Show the trace of the oldest', `explain ${first.transaction}`)],
      manual: 'runbook.md#a-transaction-is-blocked',
    };
  } else if (inDoubt.length > 0) {
    yield {
      id: 'transactions-in-doubt',
      details: [`Transactions are in doubt at ${idsOf(inDoubt)}`],
      level: 'warning',
      title: 'Transactions are in doubt',
      meaning: 'Their keys stay locked until a majority of the replicas answers. They are then decided automatically.',
      commands: [run('List the latest transactions', 'explain --last')],
      manual: 'runbook.md#a-transaction-is-in-doubt',
    };
  }
}

/** An empty list would not show that anything was checked. */
export function allClear({ nodes }: ClusterState): AttentionItem {
  const up = nodes.length === 1 ? 'The node is' : `All ${nodes.length} nodes are`;
  const meaning = `${up} up and in sync. Disks accept writes, and no transaction is blocked.`;
  return { level: 'ok', title: 'Nothing needs attention', meaning };
}
