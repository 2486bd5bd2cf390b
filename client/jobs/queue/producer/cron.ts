/** The occurrences of cron expressions, also across changes of daylight saving time. */
import { Cron } from 'croner';
import { LRUCache } from 'lru-cache';
import { invalid } from '../../../options.ts';
import { DtpError } from '../../../wire/errors.ts';
import { messageOf } from '../../../wire/message-of.ts';

export interface Recurrence {
  readonly cron: string;
  readonly timeZone: string;
}

/** Schedules that are due together mostly share their expression, and parsing it costs more than enqueuing the job. */
const occurrences = new LRUCache<string, number>({ max: 1_000 });

/** Infinity if there is no further occurrence. */
export function occurrenceAfter(recurrence: Recurrence, afterMs: number): number {
  const key = `${afterMs} ${recurrence.timeZone} ${recurrence.cron}`;
  const next = occurrences.get(key) ?? findOccurrence(recurrence, afterMs);
  occurrences.set(key, next);
  return next;
}

/**
 * As in Vixie cron, an expression with a wildcard in its time of day follows elapsed time. Any other names local times, and each of
 * those runs once. Croner loses a local time in a gap that ends at midnight, so it only supplies the local times here.
 */
function findOccurrence({ cron, timeZone }: Recurrence, afterMs: number): number {
  const next = (parsed: Cron, ms: number): number => parsed.nextRun(new Date(ms))?.getTime() ?? Infinity;
  const fields = cron.trim().split(/\s+/);
  if (fields.slice(0, fields.length > 5 ? 3 : 2).some((field) => /^([*?]|@hourly)/i.test(field)))
    return next(new Cron(cron, { timezone: timeZone }), afterMs);
  const localTimes = new Cron(cron, { utcOffset: 0 });
  for (let localMs = afterMs + at(afterMs, timeZone).offsetNanoseconds / 1e6; ;) {
    localMs = next(localTimes, localMs);
    const instantMs = localMs === Infinity ? Infinity : firstInstantAt(timeZone, localMs);
    if (instantMs > afterMs) return instantMs;
  }
}

/** The first instant at which the zone's clocks show this time or a later one. */
function firstInstantAt(timeZone: string, localMs: number): number {
  const local = at(localMs, 'UTC').toPlainDateTime();
  const earlier = local.toZonedDateTime(timeZone, { disambiguation: 'earlier' });
  const isSkipped = !earlier.toPlainDateTime().equals(local);
  return ((isSkipped && earlier.getTimeZoneTransition('next')) || earlier).epochMilliseconds;
}

const at = (ms: number, timeZone: string): Temporal.ZonedDateTime =>
  new Temporal.ZonedDateTime(BigInt(Math.floor(ms)) * 1_000_000n, timeZone);

function isTimeZone(timeZone: string): boolean {
  if (typeof timeZone !== 'string') return false;
  // An abbreviation such as EST would be taken for a zone without daylight saving time.
  if (/^(?!UTC|GMT)[a-z]{3}$/i.test(timeZone)) return false;
  try {
    at(0, timeZone);
    return true;
  } catch (error) {
    if (error instanceof RangeError) return false;
    throw error;
  }
}

/** Also checks the expression and the time zone. */
export function firstOccurrence({ cron, timeZone }: Recurrence, nowMs: number): number {
  // The parser reads text with a colon as a single date, in the local time zone.
  if (typeof cron !== 'string' || cron.includes(':')) throw invalid('cron', 'an expression such as "0 3 * * *"', cron);
  if (!isTimeZone(timeZone)) throw invalid('timeZone', 'an IANA time zone such as Europe/Berlin', timeZone);
  let first: number;
  try {
    first = occurrenceAfter({ cron, timeZone }, nowMs);
  } catch (cause) {
    const message = `cron: "${cron}" is invalid. ${messageOf(cause)}`;
    throw new DtpError('invalid-argument', message, { argument: 'cron' }, { cause });
  }
  if (first === Infinity) throw invalid('cron', 'an expression with a future occurrence', cron);
  return first;
}
