/**
 * A continuous backup from its start to its stop: it waits for the stream's lock, checks that the database may own the
 * series, and begins runs. `dtp backup --continuous`, `db.backup` and `open` share this.
 */
import { levelOfBackupRecord, streamLagMsMax } from '../../wire/messages/survey.ts';
import type { RawCluster } from '../cluster.ts';
import { BackupFault, TargetBusy } from '../fault.ts';
import { checkRights, connectedTo, withLock, type Job } from '../run.ts';
import { isTransient, type ScheduleOptions } from '../schedule.ts';
import { locationOf, type Target } from '../target.ts';
import { randomHex } from '../timing.ts';
import { beginRun, type Run } from './begin.ts';
import { Closing, closingPollMs, type ClosingOptions } from './closing.ts';
import { reportLag } from './feed.ts';
import { Monitor, repeatMs, tickMs, type MonitorOptions } from './monitor.ts';
import { checkOwner, drillRefusal, NotOwner, readStanding, warningsAbout } from './ownership.ts';
import { readRecords } from './records.ts';
import { keepHeartbeat } from './runs.ts';
import { checkUnreserved, Reserved } from './standbys.ts';
import { RunEnded, StillBlank, Stream, type StreamOptions } from './stream.ts';
import { WriteGuard } from './write-guard.ts';

export interface ContinuousOptions
  extends
    Omit<ScheduleOptions, 'everyMs'>,
    Omit<MonitorOptions, 'lagMsMax' | 'sender' | 'permit' | 'isOpen'>,
    Pick<ClosingOptions, 'closeTimeoutMs'>,
    Pick<StreamOptions, 'segmentBytes' | 'chunkSegments'> {
  readonly everyMs?: number | undefined;
  readonly intervalMs?: number | undefined;
  readonly lagMsMax?: number | undefined;
  /** It was started by `open`, which has made sure that no other database is in use. */
  readonly isStartUp?: boolean;
  /** The node runs on this machine. */
  readonly isEmbedded?: boolean;
  /** The database has the lock and may own the series. */
  readonly onOwner?: () => void;
  /** Another process has the lock. `isStandby`: it stores the changes of this database. */
  readonly onWaiting?: (isStandby: boolean) => void;
}

/** Backups bound the number of segments that a restore reads. */
const everyMsDefault = 3_600_000;
/** The rest of `streamLagMsMax` is left for reading and uploading. */
const intervalMsDefault = 400;
/** The pauses between attempts to get the lock. */
const retryMs = { urgent: 1_000, failed: 3_000, idle: 65_000, refused: 900_000 } as const;
/** The process that has just got the lock needs a moment to say which database it belongs to. */
const unexplainedMs = 2_000;

export async function checkLevel(cluster: RawCluster): Promise<void> {
  // Nodes without a majority may not know the current level.
  await cluster.origin();
  if (await cluster.hasLevel(levelOfBackupRecord)) return;
  const advice = 'Upgrade all nodes, and run dtp upgrade --finish (with --data for an embedded database).';
  throw new BackupFault('refused', `a continuous backup needs feature level ${levelOfBackupRecord}. ${advice}`);
}

export async function retireContinuous(cluster: RawCluster): Promise<void> {
  await cluster.origin();
  if (await cluster.hasLevel(levelOfBackupRecord)) await reportLag(cluster, null);
}

export class Continuous {
  /** This database has stored changes in the target before, so its settings were right. */
  hasSucceeded = false;
  readonly #job: Job;
  readonly #options: ContinuousOptions & Record<'everyMs' | 'intervalMs' | 'lagMsMax', number> & { sender: string };
  readonly #skipsIdle: boolean;
  readonly #guard: WriteGuard | undefined;
  #monitor: Monitor | undefined;
  #closing: Closing | undefined;
  /** Ends the writes that a protected directory takes on account of this backup. */
  #endAdmission: (() => void) | undefined;
  #isHealthy = false;
  #isOpen = false;
  /** How the last attempt ended, and since when attempts have ended in that way. */
  #last: { error: unknown; sinceMs: number; atMs: number } | undefined;
  #errorAtMs = -Infinity;
  #reported = '';

  constructor(job: Job, options: ContinuousOptions) {
    const { everyMs = everyMsDefault, intervalMs = intervalMsDefault, keep } = options;
    const { lagMsMax = intervalMs + streamLagMsMax - intervalMsDefault } = options;
    // Gaps and extra backups add to the count, so the time that `keep` stands for is kept too.
    const keepForMs = Math.max(options.keepForMs ?? 0, (keep ?? 0) * everyMs) || undefined;
    this.#job = job;
    this.#options = { ...options, everyMs, intervalMs, lagMsMax, keepForMs, sender: randomHex(job.target.timing, 2) };
    this.#skipsIdle = options.everyMs === undefined;
    if (options.isStartUp === true) this.#guard = new WriteGuard(job.target, options.isEmbedded === true);
  }

  /** Only while this process has a run. */
  get stream(): Stream | undefined {
    return this.#monitor?.stream;
  }

  /**
   * Resolves when the target's signal has aborted and the lock is released. Rejects with what `onError` throws. `first`
   * replaces the first attempt, for a caller that has work to do between getting the lock and streaming.
   */
  async keep(first?: (own: (held: Target) => Promise<void>) => Promise<void>): Promise<void> {
    const { target } = this.#job;
    // The connection must outlast the lock, so that the node hears of its loss at once.
    await first?.((held) =>
      this.#connected(target, (job, cluster, monitor) => this.#own({ ...job, target: held }, cluster, monitor)),
    );
    while (!target.signal.aborted)
      await this.#connected(target, (job, cluster, monitor) => this.#contend(job, cluster, monitor)).catch(
        async (error: unknown) => {
          if (!target.signal.aborted) this.#onError(error, retryMs.failed);
          await target.sleep(retryMs.failed);
        },
      );
  }

  /** The application begins to use the database that `open` has started this backup for. */
  guardWrites(): void {
    this.#isOpen = this.#options.isEmbedded === true;
    this.#guard?.start();
  }

  /** Stores the last changes, or rejects. Call it before the target's signal aborts. */
  async flush(endWrites?: ClosingOptions['endWrites']): Promise<void> {
    this.#closing = new Closing(this.#job.target, {
      closeTimeoutMs: this.#options.closeTimeoutMs,
      checksFiles: this.#options.isStartUp === true,
      endWrites: () => {
        this.#endAdmission?.();
        return endWrites?.() === true;
      },
      monitor: () => this.#monitor,
      lastAttempt: () => this.#last,
    });
    try {
      await this.#closing.run();
    } finally {
      // Otherwise the writes of the processes that stay would wait for a permit. If it is contested, they should.
      if (
        this.#guard?.permit?.isContested === false &&
        this.#monitor?.hasStandby === false &&
        this.#monitor.isReporting
      ) {
        this.#guard.stop();
        await this.#monitor.report();
      }
    }
  }

  get #isStopping(): boolean {
    return this.#closing !== undefined;
  }

  /** Checks the settings, and runs `work` while a monitor reports the lag. */
  #connected(outer: Target, work: (job: Job, cluster: RawCluster, monitor: Monitor) => Promise<void>): Promise<void> {
    return outer.within((target, end) =>
      this.#job.connect(target.signal, async (cluster, onProgress) => {
        const job = connectedTo({ ...this.#job, target }, cluster, (work) => {
          this.#closing?.noteStep(JSON.stringify(work));
          onProgress(work);
        });
        await checkLevel(cluster);
        await checkRights(job, cluster);
        const before = await readRecords(cluster, (await cluster.origin()).line);
        this.hasSucceeded ||= before.facts.has(target.name);
        // This needs the right to write. From now on, a backup that never gets going raises the alert too.
        if (before.reports.size === 0) await reportLag(cluster, 0);
        const monitor = (this.#monitor = new Monitor(cluster, target, {
          ...this.#options,
          permit: () => this.#guard?.permit,
          isOpen: () => this.#isOpen,
          onHealthy: () => this.stream?.isSound !== false && this.#onHealthy(),
        }));
        monitor.isReporting = this.hasSucceeded;
        await monitor.look();
        const monitoring = monitor.run();
        // The backup of `open` protects nothing until that call has resolved.
        const { embedded } = cluster.calls.router.settings;
        if (this.#options.isStartUp !== true && !this.#isStopping)
          this.#endAdmission = await embedded?.admitWrites?.(locationOf(target.path));
        try {
          await work(job, cluster, monitor);
        } finally {
          this.#endAdmission?.();
          end(undefined);
          await monitoring;
          await monitor.endWaiting();
          this.#monitor = undefined;
        }
      }),
    );
  }

  async #contend(job: Job, cluster: RawCluster, monitor: Monitor): Promise<void> {
    const { target } = job;
    while (!target.signal.aborted) {
      const atMs = target.nowMs;
      const error = await this.#attempt(job, cluster, monitor)
        .catch((cause: unknown) => this.#review(cluster, monitor, cause))
        .catch((cause: unknown) => cause);
      if (target.signal.aborted) return;
      if (!(error instanceof StillBlank)) monitor.awaitsKey = false;
      if (error instanceof Reserved) {
        await target.sleep(error.waitMs);
        continue;
      }
      const isSame = Object(error).constructor === Object(this.#last?.error).constructor;
      this.#last = { error, atMs, sinceMs: isSame ? (this.#last?.sinceMs ?? atMs) : target.nowMs };
      await monitor.look();
      if (error instanceof TargetBusy) {
        if (!isSame) job.onNote(`Another process has the lock of ${target.path}. This one takes over after it.`);
      } else if (error instanceof NotOwner) {
        if (!isSame) this.#options.onError(error, retryMs.refused);
        monitor.problem = `The writes of this database are not being backed up: ${error.message}`;
      } else if (!(error instanceof StillBlank)) this.#onError(error, retryMs.failed);
      monitor.isReporting = true;
      await this.#untilDue(target, monitor, error);
    }
  }

  /** Never resolves. A database that would be refused does not touch the lock. */
  async #attempt(job: Job, cluster: RawCluster, monitor: Monitor): Promise<void> {
    const { target, onNote } = job;
    if (monitor.records?.isDrill === true) throw drillRefusal(target.path);
    if (!(this.#last?.error instanceof TargetBusy || this.#last?.error instanceof StillBlank))
      await checkOwner(cluster, await readStanding(cluster, target.folder()), this.#options.isStartUp);
    await target.hold((held) => this.#own({ ...job, target: held }, cluster, monitor), {
      lock: 'stream',
      waits: false,
      onNote,
    });
  }

  /** Finds out whether another database has the series now. Resolves to the error of the attempt. */
  async #review(cluster: RawCluster, monitor: Monitor, error: unknown): Promise<unknown> {
    if (this.#guard === undefined || this.#job.target.signal.aborted) return error;
    const records = await monitor.look();
    const refusal = monitor.isStandby ? undefined : await this.#guard.review(cluster, monitor, records, error);
    if (refusal === undefined) return error;
    if (error instanceof NotOwner) return refusal;
    this.#options.onError(refusal, retryMs.urgent);
    return error;
  }

  /** Watches only the database, so that waiting costs no requests to the store. */
  async #untilDue(target: Target, monitor: Monitor, error: unknown): Promise<void> {
    const beganMs = target.nowMs;
    const epoch = monitor.records?.nextEpoch;
    for (
      let wasStandby = false;
      !target.signal.aborted;
      await target.sleep(this.#isStopping ? closingPollMs : tickMs)
    ) {
      const { isStandby, hasUnstored, records } = monitor;
      const blockedMs = target.nowMs - (this.#last?.sinceMs ?? beganMs);
      let pauseMs: number = retryMs.failed;
      if (error instanceof NotOwner) pauseMs = this.#guard?.owesRecord === true ? retryMs.failed : retryMs.refused;
      else if (error instanceof StillBlank) pauseMs = hasUnstored ? 0 : this.#options.everyMs;
      else if (error instanceof TargetBusy) {
        this.#options.onWaiting?.(isStandby);
        const isUrgent = !isStandby && (hasUnstored || this.#options.isStartUp === true || blockedMs < retryMs.failed);
        pauseMs = isUrgent || target.remote === null ? retryMs.urgent : retryMs.idle;
        if (isStandby && this.#last) this.#last.sinceMs = target.nowMs;
        monitor.problem =
          blockedMs < unexplainedMs
            ? undefined
            : `The continuous backup is waiting: the process with the lock of ${target.path} does not store this database’s changes.`;
      }
      // Two processes would otherwise pass the lock of an empty database back and forth.
      const isBlank = error instanceof StillBlank && records?.facts.get(target.name)?.isBlank === true;
      const hasChanged = !isStandby && !isBlank && (wasStandby || records?.nextEpoch !== epoch);
      if (hasChanged || target.nowMs - beganMs >= (this.#isStopping ? closingPollMs : pauseMs)) return;
      wasStandby = isStandby;
    }
  }

  /** Keeps the lock through failures, so that no other database gets the series while this one lives. */
  async #own(job: Job, cluster: RawCluster, monitor: Monitor): Promise<void> {
    // The start has checked the rights. If they are lost later, a refusal would lose the data as well as the users.
    const target = job.target.reportingAccess((isDenied) => (monitor.lacksUsers = isDenied));
    try {
      for (;;) {
        await target
          .within((each, end) => this.#stream({ ...job, target: each }, cluster.until(each.signal), monitor, end))
          .catch(async (error: unknown) => {
            target.signal.throwIfAborted();
            if (error instanceof RunEnded) return;
            monitor.awaitsKey = error instanceof StillBlank;
            if (!isTransient(error, this.hasSucceeded) && !(error instanceof TargetBusy && monitor.isWriting))
              throw error;
            if (!(error instanceof TargetBusy)) this.#onError(error, retryMs.failed);
            await target.sleep(this.#isStopping ? tickMs : retryMs.failed);
          });
      }
    } finally {
      const wasWriting = monitor.isWriting;
      [monitor.isWriting, monitor.lease] = [false, undefined];
      // Another writer has taken the lease.
      const isLost = target.signal.reason instanceof TargetBusy;
      if (isLost) this.#guard?.permit?.revoke();
      if (wasWriting) await monitor.report(isLost ? { contest: {} } : undefined);
    }
  }

  async #stream(job: Job, cluster: RawCluster, monitor: Monitor, end: (reason: unknown) => void): Promise<void> {
    const options = this.#options;
    const onGap = (why: string): void => {
      this.#isHealthy = false;
      options.onAlert(`The continuous backup has a gap, because ${why}. A new backup will close it.`, false);
    };
    const begin = async (each: Job): Promise<Run> => {
      const standing = await readStanding(cluster, each.target.folder());
      // A writer of 0.4.0 knows only the lock for backups.
      if (standing.catalog.runs.length === 0 && !each.target.holds('backup'))
        return withLock(each, begin, { waits: false });
      const passed = await checkOwner(cluster, standing, options.isStartUp);
      await checkUnreserved(each.target, standing.catalog, standing.records.positions);
      for (const warning of await warningsAbout(standing.catalog, passed)) {
        each.onNote(warning);
        cluster.calls.router.environment.warn?.(warning, 'DTP_RESTORE_UNCERTAIN');
      }
      [monitor.isWriting, monitor.isReporting, monitor.problem, this.#last] = [true, true, undefined, undefined];
      [monitor.lease, monitor.awaitsKey] = [each.target.lease, false];
      const records = await monitor.look();
      await this.#guard?.onOwner(cluster, records);
      await monitor.report();
      options.onOwner?.();
      return beginRun(each, cluster, standing, { ...options, onGap });
    };
    // The lease may still carry the heartbeat of this process's last run.
    if (job.target.lease) await keepHeartbeat(job.target.stored, job.target.lease.content());
    const run = await begin(job);
    const stream = new Stream(job, cluster, run, monitor.lagMs, {
      ...options,
      skipsIdle: this.#skipsIdle,
      yieldsIfBlank: () => options.isStartUp !== true && !this.#isStopping,
      standBy: () => monitor.standBy(),
      record: () => monitor.report(),
      hasStandby: () => monitor.hasStandby,
      onGap,
      onStored: () => this.#onStored(),
      onError: (error, ms) => this.#onError(error, ms),
    });
    [monitor.stream, this.hasSucceeded] = [stream, true];
    // `open` waits for the run's first success, also if the end of an alert was announced just before.
    this.#isHealthy = false;
    try {
      // A restored database has no time of a backup yet. The stream must not wait for that, as on a full disk.
      if (run.taken === null) cluster.recordBackup(run.start.timeMs).catch(() => {});
      else options.onBackup(run.taken);
      await monitor.report();
      await stream.run(end);
    } finally {
      monitor.stream = undefined;
    }
    job.target.signal.throwIfAborted();
  }

  #onStored(): void {
    if (this.stream?.delaysStart === true) return;
    if (!this.#isHealthy && this.stream?.isSound === true && this.stream.lagMs <= this.#options.lagMsMax)
      this.#onHealthy();
  }

  #onHealthy(): void {
    // The next outage is news, however soon it comes.
    [this.#isHealthy, this.#errorAtMs] = [true, -Infinity];
    this.#options.onHealthy();
  }

  /** Reports a lasting failure once in a while. */
  #onError(error: unknown, ms: number): void {
    const { nowMs } = this.#job.target;
    this.#isHealthy = false;
    const isLasting = !isTransient(error, this.hasSucceeded) && String(error) !== this.#reported;
    if (nowMs - this.#errorAtMs < repeatMs && !isLasting) return;
    this.#options.onError(error, ms);
    [this.#errorAtMs, this.#reported] = [nowMs, String(error)];
  }
}
