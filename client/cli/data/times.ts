/** Parses durations, read timestamps and expiry times on the command line. */
import { Option } from 'commander';
import type { Expiry, ReadTimestamp } from '../../index.ts';
import { parseDate, ZoneMissing } from '../../text/dates.ts';
import { InputError } from '../exit-codes.ts';

const unitsMs: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  min: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};
const spanPart = /(\d+(?:\.\d+)?) ?(ms|min|[smhd])/g;

export const instantHelp = 'a version, a time such as 2026-01-31T12:00:00Z, or how long ago, such as 90s';

/** `30m`, `1h30m`, `1.5s`. Returns undefined for anything else. */
export function spanMsOf(text: string): number | undefined {
  if (text === '' || text.replace(spanPart, '') !== '') return undefined;
  return Math.round(
    [...text.matchAll(spanPart)].reduce((ms, [, count, unit = '']) => ms + Number(count) * (unitsMs[unit] ?? 0), 0),
  );
}

/** Rejects plain digits, which `parseDate` would read as a year. */
export function dateOf(flag: string, text: string): Date | undefined {
  try {
    return /^\s*\d+\s*$/.test(text) ? undefined : parseDate(text);
  } catch (error) {
    throw error instanceof ZoneMissing ? new InputError(`${flag}: ${error.message}`, 'usage') : error;
  }
}

export function parseInstant(flag: string, text: string): ReadTimestamp {
  if (text === 'now') return text;
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  const span = text.replace(/^-| ago$/, '').replaceAll(/(?:second|minute|hour|day)s?/g, (unit) => unit.charAt(0));
  const agoMs = spanMsOf(span.replaceAll(/(?<=[a-z]) (?=\d)/g, ''));
  // As PostgreSQL and Go write a zone.
  const time = text.replace(/(?<=:[\d.]+[+-]\d\d)$/, ':00').replace(/(?<= [+-]\d{4}) [A-Z]+$/, '');
  const date = agoMs === undefined ? dateOf(flag, time) : new Date(Math.max(0, Date.now() - agoMs));
  if (date === undefined) throw new InputError(`${flag} takes ${instantHelp}; not ${text}`, 'usage');
  return date;
}

export function staleOption(): Option {
  const parse = (text: string): number => {
    const ms = text === '0' ? 0 : spanMsOf(text);
    if (ms === undefined) throw new InputError(`--stale takes a duration such as 500ms or 5s; not ${text}`, 'usage');
    return ms;
  };
  const help = 'let the nearest replicas answer alone, with data at most this old, such as 5s';
  return new Option('--stale <duration>', help).argParser(parse).conflicts('at');
}

export function parseExpiry(text: string): Expiry {
  const expireInMs = spanMsOf(text);
  if (expireInMs !== undefined && expireInMs > 0) return { expireInMs };
  const expireAt = dateOf('--expire', text);
  if (expireAt !== undefined) return { expireAt };
  throw new InputError(
    `--expire takes a duration such as 90s, 30m, 12h or 7d, or a time such as 2026-01-31T12:00:00Z; not ${text}`,
    'usage',
  );
}
