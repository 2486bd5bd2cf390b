/** A schedule that also writes the stream. `dtp backup --continuous` and `db.backup` share this. */
import { levelOfBackupRecord, streamReportMs } from '../../wire/messages/survey.ts';
import { startTimer } from '../../wire/real-clock.ts';
import type { RawCluster } from '../cluster.ts';
import { BackupFault, TargetFault } from '../fault.ts';
import type { Job } from '../run.ts';
import { checkSchedule, keepSeries, type ScheduleOptions } from '../schedule.ts';
import { reportLag } from './feed.ts';
import { Stream, type StreamOptions } from './stream.ts';

export type ContinuousOptions = Omit<ScheduleOptions, 'alongside'> & Pick<StreamOptions, 'onAlert' | 'onHealthy'>;

/** Backups bound the number of segments that a restore reads. */
export const everyMsDefault = 3_600_000;
/** Container runtimes kill a process ten seconds after SIGTERM. */
const flushMsMax = 7_000;
/** A standby raises an alert at this lag. It asks the nodes at one in several attempts to get the lock. */
const silenceMs = 4 * streamReportMs;
const attemptsPerCheck = 4;

export function checkContinuous(job: Job): Promise<void> {
  return job.connect(job.target.signal, async (cluster) => {
    // Without an answer, the level would seem too low.
    await cluster.origin();
    if (!(await cluster.hasLevel(levelOfBackupRecord))) {
      const advice = 'Upgrade all nodes, and run dtp upgrade --finish (with --data for an embedded database).';
      throw new BackupFault('refused', `a continuous backup needs feature level ${levelOfBackupRecord}. ${advice}`);
    }
    // From now on the nodes expect reports, so a backup that never gets going raises the alert too.
    if ((await cluster.backupStatus()).every(({ lagMs }) => lagMs === undefined)) await reportLag(cluster, 0);
    await checkSchedule(job);
  });
}

export async function retireContinuous(cluster: RawCluster): Promise<void> {
  await cluster.origin();
  if (await cluster.hasLevel(levelOfBackupRecord)) await reportLag(cluster, null);
}

export class Continuous {
  /** Only while this process has the lock. */
  #stream: Stream | undefined;
  #hasBegun = false;
  /** Flushes that wait for the result of the next attempt to start the stream. */
  readonly #waiting: ((error?: unknown) => void)[] = [];

  get isStreaming(): boolean {
    return (this.#stream?.writer.stored ?? 0) > 0;
  }

  /** Like `keepSeries`. */
  keep(job: Job, options: ContinuousOptions): Promise<void> {
    let isStandby = false;
    const attempted = (error?: unknown): void => this.#waiting.splice(0).forEach((resume) => resume(error));
    let [attempts, isBehind] = [0, false];
    const blocked = `the process with the lock of ${job.target.path} has not stored this database’s changes.`;
    // The lock may belong to a dead process on another machine, or to a copy of this database.
    const checkWriter = async (cluster: RawCluster): Promise<void> => {
      const [wasBehind, nodes] = [isBehind, await cluster.backupStatus()];
      if (!isStandby || nodes.length === 0) return;
      // A restored database has no backup of its own at first.
      isBehind = nodes.every(({ lagMs = 0, source, atMs }) => lagMs > silenceMs || (source && atMs === null));
      if (isBehind && !wasBehind) options.onAlert(`The continuous backup is waiting: ${blocked}`);
      if (wasBehind && !isBehind) options.onHealthy();
    };
    this.#hasBegun = true;
    return keepSeries(job, {
      ...options,
      onError: (error, retryMs) => {
        attempted(error);
        options.onError(error, retryMs);
      },
      onStandby: () => {
        attempted(isBehind ? new Error(blocked) : undefined);
        if (!isStandby) job.onNote(`Another process has the lock of ${job.target.path}. This one takes over after it.`);
        isStandby = true;
        options.onStandby?.();
        if (isBehind || attempts++ % attemptsPerCheck === 0)
          job.connect(job.target.signal, checkWriter).catch(() => {});
      },
      // A backup and the changes after it then have the same key, and are pruned together.
      beforeBackup: () => this.#stream?.writer.endChunk(),
      alongside: async (held, backUpNow, ready) => {
        const { target, onNote } = held;
        isStandby = isBehind = false;
        const onHealthy = (): void => {
          ready();
          options.onHealthy();
        };
        const hooks = {
          ...options,
          series: () => target.folder(),
          signal: target.signal,
          onNote,
          onHealthy,
          backUpNow,
        };
        await checkContinuous(held);
        await held.connect(target.signal, async (cluster) => {
          this.#stream = new Stream(cluster, (await cluster.origin()).line, hooks);
          const running = this.#stream.run();
          attempted();
          await running.finally(() => (this.#stream = undefined));
        });
      },
    });
  }

  /**
   * Stores the last changes. Call it before the target's signal aborts. A standby tries the lock once more, because the
   * writer may have stopped before this process made its last write.
   */
  flush(): Promise<void> {
    let cancel: () => void;
    return new Promise<void>((resolve, reject) => {
      const fail = (why: string): void =>
        reject(new TargetFault('output', `the continuous backup has stopped without its last changes: ${why}`));
      cancel = startTimer(() => fail(`they were not stored within ${flushMsMax / 1_000} s.`), flushMsMax);
      const store = (error?: unknown): void => {
        if (error instanceof Error) fail(error.message);
        else Promise.resolve(this.#stream?.flush()).then(resolve, (cause: Error) => fail(cause.message));
      };
      if (this.#hasBegun && this.#stream === undefined) this.#waiting.push(store);
      else store();
    }).finally(() => cancel());
  }
}
