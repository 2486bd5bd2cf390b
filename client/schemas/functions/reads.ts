/**
 * Keeps a definition from reading rows that another function of the same number has converted. A function is recorded before its first
 * row is stored, so a handle needs the record only once, after it has met such a row.
 */
import type { Router } from '../../connection/routing.ts';
import { noSpaceRecord, type SpaceRecord } from '../../formats/space-record.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import type { Key } from '../../keys/keys.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import type { SelectedTenant } from '../../keys/tenant-selector.ts';
import type { OperationOptions } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { unpackRows } from '../../wire/messages/packed-rows.ts';
import type { PackedRows } from '../../wire/messages/range-messages.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import { schemaVersionOf } from '../../wire/values/schema-version.ts';
import { knownRecord, lastStored, readCopy } from '../records.ts';
import { isRefused, openFunctions, otherFunctionError } from './recorded.ts';

export type ReadCalls = OperationOptions & { readonly staleMs?: number | undefined };

/** A local read must also work without a majority, so it waits no longer than this for the record. */
const localWaitMs = 250;
/** If the record lacks the function, as after an import without a definition, or if a local read could not get it. */
const askEveryMs = 1_000;
const nextRequests = new WeakMap<Router, Map<string, number>>();

/** False if the handle may decode any row of the space at once. */
export function needsCheck(router: Router, space: SpaceDefinition | undefined): boolean {
  if (space?.versioning === undefined || space.versioning.conversions.length === 0) return false;
  return openFunctions(space, knownRecord(router, space.name) ?? noSpaceRecord).length > 0;
}

/** For rows that have been through the functions up to `last`. @throws (rejects with) DtpError `space-outdated`. */
export async function checkFunctions(
  router: Router,
  space: SpaceDefinition,
  last: number,
  calls: ReadCalls = {},
): Promise<void> {
  const isLocal = (calls.staleMs ?? 0) > 0;
  const openIn = (record: SpaceRecord = noSpaceRecord): ReturnType<typeof openFunctions> =>
    openFunctions(space, record).filter(({ version }) => version <= last);
  let open = openIn(isLocal ? lastStored(router, space.name)?.record : knownRecord(router, space.name));
  if (open.length === 0) return;
  const [next, name] = [nextRequests.get(router) ?? new Map<string, number>(), `${last} ${isLocal} ${space.name}`];
  nextRequests.set(router, next);
  if (!open.some(isRefused) && router.nowMs() < (next.get(name) ?? 0)) return;
  try {
    open = openIn((await readCopy(router, space.name, isLocal ? { ...calls, timeoutMs: localWaitMs } : calls)).record);
  } catch (error) {
    if (!isLocal || !(error instanceof DtpError) || error.code === 'cancelled') throw error;
  }
  const refused = open.find(isRefused);
  if (refused !== undefined) throw otherFunctionError(space, refused);
  if (open.length > 0) next.set(name, router.nowMs() + askEveryMs);
}

/** Call it between reading values and decoding them. */
export async function checkValues(
  router: Router,
  rows: Iterable<readonly [SpaceDefinition | undefined, unknown]>,
  calls?: ReadCalls,
): Promise<void> {
  const lastFunctions = new Map<SpaceDefinition, number>();
  for (const [space, value] of rows)
    if (space !== undefined && needsCheck(router, space))
      lastFunctions.set(space, Math.max(lastFunctions.get(space) ?? 1, schemaVersionOf(value as Value).oldestReader));
  for (const [space, last] of lastFunctions) await checkFunctions(router, space, last, calls);
}

/** Passes a page on when its rows may be decoded. */
export function checkedPage<Page extends { readonly rows: PackedRows }>(
  router: Router,
  { space, tenant }: { readonly space?: SpaceDefinition | undefined; readonly tenant?: SelectedTenant | undefined },
  reading: Promise<Page>,
  calls?: ReadCalls,
): Promise<Page> {
  if (![space, ...(tenant?.spaces.values() ?? [])].some((each) => needsCheck(router, each))) return reading;
  return reading.then(async (page) => {
    const cells = unpackRows(page.rows);
    const spaceAt = (i: number): SpaceDefinition | undefined =>
      space ?? tenant?.spaces.get(decodeParts(cells[i] as string)[1]);
    await checkValues(
      router,
      Array.from({ length: cells.length / 3 }, (_, i) => [spaceAt(3 * i), cells[3 * i + 2]] as const),
      calls,
    );
    return page;
  });
}

export const asStored = (version: number, value: Value): readonly [number, Value] => [version, value];

/** For a read of a transaction, whose failure nobody may be waiting for. */
export function checkedRead<R>(
  router: Router,
  key: Key,
  reading: Promise<readonly [number, Value]>,
  view: (version: number, value: Value) => R,
  hear: () => void,
): Promise<R> {
  const viewed = reading.then(async ([version, value]) => {
    // The transaction's own change has version 0.
    if (version > 0) await checkValues(router, [[spaceOf(key), value]]);
    return view(version, value);
  });
  viewed.catch(hear);
  return viewed;
}
