/** The option `backup` of `open`: waits for the series, restores it into an empty database, and then streams. */
import type { RawCluster } from './cluster.ts';
import { BackupFault, TargetBusy } from './fault.ts';
import { closeIfEmpty, loadStateOf, reopen } from './load/close.ts';
import { restoreCluster, restoreFrom } from './restore-cluster.ts';
import { checkRights, withLock, type Job } from './run.ts';
import { isTransient } from './schedule.ts';
import { Catalog } from './stream/catalog.ts';
import { Continuous, type ContinuousOptions } from './stream/continuous.ts';
import { NotOwner } from './stream/ownership.ts';
import { pickMoment } from './stream/pick.ts';
import { readRecords, recordRestore, restoreRecord, type Records } from './stream/records.ts';
import { runPattern } from './stream/runs.ts';
import { checkUnreserved, Reserved } from './stream/standbys.ts';
import type { Target } from './target.ts';

export interface StartUpOptions extends ContinuousOptions {
  readonly waitMs?: number | undefined;
  readonly drill?: boolean | undefined;
}

/** Twice the time in which the lease of a dead writer ends. */
const waitMsDefault = 120_000;
const pollMs = 500;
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
        const { isEmpty, records } = await this.#stateOf(cluster);
        if (this.#options.drill === true) return this.#drill(cluster, isEmpty, records);
        if (isEmpty) return this.#fill(cluster, own);
        this.#hadData = true;
        // A restored database becomes the owner only with its first run.
        this.#isOwn = records.positions.length > 0 || !records.facts.has(restoreRecord);
        void this.#readyAfterPatience(() => this.#isOwn);
      }),
    );
  }

  /** A database whose owner has deleted all keys is not empty in this sense. */
  async #stateOf(cluster: RawCluster): Promise<{ isEmpty: boolean; records: Records }> {
    const { phase, line } = await loadStateOf(cluster);
    const records = await readRecords(cluster, line);
    if (phase !== 'open' || records.facts.get(restoreRecord)?.pending !== undefined) return { isEmpty: true, records };
    const isUsed =
      records.reports.get(this.#job.target.name)?.isWriting === true ||
      [...records.facts.values()].some(({ isBlank }) => isBlank === false);
    try {
      return { isEmpty: !isUsed && (await cluster.emptyAt()) !== null, records };
    } catch (error) {
      // Another process of the application may just have begun the restore.
      const now = await loadStateOf(cluster);
      if (now.phase === 'open' && now.line === line) throw error;
      return this.#stateOf(cluster);
    }
  }

  async #drill(cluster: RawCluster, isEmpty: boolean, { isDrill }: Records): Promise<void> {
    const { target, onNote } = this.#job;
    if (isEmpty) await restoreFrom(cluster, target, { drill: true, onNote });
    else if (!isDrill)
      throw new BackupFault('refused', 'a drill needs an empty directory, and this one has a database.');
  }

  /** The lock is held from before the restore, so the former owner cannot have written anything after it. */
  async #fill(cluster: RawCluster, own: (held: Target) => Promise<void>): Promise<void> {
    const { target, onNote } = this.#job;
    for (let attempt = 0; (await this.#stateOf(cluster)).isEmpty; attempt++) {
      const restoreAndOwn = async (held: Job): Promise<void> => {
        await this.#restore(held);
        await own(held.target);
      };
      try {
        return await withLock(this.#job, restoreAndOwn, { lock: 'stream', waits: false });
      } catch (error) {
        if (this.#isReady) return;
        if (error instanceof TargetBusy && attempt === 0) onNote(`Waiting for the owner of ${target.path} to stop.`);
        if (error instanceof TargetBusy && target.nowMs < this.#untilMs) {
          await target.sleep(error instanceof Reserved ? error.waitMs : pollMs);
          continue;
        }
        if ((await this.#stateOf(cluster)).isEmpty) await closeIfEmpty(cluster);
        if (error instanceof TargetBusy) this.#checkWait();
        throw error;
      }
    }
  }

  async #restore(job: Job): Promise<void> {
    const { target, onNote } = job;
    const catalog = await Catalog.of(target.folder());
    await checkUnreserved(target, catalog, []);
    // A writer of 0.4.0 knows only the lock for backups.
    if (catalog.runs.length === 0 && !target.holds('backup'))
      return withLock(job, (held) => this.#restore(held), { waits: false });
    return job.connect(target.signal, async (cluster, onProgress) => {
      if (!(await this.#stateOf(cluster)).isEmpty) return;
      if (await catalog.isEmpty()) return reopen(cluster).then(() => checkRights(job, cluster));
      await closeIfEmpty(cluster);
      const { phase, line } = await loadStateOf(cluster);
      const records = await readRecords(cluster, line);
      const pending = phase === 'closing' ? undefined : records.facts.get(restoreRecord)?.pending;
      const picked = await pickMoment(target.folder(), pending?.at, { run: pending?.run, onProgress, onNote });
      const run = runPattern.exec(picked.cut?.branch ?? '')?.[0];
      await recordRestore(cluster, records, { pending: { run, at: picked.manifest.instant } });
      const { keys } = await restoreCluster(cluster, picked, {
        onProgress,
        onNote,
        dataDirectory: target.options.dataDirectory,
      });
      onNote(`Restored ${keys} keys as of ${picked.manifest.time} from ${target.path}.`);
    });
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
    if (!this.#isReady) this.#onReady();
    this.#isReady = true;
  }
}
