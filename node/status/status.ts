/** A node's status report, which `dtp status` shows and `--json` gives to programs. */
import { auditPrefixesMax } from '../../client/formats/audit/settings.ts';
import type { EncryptionStatus } from '../../client/formats/encryption/options.ts';
import { presentRelease } from '../../client/wire/release.ts';
import { ABORT, formatTxnId } from '../../client/wire/messages/transaction.ts';
import type { CompactionStatus } from '../../client/wire/messages/compaction-messages.ts';
import type { TunedValue } from '../../client/wire/messages/tuning.ts';
import type { HealingAction, MaintenanceWindow } from '../../client/wire/messages/healing.ts';
import type { Work } from '../../client/wire/messages/work.ts';
import type { HybridClock } from '../commit/clock.ts';
import type { LoginMonitor } from '../access/login-monitor.ts';
import type { Exchange } from '../anti-entropy/exchange.ts';
import type { Scrub } from '../anti-entropy/scrub.ts';
import type { TombstoneCollection } from '../anti-entropy/tombstone-collection.ts';
import type { BackupStatus } from '../../client/wire/messages/survey.ts';
import type { Clients } from '../clients/clients.ts';
import type { CommitCore } from '../commit/core.ts';
import type { CoordinatorAffinity } from '../commit/coordinator/affinity.ts';
import type { Commits } from '../commit/coordinator/commits.ts';
import type { SingleCoordinatorMode } from '../commit/coordinator/flow/single-coordinator.ts';
import { goesByRounds, type Rounds } from '../commit/coordinator/flow/rounds.ts';
import type { Reads } from '../commit/reads/quorum-reads.ts';
import type { BlockedView } from '../commit/recovery/blocked.ts';
import type { Ledger } from '../commit/replica/ledger.ts';
import type { MemberHealth } from '../membership/health.ts';
import type { Levels } from '../membership/levels.ts';
import type { Peers } from '../membership/peers.ts';
import type { PlacementAgreement } from '../membership/placement-agreement.ts';
import type { Topology } from '../membership/topology.ts';
import { changeStatusOf, type ChangeStatusSources } from '../moves/change-status.ts';
import type { ClusterTimeline } from '../reserved/cluster-timeline.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { Store } from '../store/store.ts';
import { tryOr } from '../../client/wire/try-or.ts';
import { activityOf, type ActivityOptions } from './activity.ts';
import type { LoadReport } from '../admission/load-report.ts';

export interface StatusOptions extends ChangeStatusSources, ActivityOptions {
  readonly runtime: Pick<Runtime, 'portStatus' | 'clock' | 'disk' | 'encryption'>;
  readonly topology: Topology;
  readonly store: Store;
  readonly ledger: Ledger;
  readonly clients: Clients;
  readonly loginMonitor: LoginMonitor;
  readonly auditLog: {
    readonly status: { readonly error: string | null; readonly tamperedFiles: number } | undefined;
    recordsWritesUnder(prefix: string): boolean;
  };
  readonly lastBackup: { readonly status: BackupStatus | undefined };
  readonly healingReport: { readonly actions: readonly HealingAction[] };
  readonly maintenance: { readonly status: readonly MaintenanceWindow[] };
  readonly compaction: { readonly status: CompactionStatus };
  readonly levels: Levels;
  readonly placement: PlacementAgreement;
  readonly timeline: ClusterTimeline;
  readonly loading: { readonly status: object | null };
  readonly schemas: { readonly status: object | undefined };
  readonly stepAside: { readonly stalledShare: number };
  readonly peers: Peers;
  readonly health: MemberHealth;
  readonly core: CommitCore;
  readonly loadReport: Pick<LoadReport, 'status' | 'table'>;
  readonly commits: Commits;
  readonly rounds: Rounds;
  readonly singleCoordinator: SingleCoordinatorMode;
  readonly affinity: CoordinatorAffinity;
  readonly reads: Reads;
  readonly blocked: BlockedView;
  readonly exchange: Exchange;
  readonly pacer: { readonly tuning: TunedValue };
  readonly collection: TombstoneCollection;
  readonly scrub: Scrub;
  readonly recoveryPoints: { readonly progress: Work | null };
  readonly clock: Pick<HybridClock, 'last' | 'wall' | 'leadMs' | 'clusterTime'>;
  readonly watches: { readonly count: number };
  readonly expiry: { readonly count: number };
  readonly nowMs: () => number;
  readonly startedAtMs: number;
}

export class Status {
  readonly #options: StatusOptions;
  #inDoubtSinceMs: number | null = null;

  constructor(options: StatusOptions) {
    this.#options = options;
  }

  /** Call it about once a second. */
  sample(): void {
    const { core, nowMs } = this.#options;
    this.#inDoubtSinceMs = core.inDoubtCount > 0 ? (this.#inDoubtSinceMs ?? nowMs()) : null;
  }

  /** Only the progress of a membership change. It omits the digest in particular, which reads all partitions. */
  get ofChange(): Record<string, unknown> {
    return { epoch: this.#options.topology.epoch, membership: changeStatusOf(this.#options) };
  }

  /** What a waiting backup asks for every second. */
  get ofBackups(): Record<string, unknown> {
    const { lastBackup, levels, timeline, loading, store } = this.#options;
    const { status: backup } = lastBackup;
    const founded = !store.ownIdentity.isBootstrapping;
    return {
      level: levels.status,
      line: timeline.current,
      loading: loading.status,
      founded,
      ...(backup && { backup }),
    };
  }

  /** Any user may ask this, so it names neither a key ID nor an audited prefix. */
  ofSafeguards(prefixes: readonly unknown[]): Record<string, unknown> {
    const { runtime, auditLog } = this.#options;
    const isAudited = (prefix: unknown): boolean => typeof prefix === 'string' && auditLog.recordsWritesUnder(prefix);
    return {
      ...(runtime.encryption !== undefined && { encryption: {} }),
      ...(auditLog.status !== undefined && { audit: {} }),
      auditsWrites: prefixes.length <= auditPrefixesMax && prefixes.every(isAudited),
    };
  }

  /** The dashboard sends `cursors`, and gets the recent activity too. */
  answer(cursors: unknown): Record<string, unknown> {
    return cursors === undefined ? this.report : { ...this.summary, activity: activityOf(this.#options, cursors) };
  }

  get report(): Record<string, unknown> {
    const { store, peers } = this.#options;
    return {
      ...this.summary,
      messages: peers.sent,
      frames: peers.frames,
      /** Equal on nodes that replicate the same partitions and hold the same versions. */
      digest: Buffer.from(store.digest()).toString('hex'),
      store: store.stats,
    };
  }

  /** Omits what is long or costly, and of no use to the dashboard. */
  get summary(): Record<string, unknown> {
    const { topology, store, clients, levels, timeline, peers, exchange, collection, scrub, nowMs, startedAtMs } =
      this.#options;
    const { dataBytes } = store;
    const freeBytes = freeBytesOf(this.#options.runtime);
    const port = this.#options.runtime.portStatus?.();
    const encryption = this.#encryption;
    const { status: access } = this.#options.loginMonitor;
    const { status: audit } = this.#options.auditLog;
    const { status: schemas } = this.#options.schemas;
    const { status: backup } = this.#options.lastBackup;
    return {
      id: topology.self,
      incarnation: store.incarnation,
      epoch: topology.epoch,
      /** The program's version, and the feature levels of program and cluster (membership/levels.ts). */
      version: presentRelease.version,
      level: levels.status,
      /** The timeline ID; null until the cluster has one (reserved/cluster-timeline.ts). */
      line: timeline.current,
      /** This node was restored, and has yet to commit a new timeline ID. It serves no lists until then. */
      isStartingTimeline: store.ownIdentity.isRewritten,
      /** Distinguishes clusters of the same name; null while `line` is. */
      clusterIdentity: timeline.clusterIdentity,
      /** False while the disk is new and the other nodes have yet to confirm that it replaces no earlier one. */
      founded: !store.ownIdentity.isBootstrapping,
      /** Follows `founded` by one flush. A node that crashes in between must meet all the others again. */
      foundedOnDisk: !store.ownIdentity.restartsBootstrapping,
      uptimeMs: Math.round(nowMs() - startedAtMs),
      partitions: { total: topology.view.partitions, ...topology.partitionCounts },
      placement: this.#options.placement.status,
      membership: changeStatusOf(this.#options),
      healing: this.#options.healingReport.actions,
      unhealthy: this.#options.health.unhealthy,
      maintenance: this.#options.maintenance.status,
      transactions: this.#transactions,
      load: this.#options.loadReport.status,
      table: this.#options.loadReport.table.status,
      progress: this.#progress,
      tuning: this.#tuning,
      /** Out-of-sync partitions, which this node does not serve until it has resynced them; null if there are none. */
      doubtful: store.syncState.status,
      arriving: store.syncState.arrivingCount,
      /** Not null while a bulk load has closed the cluster (backup/loading.ts). */
      loading: this.#options.loading.status,
      clients: clients.size,
      ...(Number.isFinite(clients.max) && { clientsMax: clients.max }),
      ...(backup !== undefined && { backup }),
      ...(port !== undefined && { port }),
      ...(access !== undefined && { access }),
      ...(encryption !== undefined && { encryption }),
      ...(audit !== undefined && { audit }),
      ...(schemas !== undefined && { schemas }),
      peers: peers.status,
      untimely: [...peers.sessions.keys()].filter((id) => this.#options.health.observedFaultOf(id) !== null),
      slow: peers.slowParts.status,
      stalledShare: this.#options.stepAside.stalledShare,
      ...peers.counters,
      lag: { ...exchange.lag, ...exchange.counters, peers: exchange.agreements },
      tombstones: {
        kept: store.versions.tombstones.keptTotal,
        collected: collection.counters.tombstonesCollected,
        rounds: collection.counters.rounds,
      },
      ...(store.past.isKept && { history: this.#history }),
      scrub: { ...scrub.counters },
      ...(dataBytes !== undefined && { dataBytes }),
      compaction: this.#options.compaction.status,
      disk: {
        ...store.diskHealth.status,
        refusal: store.admission.refusal,
        damagedRows: store.stats.damagedRows,
        ...(freeBytes !== undefined && { freeBytes }),
      },
    };
  }

  get #encryption(): EncryptionStatus | undefined {
    const { runtime, store } = this.#options;
    const status = runtime.encryption?.status();
    return status && store.hasPlainJournal ? { ...status, plainText: ['journal', ...status.plainText] } : status;
  }

  get #history(): Record<string, unknown> {
    const {
      topology,
      store: {
        past: { history, index, isIndexed, rowsVisited },
      },
      clock,
      watches,
      expiry,
    } = this.#options;
    return {
      readableFrom: topology.own.reduce((latest, partition) => Math.max(latest, history.readableFrom(partition)), 0),
      bytes: history.bytes,
      isIndexed,
      clockLeadMs: clock.leadMs,
      clockSkewMs: clock.clusterTime.skewMs,
      largeFamilies: [...index.largeFamilies].map(([family, keys]) => ({
        key: Buffer.from(family, 'latin1').toString('hex'),
        keys,
      })),
      rowsVisited: Math.round(rowsVisited),
      watches: watches.count,
      expired: expiry.count,
    };
  }

  get #tuning(): TunedValue[] {
    const { topology, peers, core, commits, rounds, pacer } = this.#options;
    return [
      ...peers.tuning,
      core.coordinator.tuning,
      ...commits.tuning,
      ...(goesByRounds(topology.view) ? [rounds.tuning] : []),
      pacer.tuning,
    ];
  }

  get #progress(): Work[] {
    const { exchange, recoveryPoints } = this.#options;
    return [exchange, recoveryPoints].flatMap(({ progress }) => progress ?? []);
  }

  get #transactions(): Record<string, unknown> {
    const {
      ledger,
      core: { coordinator, participant, recovery },
      commits,
      rounds,
      singleCoordinator,
      affinity,
      reads,
      blocked,
    } = this.#options;
    return {
      inFlight: commits.pendingCount,
      inDoubt: this.#options.core.inDoubtCount,
      inDoubtForMs: this.#inDoubtSinceMs === null ? 0 : Math.round(this.#options.nowMs() - this.#inDoubtSinceMs),
      locks: ledger.locks.size + ledger.rangeLocks.size,
      records: ledger.recordCount,
      outcomesKeptMs: Math.round(ledger.outcomesKeptMs),
      undecided: ledger.undecided.size,
      unacknowledged: coordinator.runningCount - coordinator.undecidedCount,
      reads: reads.pendingCount,
      ...coordinator.counters,
      ...participant.counters,
      recoveries: { ...recovery.counters },
      commits: { ...commits.counters, ...commits.batches, ...rounds.counters, ...affinity.counters },
      /** Which transactions this node attracts from clients in single-coordinator mode. */
      gathers: singleCoordinator.status,
      blocked: blocked.status,
      settlements: this.#operatorDecisions,
    };
  }

  /** Newest first. */
  get #operatorDecisions(): object[] {
    return [...this.#options.ledger.heuristicOutcomes]
      .reverse()
      .map(({ id, decision, atMs, node }) => ({
        transaction: formatTxnId(id),
        outcome: decision === ABORT ? 'aborted' : 'committed',
        version: decision,
        at: atMs,
        node,
      }));
  }
}

/** The other figures matter most when the disk fails. */
export function freeBytesOf({ disk }: Pick<Runtime, 'disk'>): number | undefined {
  return tryOr(() => disk.freeBytes?.(), undefined);
}
