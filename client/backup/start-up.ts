/** The option `backup` of `open`: waits for the series, restores it into an empty database, and then streams. */
import { refusalIn } from '../wire/messages/backup/backup-records.ts';
import { BackupFault } from './fault.ts';
import { restoreAtOpen } from './restore/at-open.ts';
import type { Job } from './run.ts';
import { isTransient } from './schedule.ts';
import { Continuous, type ContinuousOptions } from './stream/continuous.ts';
import { NotOwner } from './stream/ownership.ts';
import { restoreRecord } from './stream/records.ts';
import type { OpenBackupOptions } from './api-types.ts';

export type StartUpOptions = ContinuousOptions &
  Pick<OpenBackupOptions, 'waitMs' | 'requireCleanEnd' | 'drill' | 'pauseWork'>;

/** Twice the time in which the lease of a dead writer ends. */
const waitMsDefault = 120_000;
/** How long a database with data waits for a store that does not answer, and for its first backup. */
const patienceMs = 10_000;

export class StartUp {
  readonly continuous: Continuous;
  readonly #job: Job;
  readonly #options: StartUpOptions;
  readonly #onReady: () => void;
  readonly #untilMs: number;
  #isReady = false;
  /** Whether the database may open without the store. */
  #isOwn = false;
  #hadData = false;

  /** `onReady` is called when the application may use the database. */
  constructor(job: Job, options: StartUpOptions, onReady: () => void) {
    this.#job = job;
    this.#options = options;
    this.#onReady = onReady;
    this.#untilMs = job.target.nowMs + (options.waitMs ?? waitMsDefault);
    this.continuous = new Continuous(job, {
      ...options,
      isStartUp: true,
      onHealthy: () => {
        if (this.continuous.stream !== undefined) this.#ready();
        options.onHealthy();
      },
      onAlert: (message, isSevere) => (this.#isReady || !isSevere) && options.onAlert(message, isSevere),
      onOwner: () => void this.#readyAfterPatience(() => this.#hadData),
      onWaiting: (isStandby) => {
        this.#isOwn = false;
        if (isStandby) this.#ready();
        this.#checkWait();
      },
      onError: (error, retryMs) => {
        const isDrill = error instanceof NotOwner && error.reason === 'drill';
        const isOutage = isTransient(error, this.continuous.hasSucceeded);
        if (isDrill || (isOutage && this.#isOwn)) this.#ready();
        if (!this.#isReady && (!isOutage || job.target.nowMs >= this.#untilMs)) throw error;
        if (isOutage && this.continuous.stream === undefined && this.#isReady)
          options.onAlert(`The writes of this database are not being backed up: ${error.message}`, true);
        else options.onError(error, retryMs);
      },
    });
  }

  /** Runs until the target's signal aborts. It rejects only before `onReady`. */
  run(): Promise<void> {
    const job = this.#job;
    return this.continuous.keep((own) =>
      job.connect(job.target.signal, async (cluster) => {
        const records = await restoreAtOpen(job, cluster, {
          isDrill: this.#options.drill === true,
          pauseWork: this.#options.pauseWork,
          requireCleanEnd: this.#options.requireCleanEnd === true,
          untilMs: this.#untilMs,
          own,
          isReady: () => this.#isReady,
          checkWait: () => this.#checkWait(),
        });
        if (records === undefined) return;
        this.#hadData = true;
        // A restored database becomes the owner only with its first run.
        const isOwner = records.positions.length > 0 || !records.facts.has(restoreRecord);
        this.#isOwn = isOwner && refusalIn(records.all) === undefined;
        void this.#readyAfterPatience(() => this.#isOwn);
      }),
    );
  }

  #checkWait(): void {
    const { nowMs, path } = this.#job.target;
    if (this.#isReady || nowMs < this.#untilMs) return;
    const seconds = (this.#options.waitMs ?? waitMsDefault) / 1_000;
    const advice = `Stop it first, or raise waitMs. dtp backup ${path} --owner names it.`;
    throw new BackupFault(
      'refused',
      `the owner of ${path} has not stopped within ${seconds} s. ${advice}`,
      'owner-running',
    );
  }

  async #readyAfterPatience(mayOpen: () => boolean): Promise<void> {
    await this.#job.target.sleep(patienceMs);
    if (this.#isReady || this.#job.target.signal.aborted || !mayOpen()) return;
    this.#ready();
    this.#options.onAlert(
      'The continuous backup has not started yet: the store or the database is slow to answer.',
      true,
    );
  }

  #ready(): void {
    if (this.#isReady) return;
    this.#isReady = true;
    this.continuous.guardWrites();
    this.#onReady();
  }
}
