/** Keeps a series' stream current: copies the changes, reports the lag, and closes gaps with a backup. */
import { streamLagMsMax, streamReportMs } from '../../wire/messages/survey.ts';
import type { RawCluster } from '../cluster.ts';
import { BackupFault } from '../fault.ts';
import { namesInSeries, pickBackup } from '../series.ts';
import { reportLag } from './feed.ts';
import { locate } from './pick.ts';
import { StreamWriter, type WriterOptions } from './writer.ts';

export interface StreamOptions extends Omit<WriterOptions, 'onGap'> {
  readonly signal: AbortSignal;
  readonly backUpNow: () => Promise<unknown>;
  /** The present has become restorable, or the lag is normal again. */
  readonly onHealthy: () => void;
  /** Receives gaps and a large lag. */
  readonly onAlert: (message: string) => void;
  /** If it throws, the stream ends with that error. */
  readonly onError: (error: unknown, retryMs: number) => void;
}

/** The rest of `streamLagMsMax` is left for reading and uploading. */
const intervalMs = 400;
/** Between two backups that close gaps, and between two messages of one kind. */
const repeatMs = 30_000;
/** How often the files since the newest backup are listed. */
const checkMs = 600_000;
/** How long the nodes keep their history for a store that is down. */
const holdMsMax = 3_600_000;

export class Stream {
  readonly writer: StreamWriter;
  readonly #cluster: RawCluster;
  readonly #options: StreamOptions;
  /** When each periodic step is next due. */
  readonly #due = { check: 0, backup: 0, report: 0, alert: 0, error: 0 };
  #copying: Promise<void> = Promise.resolve();
  #securing: Promise<void> | null = null;
  /** Set while no backup closes a gap. What is stored meanwhile cannot be restored. */
  #gapSinceMs = Infinity;
  #hasAlerted = false;
  #reportedMs = 0;
  #hasEnded = false;

  constructor(cluster: RawCluster, line: string, options: StreamOptions) {
    this.#cluster = cluster;
    this.#options = options;
    this.writer = new StreamWriter(cluster, line, { ...options, onGap: (why) => this.#onGap(why) });
  }

  /** The age of the oldest acknowledged write that a restore might lack. */
  get lagMs(): number {
    return Math.round(this.#nowMs - Math.min(this.writer.currentAtMs, this.#gapSinceMs));
  }

  /** Runs until the signal aborts. Each step has its own loop, so that a slow one delays no other. */
  async run(): Promise<void> {
    await (this.#copying = this.writer.open());
    const steps = [() => this.#copy(), () => this.#secure(), () => this.#report(), () => this.#alert()];
    const loops = steps.map((step) => this.#repeat(step).finally(() => (this.#hasEnded = true)));
    await Promise.allSettled(loops);
    await Promise.all(loops);
  }

  /** Resolves when every write that was acknowledged before the call can be restored. */
  async flush(): Promise<void> {
    await this.#copy(true);
    while (this.#due.check === 0 || this.#securing !== null) {
      this.#due.backup = 0;
      await this.#secure();
    }
  }

  get #nowMs(): number {
    return this.#cluster.calls.router.nowMs();
  }

  #isDue(step: 'report' | 'alert' | 'error', everyMs: number): boolean {
    if (this.#nowMs < this.#due[step]) return false;
    this.#due[step] = this.#nowMs + everyMs;
    return true;
  }

  async #repeat(step: () => Promise<void> | void): Promise<void> {
    const { signal, onError } = this.#options;
    while (!signal.aborted && !this.#hasEnded) {
      const nextAtMs = this.#nowMs + intervalMs;
      try {
        await step();
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof BackupFault && error.kind === 'refused') throw error;
        if (this.#isDue('error', repeatMs)) onError(error, intervalMs);
        this.#hasAlerted ||= this.lagMs > streamLagMsMax;
      }
      if (!signal.aborted) await this.#pause(Math.max(0, nextAtMs - this.#nowMs));
    }
  }

  #pause(ms: number): Promise<void> {
    const { signal } = this.#options;
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        signal.removeEventListener('abort', end);
        resolve();
      };
      const timer = this.#cluster.calls.router.environment.after(ms, end);
      signal.addEventListener('abort', end);
    });
  }

  #copy(isLast = false): Promise<void> {
    const copy = (): Promise<void> => this.writer.catchUp(isLast);
    return (this.#copying = this.#copying.then(copy, copy));
  }

  #onGap(why: string): void {
    this.#gapSinceMs = Math.min(this.#gapSinceMs, this.#nowMs);
    this.#due.check = 0;
    this.#options.onAlert(`The continuous backup has a gap, because ${why}. A new backup will close it.`);
  }

  #secure(): Promise<void> {
    return (this.#securing ??= this.#backUpIfNeeded().finally(() => (this.#securing = null)));
  }

  async #backUpIfNeeded(): Promise<void> {
    if (this.#nowMs < Math.max(this.#due.check, this.#due.backup)) return;
    const { since } = this.writer;
    if (!(await this.#isRestorable())) {
      // Frequent gaps must not rotate the older backups out within seconds.
      this.#due.backup = this.#nowMs + repeatMs;
      await this.#options.backUpNow().catch((error: unknown) => {
        this.#gapSinceMs = Math.min(this.#gapSinceMs, this.#nowMs);
        throw error;
      });
      await this.#copy(true);
      // That may have resumed an unfinished backup from before the gap.
      if (!(await this.#isRestorable())) return;
    }
    if (since !== this.writer.since) return;
    [this.#due.check, this.#gapSinceMs] = [this.#nowMs + checkMs, Infinity];
    this.#options.onHealthy();
  }

  async #isRestorable(): Promise<boolean> {
    const { line, since, stored } = this.writer;
    const series = this.#options.series();
    if ((await namesInSeries(series)).length === 0) return false;
    try {
      const base = await pickBackup(series);
      if (base.manifest.line !== line || base.manifest.instant < since) return false;
      if ((await locate(series, base)).instant >= stored) return true;
    } catch (error) {
      if (!(error instanceof BackupFault)) throw error;
    }
    if (since === this.writer.since) this.#onGap('one of its files is missing or damaged');
    return false;
  }

  async #report(): Promise<void> {
    const { lagMs, writer } = this;
    const isBehind = lagMs > streamLagMsMax;
    if (!this.#isDue('report', streamReportMs) && isBehind === this.#reportedMs > streamLagMsMax) return;
    this.#reportedMs = lagMs;
    const hold = { at: writer.stored, line: writer.line, isBackup: isBehind };
    // The writer finds out by itself if the cluster is down or the history is gone.
    await Promise.allSettled([
      lagMs < holdMsMax && this.#cluster.during(hold, () => Promise.resolve()),
      reportLag(this.#cluster, lagMs),
    ]);
  }

  #alert(): void {
    const { lagMs } = this;
    if (lagMs <= streamLagMsMax) {
      if (this.#hasAlerted && this.#due.check > 0) this.#options.onHealthy();
      // The next outage is news, however soon it comes.
      if (this.#hasAlerted) this.#due.error = 0;
      this.#hasAlerted = false;
    } else if (this.#isDue('alert', repeatMs)) {
      this.#hasAlerted = true;
      this.#options.onAlert(`The continuous backup is ${(lagMs / 1_000).toFixed(1)} s behind.`);
    }
  }
}
