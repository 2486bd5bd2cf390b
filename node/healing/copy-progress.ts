/** Notices that this node's copies and resyncs make no progress, whatever the cause. */
import type { Topology } from '../membership/topology.ts';
import type { Learner } from '../moves/learner.ts';
import type { Store } from '../store/store.ts';

export interface CopyProgressOptions {
  readonly topology: Topology;
  readonly store: Pick<Store, 'syncState' | 'ownIdentity'>;
  readonly learner: Pick<Learner, 'toCopy'>;
  readonly exchange: { readonly counters: { readonly keysPulled: number } };
  readonly nowMs: () => number;
}

const lookIntervalMs = 1_000;
/** A minute, which is far longer than a copy waits for one answer before it asks another source. */
const idleLooksMax = 60;

export class CopyProgress {
  readonly #options: CopyProgressOptions;
  #last = { partitionsLeft: 0, keysPulled: 0, atMs: Number.NEGATIVE_INFINITY };
  #idleLooks = 0;

  constructor(options: CopyProgressOptions) {
    this.#options = options;
  }

  get isStalled(): boolean {
    return this.#idleLooks >= idleLooksMax;
  }

  /** The node stays unable to vote in most of the partitions that it had. */
  get isResyncStalled(): boolean {
    const { topology, store } = this.#options;
    return this.isStalled && 2 * (store.syncState.count - store.syncState.arrivingCount) > topology.own.length;
  }

  look(): void {
    const { store, learner, exchange, nowMs } = this.#options;
    if (nowMs() - this.#last.atMs < lookIntervalMs) return;
    const partitionsLeft = store.syncState.count || learner.toCopy.length;
    const { keysPulled } = exchange.counters;
    const hasWork = partitionsLeft > 0 && !store.ownIdentity.isBootstrapping && !store.syncState.isLoading;
    const hasAdvanced = partitionsLeft !== this.#last.partitionsLeft || keysPulled > this.#last.keysPulled;
    this.#idleLooks = hasWork && !hasAdvanced ? this.#idleLooks + 1 : 0;
    this.#last = { partitionsLeft, keysPulled, atMs: nowMs() };
  }
}
