/** Pages of keys, and the versions of one key that the history still has. */
import { parseKey } from '../cli/data/keys.ts';
import { isFamily } from '../cli/data/ranges.ts';
import { DtpError, type Database, type Key, type KeyPart, type Row, type Selector } from '../index.ts';
import { rowVersionOf } from '../keys/row-version.ts';
import { spaceNameOf } from '../keys/space.ts';
import { isNameOfTenants } from '../data/schemas/newest-version.ts';
import { routerOf } from '../router-of.ts';
import { wallMsOf } from '../wire/instants.ts';
import type { KeyHistory } from './model.ts';
import { valueLine, valueText } from './text.ts';

const versionsMax = 20;
/** The search for a deletion reads the key's changes from the start of the history. */
const searchMsMax = 3_000;

/** The dashboard has no definitions, so it shows a value as it is stored. */
function lineOf(row: { readonly value: unknown }): string {
  const { version } = rowVersionOf(row);
  return (version > 1 ? `(schema version ${version}) ` : '') + valueLine(row.value);
}

/** In the order in which they are tried. A role for `["shop"]` may list that prefix, but not `shopping` too. */
export async function selectorsFor(db: Database, text: string): Promise<Selector[]> {
  if (text === '') return [[]];
  const key = parseKey(text);
  // The index entries of a tenant sort before its rows, and would fill the first pages.
  if (await isTenant(db, key))
    return [{ prefix: key }, { startsWith: key }].map((range) => ({ ...range, start: [key[0] as KeyPart, ''] }));
  return [{ startsWith: key }, { prefix: key }, ...(typeof key === 'string' ? [{ startsWith: [[key]] }] : [])];
}

async function isTenant(db: Database, key: Key): Promise<boolean> {
  const name = isFamily(key) ? spaceNameOf(key) : undefined;
  return name !== undefined && isNameOfTenants(routerOf(db), name, { ifForbidden: false });
}

/** A page of the first selector that has rows. A cursor begins with the position of that selector. */
export async function firstMatch(
  db: Database,
  selectors: readonly Selector[],
  { cursor, ...options }: { cursor: string | null | undefined; limit: number; keysOnly: boolean },
): Promise<{ rows: Row[]; next: string | null; previous: string | null }> {
  const [, chosen, position] = /^(\d+):(.*)$/.exec(cursor ?? '') ?? [];
  let refusal: unknown;
  let isAllowed = false;
  for (const [index, selector] of selectors.entries()) {
    if (chosen !== undefined && Number(chosen) !== index) continue;
    try {
      const { rows, next, previous } = await db.page(selector, { ...options, cursor: position });
      const marked = (each: string | undefined): string | null => (each === undefined ? null : `${index}:${each}`);
      if (rows.length > 0 || chosen !== undefined) return { rows, next: marked(next), previous: marked(previous) };
      isAllowed = true;
    } catch (error) {
      if (!(error instanceof DtpError) || !['not-allowed', 'invalid-argument'].includes(error.code)) throw error;
      // An id that is a number fits no `startsWith`, which must not hide a missing right.
      if (refusal === undefined || error.code === 'not-allowed') refusal = error;
    }
  }
  if (!isAllowed && refusal !== undefined) throw refusal;
  return { rows: [], next: null, previous: null };
}

export async function readKey(db: Database, text: string): Promise<KeyHistory> {
  const key = parseKey(text);
  const entry = await db.entry(key);
  const versions: KeyHistory['versions'][number][] = [];
  const add = (version: number, value: string | null): void =>
    void versions.push({ version, atMs: wallMsOf(version), value });
  if (entry !== undefined) add(entry.version, lineOf(entry));
  let end = `Only the latest ${versionsMax} versions are shown.`;
  try {
    while (versions.length < versionsMax) {
      const newer = versions.at(-1)?.version;
      const listing = db.list<unknown>({ start: key, through: key }, { at: newer === undefined ? 'now' : newer - 1 });
      const [row]: (Row | undefined)[] = await listing.toArray();
      const version = row?.version ?? (await lastDeletion(db, key, listing.at as number));
      if (version === null) {
        end = 'The history has no earlier change of this key.';
        break;
      }
      add(version, row === undefined ? null : lineOf(row));
    }
  } catch (error) {
    if (!(error instanceof DtpError)) throw error;
    const isGone = error.code === 'history-gone';
    end = isGone
      ? 'Earlier versions are older than the history window.'
      : `Earlier versions cannot be read: ${error.message}`;
  }
  const value = entry === undefined ? null : valueText(entry.value);
  return { value, expiresAtMs: entry?.expiresAt?.getTime() ?? null, versions, end };
}

/** The version of the last change up to `at`, where the key is absent. Lists omit deletions, so this uses a watch. */
async function lastDeletion(db: Database, key: Key, at: number): Promise<number | null> {
  const signal = AbortSignal.timeout(searchMsMax);
  let last: number | null = null;
  for (let from = 0; from < at;) {
    try {
      const watch = db.watch({ start: key, through: key }, { from, keysOnly: true, heartbeatMs: 1, signal });
      for await (const { version, changes } of watch) {
        if (version <= at && changes.length > 0) last = version;
        if (version >= at) return last;
      }
    } catch (error) {
      const oldest = error instanceof DtpError ? error.details['oldest'] : undefined;
      if (typeof oldest !== 'number' || oldest <= from) throw error;
      from = oldest;
    }
  }
  return last;
}
