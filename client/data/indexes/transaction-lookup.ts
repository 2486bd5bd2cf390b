/**
 * Lookups in a transaction. The attempt's own entries are written only at its commit, so they are computed here and
 * merged with the committed ones.
 */
import { rowKeyAt } from '../../formats/index-entry.ts';
import { spaceIdOf } from '../../formats/space-record.ts';
import type { Router } from '../../connection/routing.ts';
import { asking } from '../../ranges/page-call.ts';
import { Pager } from '../../ranges/pages.ts';
import { RangeFlag } from '../../wire/messages/range-messages.ts';
import { absent, serves, stateIn } from './states.ts';
import { hasOwnForm, rowKeyIn } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey, type EncodedKey } from '../../keys/keys.ts';
import { spaceOf, type LookupDefinition } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { refuseUnknown } from '../../options.ts';
import { AttemptRows } from '../../ranges/attempt-lists.ts';
import { isStillTrusted, knownTrust, notBuilt, requireBuilt, type Trust } from './trust.ts';
import { lookupPageRows, missingEntryOf, rowOfEntry, type Target } from './lookup.ts';
import type { Stored } from '../../ranges/point-read.ts';
import { flagsOf, rowOptionNames, type Row, type RowOptions, type Rows } from '../../ranges/rows.ts';
import { selectionOf, type Selector } from '../../ranges/selector.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { packRows, type RowReader } from '../../wire/messages/packed-rows.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import type { Handle } from '../handle.ts';
import { validateLookup } from './tenant-lookup.ts';
import { entriesOf } from './entries.ts';
import { FirstMatches } from './first-matches.ts';
import { attemptsLeftMin, rowsChangedBy } from './maintenance.ts';
import { rowsOfSpace } from '../spaces/scan.ts';

type Found = [entry: EncodedKey, target: Target];
type Pointer = [entry: EncodedKey, row: EncodedKey | null, version: Version];

export function lookUp(
  db: Handle<unknown>,
  tx: Transaction,
  lookup: LookupDefinition,
  selector: Selector,
  options: RowOptions = {},
): Rows<Row> {
  refuseUnknown(options, rowOptionNames, 'the options of tx.list');
  flagsOf(options);
  const { reverse = false, pageSize = lookupPageRows, limit = pageSize, where } = options;
  const comesBefore = (a: EncodedKey, b: EncodedKey): boolean => (reverse ? a > b : a < b);
  const router = routerOf(db);
  const attempt = tx.attempt();
  // A rerun asks a majority, because a lagging replica may be why the attempt lost.
  const mayBeStale = attempt.number === 1 && attempt.attemptsLeft >= attemptsLeftMin;
  // `onInvalid` and `where` would get a skipped row twice.
  const wantsFirst =
    lookup.isOfOneValue && options.limit === 1 && !reverse && (options.onInvalid ?? where) === undefined;
  const asKey = lookup.isOfWholeValue ? 'whole' : wantsFirst ? 'first' : undefined;
  const space = spaceIdOf(lookup.space.name);
  const decode = (reader: RowReader): Pointer => [
    reader.key,
    rowKeyAt(reader, space, lookup.space.tenant !== undefined),
    reader.version,
  ];
  const firsts = new FirstMatches(lookup, reverse);
  const nextPageSize = (): number => firsts.entriesFor(where === undefined ? Math.max(1, limit) : pageSize, pageSize);
  const entryList = { triesPoint: wantsFirst && mayBeStale, asKey, decode, pageSize: nextPageSize } as const;
  const list = (): Rows<Pointer> => tx.lists.list(selector, { reverse }, entryList);
  // A list brings the row with its entry, but a key that the attempt knows needs no request at all.
  const committed = asKey !== undefined && tx.footprint.knows(lookup.from) ? fromKnownEntry() : list();
  async function* fromKnownEntry(): AsyncGenerator<Pointer> {
    const { index, from } = lookup;
    const { version, value } = await read(from);
    if (value !== null) yield [from, rowKeyIn(index, from, decodeOf(index.stateKey, value)), version];
    if (asKey === 'first') yield* list();
  }
  const changed = new Set(rowsChangedBy(tx).keys());
  const ownEntries = pendingEntries(tx, lookup);
  ownEntries.catch(() => {}); // The first page reports it, if the caller asks for one.
  let own: Found[] | null = null;
  let targets = new Map<EncodedKey, Target>();
  let isDone = false;
  const read = (key: EncodedKey): Promise<Stored> => tx.committedValue(decodeParts(key));
  let trust: Trust | null = null;
  // Creating and aborting the signal is expensive, so this is called only if a request is needed.
  const trustNow = (): Promise<Trust | null> => requireBuilt(router, lookup, tx.moment, { signal: attempt.signal });
  const confirm = async (): Promise<void> => {
    // The commit validates the listed entries, so it notices a drop that starts after this.
    if (!isStillTrusted(router, trust)) trust = await trustNow();
    await validateIndex(db, tx, lookup, trust);
  };

  const page = async (count: number): Promise<Found[]> => {
    if (own === null) {
      trust = knownTrust(router, lookup, tx.moment) ?? (await trustNow());
      own = await ownEntries;
    }
    const entries: Pointer[] = [];
    while (entries.length < count && !isDone) {
      const next = await committed.next();
      if (next.done === true) isDone = true;
      else entries.push(next.value);
    }
    await confirm();
    const last = entries.at(-1)?.[0];
    const isReached = ([entry]: Found): boolean => isDone || (last !== undefined && !comesBefore(last, entry));
    const reached = own.filter(isReached);
    own = own.filter((found) => !isReached(found));
    const fetched = entries
      .filter((found): found is [EncodedKey, EncodedKey, Version] => found[1] !== null && !changed.has(found[1]))
      .filter(([entry, key]) => !firsts.isKnownRepeat(entry, key))
      .map(async ([entry, key, entryVersion]): Promise<Found> => {
        const { version, value } = await read(key);
        const missingEntry = hasOwnForm(lookup.index, entry, key)
          ? undefined
          : await missingEntryOf(lookup, entry, key, read);
        return [entry, { key, entryVersion, version, value, missingEntry }];
      });
    return [...(await Promise.all(fetched)), ...reached].sort(([a], [b]) => (comesBefore(a, b) ? -1 : 1));
  };

  return new AttemptRows(
    {
      isDone: () => isDone,
      page: async (count) => {
        const found = await page(count);
        targets = new Map(found);
        const rows: (EncodedKey | number)[] = [];
        for (const [entry] of found) rows.push(entry, 0, 0);
        return { rows: packRows(rows) };
      },
      row: ({ key }) => {
        const target = targets.get(key) as Target;
        const timed = target.version === 0 ? { writtenAt: tx.lists.presumedVersion, ...target } : target;
        return rowOfEntry(router, lookup, key, timed, options, firsts);
      },
    },
    { ...options, pageSize },
  );
}

/** Has the commit fail if the index may have missed a row by then. */
async function validateIndex(
  db: Handle<unknown>,
  tx: Transaction,
  lookup: LookupDefinition,
  trust: Trust | null,
): Promise<void> {
  const router = routerOf(db);
  if (lookup.family !== undefined) return validateLookup(router, tx, lookup, trust);
  if (lookup.index.isOfTable) return;
  if (trust === null) return validateEmpty(router, tx, lookup);
  // A later version can write rows without touching these entries, so the commit validates the state too.
  if (tx.attempt().number === 1) tx.footprint.offer([encodeKey(lookup.index.stateKey), trust.version, trust.value]);
  const state = await stateIn(tx, lookup.space.name, lookup.index.name);
  if (!serves(state, lookup)) throw notBuilt(lookup, state, tx.moment);
}

/** The entries in the lookup's range that the attempt's changes so far will add. */
async function pendingEntries(tx: Transaction, { space, index, from, to }: LookupDefinition): Promise<Found[]> {
  const rows = [...rowsChangedBy(tx)].filter(([, key]) => spaceOf(key)?.name === space.name);
  if (rows.length === 0) return [];
  const found = rows.map(async ([row, key]) => {
    const value = await tx.pendingValue(key);
    return [...entriesOf(space, row, value, [index], []).keys()]
      .filter((entry) => entry >= from && entry < to)
      .map((entry): Found => [entry, { key: row, version: 0, value }]);
  });
  return (await Promise.all(found)).flat();
}

/** By attempt, which may have only so many ranges. */
const validatedSpaces = new WeakMap<object, Set<string>>();

/** A lookup in an index that is not built is right only while its space is empty. So the commit validates that the space has no rows. */
async function validateEmpty(router: Router, tx: Transaction, lookup: LookupDefinition): Promise<void> {
  const attempt = tx.attempt();
  const { moment } = tx;
  const { space } = lookup;
  const validated = validatedSpaces.get(attempt) ?? new Set<string>();
  if (validated.has(space.name)) return;
  validatedSpaces.set(attempt, validated.add(space.name));
  for (const rows of rowsOfSpace(space)) {
    const { range, gap } = selectionOf(rows, router.view.partitions);
    const ask = asking(router, { signal: attempt.signal });
    const pager = new Pager(router, ask, { range, gap, moment, flags: RangeFlag.keysOnly });
    while (!pager.isDone) if ((await pager.next(1)).count > 0) return attempt.retry(notBuilt(lookup, absent, moment));
    Object.assign(tx.footprint.list(range), { to: range.to, at: pager.moment.at });
  }
}
