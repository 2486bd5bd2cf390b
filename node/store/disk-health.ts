/**
 * How the disk is, as far as its writes tell: each of its parts, the journal and the table, is sound, or failing since some write was
 * refused, or stalled while one takes far too long. It comes back by itself: what failed is written again, with pauses, until
 * the disk takes it.
 */
import { doubledMs } from '../../client/wire/backoff.ts';
import type { Clock } from '../../client/wire/environment.ts';
import { messageOf } from '../../client/wire/message-of.ts';
import { Histogram } from '../counters/histogram.ts';
import type { Log } from '../runtime/runtime.ts';
import { FlushDelay } from './flush-delay.ts';
import { FlushLatency } from './flush-latency.ts';

export type DiskPart = 'journal' | 'table';

/**
 * A write that takes longer is waited for no more by those who could do without us: other nodes give up on a vote
 * after as long. A busy disk flushes within tenths of a second.
 */
const stalledAfterMs = 2_000;
/** Between attempts: a write that failed for a passing reason costs little, a disk that stays full is not kept busy. */
const pauseMs = { first: 50, most: 2_000 } as const;

interface Part {
  /** When the write under way began; null if there is none. */
  writingSinceMs: number | null;
  failuresInRow: number;
  failures: number;
  /** Since when it has been failing or stalled; null while it is sound. */
  sinceMs: number | null;
  problem: string;
}

/** As `dtp status` shows it. */
export interface DiskStatus {
  readonly state: 'sound' | 'failing' | 'stalled';
  /** Which part is not sound, and why, in words; null while all is. */
  readonly part: DiskPart | null;
  readonly problem: string | null;
  readonly forMs: number;
  /** The age of the oldest write under way. */
  readonly oldestWriteMs: number;
  readonly oldestTableWriteMs: number;
  /** Writes that the disk refused, of each part; and how often a part was not sound any more. */
  readonly journalFailures: number;
  readonly tableFailures: number;
  readonly troubles: number;
}

export class DiskHealth {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #changed: () => void;
  readonly #parts: Record<DiskPart, Part> = { journal: sound(), table: sound() };
  #troubles = 0;
  #lastFlushMs = 0;
  readonly flush = new FlushDelay();
  readonly flushLatency = new FlushLatency();
  /** The durations of successful writes. */
  readonly latency: Record<DiskPart, Histogram> = { journal: new Histogram(), table: new Histogram() };

  /** `changed` is called when a part is not sound any more, or is again. */
  constructor({ clock, log }: { readonly clock: Clock; readonly log: Log }, changed: () => void) {
    this.#clock = clock;
    this.#log = log;
    this.#changed = changed;
  }

  /** Why the part takes no writes, in words; null while it does. */
  of(name: DiskPart): string | null {
    const { sinceMs, problem } = this.#parts[name];
    return sinceMs === null ? null : `the ${name} can’t be written: ${problem}`;
  }

  /** The ages of the writes in progress, and the duration of the journal's last one. */
  get writes(): { isRejecting: boolean; journalMs: number; tableMs: number; lastFlushMs: number } {
    const { journal, table } = this.#parts;
    const nowMs = this.#clock.monotonicMs();
    return {
      isRejecting: journal.failuresInRow + table.failuresInRow > 0,
      journalMs: nowMs - (journal.writingSinceMs ?? nowMs),
      tableMs: nowMs - (table.writingSinceMs ?? nowMs),
      lastFlushMs: this.#lastFlushMs,
    };
  }

  get status(): DiskStatus {
    const { journal, table } = this.#parts;
    const part = journal.sinceMs !== null ? 'journal' : table.sinceMs !== null ? 'table' : null;
    const now = this.#clock.monotonicMs();
    const age = ({ writingSinceMs }: Part): number => (writingSinceMs === null ? 0 : now - writingSinceMs);
    const { failuresInRow, sinceMs, problem } = this.#parts[part ?? 'journal'];
    return {
      state: part === null ? 'sound' : failuresInRow > 0 ? 'failing' : 'stalled',
      part,
      problem: part === null ? null : problem,
      forMs: sinceMs === null ? 0 : Math.round(now - sinceMs),
      oldestWriteMs: Math.round(Math.max(age(journal), age(table))),
      oldestTableWriteMs: Math.round(age(table)),
      journalFailures: journal.failures,
      tableFailures: table.failures,
      troubles: this.#troubles,
    };
  }

  /** A write begins; at most one of a part is under way. */
  began(name: DiskPart): void {
    this.#parts[name].writingSinceMs = this.#clock.monotonicMs();
  }

  /** It is durable. */
  succeeded(name: DiskPart, bytes = 0): void {
    const part = this.#parts[name];
    const { sinceMs, writingSinceMs } = part;
    if (writingSinceMs !== null) {
      const tookMs = this.#clock.monotonicMs() - writingSinceMs;
      this.latency[name].observe(tookMs);
      if (name === 'journal') {
        this.#lastFlushMs = tookMs;
        this.flush.flushed(tookMs);
        this.flushLatency.flushed(tookMs, bytes, writingSinceMs + tookMs);
      }
    }
    part.writingSinceMs = null;
    part.failuresInRow = 0;
    part.sinceMs = null;
    if (sinceMs === null) return;
    this.#log.info({ part: name, forMs: Math.round(this.#clock.monotonicMs() - sinceMs) }, 'the disk takes writes again');
    this.#changed();
  }

  /** It was refused. Returns the pause, in ms, until it is to be tried again. */
  failed(name: DiskPart, error: unknown): number {
    const part = this.#parts[name];
    part.writingSinceMs = null;
    part.failures++;
    part.failuresInRow++;
    this.#begin(name, messageOf(error));
    return doubledMs(pauseMs.first, part.failuresInRow - 1, pauseMs.most);
  }

  /** Notices writes that don't come to an end. To be called now and then. */
  tick(): void {
    const nowMs = this.#clock.monotonicMs();
    this.flush.tick(nowMs, nowMs - (this.#parts.journal.writingSinceMs ?? nowMs));
    for (const name of ['journal', 'table'] as const) {
      const { writingSinceMs } = this.#parts[name];
      if (writingSinceMs === null || this.#clock.monotonicMs() - writingSinceMs < stalledAfterMs) continue;
      this.#begin(name, `a write has not ended for more than ${stalledAfterMs} ms`);
    }
  }

  #begin(name: DiskPart, problem: string): void {
    const part = this.#parts[name];
    const isNew = part.sinceMs === null;
    if (part.problem !== problem || isNew) this.#log.warn({ part: name, problem }, 'the disk takes no writes');
    part.problem = problem;
    if (!isNew) return;
    part.sinceMs = this.#clock.monotonicMs();
    this.#troubles++;
    this.#changed();
  }
}

function sound(): Part {
  return { writingSinceMs: null, failuresInRow: 0, failures: 0, sinceMs: null, problem: '' };
}
