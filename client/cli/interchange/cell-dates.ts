/** Parses dates as spreadsheets and people write them. */
import { tryOr } from '../../wire/try-or.ts';
import { InputError } from '../exit-codes.ts';

export const dateOrders = ['dmy', 'mdy', 'ymd'] as const;
export type DateOrder = (typeof dateOrders)[number];

export interface DateOptions {
  readonly dateOrder?: DateOrder | undefined;
  /** The time zone of times that have none: UTC, +01:00, Europe/Berlin. */
  readonly zone?: string | undefined;
  /** The earliest year that a two-digit year can mean. */
  readonly firstYear?: number | undefined;
}

/** Returned for a cell that is a date but needs an option to be read. */
export class Ambiguity {
  readonly reason: string;

  constructor(reason: string) {
    this.reason = reason;
  }
}

const months = 'january february march april may june july august september october november december'.split(' ');
const weekdays = 'sunday monday tuesday wednesday thursday friday saturday'.split(' ');
const offset = /^(?:z|utc|gmt)?(?:([+-])([01]\d):?([0-5]\d)?)?$/i;
const part = String.raw`(\d{1,4}|[a-z]{3,9})(?:st|nd|rd|th)?`;
const weekday = String.raw`((?:mon|tue|wed|thu|fri|sat|sun)[a-z]*),?\s`;
const gap = String.raw`(?:[-/]|[.,]\s?|\s)`;
const clock = String.raw`(\d\d?):([0-5]\d)(?::([0-5]\d)(?:[.,](\d+))?)?\s?([ap]m)?\s?((?:z|utc|gmt)?(?:[+-][01]\d:?(?:[0-5]\d)?)?)`;
const form = new RegExp(String.raw`^(?:${weekday})?${part}${gap}${part}${gap}(\d{1,4})(?:(?:t|,?\s+)${clock})?$`, 'i');

/** Whether the text ends with a time of day that has no zone. */
export function hasLocalTime(text: string): boolean {
  return /[t\s]\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?\s?(?:[ap]m)?$/i.test(text);
}

/** Returns undefined if the text is not a date in this order. A day alone is midnight UTC, unless `hasLocalDays`. */
export function readDate(
  text: string,
  order: DateOrder,
  { dateOrder, zone, firstYear }: DateOptions,
  hasLocalDays: boolean,
): Date | Ambiguity | undefined {
  const match = form.exec(text);
  if (match === null) return undefined;
  const [, dayName, a = '', b = '', c = '', hour, minute, second = '0', fraction = '', half, ownZone] = match;
  const named = /\d/.test(a) ? (/\d/.test(b) || (dateOrder === 'ymd' && c.length <= 2) ? order : 'dmy') : 'mdy';
  const [y = '', m = '', d = ''] = { ymd: [a, b, c], dmy: [c, b, a], mdy: [c, a, b] }[
    /^\d{4}$/.test(a) ? 'ymd' : named
  ];
  if (!/^(\d\d|[1-9]\d{3})$/.test(y) || d.length > 2) return undefined;
  const first = firstYear ?? 2000;
  const year = y.length === 4 ? Number(y) : first + ((Number(y) + 100 - (first % 100)) % 100);
  const month = /^\d\d?$/.test(m) ? Number(m) - 1 : months.findIndex((name) => name.startsWith(m.toLowerCase()));
  const day = new Date(Date.UTC(year, month, Number(d)));
  if (day.getUTCMonth() !== month || Number(hour) > (half === undefined ? 23 : 12)) return undefined;
  if (y.length === 2 && firstYear === undefined)
    return new Ambiguity('has a two-digit year. Give the earliest possible year, such as --first-year 1950');
  // "Wedding 5 May 2025" is text, and a wrong weekday means that the date is misread.
  if (dayName !== undefined && !weekdays[day.getUTCDay()]?.startsWith(dayName.toLowerCase())) return undefined;
  if (hour === undefined) return hasLocalDays && zone !== undefined ? inZone(day.getTime(), zone) : day;
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0);
  const localMs = day.setUTCHours(hours, Number(minute), Number(second), Number(fraction.padEnd(3, '0').slice(0, 3)));
  const where = ownZone || zone;
  return where === undefined
    ? new Ambiguity('has no time zone. Give one, such as --zone UTC or --zone Europe/Berlin')
    : inZone(localMs, where);
}

function inZone(localMs: number, zone: string): Date | Ambiguity {
  const fixed = offset.exec(zone);
  if (fixed !== null) {
    const [, sign, hours = 0, minutes = 0] = fixed;
    return new Date(localMs - (sign === '-' ? -60_000 : 60_000) * (60 * Number(hours) + Number(minutes)));
  }
  const local = Temporal.Instant.fromEpochMilliseconds(localMs).toZonedDateTimeISO('UTC').toPlainDateTime();
  const only = tryOr(() => local.toZonedDateTime(zone, { disambiguation: 'reject' }), null);
  if (only !== null) return new Date(only.epochMilliseconds);
  const nearest = tryOr(() => local.toZonedDateTime(zone), null);
  if (nearest === null)
    throw new InputError(
      `--zone takes UTC, an offset such as +01:00, or a name such as Europe/Berlin, not ${zone}`,
      'usage',
    );
  const problem = nearest.toPlainDateTime().equals(local) ? 'occurs twice' : 'does not exist';
  return new Ambiguity(`${problem} in ${zone} because of a clock change. Add its offset, such as +01:00`);
}
