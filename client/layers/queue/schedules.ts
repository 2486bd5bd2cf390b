/** Recurring jobs. A schedule stores its next occurrence; one transaction enqueues that job and advances the schedule. */
import { Cron } from 'croner';
import { invalid, refuseUnknown } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import { clockOf } from './clock.ts';
import { messageOf, type Consumer } from './consumer.ts';
import { addMessage, checkPriority } from './enqueue.ts';
import { checkName, checkQueue, encodeMessage, type Queue, type QueueName } from './queue.ts';
import { nextSerial, QueueKeys } from './rows.ts';

const missedPolicies = ['once', 'all', 'skip'] as const;

export interface ScheduleOptions<Input = unknown> {
  /** Five fields, or six with seconds first, or a name such as `@daily`. */
  cron: string;
  /** An IANA name such as `Europe/Berlin`. By default UTC. */
  timeZone?: string | undefined;
  message: Input;
  /** For occurrences that are more than a minute late: one job for all of them (the default), a job for each, or none. */
  missed?: (typeof missedPolicies)[number] | undefined;
  priority?: number | undefined;
}

export interface StoredSchedule {
  readonly cron: string;
  readonly timeZone: string;
  readonly body: Uint8Array;
  readonly missed: (typeof missedPolicies)[number];
  readonly priority: number;
  readonly nextAt: number;
}

const optionNames: Record<keyof ScheduleOptions, true> = {
  cron: true,
  timeZone: true,
  message: true,
  missed: true,
  priority: true,
};
const missedAfterMs = 60_000;
const jobsPerTransaction = 4;

/** Infinity if there is no further occurrence. */
export function occurrenceAfter({ cron, timeZone }: { cron: string; timeZone: string }, afterMs: number): number {
  return new Cron(cron, { timezone: timeZone }).nextRun(new Date(afterMs))?.getTime() ?? Infinity;
}

export async function calendarTime(db: Handle<unknown>, keys: QueueKeys): Promise<number> {
  const clock = clockOf(routerOf(db));
  await clock.read(keys);
  return clock.confirm(db, keys);
}

/** Resolves to the next occurrence. */
export async function setSchedule(
  db: Handle,
  queue: Queue<unknown, unknown>,
  name: string,
  options: ScheduleOptions,
): Promise<Date> {
  checkQueue(queue);
  refuseUnknown(options, optionNames, 'the options of schedule');
  const { cron, timeZone = 'UTC', missed = 'once', priority = 0 } = options;
  if (!missedPolicies.includes(missed)) throw invalid('missed', `one of ${missedPolicies.join(', ')}`, missed);
  const keys = new QueueKeys(queue);
  const key = keys.control('schedule', checkName('name', name));
  const schedule = {
    cron,
    timeZone,
    missed,
    priority: checkPriority(priority),
    body: encodeMessage(queue, options.message),
  };
  const first = firstOccurrence(cron, timeZone, await calendarTime(db, keys));
  return db.transaction(async (tx) => {
    const old = await tx.get<StoredSchedule | undefined>(key);
    // Applications declare their schedules at every start, which must not skip an occurrence that is due.
    const nextAt = old?.cron === cron && old.timeZone === timeZone ? old.nextAt : first;
    tx.set(key, { ...schedule, nextAt });
    return new Date(nextAt);
  });
}

function isTimeZone(timeZone: string): boolean {
  // The runtime accepts abbreviations, but takes BST for Bangladesh, and EST for a zone without daylight saving time.
  if (/^(?!UTC|GMT)[a-z]{3}$/i.test(timeZone)) return false;
  try {
    new Intl.DateTimeFormat('en', { timeZone });
    return true;
  } catch {
    return false;
  }
}

function firstOccurrence(cron: string, timeZone: string, nowMs: number): number {
  // The parser reads text with a colon as a single date, in the local time zone.
  if (typeof cron !== 'string' || cron.includes(':')) throw invalid('cron', 'an expression such as "0 3 * * *"', cron);
  if (!isTimeZone(timeZone)) throw invalid('timeZone', 'an IANA time zone such as Europe/Berlin', timeZone);
  let first: number;
  try {
    first = occurrenceAfter({ cron, timeZone }, nowMs);
  } catch (cause) {
    throw new DtpError(
      'invalid-argument',
      `cron: "${cron}" is invalid. ${messageOf(cause)}`,
      { argument: 'cron' },
      { cause },
    );
  }
  if (first === Infinity) throw invalid('cron', 'an expression with a future occurrence', cron);
  return first;
}

/** Resolves to whether the schedule existed. */
export async function removeSchedule(db: Handle, queue: QueueName, name: string): Promise<boolean> {
  checkQueue(queue);
  const key = new QueueKeys(queue).control('schedule', checkName('name', name));
  return db.transaction(async (tx) => {
    const exists = (await tx.get(key)) !== undefined;
    tx.delete(key);
    return exists;
  });
}

/** Enqueues the occurrences that are due, and resolves to the next one. */
export async function fireSchedule(consumer: Consumer, name: string, nowMs: number): Promise<number> {
  const { db, keys, router } = consumer;
  const key = keys.control('schedule', name);
  return db.transaction(async (tx) => {
    const schedule = await tx.get<StoredSchedule | undefined>(key);
    if (schedule === undefined || schedule.nextAt > nowMs) return schedule?.nextAt ?? Infinity;
    const { body, missed, priority } = schedule;
    let { nextAt } = schedule;
    for (let jobs = 0; nextAt <= nowMs && jobs < jobsPerTransaction; jobs++) {
      const isMissed = missed !== 'all' && nextAt < nowMs - missedAfterMs;
      if (!isMissed || missed === 'once') {
        const id = `${name}@${new Date(nextAt).toISOString()}`;
        const envelope = {
          serial: nextSerial(router),
          body,
          id,
          scheduledFor: nextAt,
          ...(priority !== 0 && { priority }),
        };
        addMessage(tx, router, keys, envelope);
      }
      nextAt = occurrenceAfter(schedule, isMissed ? nowMs - missedAfterMs : nextAt);
    }
    if (nextAt === Infinity) tx.delete(key);
    else tx.set(key, { ...schedule, nextAt });
    return nextAt;
  });
}
