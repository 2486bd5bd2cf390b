/**
 * Deletes what has run out though nobody reads it. Two passes go through this node's queue (store/history/due-queue.ts).
 *
 * The *prompt* one takes what is due in the partitions of which this node is the first replica that is up, and tries each key once. The
 * *late* one follows some seconds behind, in all of the node's partitions, and comes back to whatever is left: keys that were held, and
 * those of a first replica that is gone, lacks them, or has a slow clock.
 */
import { limits } from '../../client/wire/limits.ts';
import type { HybridClock } from '../commit/clock.ts';
import type { Ledger } from '../commit/replica/ledger.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import { keyAt, type Due } from '../store/history/due-queue.ts';
import type { Store } from '../store/store.ts';
import type { Ending, Expiry } from './expiry.ts';

export interface SweeperOptions {
  readonly topology: Topology;
  readonly store: Pick<Store, 'past'>;
  readonly ledger: Pick<Ledger, 'locks' | 'rangeLocks'>;
  readonly clock: Pick<HybridClock, 'wallMs'>;
  readonly outbox: Pick<Outbox, 'isUp'>;
  readonly expiry: Pick<Expiry, 'delete'>;
  readonly nowMs: () => number;
}

interface Pass {
  readonly lagMs: number;
  /** The place in the queue from which it goes on. */
  from: string;
  /** The first place that it has left behind with a value, to which the late one comes back. */
  left: string | null;
  /** Infinite while its transaction is under way. */
  nextAtMs: number;
  /** Places that it has found empty since the last one with a value. */
  emptied: number;
}

const lateLagMs = 2_000;
const restMs = 1_000;
const deadlineMs = 5_000;
/** Some milliseconds. */
const placesPerStep = 2_000;
/** Other commits wait while replicas work on these. The further a pass is behind, the more it takes. */
const keysPerCommit = 100;
const behindMsPerKey = 25;
/** A whole commit's keys behind so many empty places: a prompt pass is at work there, and the late one would only abort it. */
const emptiedByOthers = 500;

export class Sweeper {
  readonly #options: SweeperOptions;
  readonly #prompt: Pass = { lagMs: 0, from: '', left: null, nextAtMs: 0, emptied: 0 };
  readonly #late: Pass = { lagMs: lateLagMs, from: '', left: null, nextAtMs: 0, emptied: 0 };
  #isStopped = false;

  constructor(options: SweeperOptions) {
    this.#options = options;
    options.store.past.due.onAdded = (place, { dueMs }) => {
      // What is overdue when it comes is left to the late pass: or the prompt one would go through the same places again and again.
      if (place < this.#prompt.from && dueMs > options.clock.wallMs) this.#prompt.from = place;
      if (place < (this.#late.left ?? this.#late.from)) this.#late.left = place;
    };
  }

  /** The node is about to stop. */
  stop(): void {
    this.#isStopped = true;
  }

  tick(): void {
    if (this.#options.store.past.isKept) for (const pass of [this.#prompt, this.#late]) this.#step(pass);
  }

  #step(pass: Pass): void {
    const { nowMs } = this.#options;
    if (this.#isStopped || nowMs() < pass.nextAtMs) return;
    const dues = this.#next(pass);
    if (dues.length === 0) return;
    pass.nextAtMs = Number.POSITIVE_INFINITY;
    this.#delete(dues, (ending) => {
      pass.nextAtMs = ending === 'deleted' || (ending === 'lost' && pass === this.#prompt) ? 0 : nowMs() + restMs;
      this.#step(pass);
    });
  }

  /** Without those that others have changed or taken meanwhile, it is tried again. */
  #delete(dues: readonly Due[], done: (ending: Ending) => void): void {
    const { expiry, store } = this.#options;
    expiry.delete(dues, deadlineMs, (ending) => {
      const rest = ending === 'lost' && !this.#isStopped ? dues.filter((due) => store.past.due.holds(due) && this.#isFree(due)) : [];
      if (rest.length > 0 && rest.length < dues.length) this.#delete(rest, done);
      else done(ending);
    });
  }

  #next(pass: Pass): Due[] {
    const { store: { past: { due: queue } }, clock, topology, outbox, nowMs } = this.#options;
    const byMs = clock.wallMs - pass.lagMs;
    const isLate = pass === this.#late;
    const dues: Due[] = [];
    let places = 0;
    let front: { readonly place: string; readonly before: number } | null = null;
    for (const place of queue.places(pass.from, byMs)) {
      const keysMax = Math.min(limits.transactionKeysMax, keysPerCommit + (byMs - (dues[0]?.dueMs ?? byMs)) / behindMsPerKey);
      if (dues.length >= keysMax && front !== null) {
        Object.assign(pass, { from: front.place, nextAtMs: nowMs() + restMs });
        return dues.slice(0, front.before);
      }
      if (dues.length >= keysMax || ++places > placesPerStep || (isLate && place >= this.#prompt.from)) return dues;
      pass.from = `${place}\0`;
      const isOurs = isLate || topology.coordinatorsOf(topology.partitionOf(keyAt(place))).find((id) => outbox.isUp(id)) === topology.self;
      const due = isOurs ? queue.confirm(place) : null;
      if (due !== null && isLate && pass.emptied >= emptiedByOthers) front = { place, before: dues.length };
      pass.emptied = due === null ? pass.emptied + 1 : 0;
      if (due !== null && (pass.left === null || place < pass.left)) pass.left = place;
      if (due !== null && this.#isFree(due)) dues.push(due);
    }
    if (isLate && dues.length === 0 && pass.left !== null) {
      Object.assign(pass, { from: pass.left < pass.from ? pass.left : pass.from, left: null, nextAtMs: nowMs() + restMs });
    }
    return dues;
  }

  #isFree({ key }: Due): boolean {
    const { topology, ledger, outbox } = this.#options;
    const partition = topology.partitionOf(key);
    const { members, majority } = topology.groupOf(partition);
    if (!topology.isMine(partition) || members.filter((member) => outbox.isUp(member)).length < majority) return false;
    return (ledger.locks.holderOf(key, true) ?? ledger.rangeLocks.holderOf(key, partition)) === null;
  }
}
