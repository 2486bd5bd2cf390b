/** Decides when a node compacts its table file, paces the copy, and reports it. lmdb/replaceable-table.ts copies. */
import { size } from '../../client/text/size.ts';
import type { CompactionFailure, CompactionStatus } from '../../client/wire/messages/compaction-messages.ts';
import type { HealingAction } from '../../client/wire/messages/healing.ts';
import type { Pacer } from '../anti-entropy/pacer.ts';
import type { Healing } from '../config.ts';
import type { Topology } from '../membership/topology.ts';
import { TableDamaged, type CopySlice, type Runtime, type TableFile } from '../runtime/runtime.ts';
import type { Store } from '../store/store.ts';
import type { CompactionLease } from './compaction-lease.ts';
import { doubledMs } from '../../client/wire/backoff.ts';

export interface CompactionOptions {
  readonly runtime: Pick<Runtime, 'disk' | 'clock' | 'log'>;
  readonly healing: Pick<Healing, 'compact' | 'compactAboveBytes'>;
  /** How long a file must stay mostly free. Deletions free their space in several steps. */
  readonly settleMs: number;
  readonly topology: Pick<Topology, 'self' | 'view' | 'full'>;
  readonly store: Pick<Store, 'atRest' | 'syncState' | 'past' | 'versions' | 'diskHealth'>;
  readonly lease: CompactionLease;
  readonly latentDamage: { found(problem: string): void };
  readonly pacer: Pacer;
  readonly nowMs: () => number;
  readonly during: (work: () => void) => void;
}

interface Run {
  readonly reason: string;
  readonly startedAtMs: number;
  done: number;
  total: number | null;
  /** The next slice, while it waits for the lease or the pacer's queue. */
  paused?: { readonly slice: CopySlice; readonly sinceMs: number } | undefined;
}

type Phase = Pick<HealingAction, 'state' | 'obstacle' | 'remainingMs'>;

const MiB = 1_024 * 1_024;
const lookIntervalMs = 1_000;
/** A requested compaction waits this long for a disk that is only slow. */
const stallMsMax = 30_000;
/** Between automatic compactions, also across restarts. Each failure doubles it. */
const restMs = { least: 3_600_000, most: 86_400_000 } as const;
/** Twice the free space at which a copy gives up. */
const spareBytes = 64 * MiB;
/** A sole node copies this much at its start, because a short program never runs for `settleMs`. */
const bytesAtStartMax = 32 * MiB;
/** A paused copy takes space and doubles the table's writes. */
const pauseMsMax = 60_000;
const doneShownMs = 600_000;
const requested = 'an operator requested it';
const waitingForLease: Phase = { state: 'waiting', obstacle: 'only one replica compacts at a time' };

export class Compaction {
  healingActions: readonly HealingAction[] = [];
  readonly #options: CompactionOptions;
  readonly #file: TableFile | undefined;
  #isRequested = false;
  #isStopped = false;
  #run: Run | null = null;
  #last: CompactionStatus['last'];
  /** Not null while the file is large and mostly free. */
  #need: { readonly reason: string; readonly sinceMs: number; readonly usedBytes: number } | null = null;
  #lookedAtMs = -Infinity;
  #endedAtMs = -Infinity;
  #restsUntilMs: number;
  #failures = 0;

  constructor(options: CompactionOptions) {
    const { runtime, topology, nowMs } = options;
    this.#options = options;
    this.#file = runtime.disk.tableFile;
    const sinceAttemptMs = Math.abs(runtime.clock.wallMs() - (this.#file?.attemptedAtMs() ?? -Infinity));
    this.#restsUntilMs = nowMs() + restMs.least - sinceAttemptMs;
    if (this.#file === undefined || topology.view.members.length > 1) return;
    this.#look(this.#file);
    if (this.#need !== null && this.#need.usedBytes <= bytesAtStartMax && this.#delay(0) === null)
      this.#copy(this.#file, this.#begin(this.#need.reason), false);
  }

  get status(): CompactionStatus {
    const { done = 0, total = null } = this.#run ?? {};
    const obstacle = this.healingActions[0]?.obstacle;
    return {
      fileBytes: this.#file?.bytes() ?? 0,
      freeBytes: this.#file?.freeBytes() ?? 0,
      ...((this.#isRequested || this.#run !== null) && { progress: { done, total, ...(obstacle && { obstacle }) } }),
      ...(this.#last && { last: this.#last }),
    };
  }

  request(): void {
    if (this.#file === undefined) this.#last = { bytesBefore: 0, bytesAfter: 0, historyBytes: 0, tombstones: 0 };
    else this.#isRequested = true;
  }

  /** Closing the table ends the copy. */
  stop(): void {
    this.#isStopped = true;
  }

  tick(): void {
    const { lease, store, settleMs, nowMs, during } = this.#options;
    const file = this.#file;
    if (file === undefined) return;
    if (this.#run !== null) return this.#continue(this.#run);
    if (nowMs() - this.#lookedAtMs >= lookIntervalMs) this.#look(file);
    const reason = this.#isRequested ? requested : this.#need?.reason;
    const delay = this.#isRequested ? null : this.#delay(settleMs);
    if (reason === undefined || delay !== null) {
      lease.release();
      // The report must see how the last one ended.
      const shownMs = reason === undefined && this.healingActions[0]?.state === 'done' ? doneShownMs : lookIntervalMs;
      if (nowMs() - this.#endedAtMs < shownMs) return;
      if (reason !== undefined && delay !== null) this.#show(reason, delay);
      else this.healingActions = [];
      return;
    }
    lease.request();
    if (!this.#mayCopy) return this.#show(reason, waitingForLease);
    const run = this.#begin(reason);
    // The checkpoint removes the rows that only the table still has.
    store.atRest((_rest, resume) => {
      resume();
      if (this.#run === run && !this.#isStopped) during(() => this.#copy(file, run, true));
    });
  }

  /** An operator may need the space most when no vote is possible. The client then keeps the order. */
  get #mayCopy(): boolean {
    const { lease } = this.#options;
    return lease.isHeld || (this.#isRequested && lease.obstacle !== undefined);
  }

  #look(file: TableFile): void {
    const { healing, nowMs } = this.#options;
    this.#lookedAtMs = nowMs();
    const bytes = healing.compact ? file.bytes() : 0;
    const freeBytes = bytes > healing.compactAboveBytes ? file.freeBytes() : 0;
    const reason = `${size(freeBytes)} of its table file of ${size(bytes)} are free`;
    const sinceMs = this.#need?.sinceMs ?? nowMs();
    this.#need = freeBytes > bytes / 2 ? { reason, sinceMs, usedBytes: bytes - freeBytes } : null;
  }

  /** What keeps a needed compaction from starting by itself. */
  #delay(settleMs: number): Phase | null {
    const { runtime, topology, store, lease, nowMs } = this.#options;
    if (this.#need === null) return null;
    const remainingMs = Math.ceil(Math.max(this.#restsUntilMs, this.#need.sinceMs + settleMs) - nowMs());
    if (this.#restsUntilMs > nowMs() && this.#last !== undefined && 'problem' in this.#last)
      return { state: 'blocked', remainingMs, obstacle: this.#last.problem };
    if (remainingMs > 0) return { state: 'waiting', remainingMs };
    // Arriving rows use the free pages, and repair needs the disk's time.
    if (topology.full?.change || store.syncState.status !== null || store.syncState.isLoading)
      return { state: 'waiting', obstacle: 'partitions are being copied' };
    if (lease.obstacle !== undefined) return { state: 'waiting', obstacle: lease.obstacle };
    const neededBytes = this.#need.usedBytes + spareBytes;
    try {
      if ((runtime.disk.freeBytes?.() ?? Infinity) >= neededBytes) return null;
      return { state: 'blocked', obstacle: `the copy needs ${size(neededBytes)} of free disk space` };
    } catch (error) {
      return { state: 'blocked', obstacle: (error as Error).message };
    }
  }

  #begin(reason: string): Run {
    this.#show(reason, { state: 'running' });
    return (this.#run = { reason, startedAtMs: this.#options.nowMs(), done: 0, total: null });
  }

  #copy(file: TableFile, run: Run, isPaced: boolean): void {
    const { store, pacer, during } = this.#options;
    const bytesBefore = file.bytes();
    // What expires during the copy may have been copied already.
    const kept = { historyBytes: store.past.history.bytes, tombstones: store.versions.tombstones.keptTotal };
    const onProgress = (done: number, total: number): void => void Object.assign(run, { done, total });
    const pace = (slice: CopySlice): void => {
      pacer.waited(slice.lastWriteMs);
      during(() => this.#pace(run, slice));
    };
    run.total = 0;
    file.compact({ isAutomatic: !this.#isRequested, onProgress, pace: isPaced ? pace : undefined }, (error) => {
      if (this.#isStopped) return;
      if (error instanceof TableDamaged) this.#options.latentDamage.found(error.message);
      during(() => this.#end(run, error ? failureOf(error) : { bytesBefore, bytesAfter: file.bytes(), ...kept }));
    });
  }

  #pace(run: Run, slice: CopySlice): void {
    const { pacer, nowMs } = this.#options;
    const pause = (): void => void (run.paused = { slice, sinceMs: nowMs() });
    run.paused = undefined;
    if (slice.isBehind && this.#mayCopy) slice.copy(pacer.blockBytes);
    else if (!pacer.whenFree(() => (this.#mayCopy ? pacer.spent(slice.copy(pacer.blockBytes)) : pause()))) pause();
  }

  #continue(run: Run): void {
    const { lease, store, nowMs } = this.#options;
    const { reason, startedAtMs, done, total, paused } = run;
    // The checkpoint before the copy would never end.
    const problem = total === null ? (store.diskHealth.of('table') ?? store.diskHealth.of('journal')) : null;
    const mayPass = this.#isRequested && !store.diskHealth.writes.isRejecting && nowMs() - startedAtMs < stallMsMax;
    if (problem !== null && !mayPass) return this.#end(run, failureOf(new Error(problem)));
    lease.request();
    if (paused !== undefined && !this.#mayCopy) {
      if (nowMs() - paused.sinceMs > pauseMsMax) paused.slice.cancel(new LeaseLost());
      return this.#show(reason, waitingForLease);
    }
    if (paused !== undefined) this.#pace(run, paused.slice);
    const remainingMs = Math.round(((nowMs() - startedAtMs) * ((total ?? 0) - done)) / done);
    this.#show(reason, { state: 'running', ...(done > 0 && { remainingMs }) });
  }

  #end({ reason }: Run, outcome: NonNullable<CompactionStatus['last']>): void {
    const { lease, runtime, nowMs } = this.#options;
    lease.release();
    this.#failures = 'problem' in outcome ? this.#failures + 1 : 0;
    if (reason !== requested) this.#restsUntilMs = nowMs() + doubledMs(restMs.least, this.#failures, restMs.most);
    this.#run = this.#need = null;
    this.#isRequested = false;
    this.#last = outcome;
    this.#endedAtMs = nowMs();
    if ('problem' in outcome) return this.#show(reason, { state: 'blocked', obstacle: outcome.problem });
    runtime.log.info(outcome, 'table compacted');
    this.#show(reason.replace(/are free$/, 'were free'), { state: 'done' });
  }

  #show(reason: string, phase: Phase): void {
    const { topology, runtime } = this.#options;
    const [shown] = this.healingActions;
    const since = shown?.state === phase.state ? shown.since : Math.round(runtime.clock.wallMs());
    this.healingActions = [{ kind: 'compact', node: topology.self, reason, since, ...phase }];
  }
}

class LeaseLost extends Error {
  override readonly message = 'it lost contact with the other replicas during the copy';
}

function failureOf(error: Error): CompactionFailure {
  const isFull = /no space left|no room|quota/i.test(error.message);
  const code = isFull ? 'disk-full' : 'disk-failed';
  return { code: error instanceof LeaseLost ? 'unavailable' : code, problem: error.message };
}
