/**
 * Checks reads at a timestamp. The check is exact and needs no search: a list must equal the result of all commits up
 * to its timestamp, including those decided after it was read, and a watch must deliver those commits in order.
 */
import { isDeepStrictEqual } from 'node:util';
import { presentLagMs } from '../../../client/ranges/expired.ts';
import { wallMsOf } from '../../../client/wire/instants.ts';
import { dueMsOf, withoutExpiry } from '../../../client/wire/values/expiry.ts';
import { isFeatureKey } from '../../../client/wire/placement/feature-range.ts';
import type { KeyRange } from '../../../client/wire/placement/key-range.ts';
import type { Key, Version } from '../../../client/wire/messages/transaction.ts';
import { decodeValue } from '../../../client/wire/values/values.ts';
import * as words from '../story/parts.ts';
import type { Commits, Write } from '../../../node/testing/checker/commits.ts';

/** A row as the client received it. Only the fields present are compared. */
export interface Row {
  readonly key: Key;
  readonly version?: Version;
  readonly value?: unknown;
  readonly dueMs?: number | null;
  readonly deleted?: boolean;
  readonly expired?: boolean;
}

export type Reading = { readonly who: string; readonly range: KeyRange; readonly at: Version } &
  /** An incomplete list was abandoned or failed after these rows. */
  (
    | {
        readonly kind: 'list';
        readonly reverse: boolean;
        readonly rows: readonly Row[];
        readonly isWhole: boolean;
        readonly omitsExpired?: boolean;
      }
    /** Unlike a list, it must contain the rows of features. */
    | { readonly kind: 'backup'; readonly rows: readonly Row[] }
    | { readonly kind: 'count'; readonly count: number }
    /** A request for the current state, started at `begunMs`, was given this read timestamp. */
    | { readonly kind: 'present'; readonly begunMs: number }
    /** The changes delivered after the read timestamp, one batch per version. */
    | { readonly kind: 'watch'; readonly batches: readonly (readonly Row[])[] }
  );

export function checkReadings(commits: Commits, readings: readonly Reading[]): string[] {
  return readings.flatMap((reading) => {
    const fault = faultOf(commits, reading);
    const { kind, who, range, at } = reading;
    return fault === null
      ? []
      : [`wrong-${kind}: ${who} reads ${words.range(range)} as of ${words.version(at)}, and ${fault}`];
  });
}

/** No reader selects a feature's rows, and wider ranges leave them out. */
const isVisible = ({ key }: Write): boolean => !isFeatureKey(key);

/** The row was due when a list with this timestamp began, and has been deleted or replaced since. */
function hasEnded(commits: Commits, { key, version, value }: Write, at: Version): boolean {
  const isDue = (dueMsOf(value, version) ?? Infinity) <= wallMsOf(at) + presentLagMs;
  return isDue && commits.writeAt(key, Infinity)?.version !== version;
}

function faultOf(commits: Commits, reading: Reading): string | null {
  const { range, at } = reading;
  switch (reading.kind) {
    case 'list': {
      const listed = new Set(reading.rows.map(({ key }) => key));
      const isLeftOut = (write: Write): boolean =>
        reading.omitsExpired === true && !listed.has(write.key) && hasEnded(commits, write, at);
      const expected = commits.rowsAt(range, at).filter((write) => isVisible(write) && !isLeftOut(write));
      if (reading.reverse) expected.reverse();
      return difference(reading.rows, reading.isWhole ? expected : expected.slice(0, reading.rows.length));
    }
    case 'backup':
      return difference(reading.rows, commits.rowsAt(range, at));
    case 'count': {
      const { length } = commits.rowsAt(range, at).filter(isVisible);
      return length === reading.count ? null : `counts ${reading.count} keys of ${length}`;
    }
    case 'present': {
      const missed = commits.changesIn(range, at).find(({ commit }) => commit.decidedMs < reading.begunMs);
      return missed === undefined ? null : `${writeInWords(missed)} was committed before it began`;
    }
    case 'watch': {
      const { batches } = reading;
      const isWhole = (rows: readonly Row[], i: number): boolean =>
        new Set(rows.map(({ version }) => version)).size === 1 && rows[0]?.version !== batches[i - 1]?.[0]?.version;
      if (!batches.every(isWhole)) return 'is not delivered one whole version at a time';
      const events = commits.eventsIn(range, at, batches.at(-1)?.[0]?.version ?? at);
      return difference(batches.flat(), events.filter(isVisible));
    }
  }
}

function difference(rows: readonly Row[], expected: readonly Write[]): string | null {
  for (let i = 0; i < Math.max(rows.length, expected.length); i++) {
    const row = rows[i];
    const write = expected[i];
    if (row !== undefined && write !== undefined && isSame(row, write)) continue;
    return `gets ${row === undefined ? 'nothing' : rowInWords(row)} in place of ${write === undefined ? 'nothing' : writeInWords(write)}`;
  }
  return null;
}

function isSame(row: Row, { key, version, value, commit }: Write): boolean {
  const expected: Row = {
    key,
    version,
    dueMs: dueMsOf(value, version),
    deleted: value === null,
    expired: commit.isExpiry,
    value: value === null ? undefined : decodeValue(withoutExpiry(value)),
  };
  return (Object.keys(row) as (keyof Row)[]).every((field) => isDeepStrictEqual(row[field], expected[field]));
}

function rowInWords({ key, version, ...rest }: Row): string {
  return `${words.key(key)}${version === undefined ? '' : `@${words.version(version)}`} ${JSON.stringify(rest)}`;
}

export function writeInWords({ key, version, value, commit }: Write): string {
  return `${words.key(key)}@${words.version(version)}=${words.value(value)} of ${commit.name}`;
}
