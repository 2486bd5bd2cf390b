/** `db.queues`: the state of queues and their jobs, and the controls for both. */
import { checkOperationOptions, operationOptionNames, refuseUnknown } from '../../../options.ts';
import type { OperationOptions, TransactionOptions } from '../../../options.ts';
import { routerOf } from '../../../router-of.ts';
import type { Handle } from '../../../data/handle.ts';
import { bury, cancelFound, purge } from '../producer/cancel.ts';
import { deadLetterOf, type DeadLetter } from '../worker/dead-letters.ts';
import { listJobs, readJob, type JobInfo, type JobsOptions } from './job-info.ts';
import { limited, type LimitedHandle } from '../limited.ts';
import { checkLimit } from '../worker/limits.ts';
import { releaseKey } from '../rows/held-keys.ts';
import { Locator } from '../rows/locate.ts';
import { admit } from '../rows/place.ts';
import { checkJobId, checkName, checkQueue, limitOf, plainQueue, type QueueName } from '../queue.ts';
import { retireId } from '../rows/remove.ts';
import { isRestoredJob, namesOf, QueueKeys, type Envelope, type QueueLimit, type Settings } from '../rows/rows.ts';
import { isInGeneralPause, withGeneralPause, withOwnPause, workFeatures } from '../rows/general-pause.ts';
import { readStatus, type QueueStatus, type StatusOptions } from './status.ts';

function keysOf(queue: QueueName | string): QueueKeys {
  if (typeof queue === 'string') return new QueueKeys({ feature: 'queue', name: checkName('queue', queue) });
  checkQueue(queue);
  return new QueueKeys(queue);
}

/** A retried dead letter starts without these fields. */
const attemptFields: readonly string[] = [
  'failures',
  'outages',
  'lastFailure',
  'batchMax',
  'lostLeases',
  'excusedLeases',
  'lostBy',
  'postponements',
  'wasInterrupted',
  'errors',
  'dueAt',
  'runAt',
  'committed',
  'restored',
  'follows',
] satisfies (keyof Envelope)[];

/** Undefined leaves the settings as they are. */
type Change = (settings: Settings | undefined) => Settings | undefined;

export class Queues {
  readonly #db: Handle;

  /** Made by `db.queues`. */
  constructor(db: Handle) {
    this.#db = db;
  }

  /** All queues that have rows. Needs the permission to read all queues. */
  async list(options?: StatusOptions): Promise<QueueStatus[]> {
    const [db, countUpTo] = this.#forStatus(options);
    const all: QueueStatus[] = [];
    for (const name of await namesOf(db, 'queue')) all.push(await readStatus(db, keysOf(name), countUpTo));
    return all;
  }

  /** The nodes count the messages, so without `countUpTo` the cost grows with the depth. */
  async status(queue: QueueName | string, options?: StatusOptions): Promise<QueueStatus> {
    const [db, countUpTo] = this.#forStatus(options);
    return readStatus(db, keysOf(queue), countUpTo);
  }

  #forStatus(options: StatusOptions = {}): [LimitedHandle<unknown>, number] {
    refuseUnknown(options, { ...operationOptionNames, countUpTo: true }, 'the options');
    const { countUpTo = Infinity, ...common } = options;
    return [limited(this.#db, common), limitOf('countUpTo', countUpTo)];
  }

  /** Resolves to undefined if the job is finished, cancelled or unknown. */
  async job(queue: QueueName | string, id: string, options?: OperationOptions): Promise<JobInfo | undefined> {
    return readJob(limited(this.#db, options), keysOf(queue), checkJobId(id));
  }

  /** A job that changes its state during the listing can be missing, or appear twice. */
  async *jobs(queue: QueueName | string, options: JobsOptions = {}): AsyncIterableIterator<JobInfo> {
    yield* listJobs(this.#db, keysOf(queue), options);
  }

  /** `tx.cancel` in a transaction of its own. Resolves to false if no job with this id is waiting, delayed or running. */
  async cancel(queue: QueueName | string, id: string, options?: TransactionOptions): Promise<boolean> {
    return this.#edit(queue, id, cancelFound, options);
  }

  /** Like `cancel`, but keeps the message as a dead letter. It gets a relay past a message that the broker refuses. */
  async skip(queue: QueueName | string, id: string, options?: TransactionOptions): Promise<boolean> {
    return this.#edit(queue, id, bury, options);
  }

  #edit(queue: QueueName | string, id: string, edit: typeof bury, options?: TransactionOptions): Promise<boolean> {
    const db = limited(this.#db, options);
    const keys = keysOf(plainQueue(queue));
    return new Locator(db, keys, checkJobId(id)).transaction((tx, found) => edit(tx, routerOf(db), keys, found));
  }

  /** Cancels all jobs, and resolves to their number. Dead letters stay. It takes many transactions, and `timeoutMs` applies to each. */
  async purge(queue: QueueName | string, options?: TransactionOptions): Promise<number> {
    return purge(limited(this.#db, options, 'each'), keysOf(plainQueue(queue)));
  }

  /** Sets the limit for all workers together, in place of the previous one. `null` removes it. */
  async limit(queue: QueueName | string, limit: QueueLimit | null, options?: TransactionOptions): Promise<void> {
    const checked = checkLimit(limit);
    await this.#change(
      keysOf((queue as QueueName)?.feature === 'workflow' ? queue : plainQueue(queue)),
      (settings) => ({ ...settings, limit: checked }),
      options,
    );
  }

  /** In the order of their ids. */
  async *deadLetters(queue: QueueName | string, options: OperationOptions = {}): AsyncIterableIterator<DeadLetter> {
    checkOperationOptions(options);
    const { signal, timeoutMs } = options;
    for await (const { value } of this.#db.list<Envelope>(keysOf(queue).dead(), { signal, timeoutMs }))
      yield deadLetterOf(value);
  }

  /** Reads one dead letter by its id. */
  async deadLetter(queue: QueueName | string, id: string, options?: OperationOptions): Promise<DeadLetter | undefined> {
    const envelope = await this.#db.get<Envelope | undefined>(keysOf(queue).dead(checkJobId(id)), options);
    return envelope && deadLetterOf(envelope);
  }

  /** Enqueues a dead letter again, with its id and fresh attempts, before the jobs that it holds back. Resolves to whether it existed. */
  async retry(queue: QueueName | string, id: string, options?: TransactionOptions): Promise<boolean> {
    return this.#takeDeadLetter(keysOf(queue), id, 'retry', options);
  }

  /** Deletes a dead letter, and frees the jobs that it holds back. Resolves to whether it existed. */
  async drop(queue: QueueName | string, id: string, options?: TransactionOptions): Promise<boolean> {
    return this.#takeDeadLetter(keysOf(queue), id, 'drop', options);
  }

  /** Workers and relays take no more messages. Running jobs finish, and producers can still enqueue. */
  async pause(queue: QueueName | string, options?: TransactionOptions): Promise<void> {
    await this.#change(keysOf(queue), (settings) => withOwnPause(settings, true), options);
  }

  /** Lets the workers of a paused queue start jobs again. */
  async resume(queue: QueueName | string, options?: TransactionOptions): Promise<void> {
    await this.#change(keysOf(queue), (settings) => withOwnPause(settings, false), options);
  }

  /** Pauses all queues, sagas and workflows that have rows, and their schedules. Resolves to their number. */
  pauseAll(options?: TransactionOptions): Promise<number> {
    return this.#changeAll(withGeneralPause, options);
  }

  /** Undoes `pauseAll`, or the pause of a restore. What was paused before stays paused. Resolves to the number that run again. */
  resumeAll(options?: TransactionOptions): Promise<number> {
    const resume: Change = (settings) =>
      isInGeneralPause(settings) ? withOwnPause(settings, settings?.generalPause?.wasPaused === true) : undefined;
    return this.#changeAll(resume, options, ({ paused }) => paused !== true);
  }

  async #changeAll(
    change: Change,
    options?: TransactionOptions,
    counts: (changed: Settings) => boolean = () => true,
  ): Promise<number> {
    let count = 0;
    for (const feature of workFeatures) {
      for (const name of await namesOf(limited(this.#db, options, 'each'), feature)) {
        const changed = await this.#change(new QueueKeys({ feature, name }), change, options);
        if (changed !== undefined && counts(changed)) count++;
      }
    }
    return count;
  }

  #change(keys: QueueKeys, change: Change, options?: TransactionOptions): Promise<Settings | undefined> {
    const key = keys.control('settings');
    return this.#db.transaction(async (tx) => {
      const changed = change(await tx.get<Settings | undefined>(key));
      if (changed !== undefined) tx.set(key, changed);
      return changed;
    }, options);
  }

  #takeDeadLetter(
    keys: QueueKeys,
    id: string,
    action: 'retry' | 'drop',
    options?: TransactionOptions,
  ): Promise<boolean> {
    const key = keys.dead(checkJobId(id));
    return this.#db.transaction(async (tx) => {
      const envelope = await tx.get<Envelope | undefined>(key);
      if (envelope === undefined) return false;
      tx.delete(key);
      const fresh = Object.fromEntries(Object.entries(envelope).filter(([field]) => !attemptFields.includes(field)));
      if (isRestoredJob(envelope)) fresh['wasRestored'] = true;
      const router = routerOf(this.#db);
      const retried = action === 'retry' ? (fresh as Envelope) : undefined;
      const hadKey = await releaseKey(tx, router, keys, envelope, retried);
      if (retried === undefined) retireId(tx, keys, envelope);
      else if (!hadKey) await admit(tx, router, keys, retried);
      return true;
    }, options);
  }
}
