/** Keeps one run going: copies the changes, takes the scheduled backups, and replaces lost files with a backup. */
import { ticksPerMs } from '../../wire/instants.ts';
import { streamLagMsMax } from '../../wire/messages/survey.ts';
import type { RawCluster } from '../cluster.ts';
import { BackupFault, TargetBusy } from '../fault.ts';
import { textOf } from '../manifest.ts';
import { addToSeries, type Job } from '../run.ts';
import { dueInMs, type ScheduleOptions } from '../schedule.ts';
import { inTurns } from '../timing.ts';
import type { Run } from './begin.ts';
import { Catalog } from './catalog.ts';
import { awaitFlush, hasCode } from './feed.ts';
import { planFor, type Plan } from './plan.ts';
import { hasCurrentKey, writeHeartbeat } from './runs.ts';
import { reservedMs } from './standbys.ts';
import { diskHeartbeatMs, StreamWriter, type WriterOptions } from './writer.ts';

export interface StreamOptions extends ScheduleOptions, Omit<WriterOptions, 'series' | 'onNote' | 'fence' | 'uptime'> {
  readonly intervalMs: number;
  /** A scheduled backup is left out if nothing has changed. */
  readonly skipsIdle: boolean;
  /** Ends the run if the database stays without a key. */
  readonly yieldsIfBlank: () => boolean;
  /** This process goes on without the lock. Returns all that may write after the run. */
  readonly standBy: () => readonly string[];
  readonly hasStandby: () => boolean;
  readonly onGap: (why: string) => void;
  readonly onStored: () => void;
}

const retryMs = 30_000;
const flushRetryMs = 400;
/** How often the files since the newest backup are listed, if there are new ones. */
const checkMs = 600_000;
/** Even an idle database gets a backup this often, so that retention and new keys take effect. */
const idleBackupMs = 86_400_000;
/** Each link since the last backup costs a restore several requests in a row. */
const linksMax = 32;
const shorteningMs = 8_000;
const blankMs = 3_000;

export class Stream {
  readonly writer: StreamWriter;
  /** The call that has started the stream should not resolve yet. */
  delaysStart: boolean;
  #isChainLong: boolean;
  readonly #job: Job;
  readonly #cluster: RawCluster;
  readonly #options: StreamOptions;
  readonly #heartbeats = inTurns();
  /** Set while a lost file keeps the stored changes from being restored. */
  #gapSinceMs = Infinity;
  #isFinishing = false;
  #ending = { standbys: [] as readonly string[], isClosed: false };
  readonly #failing = new Set<() => Promise<void>>();

  /** The job's target holds the stream's lock. */
  constructor(job: Job, cluster: RawCluster, run: Run, lagMs: number, options: StreamOptions) {
    this.#job = job;
    this.#cluster = cluster;
    this.#options = options;
    this.delaysStart = this.#isChainLong = run.links > linksMax;
    this.writer = new StreamWriter(cluster, run, lagMs, {
      ...options,
      series: () => job.target.folder(),
      uptime: job.target.options.uptime,
      fence: job.target.lease?.fence,
      withoutAccess: job.target.options.withoutAccess,
      onAccess: job.target.options.onAccess,
    });
  }

  /** The age of the oldest acknowledged write that a restore might lack. */
  get lagMs(): number {
    return Math.max(this.writer.lagMs, this.#job.target.nowMs - this.#gapSinceMs);
  }

  get hasGap(): boolean {
    return this.#gapSinceMs < Infinity;
  }

  /** No step has failed in its last attempt. */
  get isSound(): boolean {
    return !this.hasGap && this.#failing.size === 0;
  }

  /** Runs until the target's signal aborts, which `end` does. Each step has its own loop, so none delays another. */
  async run(end: (reason: unknown) => void): Promise<void> {
    const { target } = this.#job;
    const loops = [this.#keepCopying(), this.#keepBackingUp(), this.#keepFlushing()];
    if (target.lease === undefined) loops.push(this.#repeat(diskHeartbeatMs, () => this.#beat()));
    else {
      target.lease.content = () => textOf(this.writer.heartbeat);
      // An idle stream makes no other request that would reveal an outage.
      loops.push(this.#repeat(diskHeartbeatMs, target.lease.fence));
    }
    if (this.#options.yieldsIfBlank()) loops.push(this.#yieldIfBlank(end));
    await Promise.all(loops.map((loop) => loop.catch(end)));
  }

  /** Resolves when every write that was acknowledged before the call can be restored, and marks the run as ended. */
  async finish(ending = this.#ending): Promise<void> {
    if (this.hasGap) await this.backUp();
    this.#gapSinceMs = Infinity;
    await this.writer.catchUp();
    this.#isFinishing = true;
    this.#ending = ending;
    await this.#options.record();
    // The changes are safe without it.
    await this.#beat().catch(() => {});
  }

  /**
   * An upload that arrives after the lock was released adds changes that the next owner has not restored. So either a
   * last heartbeat excuses it from them within `limitMs`, or the lease is left to expire.
   */
  async stopUploads(limitMs: number): Promise<void> {
    const { target } = this.#job;
    this.writer.isStopped = true;
    if (!this.writer.isInDoubt || target.signal.aborted) return;
    const sealing = this.#beat().then(
      () => true,
      () => false,
    );
    const isSealed = await target.within((limited) => Promise.race([sealing, limited.sleep(limitMs)]));
    if (isSealed !== true && target.lease !== undefined) target.lease.mustExpire = true;
  }

  /** Sets `hasGap` if a file that the newest moment needs is missing. */
  async checkFiles(): Promise<void> {
    const { target } = this.#job;
    const { run, stored, to } = this.writer.heartbeat;
    if ((await planFor(await Catalog.of(target.folder()), { branch: run, at: to, changed: stored })) !== null) return;
    this.#gapSinceMs = Math.min(this.#gapSinceMs, target.nowMs);
    this.#options.onGap('one of its files is missing or damaged');
  }

  async backUp(): Promise<void> {
    // A backup and the changes after it then have the same key, and are pruned together.
    this.writer.endChunk();
    const beforePruning = async (): Promise<void> => {
      // The stream then reaches the backup, so an earlier one can stand in for it.
      await this.writer.catchUp();
      await this.#beat();
    };
    const taken = await addToSeries(this.#job, { ...this.#options, run: this.writer.run.name, beforePruning });
    this.#options.onBackup(taken);
  }

  #beat(): Promise<void> {
    return this.#heartbeats(() => {
      const { stored, storeMs } = this.#job.target;
      const isFinal = this.#isFinishing;
      const reservedUntilMs = Math.round(storeMs) + reservedMs + (isFinal ? 0 : diskHeartbeatMs);
      return writeHeartbeat(stored, {
        ...this.writer.heartbeat,
        isFinal,
        ...(this.#ending.standbys.length > 0 && { standbys: this.#ending.standbys }),
        ...(this.#ending.isClosed && { isClosed: true }),
        ...(this.writer.isStopped && { isSealed: true }),
        ...(this.#options.hasStandby() && { reservedUntilMs }),
      });
    });
  }

  /** A program that always closes before a backup is complete would add links for ever, so its start waits for one. */
  async #shortenChain(): Promise<void> {
    const backingUp = this.backUp().then(
      () => (this.#isChainLong = false),
      // The schedule tries again, and reports the error.
      () => {},
    );
    await Promise.race([backingUp, this.#job.target.sleep(shorteningMs)]);
    this.delaysStart = false;
    if (!this.#job.target.signal.aborted) this.#options.onStored();
    await backingUp;
  }

  async #yieldIfBlank(end: (reason: unknown) => void): Promise<void> {
    await this.#job.target.sleep(blankMs);
    if (!this.writer.isBlank || this.#job.target.signal.aborted || !this.#options.yieldsIfBlank()) return;
    await this.finish({ ...this.#ending, standbys: this.#options.standBy() });
    // The first write may have come while the store was answering. The lock is then kept for the next run.
    await this.writer.catchUp();
    // Ending the run would abort the last heartbeat of a `close` that has begun meanwhile.
    if (this.#options.yieldsIfBlank()) end(this.writer.isBlank ? new StillBlank() : new RunEnded());
  }

  #keepCopying(): Promise<void> {
    let isIdle = false;
    let nextAtMs = 0;
    const { target } = this.#job;
    return this.#repeat(
      0,
      async () => {
        const wasIdle = isIdle;
        isIdle = false;
        if (wasIdle) await this.writer.untilChanged().catch(unlessLate).catch(endIfGone);
        await target.sleep(nextAtMs - target.nowMs);
        nextAtMs = target.nowMs + this.#options.intervalMs;
        // During a long interval, the lag must count from the first write and not from the last upload.
        isIdle = !(await this.writer.catchUp().catch(endIfGone)) || this.#options.intervalMs > streamLagMsMax;
        this.#options.onStored();
      },
      Math.min(this.#options.intervalMs, retryMs),
    );
  }

  /** Serves `db.flushBackup`, whose callers watch the position in the database. */
  #keepFlushing(): Promise<void> {
    let served = 0;
    return this.#repeat(
      0,
      async () => {
        // The loop that copies the changes reports it if the database is down.
        const wanted = await awaitFlush(this.#cluster, served).catch(() => undefined);
        if (wanted === undefined) return this.#job.target.sleep(flushRetryMs);
        if (wanted === null) return this.#job.target.sleep(retryMs);
        if (wanted <= served) return;
        await this.writer.catchUp().catch(endIfGone);
        await this.#options.record();
        served = wanted;
      },
      flushRetryMs,
    );
  }

  async #keepBackingUp(): Promise<void> {
    if (this.#isChainLong) await this.#shortenChain();
    const { target } = this.#job;
    const { everyMs, skipsIdle } = this.#options;
    let dueAtMs = this.writer.run.taken === null ? undefined : target.nowMs + everyMs;
    let checked = { atMs: target.nowMs, stored: this.writer.run.start.from };
    return this.#repeat(
      0,
      async () => {
        dueAtMs ??= target.nowMs + (this.#isChainLong ? 0 : await dueInMs(target, everyMs));
        if (!this.hasGap) await target.sleep(Math.min(checkMs, dueAtMs - target.nowMs));
        target.signal.throwIfAborted();
        const atMs = target.nowMs;
        const { stored, timeMs } = this.writer.heartbeat;
        const isDue = atMs >= dueAtMs;
        if (!isDue && !this.hasGap && stored === checked.stored) return;
        const plan = await this.#plan(checked.atMs);
        const isIdle =
          plan !== null &&
          plan.legs.length <= linksMax &&
          plan.legs.every(({ from, to }) => to.changed <= from) &&
          timeMs - Date.parse(plan.base.time) < idleBackupMs;
        if (isDue && skipsIdle && isIdle) await this.#cluster.recordBackup(timeMs);
        else if (isDue || plan === null) await this.backUp();
        [checked, this.#gapSinceMs] = [{ atMs, stored }, Infinity];
        if (isDue) dueAtMs = atMs + everyMs;
      },
      Math.min(everyMs, retryMs),
    );
  }

  /** Null if a file that the newest moment needs has been lost since `checkedAtMs`. */
  async #plan(checkedAtMs: number): Promise<Plan | null> {
    const { target } = this.#job;
    const { run, stored, to } = this.writer.heartbeat;
    const catalog = await Catalog.of(target.folder());
    if (catalog.runs.at(-1) !== run) throw new RunEnded();
    // The start of a run never ages out, so it would need a former key for ever.
    if (target.encrypts && !(await hasCurrentKey(target.folder(), run))) throw new RunEnded();
    const plan = await planFor(catalog, { branch: run, at: to, changed: stored }, false);
    if (plan === null && this.#gapSinceMs === Infinity) {
      // Any change since the last backup may be in the lost file.
      const since = (await catalog.backup(catalog.backups.at(-1) ?? ''))?.instant ?? this.writer.run.start.from;
      this.#gapSinceMs = Math.min(checkedAtMs, target.nowMs - (to - since) / ticksPerMs);
      this.#options.onGap('one of its files is missing or damaged');
    }
    return plan;
  }

  async #repeat(pauseMs: number, step: () => Promise<void>, failedMs = 0): Promise<void> {
    const { target } = this.#job;
    while (!target.signal.aborted) {
      const onSuccess = (): void => void (this.#failing.delete(step) && this.#options.onStored());
      await step().then(onSuccess, (error: unknown) => {
        if (target.signal.aborted) return;
        this.#failing.add(step);
        if (this.writer.isStopped) return;
        if (error instanceof RunEnded || (error instanceof BackupFault && error.kind === 'refused')) throw error;
        const waitMs = pauseMs || failedMs;
        if (error instanceof TargetBusy) this.#job.onNote(`The next backup is waiting: ${error.message}`);
        else this.#options.onError(error, waitMs);
      });
      if (pauseMs > 0 || this.#failing.has(step)) await target.sleep(pauseMs || failedMs);
    }
  }
}

/** The run cannot go on, but a new one can begin. */
export class RunEnded extends Error {}
/** The database has no key, so it leaves the lock to others. */
export class StillBlank extends Error {}

const endIfGone = (error: Error): Promise<never> =>
  Promise.reject(hasCode(error, 'history-gone') ? new RunEnded() : error);

/** A watch misses its deadline whenever the process sleeps. If the database is down instead, the next read reports that. */
const unlessLate = (error: Error): Promise<void> =>
  hasCode(error, 'deadline-exceeded') ? Promise.resolve() : Promise.reject(error);
