/**
 * The rebalance coordinator drives a membership change (next-view.ts). It is the first candidate that reports,
 * and needs no durable state. Two nodes may safely act as coordinator at once: at most one successor of a view is
 * committed.
 */
import type { ReportMessage } from '../../client/wire/messages/messages.ts';
import { viewKey } from '../../client/wire/placement/full-view.ts';
import type { MemberHealth } from '../membership/health.ts';
import type { Topology } from '../membership/topology.ts';
import type { Store } from '../store/store.ts';
import { nextView, type Report, type Reports } from './next-view.ts';
import { SliceSize } from './slice-size.ts';
import type { ViewWriter } from './view-writer.ts';

export interface RebalanceCoordinatorOptions {
  readonly topology: Topology;
  readonly health: Pick<MemberHealth, 'bestConnectedFirst' | 'isLinkBroken'>;
  readonly viewWriter: Pick<ViewWriter, 'write'>;
  readonly store: Pick<Store, 'storeId'>;
  readonly pacer: { readonly hasForegroundWork: boolean };
  readonly nowMs: () => number;
}

export const reportIntervalMs = 1_000;
/** A connected member that sends no report for this long has a disk that rejects writes. */
const silenceMsMax = 3 * reportIntervalMs;

/**
 * Each view stalls every node for a few milliseconds, longer with more partitions. Under load, views are spaced this
 * far apart.
 */
const pauseMsPerPartition = 1 / 2;
const pauseMsMax = 2_000;

const viewReplicasOf = (topology: Topology): readonly string[] =>
  topology.coordinatorsOf(topology.partitionOf(viewKey));

/**
 * The nodes that may be the rebalance coordinator, in order of preference. It needs the reports of all members, so a
 * replica of the view's key that is out, unhealthy or has a broken link gives way to another member.
 */
export function rebalancerCandidates(topology: Topology, health: Pick<MemberHealth, 'bestConnectedFirst'>): string[] {
  const replicas = viewReplicasOf(topology);
  // Only a single replica itself knows whether its view may be outdated (`mayBeBehind`).
  if (replicas.length === 1) return [...replicas];
  const able = [...replicas.filter((id) => !topology.out.includes(id)), ...topology.serving];
  return [...new Set([...health.bestConnectedFirst(able).slice(0, 1), ...health.bestConnectedFirst(replicas)])];
}

export class RebalanceCoordinator {
  readonly #options: RebalanceCoordinatorOptions;
  readonly #latestReports = new Map<string, Report & { readonly epoch: number; readonly atMs: number }>();
  /** The peers seen since this node started. A peer sends its view before anything else. */
  readonly #met = new Set<string>();
  readonly #sliceSize = new SliceSize();
  #hasNewReports = false;
  #isWriting = false;
  #wroteAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: RebalanceCoordinatorOptions) {
    this.#options = options;
  }

  get isThisNode(): boolean {
    const { topology, health } = this.#options;
    const { reports } = this;
    return (
      rebalancerCandidates(topology, health).find((id) => id === topology.self || reports.has(id)) === topology.self
    );
  }

  /** The latest report of each member that has reported recently, in any epoch. */
  get reports(): Reports {
    return this.#reportsFrom(0);
  }

  onReport(
    from: string,
    [, epoch, needs, disk, url, copied, outOfSync, unsettled, blocked, coordinators]: ReportMessage,
  ): void {
    this.#latestReports.set(from, {
      epoch,
      needs,
      disk,
      url,
      coordinators,
      atMs: this.#options.nowMs(),
      copied: new Set(copied),
      outOfSync: new Set(outOfSync),
      unsettled: new Set(unsettled),
      blocked: new Set(blocked),
    });
    this.#hasNewReports = true;
  }

  peerSeen(node: string): void {
    this.#met.add(node);
  }

  /**
   * The only replica of the view's key was restored and may hold an old view, which must not get a second successor.
   */
  get mayBeBehind(): boolean {
    const { topology, store } = this.#options;
    const isOtherDisk = (topology.member?.disk ?? store.storeId) !== store.storeId;
    if (!isOtherDisk || viewReplicasOf(topology).join() !== topology.self) return false;
    return (
      topology.full?.members.some(
        ({ id, state, out }) => state === 'in' && !out && id !== topology.self && !this.#met.has(id),
      ) === true
    );
  }

  peerDown(node: string): void {
    this.#latestReports.delete(node);
  }

  tick(): void {
    const {
      topology: { full },
      health,
      pacer,
      nowMs,
    } = this.#options;
    if (full?.change === null) this.#sliceSize.reset();
    if (full === null || !this.#hasNewReports || this.#isWriting || !this.isThisNode || this.mayBeBehind) return;
    if (
      pacer.hasForegroundWork &&
      nowMs() - this.#wroteAtMs < Math.min(pauseMsMax, pauseMsPerPartition * full.partitions)
    )
      return;
    this.#hasNewReports = false;
    const slice = this.#sliceSize.at(nowMs(), full.partitions);
    const { reports } = this;
    const next = nextView(full, this.#reportsFrom(full.epoch), slice, (id) => reports.has(id), health);
    if (next === null) return;
    if (next.moves.at(-1)?.epoch === next.epoch) this.#sliceSize.switched(slice, nowMs());
    this.#isWriting = true;
    this.#wroteAtMs = nowMs();
    this.#options.viewWriter.write(next, () => (this.#isWriting = false));
  }

  #reportsFrom(epochMin: number): Reports {
    const sinceMs = this.#options.nowMs() - silenceMsMax;
    return new Map([...this.#latestReports].filter(([, { epoch, atMs }]) => epoch >= epochMin && atMs > sinceMs));
  }
}
