/**
 * Delays large transactions until the replicas have capacity for them.
 *
 * Clients can send data much faster than networks and disks absorb it. Without a limit, transactions would stay in
 * flight so long that replicas suspect the coordinator and start recoveries, which add load, and sessions between nodes
 * would exceed their buffers. So the bytes of large transactions in flight are limited, and clients are served in
 * rotation. Small transactions do not wait.
 *
 * The right limit shows only in latency: beyond the bottleneck's capacity, all transactions take longer and none ends
 * sooner. So the window works as in TCP. It grows gradually while transactions are decided quickly, and halves when
 * they are not. (Additive increase, multiplicative decrease: Chiu and Jain 1989; by delay: Vegas, Brakmo and Peterson
 * 1995.)
 */
import type { Environment } from '../../../client/wire/environment.ts';
import { FlowWindow, Outlet, type Load } from '../../../client/wire/transport/flow-window.ts';
import { TransientMap } from '../../../client/wire/transient.ts';
import type { PendingCommit } from './pending-commit.ts';
import type { TunedValue } from '../../../client/wire/messages/tuning.ts';

export interface CongestionWindowOptions {
  readonly after: Environment['after'];
  readonly nowMs: () => number;
  /** The largest send backlog to any node. */
  readonly backlogBytes: () => number;
}

/** Transactions up to this size don't wait. */
export const lightBytesMax = 16 * 1_024;
/** The initial window, and its growth after a full window was decided in time. */
const windowStepBytes = 1_024 * 1_024;
/**
 * An eighth of the send backlog at which a node is disconnected: other nodes may coordinate as much, and decided
 * transactions must still be applied.
 */
const windowBytesMax = 8 * windowStepBytes;
/** The latency target: a quarter of the delay after which replicas start recovery, or a few flushes of a busy disk. */
const soonMs = 250;
/** A replica that stays backlogged for this long is no longer waited for, because the others form a majority. */
const backlogWaitMsMax = 5_000;

interface InFlight extends Load {
  departedAtMs: number;
}

export class CongestionWindow {
  readonly #options: CongestionWindowOptions;
  readonly #window = new FlowWindow(windowStepBytes);
  readonly #outlet: Outlet;
  readonly #inFlight = new TransientMap<PendingCommit, InFlight>();
  #narrowedAtMs = Number.NEGATIVE_INFINITY;
  #cloggedSinceMs: number | null = null;
  #latencyMs: number | null = null;

  constructor(options: CongestionWindowOptions) {
    this.#options = options;
    this.#outlet = new Outlet(this.#window, () => this.#isClogged(), options.after);
  }

  get tuning(): TunedValue {
    return {
      name: 'send-window',
      value: this.#window.max,
      min: lightBytesMax,
      max: windowBytesMax,
      observed: this.#latencyMs,
    };
  }

  /** Returns whether the commit may proceed at once. Otherwise `goOn` is called when it may. */
  admits(commit: PendingCommit, goOn: () => void): boolean {
    if (commit.bytes.length <= lightBytesMax || this.#inFlight.has(commit)) return true;
    const { nowMs } = this.#options;
    const load: InFlight = {
      size: commit.bytes.length,
      owner: commit.client,
      departedAtMs: nowMs(),
      pass: () => {
        load.departedAtMs = nowMs();
        goOn();
      },
    };
    this.#inFlight.set(commit, load);
    return this.#window.enter(load);
  }

  /** The commit was decided or abandoned. */
  leave(commit: PendingCommit): void {
    const load = this.#inFlight.get(commit);
    if (load === undefined) return;
    this.#inFlight.delete(commit);
    if (commit.state !== 'waiting') this.#learn(load);
    this.#outlet.leave(load);
  }

  #learn({ size, departedAtMs }: InFlight): void {
    const now = this.#options.nowMs();
    this.#latencyMs = now - departedAtMs;
    if (now - departedAtMs <= soonMs)
      this.#window.max = Math.min(windowBytesMax, this.#window.max + windowStepBytes * (size / this.#window.max));
    // Halve only once for all transactions that were in flight together.
    else if (departedAtMs >= this.#narrowedAtMs) {
      this.#window.max = Math.max(lightBytesMax, this.#window.max / 2);
      this.#narrowedAtMs = now;
    }
  }

  #isClogged(): boolean {
    const { backlogBytes, nowMs } = this.#options;
    if (backlogBytes() <= this.#window.max) this.#cloggedSinceMs = null;
    else this.#cloggedSinceMs ??= nowMs();
    return this.#cloggedSinceMs !== null && nowMs() - this.#cloggedSinceMs < backlogWaitMsMax;
  }
}
