/** Checks the arguments of the public backup functions. */
import { homedir } from 'node:os';
import path from 'node:path';
import { unescape } from 'node:querystring';
import { fileURLToPath } from 'node:url';
import { boundedInteger, checkOptions, flagOf, invalid } from '../options.ts';
import { momentOf } from '../ranges/instant.ts';
import { DtpError } from '../wire/errors.ts';
import { parseS3Url } from './s3/address.ts';

type Checks = Record<string, (name: string, value: never) => unknown>;

const count = (name: string, value: unknown): number => boundedInteger(name, value, Number.MAX_SAFE_INTEGER);
const checkedOnUse = (): void => {};
/** The error does not repeat the value, which may contain a secret. */
const ofType =
  (type: string, expected = `a ${type}`) =>
  (name: string, value: unknown): void => {
    if (typeof value !== type || Array.isArray(value) || value instanceof URL)
      throw new DtpError('invalid-argument', `${name}: ${expected} expected.`, { argument: name });
  };
const callback = ofType('function');

function at(name: string, value: number | Date): void {
  if (typeof value === 'string') throw invalid(name, 'a version or a Date', value);
  momentOf(name, value);
}

function everyMs(name: string, value: number): void {
  // The upper bound is the longest delay that a timer supports.
  if (!Number.isInteger(value) || value < 1_000 || value >= 2 ** 31)
    throw invalid(name, 'milliseconds from a second to 24 days', value);
}

function s3(name: string, value: object): void {
  checkAll(name, value, {
    endpoint: ofType('string'),
    region: ofType('string'),
    credentials: checkedOnUse,
    serverSideEncryption: ofType('string'),
    kmsKeyId: ofType('string'),
    proxy: (name, proxy: unknown) => proxy === false || ofType('string', 'a URL or false')(name, proxy),
  });
}

const store = {
  s3,
  encryption: checkedOnUse,
  timeoutMs: checkedOnUse,
  signal: checkedOnUse,
  onProgress: callback,
  onNote: callback,
};
const series = {
  ...store,
  keep: count,
  keepForMs: count,
  fullEvery: count,
  unencrypted: flagOf,
  withoutAccess: flagOf,
  everyMs,
  continuous: flagOf,
};
const schedule = { ...series, onBackup: callback, onError: callback };
const upTo =
  (most: number) =>
  (name: string, value: unknown): number =>
    boundedInteger(name, value, most);
/** The nodes keep their history for a waiting stream for an hour. */
export const intervalMsMax = 1_800_000;
const continuous = {
  ...schedule,
  intervalMs: upTo(intervalMsMax),
  lagMsMax: count,
  rejectOnClose: flagOf,
  closeTimeoutMs: count,
};
const waitMs = (name: string, value: unknown): unknown => value === 0 || count(name, value);
export const checks = {
  store,
  backup: { ...series, since: checkedOnUse, at },
  schedule,
  continuous,
  open: { ...continuous, target: checkedOnUse, waitMs, requireCleanEnd: flagOf, drill: flagOf, pauseWork: flagOf },
  restore: {
    ...store,
    at,
    run: count,
    requireConfirmedTime: flagOf,
    requireCleanEnd: flagOf,
    access: flagOf,
    drill: flagOf,
    pauseWork: flagOf,
  },
} satisfies Record<string, Checks>;

export function checkAll(what: string, options: object, known: Checks): void {
  ofType('object', 'an object')(`the options of ${what}`, options);
  checkOptions(options, known, `the options of ${what}`);
  for (const [name, value] of Object.entries(options)) if (value !== undefined) known[name]?.(name, value as never);
}

/** A path becomes absolute, so that a schedule does not follow the working directory. */
export function locationOf(given: unknown): string {
  const text = given instanceof URL ? (given.protocol === 'file:' ? given.href : unescape(given.href)) : given;
  if (typeof text !== 'string' || /^\s*(:memory:)?$|\0/.test(text))
    throw new DtpError('invalid-argument', 'The location of a backup must be a directory or s3://bucket/prefix.');
  if (text.startsWith('file:///')) return fileURLToPath(text);
  return parseS3Url(text) === null ? path.resolve(text.replace(/^~(?=$|[/\\])/, () => homedir())) : text;
}
