/** Adds messages to a queue, as part of a transaction. */
import type { Router } from '../../connection/routing.ts';
import type { Key } from '../../keys/keys.ts';
import { invalid, operationOptionNames, refuseUnknown, type TransactionOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Handle } from '../handle.ts';
import { clockOf } from './clock.ts';
import { splitOptions } from './limited.ts';
import { checkName, checkQueue, checkRange, encodeMessage, type Queue } from './queue.ts';
import { idOf, nextLane, nextSerial, positionAt, QueueKeys, timeMax } from './rows.ts';
import type { Chain, Envelope, Settings } from './rows.ts';
import { captureTrace } from './tracing.ts';

export interface EnqueueOptions {
  /** Deliver no earlier than this long from now. */
  delayMs?: number | undefined;
  /** Deliver no earlier than this time. */
  runAt?: Date | undefined;
  /** From -10 to 10; higher priorities are delivered first. By default 0. */
  priority?: number | undefined;
  /** Messages with the same key are handled one at a time, in commit order. */
  orderBy?: string | number | bigint | undefined;
  /** The job's id. The message is dropped if one with this id is in the queue, or finished within `deduplicateMs`. */
  id?: string | undefined;
  /** By default one day. */
  deduplicateMs?: number | undefined;
}

const optionNames: Record<keyof EnqueueOptions, true> = {
  delayMs: true,
  runAt: true,
  priority: true,
  orderBy: true,
  id: true,
  deduplicateMs: true,
};
export const deduplicateMsDefault = 86_400_000;
export const yearMs = 365 * 86_400_000;
/** Workers search every priority that is in use, so there are few. */
export const checkPriority = (priority: unknown): number => checkRange('priority', priority, -10, 10);

/** Returns the message's id. */
export function enqueue(
  tx: Transaction,
  router: Router,
  queue: Queue<unknown, unknown>,
  message: unknown,
  options: EnqueueOptions = {},
): string {
  checkQueue(queue);
  const envelope = {
    serial: nextSerial(router),
    body: encodeMessage(queue, message),
    ...fieldsOf(options),
    ...captureTrace(queue.name),
  };
  addMessage(tx, router, new QueueKeys(queue), envelope, delayMsOf(options));
  return idOf(envelope);
}

/** `db.enqueue`. */
export async function enqueueAlone(
  db: Handle,
  queue: Queue<unknown, unknown>,
  message: unknown,
  options: EnqueueOptions & TransactionOptions = {},
): Promise<string> {
  refuseUnknown(options, { ...optionNames, ...operationOptionNames }, 'the options of enqueue');
  const [common, own] = splitOptions(options);
  return db.transaction((tx) => enqueue(tx, routerOf(db), queue, message, own), common);
}

function fieldsOf(options: EnqueueOptions): Partial<Envelope> {
  refuseUnknown(options, optionNames, 'the options of enqueue');
  const { priority = 0, orderBy, id, deduplicateMs, runAt } = options;
  if (deduplicateMs !== undefined && id === undefined) throw invalid('id', 'an id to go with deduplicateMs', id);
  const isNumeric = typeof orderBy === 'bigint' || Number.isFinite(orderBy);
  return {
    ...(runAt !== undefined && { runAt: checkRunAt(runAt) }),
    ...(priority !== 0 && { priority: checkPriority(priority) }),
    ...(orderBy !== undefined && { orderBy: checkName('orderBy', isNumeric ? String(orderBy) : orderBy) }),
    ...(isNumeric && { orderByValue: orderBy as number | bigint }),
    ...(id !== undefined && { id: checkName('id', id) }),
    ...(deduplicateMs !== undefined && { deduplicateMs: checkRange('deduplicateMs', deduplicateMs, 0, yearMs) }),
  };
}

function checkRunAt(runAt: Date): number {
  if (typeof runAt?.getTime === 'function' && runAt.getTime() <= timeMax) return runAt.getTime();
  throw invalid('runAt', 'a valid Date before the year 5000', runAt);
}

function delayMsOf({ delayMs, runAt }: EnqueueOptions): number {
  if (delayMs === undefined) return 0;
  if (runAt !== undefined) throw invalid('delayMs', 'either delayMs or runAt', delayMs);
  if (typeof delayMs === 'number' && delayMs >= 0 && delayMs <= 100 * yearMs) return delayMs;
  throw invalid('delayMs', 'milliseconds from 0 to 100 years', delayMs);
}

/** Messages whose placement depends on a read. `enqueue` is synchronous, so they wait until the function has returned. */
const deferred = new WeakMap<object, { keys: QueueKeys; envelope: Envelope; delayMs: number }[]>();

export function addMessage(tx: Transaction, router: Router, keys: QueueKeys, envelope: Envelope, delayMs = 0): void {
  if (delayMs === 0 && keysToRead(keys, envelope).length === 0)
    return void putInLane(tx, router, keys, envelope, envelope.serial);
  const attempt = tx.attempt();
  const known = deferred.get(attempt);
  if (known !== undefined) return void known.push({ keys, envelope, delayMs });
  const messages = [{ keys, envelope, delayMs }];
  deferred.set(attempt, messages);
  attempt.beforeCommit('write', async (hookTx) => {
    deferred.delete(attempt);
    const delayed = messages.find((each) => each.delayMs > 0);
    // One round trip for all messages.
    const [startMs = 0] = await Promise.all([
      delayed && clockOf(router).delayStartMs(delayed.keys, { signal: attempt.signal }),
      hookTx.getMany(messages.flatMap((each) => keysToRead(each.keys, each.envelope))),
    ]);
    for (const each of messages) {
      const stored = each.delayMs === 0 ? each.envelope : { ...each.envelope, dueAt: startMs + each.delayMs };
      if (await isNew(hookTx, each.keys, stored)) await admit(hookTx, router, each.keys, stored, stored.serial);
    }
  });
}

function keysToRead(keys: QueueKeys, { id, orderBy, priority }: Envelope): Key[] {
  const read: Key[] = [];
  if (id !== undefined) read.push(keys.usedId(id));
  if (orderBy !== undefined) read.push(keys.chain(orderBy));
  if (priority !== undefined) read.push(keys.control('settings'));
  return read;
}

async function isNew(tx: Transaction, keys: QueueKeys, { id }: Envelope): Promise<boolean> {
  if (id === undefined) return true;
  if ((await tx.get(keys.usedId(id))) !== undefined) return false;
  tx.set(keys.usedId(id), true);
  return true;
}

/** Puts the message in a lane, or behind the other messages of its ordering key. */
export async function admit(
  tx: Transaction,
  router: Router,
  keys: QueueKeys,
  envelope: Envelope,
  serial?: string,
): Promise<void> {
  const { priority, orderBy } = envelope;
  if (priority !== undefined) {
    const settings = (await tx.get<Settings | undefined>(keys.control('settings'))) ?? {};
    const { priorities = [] } = settings;
    if (!priorities.includes(priority))
      tx.set(keys.control('settings'), { ...settings, priorities: [...priorities, priority] });
  }
  if (orderBy !== undefined) {
    const { first, end } = (await tx.get<Chain | undefined>(keys.chain(orderBy))) ?? { first: 0, end: 0 };
    tx.set(keys.chain(orderBy), { first, end: end + 1 });
    if (end > first) return tx.set(keys.chained(orderBy, end), envelope);
  }
  putInLane(tx, router, keys, envelope, serial);
}

/** Returns the message's key. */
export function putInLane(
  tx: Transaction,
  router: Router,
  keys: QueueKeys,
  envelope: Envelope,
  serial = nextSerial(router),
): Key {
  const { priority = 0, dueAt, runAt } = envelope;
  const lane = nextLane(router, dueAt !== undefined ? 'delayed' : runAt !== undefined ? 'dated' : 'immediate');
  const time = dueAt ?? runAt;
  const key = keys.message({ priority, lane }, time === undefined ? serial : positionAt(time) + serial);
  tx.set(key, envelope);
  return key;
}
