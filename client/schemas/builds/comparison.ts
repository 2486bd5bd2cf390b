/** Looks for a row whose stored entries are not those that a definition gives it. */
import type { Router } from '../../connection/routing.ts';
import { tenantMark } from '../../formats/tenant-keys.ts';
import type { DefinedIndex } from '../../keys/index-states.ts';
import { rowKeyIn, type Index, type TenantFamily } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import { inSpace, type SpaceDefinition } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import type { OperationOptions } from '../../options.ts';
import { firstMissedOf } from '../../ranges/index-coverage.ts';
import { asking } from '../../ranges/page-call.ts';
import { readMany } from '../../ranges/read-many.ts';
import { entriesOfIndexes, rowsOfSpace, scan, type Scanned, type ScannedPage } from '../../ranges/scan.ts';
import { hasExpiry } from '../../wire/values/expiry.ts';

export interface Difference {
  readonly index: Index;
  readonly row: EncodedKey;
  /** Compares only its page again, so that a failing call stays cheap. */
  readonly persists: () => Promise<boolean>;
}

export interface Extent {
  readonly family?: TenantFamily | undefined;
  /** It stops after the page with this many rows. */
  readonly rowsMax?: number;
  /** Also looks for entries that the definition would not write, and that other builds would miss after its writes. */
  readonly withEntries: boolean;
  readonly calls?: OperationOptions;
}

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
  { family, rowsMax = Infinity, withEntries, calls = {} }: Extent,
): Promise<Difference | undefined> {
  const search = async (keys: Scanned[], some: readonly Index[], find: Finder, limit: number, start?: EncodedKey) => {
    let [after, count] = [start, 0];
    for await (const page of scan(router, keys, calls, { after })) {
      for (const index of some) {
        const row = await find(router, { space, index, family }, page, calls);
        if (row === undefined) continue;
        const persists = async (): Promise<boolean> => (await search(keys, [index], find, 1, after)) !== undefined;
        return { index, row, persists };
      }
      if ((count += page.rows.length) >= limit) break;
      after = page.rows.at(-1)?.key;
    }
    return undefined;
  };
  let difference = await search(rowsOfSpace(space, family), indexes, firstMissedOf, rowsMax);
  for (const index of withEntries ? indexes : []) {
    const local = family && [[family, tenantMark, space.tenant?.space as string, index.name]];
    difference ??= await search(local ?? entriesOfIndexes(space, [index.name]), [index], firstSurplusOf, rowsMax);
  }
  return difference;
}
