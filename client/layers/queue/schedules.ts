/** Creates and removes recurring jobs. A schedule stores its next occurrence. */
import { invalid, operationOptionNames, refuseUnknown, type TransactionOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import type { Handle } from '../handle.ts';
import { clockOf } from './clock.ts';
import { firstOccurrence } from './cron.ts';
import { checkPriority } from './enqueue.ts';
import { limited, splitOptions, type LimitedHandle } from './limited.ts';
import { checkName, checkQueue, encodeMessage, type Queue, type QueueName } from './queue.ts';
import { QueueKeys } from './rows.ts';

const missedPolicies = ['once', 'all', 'skip'] as const;

export interface ScheduleOptions<Input = unknown> extends TransactionOptions {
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
  /** The former `nextAt`, if the clocks were set back. */
  readonly rewoundFrom?: number | undefined;
}

const optionNames: Record<keyof ScheduleOptions, true> = {
  cron: true,
  timeZone: true,
  message: true,
  missed: true,
  priority: true,
  ...operationOptionNames,
};

export async function calendarTime(db: LimitedHandle<unknown>, keys: QueueKeys): Promise<number> {
  const clock = clockOf(routerOf(db));
  await clock.read(keys, db.limit());
  return clock.confirm(db, keys);
}

/** Resolves to the next occurrence. */
export async function setSchedule(
  handle: Handle,
  queue: Queue<unknown, unknown>,
  name: string,
  options: ScheduleOptions,
): Promise<Date> {
  checkQueue(queue);
  refuseUnknown(options, optionNames, 'the options of schedule');
  const [common, { cron, timeZone = 'UTC', missed = 'once', priority = 0 }] = splitOptions(options);
  const db = limited(handle, common);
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
  const first = firstOccurrence(schedule, await calendarTime(db, keys));
  return db.transaction(async (tx) => {
    const old = await tx.get<StoredSchedule | undefined>(key);
    // Applications declare their schedules at every start, which must not skip an occurrence that is due.
    const { nextAt, rewoundFrom }: Pick<StoredSchedule, 'nextAt' | 'rewoundFrom'> =
      old?.cron === cron && old.timeZone === timeZone ? old : { nextAt: first };
    tx.set(key, { ...schedule, nextAt, rewoundFrom });
    return new Date(nextAt);
  });
}

/** Resolves to whether the schedule existed. */
export async function removeSchedule(
  db: Handle,
  queue: QueueName,
  name: string,
  options?: TransactionOptions,
): Promise<boolean> {
  checkQueue(queue);
  const key = new QueueKeys(queue).control('schedule', checkName('name', name));
  return db.transaction(async (tx) => {
    const exists = (await tx.get(key)) !== undefined;
    tx.delete(key);
    return exists;
  }, options);
}
