/** Looks for a row whose stored entries are not those that a definition gives it. */
import type { Router } from '../../connection/routing.ts';
import type { SpaceRecord } from '../../formats/space-record.ts';
import { tenantMark } from '../../formats/tenant-keys.ts';
import { mayServe, type DefinedIndex } from '../../keys/index-states.ts';
import { rowKeyIn, type Index, type TenantFamily } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey, type EncodedKey } from '../../keys/keys.ts';
import { inSpace, type SpaceDefinition } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import type { OperationOptions } from '../../options.ts';
import { firstMissedOf } from '../../ranges/index-coverage.ts';
import { present } from '../../ranges/instant.ts';
import { asking } from '../../ranges/page-call.ts';
import { Pager } from '../../ranges/pages.ts';
import { readAt } from '../../ranges/point-read.ts';
import { readMany } from '../../ranges/read-many.ts';
import { entriesOfIndexes, rowsOfSpace, scan, type Scanned, type ScannedPage } from '../../ranges/scan.ts';
import { wallMsOf } from '../../wire/instants.ts';
import { keyBehind, keyRange } from '../../wire/placement/key-range.ts';
import { hasExpiry } from '../../wire/values/expiry.ts';

export interface Difference {
  readonly index: Index;
  readonly row: EncodedKey;
  /** Compares only its page again, so that a failing call stays cheap. */
  readonly persists: () => Promise<boolean>;
}

export interface Extent {
  readonly family?: TenantFamily | undefined;
  /** Gets the number of rows and entries so far. The comparison ends if it gives false. */
  readonly afterPage?: (count: number) => boolean | Promise<boolean>;
  /** Also looks for entries that the definition would not write, and that other builds would miss after its writes. */
  readonly withEntries: boolean;
  readonly calls?: OperationOptions;
}

type Outcome = Difference | 'equal' | 'unfinished';
type Finder = typeof firstMissedOf;

async function firstSurplusOf(
  router: Router,
  { space, index }: DefinedIndex,
  { rows: entries, moment }: ScannedPage,
  calls: OperationOptions,
): Promise<EncodedKey | undefined> {
  const pointers = entries.flatMap(({ key, value }) => {
    // An entry can outlast its expired row, whose key may be in use again.
    const row = hasExpiry(value) ? null : rowKeyIn(index, key, decodeOf(index.stateKey, value));
    return row === null ? [] : { entry: key, row };
  });
  const rows = await readMany(router, asking(router, calls), [...new Set(pointers.map(({ row }) => row))], moment);
  return pointers.find(({ entry, row }) => {
    const value = rows.get(row)?.value ?? null;
    try {
      return value !== null && !index.entriesOf(row, decodeOf(inSpace(space, decodeParts(row)), value)).has(entry);
    } catch {
      // The entries of a row that the definition cannot read are not known.
      return false;
    }
  })?.row;
}

export async function firstDifference(
  router: Router,
  space: SpaceDefinition,
  indexes: readonly Index[],
  { family, afterPage = () => true, withEntries, calls = {} }: Extent,
): Promise<Outcome> {
  let count = 0;
  const search = async (
    keys: Scanned[],
    some: readonly Index[],
    find: Finder,
    goesOn = afterPage,
    start?: EncodedKey,
  ): Promise<Outcome> => {
    let after = start;
    for await (const page of scan(router, keys, calls, { after })) {
      for (const index of some) {
        const row = await find(router, { space, index, family }, page, calls);
        if (row === undefined) continue;
        const persists = async (): Promise<boolean> =>
          typeof (await search(keys, [index], find, () => false, after)) === 'object';
        return { index, row, persists };
      }
      if (!(await goesOn((count += page.rows.length)))) return 'unfinished';
      after = page.rows.at(-1)?.key;
    }
    return 'equal';
  };
  let outcome = indexes.length === 0 ? 'equal' : await search(rowsOfSpace(space, family), indexes, firstMissedOf);
  for (const index of withEntries ? indexes : []) {
    const local = family && [[family, tenantMark, space.tenant?.space as string, index.name]];
    if (outcome === 'equal')
      outcome = await search(local ?? entriesOfIndexes(space, [index.name]), [index], firstSurplusOf);
  }
  return outcome;
}

/** Leaves out the indexes that a migration is rebuilding, or has changed for a later version. Their lookups reject anyway. */
export async function openIndexes(
  router: Router,
  space: SpaceDefinition,
  indexes: readonly Index[],
  record: SpaceRecord,
): Promise<Index[]> {
  const stateOf = async ({ name, stateKey }: Index): Promise<unknown> =>
    space.tenant === undefined
      ? decodeOf(stateKey, (await readAt(router, encodeKey(stateKey), present, {})).value)
      : record.states?.find((each) => each.name === name)?.state;
  const states = await Promise.all(indexes.map(stateOf));
  return indexes.filter((index, i) => mayServe(states[i], { space, index }));
}

/** The clocks of two clients may differ by any amount. */
export async function clusterTimeMs(router: Router, { stateKey }: Index): Promise<number> {
  const key = encodeKey(stateKey);
  const range = keyRange(key, keyBehind(key), router.view.partitions);
  return wallMsOf((await new Pager(router, asking(router, {}), { range, moment: present, flags: 0 }).next(1)).at);
}
