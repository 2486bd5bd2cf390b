/** Parses and formats times on the command line, independently of the machine's time zone. */

const day = String.raw`(?<day>(?:[+-]\d\d)?\d{4}(?:-\d\d(?:-\d\d)?)?)`;
const time = String.raw`(?<time>[t ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?)`;
const zone = String.raw`(?<zone>z|utc|gmt|[+-]\d\d:?\d\d)`;
/** A day alone is midnight UTC. A time of day needs a zone. */
const iso = new RegExp(`^${day}(?:${time} ?${zone}?)?$`, 'i');
/** As HTTP, mail and `Date` itself write them: `Fri, 31 Jan 2025 12:00:00 GMT`. */
const named =
  /^[a-z]{3}.* \d\d:\d\d(?::\d\d)? ?(?<zone>z|(?:utc|gmt)?[+-]\d{4}|utc|gmt|[ecmp][sd]t)?(?: \([^()]*\))?$/i;

const months = 'january february march april may june july august september october november december'.split(' ');

export class ZoneMissing extends Error {}

/** Returns the day of a date with a month name in ISO 8601. `Date` alone would guess a missing year or century. */
function namedDayOf(text: string): string | undefined {
  const words =
    text
      .replace(/ \d\d:.*/, '')
      .toLowerCase()
      .match(/[a-z]+|\d+/g) ?? [];
  if (/^(mon|tue|wed|thu|fri|sat|sun)/.test(words[0] ?? '')) words.shift();
  const month = months.findIndex((name) => words.some((word) => word.length >= 3 && name.startsWith(word))) + 1;
  const [year, dayOfMonth] = [/^[1-9]\d{3}$/, /^\d\d?$/].map((form) => words.find((word) => form.test(word)));
  if (words.length !== 3 || month === 0 || year === undefined || dayOfMonth === undefined) return undefined;
  return `${year}-${String(month).padStart(2, '0')}-${dayOfMonth.padStart(2, '0')}`;
}

/** `Date` turns 30 February into 2 March. */
function exists(isoDay: string): boolean {
  const date = new Date(isoDay);
  return !Number.isNaN(date.getTime()) && date.toISOString().startsWith(isoDay);
}

/** Returns undefined if the text is not a date or the day does not exist. Throws ZoneMissing. */
export function parseDate(text: string): Date | undefined {
  const spelled = text.trim();
  const { groups } = iso.exec(spelled) ?? named.exec(spelled) ?? {};
  if (groups === undefined) return undefined;
  const { day: spelledDay, time: timeOfDay, zone: spelledZone } = groups;
  // Outside the strict ISO form, `Date` reads the year 0099 as 1999.
  const offset = spelledZone?.replace(/utc|gmt/i, 'Z') ?? '';
  const date = new Date(timeOfDay === undefined ? spelled : `${spelledDay}T${timeOfDay.slice(1)}${offset}`);
  if (Number.isNaN(date.getTime()) || !exists(spelledDay ?? namedDayOf(spelled) ?? '')) return undefined;
  if (spelledZone === undefined && (spelledDay === undefined || timeOfDay !== undefined)) {
    const clock = new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
    const ways = `write "${clock}Z" for UTC, or "${clock}+01:00" with its UTC offset`;
    throw new ZoneMissing(`the time "${text}" has no time zone; ${ways}`);
  }
  return date;
}

/** `2025-01-31 12:00:00.000 UTC`, the format of the node logs. */
export function formatDate(date: Date, { milliseconds = true } = {}): string {
  return date
    .toISOString()
    .replace('T', ' ')
    .replace(milliseconds ? /Z$/ : /\.\d+Z$/, ' UTC');
}
