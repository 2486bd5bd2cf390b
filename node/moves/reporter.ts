/**
 * Reports a member's state to the rebalance coordinator while the view is changing: on every change, and once a second.
 * Everything in a report is durable when it is sent.
 */
import type { FullView } from '../../client/wire/placement/full-view.ts';
import { Tag, type ReportMessage } from '../../client/wire/messages/messages.ts';
import type { CommitCore } from '../commit/core.ts';
import type { Ledger } from '../commit/replica/ledger.ts';
import type { MemberHealth } from '../membership/health.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { Resync } from '../rejoin/resync.ts';
import type { Store } from '../store/store.ts';
import type { Learner } from './learner.ts';
import { isAtRest } from './next-view.ts';
import { reportIntervalMs, rebalancerCandidates } from './rebalance-coordinator.ts';
import type { ViewAdoption } from './views.ts';

export interface ReporterOptions {
  readonly topology: Topology;
  readonly health: Pick<MemberHealth, 'bestConnectedFirst'>;
  readonly store: Pick<Store, 'storeId' | 'ownIdentity' | 'syncState' | 'view' | 'whenDurable' | 'atRest' | 'stats'>;
  readonly ledger: Pick<Ledger, 'undecided' | 'parse'>;
  readonly core: Pick<CommitCore, 'coordinator' | 'recovery'>;
  readonly views: Pick<ViewAdoption, 'oldestAskedFor'>;
  readonly learner: Pick<Learner, 'copied' | 'toCopy'>;
  readonly resync: Pick<Resync, 'lacksEvidence'>;
  /** This node's advertised address. */
  readonly url: string;
  readonly pacer: { readonly hasForegroundWork: boolean };
  readonly outbox: Outbox;
  readonly nowMs: () => number;
  readonly during: (work: () => void) => void;
}

/** While more partitions are arriving, one checkpoint per interval covers all that have arrived. */
const checkpointIntervalMs = 10_000;
/** A checkpoint of less than this is not spread over time, even under load. */
const briefCheckpointBytes = 2 * 1_024 * 1_024;
/** A report scans all partitions and moves. Under load the rebalance coordinator's steps are further apart anyway. */
const pauseMsPerPartition = 1 / 4;

export class Reporter {
  readonly #options: ReporterOptions;
  /** By partition, the epoch of the move whose resync is durable in the table. */
  readonly #durable = new Map<number, number>();
  #undurableSinceMs: number | null = null;
  #isCheckpointing = false;
  #isSending = false;
  #lookedAtMs = Number.NEGATIVE_INFINITY;
  #last = { text: '', atMs: 0 };

  constructor(options: ReporterOptions) {
    this.#options = options;
  }

  tick(): void {
    const { topology, health, store, url, pacer, outbox, nowMs, during } = this.#options;
    const { full, member } = topology;
    if (full === null || this.#isSending || !store.view.isWritten) return;
    // Withholding an initial member's report keeps the first view needed, which its bootstrap relies on
    // (rejoin/bootstrap.ts).
    if (store.ownIdentity.restartsBootstrapping && member?.state !== 'joining') return;
    if (isAtRest(full) && member?.disk === store.storeId && member.url === url) return;
    if (
      pacer.hasForegroundWork &&
      nowMs() - this.#lookedAtMs < Math.min(reportIntervalMs, pauseMsPerPartition * full.partitions)
    )
      return;
    this.#lookedAtMs = nowMs();
    const unsettled = this.#unsettled(full);
    this.#makeDurable(unsettled);
    const report = this.#report(full, unsettled);
    const text = JSON.stringify(report);
    if (text === this.#last.text && nowMs() - this.#last.atMs < reportIntervalMs) return;
    this.#last = { text, atMs: nowMs() };
    this.#isSending = true;
    store.whenDurable(() =>
      during(() => {
        this.#isSending = false;
        for (const node of rebalancerCandidates(topology, health)) outbox.send(node, report);
      }),
    );
  }

  #report({ epoch, members }: FullView, unsettled: number[]): ReportMessage {
    const {
      topology,
      store: { storeId, syncState },
      ledger,
      core: { coordinator, recovery },
      views,
      learner,
      url,
    } = this.#options;
    const held = [...ledger.undecided];
    const needs = held.reduce(
      (least, record) => Math.min(least, record.epoch),
      Math.min(views.oldestAskedFor, coordinator.oldestEpoch),
    );
    const blocked = held.flatMap(({ id, body }) =>
      body === null || recovery.blockedAt(id) === null ? [] : ledger.parse(body).partitions,
    );
    const isBusy = (node: string): boolean =>
      held.some(({ id }) => id.node === node) || (node === topology.self && coordinator.runningCount > 0);
    const coordinators = members.filter(({ id, state }) => state !== 'in' && isBusy(id)).map(({ id }) => id);
    const outOfSync = topology.own.filter((partition) => !syncState.isInSync(partition));
    return [
      Tag.report,
      epoch,
      needs,
      storeId,
      url,
      learner.copied,
      outOfSync,
      unsettled,
      [...new Set(blocked)],
      coordinators,
    ];
  }

  /** Partitions that moved to this node, or that it keeps while another replica is removed. */
  #unsettled({ moves }: FullView): number[] {
    const { topology } = this.#options;
    return moves
      .filter(({ epoch, partition, added }) => {
        const isOurs = topology.isMine(partition) && (added === null || added === topology.self);
        return isOurs && topology.unsettledMoveOf(partition)?.epoch === epoch && this.#durable.get(partition) !== epoch;
      })
      .map(({ partition }) => partition);
  }

  /** Data fetched by an exchange is not journalled, so it needs a checkpoint. */
  #makeDurable(unsettled: readonly number[]): void {
    const { topology, store, resync, learner, pacer, nowMs } = this.#options;
    const complete = unsettled.filter((partition) => !resync.lacksEvidence(partition));
    if (complete.length === 0 || this.#isCheckpointing) return;
    this.#undurableSinceMs ??= nowMs();
    const maySwitch = (partition: number): boolean => topology.unsettledMoveOf(partition) === undefined;
    const isMoreToCome = complete.length < unsettled.length || [...learner.toCopy, ...learner.copied].some(maySwitch);
    if (isMoreToCome && nowMs() - this.#undurableSinceMs < checkpointIntervalMs) return;
    const moves = complete.flatMap((partition) => topology.unsettledMoveOf(partition) ?? []);
    this.#undurableSinceMs = null;
    this.#isCheckpointing = true;
    const isHurried = !pacer.hasForegroundWork || store.stats.overlayBytes < briefCheckpointBytes;
    store.atRest(
      (_rest, resume) => {
        this.#isCheckpointing = false;
        for (const { partition, epoch } of moves) this.#durable.set(partition, epoch);
        resume();
      },
      isHurried ? 0 : 'interval',
    );
  }
}
