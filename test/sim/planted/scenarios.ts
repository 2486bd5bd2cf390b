/**
 * Small plans that repeat the situation which some planted bugs need, and which few random plans reach. The seed chooses
 * only the message delays and the clients' operations, so a change to the random plans does not affect a scenario.
 */
import type { Injection } from '../../../node/testing/faults/fault.ts';
import { goodDay, type Conditions } from '../../../node/testing/plan/conditions.ts';
import { releaseNames, type ReleaseName, type ReleasesPlan } from '../../../node/testing/plan/releases.ts';
import type { ClusterShape } from '../../../node/testing/plan/shape.ts';
import type { ClientPlan } from '../plan/clients.ts';
import type { Plan } from '../plan/plan.ts';

/** How a scenario differs from four clients on three healthy nodes. */
interface Differences extends Partial<Omit<Plan, 'seed' | 'workload' | 'shape' | 'conditions' | 'clients'>> {
  readonly shape?: Partial<ClusterShape>;
  readonly conditions?: Partial<Conditions>;
  /** By client, the nodes that it cannot reach. */
  readonly unreachable?: readonly (readonly string[])[];
  readonly client?: Partial<ClientPlan>;
}

const all = ['n1', 'n2', 'n3'];
const shortHistory = { windowMs: 300, bytesMax: 2 ** 26 };
const longHistory = { ...shortHistory, windowMs: 300_000 };
const lister = { role: 'lister', pauseMs: 30 } as const;
const crowd = { number: 1, size: 8, pauseMs: 100, protocol: 'dtp', routing: 'any' } as const;
const changes = { spares: 1, operators: 2, replicasMin: 3 };

const at = (times: readonly number[], fault: string, details: Partial<Injection>): Injection[] =>
  times.map((atMs) => ({ atMs, fault, on: [], against: [], amount: 0, moment: '', lastsMs: 10, ...details }));

const every = (intervalMs: number, count: number): number[] =>
  Array.from({ length: count }, (_, i) => 100 + i * intervalMs);

const delays = (senders: readonly string[], receivers: readonly string[], extraMs: number): Conditions['detours'] =>
  senders.flatMap((from) => receivers.map((to) => ({ from, to, extraMs })));

function upgradeFrom(old: ReleaseName, nodes: readonly ReleaseName[]): ReleasesPlan {
  return { nodes, clients: old, exchanged: [old, 'present'], settleMs: 100, raiseEveryMs: null };
}

const fastClock = [5_000, 0, 0].map((skewMs) => ({ skewMs, driftPpm: 0 }));

const scenarios = {
  /** Clients keep reading values that others have replaced. */
  cachingClients: { client: { cacheBytes: 1_000_000 } },
  /** Workers compete for a backlog. */
  backlog: { client: { abreast: 8, operations: 16 } },
  /** A client learns of a commit on n1 while the other replicas still hold its locks. */
  lateDecisions: { conditions: { detours: delays(['n1'], ['n2', 'n3'], 20) }, client: { pauseMs: 5 } },
  /** n3 serves clients without knowing the newest versions or timestamps. */
  laggingReplica: {
    shape: { partitions: 16 },
    conditions: { detours: delays(['n1'], ['n3'], 150), clocks: fastClock },
    passerByPauseMs: 10,
    readers: [lister],
  },
  /** The answers to the scans of n3 are old when they arrive. */
  lateAnswers: {
    durationMs: 6_000,
    unreachable: [['n1', 'n2'], ['n1', 'n2'], ['n3'], ['n3']],
    injections: ['n1', 'n2'].flatMap((id) =>
      at([1_000], 'slow-link', { on: [id], against: ['n3'], amount: 400, lastsMs: 5_000 }),
    ),
  },
  /** Repair brings a version to a voter before the decision does. */
  repairBeforeDecision: {
    shape: { timing: { healIntervalMs: 100, orphanRecoveryDelayMs: 1_000 } },
    injections: at(every(300, 5), 'stalk', { on: all, moment: 'part at send decide', lastsMs: 250 }),
    readers: [{ role: 'watcher', pauseMs: 30 }],
  },
  /** Replicas differ while tombstones are collected. */
  unevenCollection: {
    shape: {
      partitions: 16,
      store: { checkpointIntervalMs: 50 },
      history: shortHistory,
      timing: { tombstoneCollectionIntervalMs: 100 },
    },
    durationMs: 4_000,
    conditions: { detours: [...delays(['n2'], ['n3'], 300), ...delays(['n3'], ['n2'], 300)] },
    passerByPauseMs: 10,
    crowds: [crowd],
  },
  /** Even one deleted key forms a span, and readers list the past. */
  shortSpans: {
    shape: { store: { checkpointSliceKeys: 1, checkpointIntervalMs: 50 } },
    readers: [{ ...lister, pauseMs: 5 }],
  },
  /** Pages end between the writes of one transaction. */
  shortPages: {
    shape: {
      sizes: {
        digestDepth: 1,
        leavesPerQuestion: 2,
        rowsPerQuestion: 2,
        rowsPerAnswer: 2,
        keysPerQuestion: 2,
        partsPerBatch: 64,
      },
    },
    readers: [{ role: 'watcher', pauseMs: 30 }],
  },
  /** An acceptor restarts before the recovery. Under 3PC, every commit has acceptors. */
  restartedAcceptor: {
    protocols: ['3pc'],
    durationMs: 3_000,
    injections: at(every(500, 6), 'stalk', {
      on: all,
      moment: 'kill at receive accepted, flick at send recover',
      lastsMs: 300,
    }),
  },
  /** Only the coordinator accepts its commit. It returns when the node that chose an abort has been cut off. */
  rivalProposals: {
    protocols: ['3pc'],
    durationMs: 6_000,
    client: { pauseMs: 100 },
    injections: [
      ...at(every(1_500, 4), 'stalk', { on: all, moment: 'cut at send accept', lastsMs: 300 }),
      ...at(every(1_500, 4), 'stalk', { on: all, moment: 'watch at send recover, cut at send decide', lastsMs: 1_000 }),
    ],
  },
  /** Nodes crash when a whole checkpoint may have overtaken a slow write of the journal. */
  overtakenJournals: {
    shape: { store: { checkpointIntervalMs: 50, journalSegmentBytes: 16_384, journalBlockBytesMax: 1_024 } },
    conditions: { disk: { flush: { baseMs: 0.1, jitterMs: 0.1, tailChance: 0.03, tailMs: 600 } } },
    client: { pauseMs: 10 },
    durationMs: 6_000,
    injections: at(every(600, 10), 'crash', { on: all }),
  },
  /** Only anti-entropy can bring n3 the last writes. */
  missedWrites: { crowds: [{ ...crowd, size: 16 }], injections: at([100], 'crash', { on: ['n3'], lastsMs: 2_000 }) },
  /** Clients ask two emptied nodes for old outcomes and old versions. */
  twoLostDisks: {
    shape: { nodes: 5, replicationFactor: 5 },
    client: { pauseMs: 60 },
    passerByPauseMs: 10,
    readers: [lister],
    injections: at([500], 'lost-disk', { on: ['n4', 'n5'] }),
  },
  /** After a membership change, the prepares of n1 reach n2 later than the news of a lost disk. */
  lossAfterChange: {
    shape: { changes },
    conditions: { detours: delays(['n1'], ['n2'], 150) },
    durationMs: 4_000,
    injections: [
      ...at([0], 'membership', { moment: 'weight', amount: 0.5 }),
      ...at([1_500, 2_500, 3_500], 'lost-disk', { on: ['n3'] }),
    ],
  },
  /** A node that has joined loses its disk. */
  lossAfterJoin: {
    shape: { changes },
    durationMs: 3_000,
    client: { pauseMs: 200 },
    injections: [...at([0], 'membership', { moment: 'join' }), ...at([1_000, 2_000], 'lost-disk', { on: ['n4'] })],
  },
  /** Two operators change the view at once, in a cluster that is too small for deciders. */
  rivalOperators: {
    shape: { changes, timing: { outcomeRetentionMs: 1_000 } },
    conditions: { slowDisks: { n1: 20, n2: 20, n3: 20 } },
    durationMs: 4_000,
    client: { pauseMs: 200 },
    injections: ['join', 'weight', 'abort', 'zones'].flatMap((moment) =>
      at(every(800, 5), 'membership', { moment, amount: 0.5 }),
    ),
  },
  /** The system key of the timeline gets further versions. */
  newTimelines: { injections: at([300, 900], 'other-history', { on: ['n1'] }) },
  /** Requests are in transit whenever a node stops. */
  busyStops: {
    conditions: { network: { latency: { baseMs: 5, jitterMs: 5, tailChance: 0, tailMs: 0 } } },
    client: { pauseMs: 1, abreast: 2 },
    injections: all.flatMap((id, i) => at([100 + 500 * i], 'stop', { on: [id] })),
  },
  /** Processes of the first release connect to newer nodes. */
  firstRelease: { shape: { releases: upgradeFrom('first', ['first', 'present', 'present']) }, durationMs: 300 },
  /** The level rises under load, and n3 is slow to store it. */
  slowUpgrade: {
    shape: { releases: upgradeFrom('second', ['second', 'present', 'present']) },
    conditions: { slowDisks: { n3: 100 } },
    injections: at([100], 'exchange', { on: ['n1'], amount: releaseNames.indexOf('present') }),
  },
} satisfies Record<string, Differences>;

export type Scenario = keyof typeof scenarios;

export const isScenario = (name: string): boolean => Object.hasOwn(scenarios, name);

export function scenarioPlan(name: Scenario, seed: number, workload = 'register'): Plan {
  const { shape, conditions, client, unreachable, ...rest }: Differences = scenarios[name];
  const timing = {
    tickIntervalMs: 30,
    heartbeatIntervalMs: 500,
    recoveryDelayMs: 1_500,
    gatherWindowMs: 150,
    orphanRecoveryDelayMs: 30,
    ...shape?.timing,
  };
  const usualClient = { operations: 200, pauseMs: 30, burst: 1, abreast: 1, cacheBytes: 0 };
  return {
    seed: String(seed),
    workload,
    shape: { nodes: 3, replicationFactor: 3, partitions: 2, store: {}, history: longHistory, ...shape, timing },
    conditions: { ...goodDay, ...conditions },
    protocols: ['dtp'],
    clients: [1, 2, 3, 4].map((number) => ({
      number,
      routing: 'any',
      turnedAwayBy: unreachable?.[number - 1] ?? [],
      ...usualClient,
      ...client,
    })),
    passerByPauseMs: null,
    crowds: [],
    readers: [],
    durationMs: 1_500,
    injections: [],
    ...rest,
  };
}
