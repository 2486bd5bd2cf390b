/**
 * Reports the progress of a long command: a bar on a terminal, or one line per second with `--json`. Both go to
 * standard error, so standard output has only results, and an error is still the last line. Work that finishes within a
 * second prints nothing.
 */
import { stripVTControlCharacters } from 'node:util';
import type { Work } from '../../index.ts';
import { duration } from '../../text/duration.ts';
import { size, type Terminal } from './terminal.ts';

export interface ShownWork extends Work {
  /** What the command is currently waiting for. */
  readonly now?: string;
}

export type Show = (work: ShownWork) => void;

export interface Pace {
  /** The rate over the last ten seconds; null until there are enough samples. */
  readonly perSecond: number | null;
  /** The estimated remaining time; null if unknown. */
  readonly leftMs: number | null;
  /** The time since the last progress. */
  readonly stillMs: number;
}

const paceWindowMs = 10_000;
/** The shortest period from which a rate is computed. */
const paceWindowMsMin = 1_000;

/** Computes a rate of progress from periodic samples. */
export class PaceMeter {
  /** The first sample may be older than the window; it marks the window's start. */
  #samples: { readonly atMs: number; readonly done: number }[] = [];
  #movedAtMs = 0;

  look(nowMs: number, done: number): void {
    const last = this.#samples.at(-1);
    if (last === undefined || done !== last.done) this.#movedAtMs = nowMs;
    this.#samples.push({ atMs: nowMs, done });
    while ((this.#samples[1]?.atMs ?? nowMs) <= nowMs - paceWindowMs) this.#samples.shift();
  }

  /** Precondition: at least one sample was taken. */
  paceTo(total: number | null): Pace {
    const first = this.#samples[0] as { atMs: number; done: number };
    const last = this.#samples.at(-1) as { atMs: number; done: number };
    const tookMs = last.atMs - first.atMs;
    const perSecond = tookMs < paceWindowMsMin ? null : Math.max(0, ((last.done - first.done) * 1_000) / tookMs);
    const leftMs =
      total === null || perSecond === null || perSecond === 0
        ? null
        : Math.max(0, ((total - last.done) * 1_000) / perSecond);
    return { perSecond, leftMs, stillMs: last.atMs - this.#movedAtMs };
  }
}

const sampleIntervalMs = 250;
const linesIntervalMs = 1_000;
const logIntervalMs = 60_000;

export interface ProgressOptions {
  readonly json?: boolean | undefined;
  /**
   * Also report once a minute when there is no terminal. Not for scheduled commands: cron mails everything that they
   * write to standard error.
   */
  readonly inLogs?: boolean;
}

/** Runs `work`, which may call `show` with its progress at any rate. */
export async function withProgress<T>(
  terminal: Terminal,
  options: ProgressOptions,
  work: (show: Show) => Promise<T>,
): Promise<T> {
  const reporter = new Reporter(terminal, options);
  const timer = setInterval(() => reporter.look(performance.now()), sampleIntervalMs);
  timer.unref();
  try {
    return await work((shown) => reporter.show(shown));
  } finally {
    clearInterval(timer);
    terminal.passing(null);
  }
}

/** Decides what to show and when. The caller supplies the time. */
export class Reporter {
  readonly #terminal: Pick<Terminal, 'note' | 'passing' | 'passingColumns'>;
  readonly #intervalMs: number;
  readonly #options: ProgressOptions;
  #work: ShownWork | null = null;
  #meter = new PaceMeter();
  #reportedAtMs: number | null = null;

  constructor(terminal: Pick<Terminal, 'note' | 'passing' | 'passingColumns'>, options: ProgressOptions) {
    this.#terminal = terminal;
    this.#options = options;
    this.#intervalMs = options.json === true ? linesIntervalMs : logIntervalMs;
  }

  show(work: ShownWork): void {
    if (work.what !== this.#work?.what || work.unit !== this.#work.unit) this.#meter = new PaceMeter();
    this.#work = work;
  }

  look(nowMs: number): void {
    const work = this.#work;
    if (work === null) return;
    this.#meter.look(nowMs, work.done);
    const pace = this.#meter.paceTo(work.total);
    const { json = false, inLogs = false } = this.#options;
    const columns = this.#terminal.passingColumns;
    if (!json && columns !== undefined) return this.#terminal.passing(describeWork(work, pace, columns));
    this.#reportedAtMs ??= nowMs;
    if (nowMs - this.#reportedAtMs < this.#intervalMs) return;
    this.#reportedAtMs = nowMs;
    const progress = { ...work, perSecond: rounded(pace.perSecond), leftMs: rounded(pace.leftMs) };
    if (json) this.#terminal.note(JSON.stringify({ progress }));
    else if (inLogs) this.#terminal.note(describeWork(work, pace, Number.POSITIVE_INFINITY, 0));
  }
}

/** Rounds to three significant digits; more would only flicker. */
function rounded(value: number | null): number | null {
  return value === null ? null : Number(value.toPrecision(3));
}

const barWidth = 30;
const barWidthMin = 10;
/** The reason for a wait is omitted if fewer columns than this are left for it. */
const nowWidthMin = 12;
/** Shorter stalls are not reported. */
const stillMsMin = 5_000;

/** Formats one line shorter than `columns`, dropping the least important parts first. */
export function describeWork(
  work: ShownWork,
  pace: Pace,
  columns: number,
  bar = work.now === undefined ? barWidth : barWidthMin,
): string {
  const { done, total, unit } = work;
  const [what = '', now = ''] = [work.what, work.now].map((text) => text && stripVTControlCharacters(text));
  const share = total === null ? null : total === 0 ? 1 : Math.min(1, Math.max(0, done / total));
  const counted = unit === 'bytes' ? size : (count: number) => String(Math.floor(count));
  const count = `${counted(done)}${total === null ? '' : ` of ${counted(total)}`}${unit === 'bytes' ? '' : ` ${unit}`}`;
  const percent = share === null ? '' : `${Math.floor(share * 100)} %`;
  const rate = pace.perSecond === null || pace.perSecond < 1 ? '' : `${rateOf(pace.perSecond, unit)}/s`;
  const left =
    pace.stillMs >= stillMsMin
      ? `no progress for ${span(pace.stillMs)}`
      : pace.leftMs === null
        ? ''
        : `${span(pace.leftMs)} left`;
  const drawn = (width: number): string => (share === null || width === 0 ? '' : barOf(share, width));
  const line = (width: number, ...parts: string[]): string => {
    const head = [what, drawn(width), percent].filter((part) => part !== '').join(' ');
    return [head, ...parts.filter((part) => part !== '')].join(', ');
  };
  const attempts = [
    line(bar, count, rate, left),
    line(bar, count, left),
    line(Math.min(bar, barWidthMin), count, left),
    line(Math.min(bar, barWidthMin), left),
    line(0, left),
    line(0),
  ];
  // A line as wide as the terminal would wrap.
  const chosen = attempts.find((each) => each.length < columns) ?? (attempts.at(-1) as string);
  const isRoom = now !== '' && chosen.length + nowWidthMin < columns;
  return (isRoom ? `${chosen}; ${now}` : chosen).slice(0, Math.max(0, columns - 1));
}

function barOf(share: number, width: number): string {
  const filled = Math.round(share * width);
  return `${'█'.repeat(filled)}${'░'.repeat(width - filled)}`;
}

function rateOf(perSecond: number, unit: string): string {
  return unit === 'bytes'
    ? size(Math.round(perSecond))
    : perSecond < 10
      ? perSecond.toFixed(1)
      : String(Math.round(perSecond));
}

/** Rounds up to whole seconds, so that unfinished work never shows 0 s. */
function span(ms: number): string {
  return ms < 10_000 ? `${Math.ceil(ms / 1_000)} s` : duration(ms);
}
