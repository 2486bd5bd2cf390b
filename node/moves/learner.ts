/**
 * A learner copies its future partitions slice by slice before it becomes their replica, so that it is in sync soon
 * after the switch. The copy only saves time; correctness does not depend on it.
 */
import type { TargetedSync } from '../anti-entropy/targeted-sync.ts';
import type { Fitness } from '../membership/health.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { Store } from '../store/store.ts';
import { sliceOf } from './next-view.ts';

export interface LearnerOptions {
  readonly topology: Topology;
  readonly store: Pick<Store, 'ownIdentity'>;
  readonly outbox: Pick<Outbox, 'isUp'>;
  readonly health: Fitness;
  readonly diskRoom?: { readonly stopsCopies: boolean };
  readonly nowMs: () => number;
}

/** Learners receive no writes, so a copy older than this is compared again. */
const freshMs = 60_000;

export class Learner {
  readonly #options: LearnerOptions;
  /** The partitions for which this node is a learner, and when each was copied. */
  #copiedAtMs = new Map<number, number>();
  #syncCount = 0;

  constructor(options: LearnerOptions) {
    this.#options = options;
    this.viewChanged();
  }

  viewChanged(): void {
    const { topology } = this.#options;
    const wanted = topology.partitionsWhere((partition) => topology.takesIn(partition) && !topology.isMine(partition));
    this.#copiedAtMs = new Map(
      topology
        .mostEndangeredFirst(wanted)
        .map((partition) => [partition, this.#copiedAtMs.get(partition) ?? Number.NEGATIVE_INFINITY]),
    );
  }

  get copied(): number[] {
    return this.#those(true);
  }

  get toCopy(): number[] {
    return this.#those(false);
  }

  /** A fresh copy in blocks needs no exchange. The source of the others rotates among the replicas. */
  nextTargetedSync(
    isCopying: (partition: number) => boolean,
    filledAtMs: ReadonlyMap<number, number> = new Map(),
  ): TargetedSync | null {
    const { topology, store, outbox, health, nowMs } = this.#options;
    if (store.ownIdentity.isBootstrapping || this.#options.diskRoom?.stopsCopies) return null;
    for (const [partition, atMs] of this.#copiedAtMs) {
      const filledMs = filledAtMs.get(partition) ?? atMs;
      if (filledMs > atMs && !isCopying(partition)) this.#copiedAtMs.set(partition, filledMs);
    }
    const toCopy = this.toCopy.filter((partition) => !isCopying(partition));
    const sourcesOf = (partition: number): readonly string[] => topology.groupOf(partition).members;
    const reached = topology.active.filter(
      (id) => outbox.isUp(id) && toCopy.some((partition) => sourcesOf(partition).includes(id)),
    );
    const healthy = reached.filter((id) => health.faultOf(id) === null && !health.isLinkBroken(topology.self, id));
    const sources = healthy.length > 0 ? healthy : reached;
    if (sources.length === 0) return null;
    const peer = sources[this.#syncCount++ % sources.length] as string;
    const partitions = toCopy
      .filter((partition) => sourcesOf(partition).includes(peer))
      .slice(0, sliceOf(topology.view.partitions));
    const ended = (passed: readonly number[]): void => {
      for (const partition of passed) if (this.#copiedAtMs.has(partition)) this.#copiedAtMs.set(partition, nowMs());
    };
    return { peer, partitions, isUrgent: false, ended };
  }

  #those(areCopied: boolean): number[] {
    const sinceMs = this.#options.nowMs() - freshMs;
    return [...this.#copiedAtMs].filter(([, atMs]) => atMs > sinceMs === areCopied).map(([partition]) => partition);
  }
}
