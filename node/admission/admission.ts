/**
 * Admission control: all work of clients passes a gate before it uses links or disks. Reads and writes have a
 * gate each, because quick reads would hide the delay of a saturated disk. Heartbeats, status requests, the queries for
 * lost outcomes and the node's own commits pass no gate.
 */
import { knobs } from '../../client/wire/knobs.ts';
import { addNames } from '../../client/wire/messages/fields.ts';
import { Tag, type Failed } from '../../client/wire/messages/messages.ts';
import type { TunedValue } from '../../client/wire/messages/tuning.ts';
import { windowBounds } from '../../client/wire/transport/delay-window.ts';
import { Account } from './account.ts';
import { Gate, type GateOptions } from './gate.ts';

export interface AdmissionOptions extends Omit<GateOptions, 'stuckAfterMs'> {
  readonly topology: { readonly self: string };
  readonly pauses: { readonly lateMs: number };
  /** The round trip to the farthest node, without queueing. */
  readonly distanceMs: () => number;
  /** The present round trip to a majority of any group, which queues can lengthen. */
  readonly roundTripMs: () => number;
  /** The steady part of a flush, here or on a majority of any group. A commit needs it even if this node's disk is quick. */
  readonly flushMs: () => number;
  /** The mean round trip to a majority of any group. */
  readonly meanRoundTripMs: () => number;
  /** The same with the part that busy processors may explain. */
  readonly wholeRoundTripMs: () => number;
  /** The part of the mean flush that its size does not explain, here or on a majority of any group. */
  readonly flushLatencyMs: () => number;
  /** The same on the slowest node. */
  readonly longestFlushLatencyMs: () => number;
  /** All that this node has written to its journal, whichever node coordinated it. */
  readonly journalBytes: () => number;
  readonly isAnotherOverloaded: () => boolean;
  readonly isWritingInBackground: () => boolean;
  /** The longest flush that another node reports. */
  readonly peerFlushMs: () => number;
  readonly linkQueueMs: () => number;
  /** Whether the processor, the disk or a link has no capacity left. */
  readonly isSaturated: () => boolean;
}

const { admission: tuning, intake } = knobs;
/** While a replica is down, each round waits for the slower of two disks, which may have just begun another flush. */
const flushesPerRound = 2;

export class Admission {
  readonly reads: Gate;
  readonly writes: Gate;
  /** For writes that need a slow replica, which would otherwise hold up those of sound groups. */
  readonly slowWrites: Gate;
  readonly gates: readonly Gate[];
  readonly accounts = new Set<Account>();
  readonly #options: AdmissionOptions;
  #tickedAtMs: number;
  /** Rises while requests wait, and falls while none does. */
  #pressureMs = 0;
  #intakeShare = 1;
  #steadyFlushMs = 0;
  #journalBytes = 0;
  #overloadedSinceMs: number | null = null;

  constructor(options: AdmissionOptions) {
    this.#options = options;
    this.#tickedAtMs = options.nowMs();
    this.reads = new Gate({ ...options, stuckAfterMs: tuning.readStuckAfterMs });
    this.writes = new Gate({ ...options, stuckAfterMs: tuning.writeStuckAfterMs });
    this.slowWrites = new Gate({ ...options, stuckAfterMs: tuning.writeStuckAfterMs });
    this.gates = [this.reads, this.writes, this.slowWrites];
  }

  get isOverloaded(): boolean {
    return this.#overloadedSinceMs !== null;
  }

  get overloadedForMs(): number {
    return this.#overloadedSinceMs === null ? 0 : this.#options.nowMs() - this.#overloadedSinceMs;
  }

  get waitingCount(): number {
    return this.reads.waitingCount + this.waitingWrites;
  }

  get waitingWrites(): number {
    return this.writes.waitingCount + this.slowWrites.waitingCount;
  }

  get tuning(): TunedValue {
    const { limit, delayMs } = this.writes.window;
    return { name: 'send-window', value: Math.round(limit), ...windowBounds, observed: delayMs === 0 ? null : delayMs };
  }

  /**
   * The share of the usual transaction numbers that a client is granted. A client before 0.5.0 sends a commit for every number
   * that it has, and merely receiving them can take all of a slow processor.
   */
  intakeShareOf(account: Account | undefined): number {
    if (account === undefined || (account.waiting === 0 && !this.isOverloaded)) return 1;
    return account.isHoldingBack() ? 1 : this.#intakeShare;
  }

  open(user: string | null, address: string, isHoldingBack: () => boolean): Account {
    const account = new Account(user, address, isHoldingBack);
    this.accounts.add(account);
    return account;
  }

  close(account: Account): void {
    this.accounts.delete(account);
    if (account.waiting > 0) this.reads.refuseWaiting((ticket) => ticket.account === account);
  }

  /**
   * The response to a request that was not admitted. At the deadline its code is `deadline-exceeded`, because a client
   * before 0.5.0 would repeat an `overloaded` commit up to the last moment, and then not know its outcome.
   */
  refusal(request: number, deadlineAtMs: number): Failed {
    const { topology, nowMs } = this.#options;
    const text = `node ${topology.self} is overloaded (dtp status shows the cause)`;
    if (nowMs() < deadlineAtMs) return [Tag.failed, request, 'overloaded', text];
    return addNames<Failed>([Tag.failed, request, 'deadline-exceeded', text], { overloaded: true });
  }

  /** The surplus may wait only in the clients. But a client can also be held up by its own processor or link. */
  get #holdsUpClients(): boolean {
    for (const account of this.accounts) if (account.isHoldingBack()) return this.#options.isSaturated();
    return false;
  }

  #measureJournal(): void {
    const { window } = this.writes;
    const { memoryMs } = knobs.window;
    const bytes = this.#options.journalBytes();
    window.carriedPerMs *= Math.exp((this.#tickedAtMs - this.#options.nowMs()) / memoryMs);
    window.carriedPerMs += (bytes - this.#journalBytes) / memoryMs;
    this.#journalBytes = bytes;
  }

  tick(): void {
    const { nowMs, distanceMs, roundTripMs, flushMs, isWritingInBackground } = this.#options;
    this.reads.window.isShared = this.#options.isAnotherOverloaded();
    this.writes.window.isShared = this.reads.window.isShared || isWritingInBackground();
    // Background writes and another node's overload lengthen flushes even at the smallest window, but that is no latency.
    this.#steadyFlushMs = Math.min(flushMs(), this.writes.window.isShared ? this.#steadyFlushMs : Infinity);
    this.#measureJournal();
    this.reads.window.steadyMs = roundTripMs();
    this.writes.window.steadyMs = this.reads.window.steadyMs + this.#steadyFlushMs;
    this.writes.window.flushMs = flushesPerRound * this.#options.flushLatencyMs();
    this.slowWrites.window.steadyMs = this.writes.window.steadyMs + this.#options.peerFlushMs();
    this.slowWrites.window.flushMs = flushesPerRound * this.#options.longestFlushLatencyMs();
    const linkQueueMs = this.#options.linkQueueMs();
    const meanRoundTripMs = this.#options.meanRoundTripMs();
    const wholeRoundTripMs = this.#options.wholeRoundTripMs();
    for (const gate of this.gates) {
      gate.window.meanRoundTripMs = meanRoundTripMs;
      gate.window.wholeRoundTripMs = wholeRoundTripMs;
      gate.window.isDisturbed = gate.window.isShared;
      gate.window.distanceMs = distanceMs();
      gate.tick(linkQueueMs);
    }
    const isLate = this.#options.pauses.lateMs > intake.lagMsMax;
    this.#intakeShare = Math.min(1, Math.max(intake.shareMin, this.#intakeShare * (isLate ? 0.5 : intake.growth)));
    // One stall of the process is no overload.
    const elapsedMs = Math.min(tuning.overloadedAfterMs / 4, nowMs() - this.#tickedAtMs);
    this.#tickedAtMs = nowMs();
    const hasSurplus = this.waitingCount > 0 || this.#holdsUpClients;
    const pressureMs = this.#pressureMs + (hasSurplus ? elapsedMs : -elapsedMs / 2);
    this.#pressureMs = Math.min(tuning.overloadedAfterMs, Math.max(0, pressureMs));
    if (this.#pressureMs === tuning.overloadedAfterMs) this.#overloadedSinceMs ??= nowMs() - tuning.overloadedAfterMs;
    if (this.#pressureMs === 0) this.#overloadedSinceMs = null;
  }
}
