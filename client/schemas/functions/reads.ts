/**
 * Keeps a definition with another function than the recorded one from converting rows, and from misreading converted ones. A function is
 * recorded before its first row is stored, so a handle needs the record only until it has found its functions there.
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
import { outdated } from '../compatibility.ts';
import { knownRecord, lastStored, readCopy, readLocalCopy } from '../records.ts';
import {
  howToConfirm,
  isAlike,
  isOther,
  mayWrite,
  nameOf,
  openFunctions,
  otherFunctionError,
  type Finding,
} from './recorded.ts';
import { rowVersionOf } from '../../keys/row-version.ts';

export type ReadCalls = OperationOptions & { readonly staleMs?: number | undefined };

/** While the record lacks a function. */
const askEveryMs = 1_000;

interface Memory {
  readonly nextRequests: Map<string, number>;
  readonly localCopies: Map<string, SpaceRecord>;
  /** The version and space of each function that has converted a row before the handle found any in the record. */
  readonly usedEarly: Set<string>;
}

const memories = new WeakMap<Router, Memory>();

function memoryOf(router: Router): Memory {
  if (!memories.has(router))
    memories.set(router, { nextRequests: new Map(), localCopies: new Map(), usedEarly: new Set() });
  return memories.get(router) as Memory;
}

/** False if the handle may decode any row of the space at once. `isInstant`: the read is synchronous, so it spans no migration. */
export function needsCheck(router: Router, space: SpaceDefinition | undefined, isInstant = false): boolean {
  if (space?.versioning === undefined || space.versioning.conversions.length === 0) return false;
  const open = openFunctions(space, knownRecord(router, space.name) ?? noSpaceRecord);
  return isInstant ? !open.every(mayWrite) : open.length > 0;
}

/** For rows that have been through the functions up to `last`. @throws (rejects with) DtpError `space-outdated`. */
export async function checkFunctions(
  router: Router,
  space: SpaceDefinition,
  last: number,
  calls: ReadCalls = {},
): Promise<void> {
  const openIn = (record: SpaceRecord = noSpaceRecord): Finding[] =>
    openFunctions(space, record).filter((each) => each.version <= last && !isAlike(each));
  if (openIn(knownRecord(router, space.name)).length === 0) return;
  if ((calls.staleMs ?? 0) > 0) {
    // A local read must work without a majority, and any copy that has the functions will do.
    const { localCopies } = memoryOf(router);
    if ([lastStored(router, space.name)?.record, localCopies.get(space.name)].some((each) => openIn(each).length === 0))
      return;
    localCopies.set(space.name, await readLocalCopy(router, space.name, calls));
    if (openIn(localCopies.get(space.name)).length === 0) return;
  }
  await refuseAny(router, space, `to ${last}`, openIn, calls);
}

/** Other code may write once the migration has finished, and could then store whatever it has converted before. */
async function checkConversion(
  router: Router,
  space: SpaceDefinition,
  from: number,
  calls: ReadCalls = {},
): Promise<void> {
  const openIn = (record: SpaceRecord = noSpaceRecord): Finding[] =>
    openFunctions(space, record).filter(({ version }) => version > from);
  const open = openIn(knownRecord(router, space.name));
  if (open.length === 0) return;
  try {
    const isLocal = (calls.staleMs ?? 0) > 0 && !open.some(isOther);
    if (!isLocal || (await openLocally(router, space, openIn, calls)).some(isOther))
      await refuseAny(router, space, `from ${from}`, openIn, calls);
  } catch (error) {
    // Below feature level 6, no space has a record.
    if (!(error instanceof DtpError) || error.code !== 'not-supported') throw error;
  }
  for (const { version } of open) memoryOf(router).usedEarly.add(`${version} ${space.name}`);
}

/** Call it before a write: the application may still hold rows that other code than the recorded function has converted. */
export async function refuseEarlyConversions(router: Router, space: SpaceDefinition): Promise<void> {
  const earlyIn = (record: SpaceRecord = noSpaceRecord): Finding | undefined =>
    openFunctions(space, record).find(
      (each) => isOther(each) && memoryOf(router).usedEarly.has(`${each.version} ${space.name}`),
    );
  const early = earlyIn(lastStored(router, space.name)?.record) && earlyIn((await readCopy(router, space.name)).record);
  if (early === undefined) return;
  const [migration, name] = [early.version, nameOf(early)];
  throw outdated(
    space,
    `its function for version ${migration} has converted rows for this process, and may differ from the one that has migrated them`,
    `Restart the process. If both functions give the same values, you can instead ${howToConfirm([early])}`,
    { migration, function: name },
  );
}

/** What the nearest node's copy of the record leaves open. */
async function openLocally(
  router: Router,
  { name }: SpaceDefinition,
  openIn: (record?: SpaceRecord) => Finding[],
  calls: ReadCalls,
): Promise<Finding[]> {
  const [{ localCopies, nextRequests }, question] = [memoryOf(router), `local ${name}`];
  if (openIn(localCopies.get(name)).length > 0 && router.nowMs() >= (nextRequests.get(question) ?? 0)) {
    localCopies.set(name, await readLocalCopy(router, name, calls));
    nextRequests.set(question, router.nowMs() + askEveryMs);
  }
  return openIn(localCopies.get(name));
}

async function refuseAny(
  router: Router,
  space: SpaceDefinition,
  question: string,
  openIn: (record?: SpaceRecord) => Finding[],
  calls: ReadCalls,
): Promise<void> {
  const [{ nextRequests }, name] = [memoryOf(router), `${question} ${space.name}`];
  const known = openIn(knownRecord(router, space.name));
  if (known.length === 0 || (!known.some(isOther) && router.nowMs() < (nextRequests.get(name) ?? 0))) return;
  const open = openIn((await readCopy(router, space.name, calls)).record);
  const refused = open.filter(isOther);
  if (refused.length > 0) throw otherFunctionError(space, refused);
  if (open.length > 0) nextRequests.set(name, router.nowMs() + askEveryMs);
}

type Values = readonly (readonly [SpaceDefinition | undefined, unknown])[];

/** Call it between reading values and decoding them. */
export async function checkValues(router: Router, rows: Values, calls?: ReadCalls): Promise<void> {
  const lastFunctions = new Map<SpaceDefinition, Set<number>>();
  for (const [space, value] of rows)
    if (space !== undefined && value && needsCheck(router, space))
      lastFunctions.set(
        space,
        (lastFunctions.get(space) ?? new Set<number>()).add(schemaVersionOf(value as Value).oldestReader),
      );
  for (const [space, versions] of lastFunctions) {
    await checkFunctions(router, space, Math.max(...versions), calls);
    await checkConversion(router, space, Math.min(...versions), calls);
  }
}

/** For a row that was read with a plain key, and that the caller converts itself. */
export async function checkRow(router: Router, space: SpaceDefinition, row: object): Promise<void> {
  const { oldestReader } = rowVersionOf(row);
  await checkFunctions(router, space, oldestReader);
  await checkConversion(router, space, oldestReader);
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
