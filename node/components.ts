/** The one order in which a node's components receive ticks, peer events and view changes. */
import type { Parts } from './parts.ts';
import type { Store } from './store/store.ts';

export interface Component {
  tick?(): void;
  peerUp?(node: string): void;
  peerDown?(node: string): void;
  viewChanged?(): void;
}

/** The parts that have one of these methods. Leaving one of them out of the list is a type error. */
type Subscriber = { [N in keyof Parts]: keyof Parts[N] & keyof Component extends never ? never : N }[keyof Parts];

/** Sending watermarks more often frees memory sooner, and writes a little more journal. */
const marksIntervalMs = 100;
const claimsIntervalMs = 1_000;
const sampleIntervalMs = 1_000;

export function componentsOf(
  parts: Parts,
  store: Pick<Store, 'flush' | 'admission'>,
  tickIntervalMs: number,
): Component[] {
  const { commits, bootstrap, gate, peers, watermarks, closedIncarnations } = parts;
  const every = (intervalMs: number, action: () => void): (() => void) => {
    let ticks = 0;
    return () => {
      if (++ticks % Math.ceil(intervalMs / tickIntervalMs) === 0) action();
    };
  };
  const inOrder: Record<Subscriber, Component> & Record<string, Component> = {
    // First, so that locks released further down do not start queued commits that are bound to fail.
    queuedCommits: { peerDown: () => commits.failUnavailable() },
    levels: parts.levels,
    clockReadings: parts.clockReadings,
    timeline: parts.timeline,
    bootstrap: { viewChanged: () => bootstrap.lookAtView(), peerDown: (node) => bootstrap.peerDown(node) },
    gate: { peerDown: (node) => gate.forget(node) },
    learner: parts.learner,
    reads: parts.reads,
    resyncAnswers: parts.resyncAnswers,
    resync: parts.resync,
    pacer: parts.pacer,
    exchange: parts.exchange,
    peers,
    health: parts.health,
    stepAside: parts.stepAside,
    contendedCommits: {
      tick: () => {
        if (parts.stepAside.isPausingAndAvoided) commits.turnAwayContended('the node is stalling');
      },
    },
    core: parts.core,
    admission: parts.admission,
    loadReport: parts.loadReport,
    // After the core, so that a transaction which the core ends in this tick is not reported as `outcome-unknown`.
    commits,
    resolver: parts.resolver,
    collection: parts.collection,
    scrub: parts.scrub,
    singleCoordinator: parts.singleCoordinator,
    views: parts.views,
    viewWriter: parts.viewWriter,
    reporter: parts.reporter,
    rebalancer: parts.rebalancer,
    leftovers: parts.leftovers,
    healer: parts.healer,
    horizon: parts.horizon,
    closedTimestamps: parts.closedTimestamps,
    scanAnswers: parts.scanAnswers,
    scans: parts.scans,
    freshness: parts.freshness,
    localAnswers: parts.localAnswers,
    localReads: parts.localReads,
    blockAnswers: parts.blockAnswers,
    backupReads: parts.backupReads,
    loadRequests: parts.loadRequests,
    flushRequests: parts.flushRequests,
    lastBackup: parts.lastBackup,
    writeFence: parts.writeFence,
    listeners: parts.listeners,
    watches: parts.watches,
    historyTransfer: parts.historyTransfer,
    sweeper: parts.sweeper,
    ledgerService: parts.ledgerService,
    auditRelay: parts.auditRelay,
    farewells: { tick: () => peers.sayFarewells(commits) },
    authorizer: parts.authorizer,
    loginMonitor: parts.loginMonitor,
    compactionLease: parts.compactionLease,
    compaction: parts.compaction,
    latentDamage: parts.latentDamage,
    healingReport: parts.healingReport,
    auditLog: parts.auditLog,
    keyRequests: parts.keyRequests,
    store: { tick: () => store.flush() },
    watermarks: { peerUp: () => watermarks.peerUp(), tick: every(marksIntervalMs, () => watermarks.tick()) },
    notices: parts.notices,
    series: parts.series,
    status: { tick: every(sampleIntervalMs, () => parts.status.sample()) },
    closedIncarnations: {
      tick: every(claimsIntervalMs, () => {
        if (store.admission.refusal === null) closedIncarnations.tick();
      }),
    },
  };
  return Object.values(inOrder);
}
