/**
 * Finds slow commits, contended keys and waiting commits for the dashboard. It reads the events that the trace recorder
 * keeps anyway, and only those since the last request, so commits pay nothing for it.
 */
import {
  activityWindowMs,
  type Activity,
  type ActivityCursor,
  type ContendedKey,
  type SlowCommit,
  type WaitingCommit,
} from '../../client/wire/messages/activity.ts';
import { EventKind } from '../../client/wire/messages/events.ts';
import { AbortReason, Tag } from '../../client/wire/messages/messages.ts';
import { formatTxnId, type Key } from '../../client/wire/messages/transaction.ts';
import type { Commits } from '../commit/coordinator/commits.ts';
import type { TraceRecorder } from '../commit/trace-recorder.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { Series } from '../counters/series.ts';

const slowestMax = 5;
const contendedMax = 10;
const waitingMax = 10;
/** Younger commits are in normal progress. */
const waitingMsMin = 100;

export interface ActivityOptions {
  readonly runtime: Pick<Runtime, 'clock' | 'disk'>;
  readonly topology: { readonly self: string };
  readonly incarnation: number;
  readonly trace: Pick<TraceRecorder, 'visitBackwards'>;
  readonly commits: Pick<Commits, 'pending'>;
  readonly series: Pick<Series, 'since'>;
}

/** `cursors` comes from a client and is not validated. */
export function activityOf(options: ActivityOptions, cursors: unknown): Activity {
  const { runtime, topology, incarnation, series } = options;
  const nowMs = runtime.clock.monotonicMs();
  const given: unknown = Reflect.get(Object(cursors), topology.self);
  const [, sinceMs, sampledAtMs] = isCursor(given, incarnation) ? given : [incarnation, Number.NEGATIVE_INFINITY, 0];
  const samples = series.since(sampledAtMs);
  return {
    cursor: [incarnation, nowMs, samples.at(-1)?.atMs ?? sampledAtMs],
    wallMs: runtime.clock.wallMs(),
    freeBytes: runtime.disk.freeBytes?.() ?? null,
    samples,
    ...new Scan(options, Math.max(sinceMs, nowMs - activityWindowMs), nowMs).run(),
  };
}

function isCursor(value: unknown, incarnation: number): value is ActivityCursor {
  return Array.isArray(value) && value.length === 3 && value.every(Number.isFinite) && value[0] === incarnation;
}

type Mutable<T> = { -readonly [Field in keyof T]: T[Field] };

class Scan {
  readonly #options: ActivityOptions;
  readonly #sinceMs: number;
  readonly #nowMs: number;
  /** By number, the commits whose arrival has not been found yet. */
  readonly #answered = new Map<number, { readonly atMs: number; readonly tag: number }>();
  readonly #unanswered = new Map<number, Mutable<WaitingCommit>>();
  readonly #contended = new Map<Key, ContendedKey>();
  readonly #slowest: SlowCommit[] = [];

  constructor(options: ActivityOptions, sinceMs: number, nowMs: number) {
    this.#options = options;
    this.#sinceMs = sinceMs;
    this.#nowMs = nowMs;
  }

  run(): Pick<Activity, 'slowest' | 'contended' | 'waiting'> {
    for (const { number, state, answered } of this.#options.commits.pending) {
      // A running commit holds its locks even after its client has given up.
      if (answered && state !== 'running') continue;
      this.#unanswered.set(number, { transaction: this.#idOf(number), waitedMs: 0, state, key: null, holder: null });
      if (this.#unanswered.size === waitingMax) break;
    }
    const waiting = [...this.#unanswered.values()];
    let oldestMs = this.#nowMs;
    this.#options.trace.visitBackwards((kind, atMs, number, about, first, key, text) => {
      oldestMs = atMs;
      const isNew = atMs > this.#sinceMs;
      if (kind === EventKind.requested) this.#arrived(number, atMs);
      else if (kind === EventKind.queued && key !== null) this.#queued(number, key, text, isNew);
      else if (kind === EventKind.answered && isNew) {
        this.#answered.set(number, { atMs, tag: about });
        const isConflict = about === Tag.aborted && (first === AbortReason.stale || first === AbortReason.conflict);
        if (isConflict && key !== null) this.#countsOf(key, number).conflicts++;
      }
      return isNew || this.#answered.size + this.#unanswered.size > 0;
    });
    // These arrived before the oldest event that the recorder still has.
    for (const number of [...this.#answered.keys(), ...this.#unanswered.keys()]) this.#arrived(number, oldestMs);
    const contended = [...this.#contended.values()].sort((a, b) => b.waits + b.conflicts - a.waits - a.conflicts);
    return {
      slowest: this.#slowest,
      contended: contended.slice(0, contendedMax),
      waiting: waiting.filter(({ waitedMs }) => waitedMs >= waitingMsMin),
    };
  }

  #queued(number: number, key: Key, holder: string | null, isNew: boolean): void {
    if (isNew) this.#countsOf(key, number).waits++;
    const commit = this.#unanswered.get(number);
    if (commit?.state === 'waiting' && commit.key === null) Object.assign(commit, { key, holder });
  }

  #arrived(number: number, atMs: number): void {
    const commit = this.#unanswered.get(number);
    if (commit !== undefined) commit.waitedMs = this.#nowMs - atMs;
    this.#unanswered.delete(number);
    const answer = this.#answered.get(number);
    if (answer === undefined) return;
    this.#answered.delete(number);
    const tookMs = answer.atMs - atMs;
    if (tookMs <= (this.#slowest[slowestMax - 1]?.tookMs ?? -1)) return;
    this.#slowest.push({
      transaction: this.#idOf(number),
      tookMs,
      agoMs: this.#nowMs - answer.atMs,
      answer: answer.tag === Tag.committed ? 'committed' : answer.tag === Tag.aborted ? 'aborted' : 'failed',
    });
    this.#slowest.sort((a, b) => b.tookMs - a.tookMs).splice(slowestMax);
  }

  #countsOf(key: Key, number: number): ContendedKey {
    let counts = this.#contended.get(key);
    if (counts === undefined) {
      counts = { key, waits: 0, conflicts: 0, transaction: this.#idOf(number) };
      this.#contended.set(key, counts);
    }
    return counts;
  }

  #idOf(number: number): string {
    return formatTxnId({ node: this.#options.topology.self, incarnation: this.#options.incarnation, number });
  }
}
