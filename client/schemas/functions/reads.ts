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
import { knownRecord, lastStored, readCopy, readLocalCopy } from '../records.ts';
import { isOther, mayWrite, openFunctions, otherFunctionError, type Finding } from './recorded.ts';
import { rowVersionOf } from '../../keys/row-version.ts';

export type ReadCalls = OperationOptions & { readonly staleMs?: number | undefined };

/** While the record lacks a function. */
const askEveryMs = 1_000;

interface Memory {
  readonly nextRequests: Map<string, number>;
  readonly localCopies: Map<string, SpaceRecord>;
}

const memories = new WeakMap<Router, Memory>();

function memoryOf(router: Router): Memory {
  if (!memories.has(router)) memories.set(router, { nextRequests: new Map(), localCopies: new Map() });
  return memories.get(router) as Memory;
}

const mayMisread = ({ likeness }: Finding): boolean => likeness !== 'alike';

/** False if the handle may decode any current row of the space at once, or with `isPast` any row that it has ever had. */
export function needsCheck(router: Router, space: SpaceDefinition | undefined, isPast = false): boolean {
  if (space?.versioning === undefined || space.versioning.conversions.length === 0) return false;
  const open = openFunctions(space, knownRecord(router, space.name) ?? noSpaceRecord);
  return isPast ? open.length > 0 : open.some(mayMisread);
}

/** For rows that have been through the functions up to `last`. @throws (rejects with) DtpError `space-outdated`. */
export async function checkFunctions(
  router: Router,
  space: SpaceDefinition,
  last: number,
  calls: ReadCalls = {},
): Promise<void> {
  const openIn = (record: SpaceRecord = noSpaceRecord): Finding[] =>
    openFunctions(space, record).filter((each) => each.version <= last && mayMisread(each));
  if (openIn(knownRecord(router, space.name)).length === 0) return;
  if ((calls.staleMs ?? 0) > 0) {
    // A local read must work without a majority, and any copy that has the functions will do.
    const { localCopies } = memoryOf(router);
    if ([lastStored(router, space.name)?.record, localCopies.get(space.name)].some((each) => openIn(each).length === 0))
      return;
    localCopies.set(space.name, await readLocalCopy(router, space.name, calls));
    if (openIn(localCopies.get(space.name)).length === 0) return;
  }
  await refuseAny(router, space, `to ${last}`, openIn, isOther, calls);
}

/** Other code may write once no row needs its function. So it must not convert an older row from the history either. */
async function checkConversion(
  router: Router,
  space: SpaceDefinition,
  from: number,
  calls: ReadCalls = {},
): Promise<void> {
  if ((calls.staleMs ?? 0) > 0) return;
  const openIn = (record: SpaceRecord = noSpaceRecord): Finding[] =>
    openFunctions(space, record).filter(({ version }) => version > from);
  try {
    await refuseAny(router, space, `from ${from}`, openIn, mayWrite, calls);
  } catch (error) {
    // Below feature level 6, no space has a record.
    if (!(error instanceof DtpError) || error.code !== 'not-supported') throw error;
  }
}

async function refuseAny(
  router: Router,
  space: SpaceDefinition,
  question: string,
  openIn: (record?: SpaceRecord) => Finding[],
  isRefused: (finding: Finding) => boolean,
  calls: ReadCalls,
): Promise<void> {
  const [{ nextRequests }, name] = [memoryOf(router), `${question} ${space.name}`];
  const known = openIn(knownRecord(router, space.name));
  if (known.length === 0 || (!known.some(isRefused) && router.nowMs() < (nextRequests.get(name) ?? 0))) return;
  const open = openIn((await readCopy(router, space.name, calls)).record);
  const refused = open.find(isRefused);
  if (refused !== undefined) throw otherFunctionError(space, refused);
  if (open.length > 0) nextRequests.set(name, router.nowMs() + askEveryMs);
}

type Values = readonly (readonly [SpaceDefinition | undefined, unknown])[];

/** Call it between reading values and decoding them. `isPast`: they may be from before a migration that has finished. */
export async function checkValues(router: Router, rows: Values, calls?: ReadCalls, isPast = false): Promise<void> {
  const lastFunctions = new Map<SpaceDefinition, Set<number>>();
  for (const [space, value] of rows)
    if (space !== undefined && value && needsCheck(router, space, isPast))
      lastFunctions.set(
        space,
        (lastFunctions.get(space) ?? new Set<number>()).add(schemaVersionOf(value as Value).oldestReader),
      );
  for (const [space, versions] of lastFunctions) {
    await checkFunctions(router, space, Math.max(...versions), calls);
    if (isPast) await checkConversion(router, space, Math.min(...versions), calls);
  }
}

/** For a row that was read with a plain key, and that the caller converts itself. */
export const checkRow = (router: Router, space: SpaceDefinition, row: object): Promise<void> =>
  checkFunctions(router, space, rowVersionOf(row).oldestReader);

/** Passes a page on when its rows may be decoded. */
export function checkedPage<Page extends { readonly rows: PackedRows }>(
  router: Router,
  { space, tenant }: { readonly space?: SpaceDefinition | undefined; readonly tenant?: SelectedTenant | undefined },
  reading: Promise<Page>,
  calls?: ReadCalls,
): Promise<Page> {
  if (![space, ...(tenant?.spaces.values() ?? [])].some((each) => needsCheck(router, each, true))) return reading;
  return reading.then(async (page) => {
    const cells = unpackRows(page.rows);
    const spaceAt = (i: number): SpaceDefinition | undefined =>
      space ?? tenant?.spaces.get(decodeParts(cells[i] as string)[1]);
    await checkValues(
      router,
      Array.from({ length: cells.length / 3 }, (_, i) => [spaceAt(3 * i), cells[3 * i + 2]] as const),
      calls,
      true,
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
