/**
 * What needs attention: the diagnoses of `dtp status`, each with its effect on callers, the commands that fix it and
 * its section of the manual.
 */
import { describeLogins } from '../cli/output/access-text.ts';
import { describeChange, describeDifferences } from '../cli/output/change-text.ts';
import { remarkOnHistory } from '../cli/output/history-text.ts';
import { describePorts } from '../cli/output/port-text.ts';
import {
  describeBlocked,
  describeGaps,
  describeLoading,
  describeOutOfSync,
  diskFaultOf,
  isRefusing,
} from '../cli/output/status-text.ts';
import { size } from '../cli/output/terminal.ts';
import { describeUpgrade } from '../cli/output/upgrade-text.ts';
import { upgradeIn } from '../index.ts';
import type { AttentionItem, Availability, Features } from './model.ts';
import { isRunning, type NodeReport } from './node-report.ts';
import type { ReplicaGroups } from './replicas.ts';
import { commandWith, plural } from './text.ts';

/** A full journal and some room for the table. */
const freeBytesMin = 512 * 1_024 * 1_024;
/** Shorter recoveries are routine. */
const inDoubtMsMin = 3_000;
const queuesShownMax = 5;

export interface ClusterState {
  readonly nodes: readonly NodeReport[];
  readonly groups: ReplicaGroups;
  /** For how long some transaction has been in doubt at every poll. */
  readonly inDoubtForMs: number;
}

const idsOf = (nodes: readonly NodeReport[]): string => nodes.map(({ id }) => id).join(', ');
const run = (purpose: string, command: string): { purpose: string; command: string } => ({
  purpose,
  command: `npx dtp ${command}`,
});

/** `isStrict`: a node that is resyncing counts as absent from all its partitions, because it does not say which. */
export function availabilityOf({ nodes, groups }: Omit<ClusterState, 'inDoubtForMs'>, isStrict = false): Availability {
  const voting = nodes.filter(
    (node) =>
      isRunning(node, nodes) && !(diskFaultOf(node) !== null && isRefusing(node)) && !(isStrict && node.doubtful),
  );
  return groups.availability((id) => voting.some((node) => node.id === id));
}

function effectOnCallers(state: ClusterState): string {
  const { total, unavailable } = availabilityOf(state);
  const worst = availabilityOf(state, true);
  const share = (count: number): string =>
    count === total ? 'all partitions' : `${count.toLocaleString('en-US')} of ${plural(total, 'partition')}`;
  if (unavailable > 0) return `Writes fail in ${share(unavailable)}: fewer than a majority of the replicas can vote.`;
  if (worst.unavailable > 0) return `Calls fail in up to ${share(worst.unavailable)} until the resync is complete.`;
  const margin = worst.atRisk > 0 ? ` One more failure can make ${share(worst.atRisk)} unavailable.` : '';
  return `Reads and writes continue on the other replicas.${margin}`;
}

function* nodeItems(state: ClusterState): Generator<AttentionItem> {
  const { nodes } = state;
  const down = nodes.filter((node) => !isRunning(node, nodes));
  const [first] = down;
  if (first !== undefined) {
    const isTotal = down.length === nodes.length;
    yield {
      level: 'critical',
      title: `${idsOf(down)} ${down.length === 1 ? 'is' : 'are'} down`,
      meaning: isTotal ? 'No node answers. The cluster is down, or unreachable from here.' : effectOnCallers(state),
      details: down.map(({ id, reason }) => `${id}: ${reason}`),
      commands: [
        ...down.slice(0, 3).map(({ id }) => run(`Start ${id} on its machine`, `node --id ${id}`)),
        ...(down.length === 1 && !isTotal
          ? [run('If its machine is lost, see how to replace it', 'help replace')]
          : []),
      ],
      manual: isTotal ? 'runbook.md#no-node-responds' : 'runbook.md#a-node-is-down',
    };
  }
  for (const node of nodes) {
    const fault = diskFaultOf(node);
    const { freeBytes = null } = node.activity ?? {};
    const disk = {
      commands: [{ purpose: `Check the free space, in the data directory of ${node.id}`, command: 'df -h .' }],
      manual: 'runbook.md#a-disk-rejects-writes',
    };
    if (fault !== null) {
      const effect = isRefusing(node)
        ? effectOnCallers(state)
        : 'It votes only while its memory and journal have room.';
      yield {
        level: 'critical',
        title: `The disk of ${node.id} rejects writes`,
        meaning: `${effect} Free some space or repair the disk; the node needs no restart.`,
        details: [`${node.id}: ${fault}`],
        ...disk,
      };
    } else if (freeBytes !== null && freeBytes < freeBytesMin) {
      const title = `${node.id} has only ${size(freeBytes)} of disk space left`;
      yield {
        level: 'warning',
        title,
        meaning: 'The node stops voting when its disk is full.',
        ...disk,
        manual: 'runbook.md#a-disk-is-filling-up',
      };
    }
  }
  const resyncing = nodes.filter(({ doubtful }) => doubtful);
  if (resyncing.length > 0) {
    yield {
      level: availabilityOf(state, true).unavailable > 0 ? 'critical' : 'warning',
      title: `${idsOf(resyncing)} ${resyncing.length === 1 ? 'is' : 'are'} resyncing`,
      meaning: `${effectOnCallers(state)} Do not stop another node until it is done.`,
      details: resyncing.flatMap(describeOutOfSync),
      commands: [run('Follow the doubtful column', 'status')],
      manual: 'runbook.md#a-node-is-out-of-sync',
    };
  }
}

function* connectionItems({ nodes }: ClusterState): Generator<AttentionItem> {
  const hidden = nodes.filter((node) => !node.reachable && isRunning(node, nodes));
  if (hidden.length > 0) {
    yield {
      level: 'warning',
      title: `The dashboard gets no answer from ${idsOf(hidden)}`,
      meaning: 'Other nodes are still connected to it. It is overloaded, or unreachable from here.',
      details: hidden.map(({ id, reason }) => `${id}: ${reason}`),
    };
  }
  const isUp = (peer: { id: string }): boolean => nodes.some(({ id, reachable }) => id === peer.id && reachable);
  const gaps = describeGaps(nodes.map((node) => ({ ...node, peers: node.peers?.filter(isUp) })));
  if (gaps.length > 0) {
    yield {
      level: 'warning',
      title: 'Running nodes are not connected to each other',
      meaning:
        'Commits take longer, and fail on a node that reaches no majority. Check the network between these nodes.',
      details: gaps,
      commands: [run('Show the connections', 'status')],
    };
  }
}

function* transactionItems({ nodes, inDoubtForMs }: ClusterState): Generator<AttentionItem> {
  const blocked = describeBlocked(nodes);
  if (blocked.length > 0) {
    const [first] = nodes.flatMap(({ transactions }) => transactions?.blocked.first ?? []);
    yield {
      level: 'critical',
      title: 'Transactions are blocked',
      meaning: 'Calls on their keys time out until the nodes that they wait for are back.',
      details: blocked,
      commands: first === undefined ? [] : [run('Show the trace of the oldest', `explain ${first.transaction}`)],
      manual: 'runbook.md#a-transaction-is-blocked',
    };
  } else if (inDoubtForMs >= inDoubtMsMin) {
    yield {
      level: 'warning',
      title: 'Transactions are in doubt',
      meaning: 'Their keys stay locked until a majority of the replicas answers. They are then decided automatically.',
      commands: [run('List the latest transactions', 'explain --last')],
      manual: 'runbook.md#a-transaction-is-in-doubt',
    };
  }
}

/** Each is shown if `dtp status` has a warning about it. The level is `warning` by default. */
const notices: readonly (Omit<AttentionItem, 'level'> & {
  level?: 'critical';
  find: (nodes: readonly NodeReport[]) => string[];
})[] = [
  {
    find: describeLoading,
    level: 'critical',
    title: 'A restore or bulk import has closed the cluster',
    meaning: 'Clients can neither read nor write until it has finished.',
    manual: 'backups.md#restoring-a-cluster',
  },
  {
    find: describeChange,
    title: 'A membership change is in progress',
    meaning: 'Reads and writes continue while partitions move. No other change can start until it ends.',
    commands: [run('Show what it waits for', 'status')],
    manual: 'runbook.md#a-membership-change-is-stuck',
  },
  {
    find: describePorts,
    title: 'TLS needs attention',
    meaning: 'Traffic without TLS can be read and changed. A node with an expired certificate accepts no connections.',
    commands: [run('List the certificates', 'certs list')],
    manual: 'runbook.md#a-certificate-expires',
  },
  {
    find: describeLogins,
    title: 'Logins are not fully enforced',
    meaning: 'Some clients may have more rights than their roles grant.',
    commands: [run('List the users', 'user list')],
    manual: 'security.md#login-modes',
  },
  {
    find: (nodes) => describeUpgrade(upgradeIn(nodes)),
    title: 'An upgrade is not finished',
    meaning: 'Features of the new release stay off until the feature level rises.',
    commands: [run('Show the upgrade', 'upgrade')],
    manual: 'upgrading.md#feature-levels',
  },
  {
    // Every file differs during a change, and is updated after it.
    find: (nodes) => (describeChange(nodes).length > 0 ? [] : describeDifferences(nodes)),
    title: 'A configuration file is out of date',
    meaning: 'Callers are not affected.',
    commands: [run('Update the file', 'change --write-config')],
    manual: 'members.md#configuration-files-after-a-change',
  },
  {
    find: remarkOnHistory,
    title: 'Lists or expiry are impaired',
    meaning: 'Lists may be slow or wait, and keys may expire late. Other calls are not affected.',
    manual: 'lists.md#families',
  },
];

export function clusterAttention(state: ClusterState): AttentionItem[] {
  const found = notices.map(({ find, ...item }) => ({
    level: 'warning' as const,
    ...item,
    details: find(state.nodes),
  }));
  return [
    ...nodeItems(state),
    ...transactionItems(state),
    ...connectionItems(state),
    ...found.filter(({ details }) => details.length > 0),
  ];
}

export function* featureAttention({ queues, branches }: Features): Generator<AttentionItem> {
  const open = 'error' in branches ? [] : branches;
  const damaged = open.filter(({ state }) => state === 'damaged').length;
  if (damaged > 0) {
    yield {
      level: 'critical',
      title: `${plural(damaged, 'branch', 'branches')} in other databases ended against the decision`,
      meaning:
        'The cluster and the other database disagree. Correct the data by hand, then delete the record with --forget.',
      commands: [run('List the branches', 'participants')],
      manual: 'participants.md#branches-that-need-an-operator',
    };
  }
  if (open.length > damaged) {
    yield {
      level: 'warning',
      title: `In doubt: ${plural(open.length - damaged, 'branch', 'branches')} in other databases`,
      meaning: 'A prepared branch keeps its rows locked in the other database until it is recovered.',
      commands: [
        run(
          'Recover them, with the module that exports your participants',
          'participants --recover --from participants.mjs',
        ),
      ],
      manual: 'participants.md#recovery',
    };
  }
  const dead = 'error' in queues ? [] : queues.filter(({ deadLetters }) => deadLetters > 0);
  for (const { name, deadLetters } of dead.slice(0, queuesShownMax)) {
    yield {
      level: 'warning',
      title: `Queue ${name} has ${plural(deadLetters, 'dead letter')}`,
      meaning: 'These messages have failed and get no further attempts.',
      commands: [
        { purpose: 'List them', command: commandWith('queue dead', name) },
        { purpose: 'Retry them once the cause is fixed', command: commandWith('queue retry --all', name) },
      ],
      manual: 'queues.md#operating-queues',
    };
  }
}

/** An empty list would not show that anything was checked. */
export function allClear({ nodes }: ClusterState): AttentionItem {
  const up = nodes.length === 1 ? 'The node is' : `All ${nodes.length} nodes are`;
  const meaning = `${up} up and in sync. Disks accept writes, and no transaction is blocked.`;
  return { level: 'ok', title: 'Nothing needs attention', meaning };
}
