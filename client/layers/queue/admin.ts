/** `db.queues`: the state of queues, their dead letters, and pausing. */
import { checkOperationOptions, type OperationOptions, type TransactionOptions } from '../../options.ts';
import type { Selector } from '../../ranges/selector.ts';
import { DtpError } from '../../wire/errors.ts';
import { routerOf } from '../../router-of.ts';
import { wallMsOf } from '../../wire/instants.ts';
import { decodeValue } from '../../wire/values/values.ts';
import type { Handle } from '../handle.ts';
import { admit } from './enqueue.ts';
import { errorText } from './error-text.ts';
import { limited, type LimitedHandle } from './limited.ts';
import { checkName, checkQueue, type QueueName } from './queue.ts';
import { retireId } from './remove.ts';
import { attemptsOf, idOf, laneNumbers, namesOf, positionAt, QueueKeys, readHeads, timeOf } from './rows.ts';
import type { AttemptError, Envelope, LaneName, Settings } from './rows.ts';
import type { StoredSchedule } from './schedules.ts';

export interface QueueStatus {
  readonly name: string;
  /** All unfinished messages, including running and delayed ones, but not dead letters. */
  readonly depth: number;
  /** Messages that wait for their due time or their next attempt. */
  readonly delayed: number;
  /** Messages that workers have claimed. */
  readonly running: number;
  readonly deadLetters: number;
  /** Delayed messages that the workers' schema does not accept. They wait for a worker that accepts them. */
  readonly stuck: number;
  /** How long the oldest due message has been due; null if there is none. */
  readonly oldestAgeMs: number | null;
  /** Live workers and relays. */
  readonly workers: number;
  readonly paused: boolean;
  readonly schedules: readonly { name: string; cron: string; timeZone: string; next: Date }[];
}

export interface DeadLetter {
  readonly id: string;
  /** As stored, without validation. */
  readonly message: unknown;
  readonly enqueuedAt: Date;
  readonly attempts: number;
  /** The last ten errors, oldest first. */
  readonly errors: readonly AttemptError[];
}

function keysOf(queue: QueueName | string): QueueKeys {
  if (typeof queue === 'string') return new QueueKeys({ feature: 'queue', name: checkName('queue', queue) });
  checkQueue(queue);
  return new QueueKeys(queue);
}

function deadLetterOf(envelope: Envelope): DeadLetter {
  const { body, serial, errors = [] } = envelope;
  const enqueuedAt = new Date(timeOf(serial));
  const letter = { id: idOf(envelope), enqueuedAt, attempts: attemptsOf(envelope) };
  try {
    return { ...letter, message: decodeValue(body), errors };
  } catch (error) {
    // One damaged message must not hide the others.
    const message = `The message cannot be decoded: ${errorText(error)}`;
    return { ...letter, message: undefined, errors: [...errors, { at: enqueuedAt, message }] };
  }
}

/** A retried dead letter starts without these fields. */
const attemptFields: readonly string[] = [
  'failures',
  'lostLeases',
  'excusedLeases',
  'lostBy',
  'postponements',
  'errors',
  'dueAt',
  'runAt',
  'committed',
  'restored',
] satisfies (keyof Envelope)[];

export class Queues {
  readonly #db: Handle;

  /** Made by `db.queues`. */
  constructor(db: Handle) {
    this.#db = db;
  }

  /** All queues that have rows. Needs the permission to read all queues. */
  async list(options?: OperationOptions): Promise<QueueStatus[]> {
    const db = limited(this.#db, options);
    const all: QueueStatus[] = [];
    for (const name of await namesOf(db, 'queue')) all.push(await this.status(name, db.limit()));
    return all;
  }

  /** The nodes count the messages, so the cost grows with the depth. The counts are not from a single instant. */
  async status(queue: QueueName | string, options?: OperationOptions): Promise<QueueStatus> {
    const db = limited(this.#db, options);
    const keys = keysOf(queue);
    const controlRows = db.list(keys.control());
    const [control, depth, deadLetters, stuck, running] = await Promise.all([
      controlRows.toArray(),
      this.#count(db, keys.messages()),
      this.#count(db, keys.dead()),
      this.#count(db, keys.stuck()),
      this.#countRunning(db, keys),
    ]);
    const at = controlRows.at as number;
    const rowsOf = (kind: string): typeof control => control.filter(({ key }) => key[1] === kind);
    const { paused = false, priorities = [] } = (rowsOf('settings')[0]?.value ?? {}) as Settings;
    const names = [0, ...priorities].flatMap((priority) => laneNumbers.map((lane) => ({ priority, lane })));
    const lanes = await Promise.all(names.map((name) => this.#inspectLane(db, keys, name, at)));
    const oldest = Math.max(...lanes.map(({ ageMs }) => ageMs));
    return {
      name: keys.name,
      depth,
      delayed: lanes.reduce((sum, { delayed }) => sum + delayed, 0),
      running,
      deadLetters,
      stuck,
      oldestAgeMs: oldest === -Infinity ? null : Math.max(0, Math.round(oldest)),
      workers: rowsOf('lease').length,
      paused,
      schedules: rowsOf('schedule').map(({ key, value }) => {
        const { cron, timeZone, nextAt } = value as StoredSchedule;
        return { name: key[2] as string, cron, timeZone, next: new Date(nextAt) };
      }),
    };
  }

  /** In the order of their ids. */
  async *deadLetters(queue: QueueName | string, options: OperationOptions = {}): AsyncIterableIterator<DeadLetter> {
    checkOperationOptions(options);
    const { signal, timeoutMs } = options;
    for await (const { value } of this.#db.list<Envelope>(keysOf(queue).dead(), { signal, timeoutMs }))
      yield deadLetterOf(value);
  }

  async deadLetter(queue: QueueName | string, id: string, options?: OperationOptions): Promise<DeadLetter | undefined> {
    const envelope = await this.#db.get<Envelope | undefined>(keysOf(queue).dead(checkName('id', id, 512)), options);
    return envelope && deadLetterOf(envelope);
  }

  /** Enqueues a dead letter again, with its id and a fresh count of attempts. Resolves to whether it existed. */
  async retry(queue: QueueName | string, id: string, options?: TransactionOptions): Promise<boolean> {
    return this.#takeDeadLetter(keysOf(queue), id, 'retry', options);
  }

  /** Deletes a dead letter. Resolves to whether it existed. */
  async drop(queue: QueueName | string, id: string, options?: TransactionOptions): Promise<boolean> {
    return this.#takeDeadLetter(keysOf(queue), id, 'drop', options);
  }

  /** Workers and relays take no more messages. Running jobs finish, and producers can still enqueue. */
  async pause(queue: QueueName | string, options?: TransactionOptions): Promise<void> {
    return this.#setPaused(keysOf(queue), true, options);
  }

  async resume(queue: QueueName | string, options?: TransactionOptions): Promise<void> {
    return this.#setPaused(keysOf(queue), false, options);
  }

  #setPaused(keys: QueueKeys, paused: boolean, options?: TransactionOptions): Promise<void> {
    const key = keys.control('settings');
    return this.#db.transaction(
      async (tx) => tx.set(key, { ...(await tx.get<Settings | undefined>(key)), paused }),
      options,
    );
  }

  #takeDeadLetter(
    keys: QueueKeys,
    id: string,
    action: 'retry' | 'drop',
    options?: TransactionOptions,
  ): Promise<boolean> {
    const key = keys.dead(checkName('id', id, 512));
    return this.#db.transaction(async (tx) => {
      const envelope = await tx.get<Envelope | undefined>(key);
      if (envelope === undefined) return false;
      tx.delete(key);
      const fresh = Object.fromEntries(Object.entries(envelope).filter(([field]) => !attemptFields.includes(field)));
      if (action === 'retry') await admit(tx, routerOf(this.#db), keys, fresh as Envelope);
      else retireId(tx, keys, envelope);
      return true;
    }, options);
  }

  /** Counting a long queue can outlast a short history window. A snapshot holds the history, at a cost to all writers. */
  async #count(db: LimitedHandle<unknown>, selector: Selector): Promise<number> {
    try {
      return await db.count(selector);
    } catch (error) {
      if (!(error instanceof DtpError) || error.code !== 'history-gone') throw error;
    }
    const snapshot = await db.snapshot();
    try {
      return await snapshot.count(selector, db.limit());
    } finally {
      await snapshot.close();
    }
  }

  async #countRunning(db: LimitedHandle<unknown>, keys: QueueKeys): Promise<number> {
    let running = 0;
    for (const head of await readHeads(db, keys)) {
      for (const [lease, positions] of Object.entries(head.claims)) {
        if ((await db.get(keys.control('lease', lease))) === undefined) continue;
        const found = await Promise.all(positions.map((position) => db.entry(keys.message(head, position))));
        running += found.filter((entry) => entry !== undefined).length;
      }
    }
    return running;
  }

  async #inspectLane(
    db: LimitedHandle<unknown>,
    keys: QueueKeys,
    name: LaneName,
    at: number,
  ): Promise<{ delayed: number; ageMs: number }> {
    const [first] = await db.list<Envelope>(keys.lane(name), { limit: 1 }).toArray();
    if (first === undefined) return { delayed: 0, ageMs: -Infinity };
    const { runAt, dueAt = runAt, serial } = first.value;
    const calendarMs = routerOf(db).wallMsAt(at);
    const ageMs = calendarMs - timeOf(serial);
    if (dueAt === undefined) return { delayed: 0, ageMs };
    // Delays count in timestamps, which can be ahead of the time of day.
    const nowMs = first.value.dueAt === undefined ? calendarMs : wallMsOf(at);
    const delayed = await this.#count(db, {
      prefix: keys.lane(name),
      start: keys.message(name, positionAt(nowMs + 1)),
    });
    return { delayed, ageMs: dueAt <= nowMs ? Math.min(nowMs - dueAt, ageMs) : -Infinity };
  }
}
