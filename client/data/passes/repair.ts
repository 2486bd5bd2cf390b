/**
 * The two passes of `reindex` and `db.migrate`: one gives every row its entries, and one deletes the entries that belong to no row.
 * Rows that the application writes meanwhile get their entries from that write, so each pass is needed once.
 *
 * A pass decides outside transactions what it must write, and leaves out rows that the application has just written. So a busy row
 * causes few conflicts. Each step is correct by itself, so any number of processes can run the passes at once.
 */
import type { Router } from '../../connection/routing.ts';
import { inspect } from '../../inspect.ts';
import { otherFormOf, rowKeyIn, type IndexEntry } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey, type EncodedKey, type KeyPart } from '../../keys/keys.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { pause } from '../../connection/retry.ts';
import type { OperationOptions } from '../../options.ts';
import type { Moment } from '../../ranges/instant.ts';
import { asking } from '../../ranges/page-call.ts';
import type { Stored } from '../../ranges/point-read.ts';
import { readEach, readMany } from '../../ranges/read-many.ts';
import type { ScannedPage, StoredRow } from '../spaces/scan.ts';
import { inHalves, inParallel, inSlices } from '../../ranges/steps.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import { limits } from '../../wire/limits.ts';
import { dueMsOf, withFixedExpiry } from '../../wire/values/expiry.ts';
import type { Handle } from '../handle.ts';
import { entryValue, storedEntriesOf, type Entries } from '../indexes/entries.ts';
import { Claims, requireFree } from '../indexes/unique.ts';

export interface RowPlan {
  readonly row: StoredRow;
  readonly entries: Entries;
  /** The values that an index of a table leaves out. */
  readonly oversized?: readonly DtpError[] | undefined;
}

export interface PassCounts {
  rows: number;
  rewritten: number;
  added: number;
  removed: number;
}

export interface Job {
  readonly db: Handle;
  readonly space: SpaceDefinition;
  readonly calls: OperationOptions;
  /** False for a dry run. */
  readonly writes: boolean;
  /** The application's writes to the rows of a step wait for it, or make it run again. */
  readonly stepRowsMax: number;
  readonly stepsAtOnce: number;
  readonly plan: (row: StoredRow) => RowPlan;
  readonly transaction: <R>(step: (tx: Transaction) => Promise<R>) => Promise<R>;
  readonly counts: PassCounts;
  readonly afterStep: () => void;
}

/** Leaves room for the rows that hold unique values. */
const stepKeysMax = limits.transactionKeysMax / 2;
const stepBytesMax = limits.transactionBytesMax / 4;
/** Two reads of a row this far apart get different values from a default that is the current time. */
const rereadAfterMs = 2;

export function entriesPlan(space: SpaceDefinition, row: StoredRow): RowPlan {
  const oversized: DtpError[] = [];
  return { row, entries: storedEntriesOf(space, row.key, row.value, space.indexes, oversized), oversized };
}

/** The first pass, for one page of rows. */
export async function repairRows(job: Job, { rows, moment }: ScannedPage): Promise<void> {
  await inParallel(stepsOf(job, rows), job.stepsAtOnce, async (plans) => {
    const due = await unfulfilled(job, plans, moment);
    if (job.space.validator !== undefined && due.length > 0) await pause(routerOf(job.db).environment, rereadAfterMs);
    await inHalves(due, async (some) => {
      const added = await job.transaction((tx) => repairStep(job, tx, some));
      job.counts.added += added;
    });
    job.counts.rows += plans.length;
    job.afterStep();
  });
}

/** Plans the rows, as many at a time as fit into a transaction. */
export function* stepsOf<Plan extends RowPlan>(
  job: Job & { readonly plan: (row: StoredRow) => Plan },
  rows: readonly StoredRow[],
): Generator<Plan[], void> {
  let step = { plans: [] as Plan[], keys: 0, bytes: 0 };
  for (const row of rows) {
    const plan = job.plan(row) as Plan;
    warnOfPlan(routerOf(job.db), plan);
    step.plans.push(plan);
    step.keys += 1 + plan.entries.size;
    step.bytes += row.value.length;
    if (step.plans.length < job.stepRowsMax && step.keys < stepKeysMax && step.bytes < stepBytesMax) continue;
    yield step.plans;
    step = { plans: [], keys: 0, bytes: 0 };
  }
  if (step.plans.length > 0) yield step.plans;
}

function warnOfPlan(router: Router, { oversized = [] }: RowPlan): void {
  for (const { message } of oversized)
    router.environment.warn?.(`An item is left out of an index. ${message}`, 'DTP_ROW_NOT_INDEXED');
}

/** The plans that needed a write at that moment. */
async function unfulfilled(job: Job, plans: readonly RowPlan[], moment: Moment): Promise<RowPlan[]> {
  const router = routerOf(job.db);
  const keys = plans.flatMap((plan) => [...plan.entries.keys()]);
  const found = await readMany(router, asking(router, job.calls), keys, moment).catch((error: unknown) => {
    // The step's transaction compares them too.
    if (error instanceof DtpError && error.code === 'history-gone') return new Map<EncodedKey, Stored>();
    throw error;
  });
  return plans.filter(({ row, entries }) => {
    const expected = entryValue(row.key, row.value);
    return [...entries.keys()].some((entry) => !isInPlace(found.get(entry), expected));
  });
}

function isInPlace(entry: Stored | undefined, expected: Uint8Array): boolean {
  if (entry === undefined || entry.value === null) return false;
  return Buffer.compare(withFixedExpiry(entry.value, entry.version), expected) === 0;
}

async function repairStep(job: Job, tx: Transaction, planned: readonly RowPlan[]): Promise<number> {
  const current = planned.map(async (before) => {
    const row = await rowIn(tx, before.row.key);
    if (row === undefined) return [];
    const plan = job.plan(row);
    if (row.version === before.row.version) requireSameEntries(before, plan);
    return plan;
  });
  return writeEntries(tx, job, (await Promise.all(current)).flat());
}

export async function rowIn(tx: Transaction, key: EncodedKey): Promise<StoredRow | undefined> {
  const { version, value } = await tx.committedValue(decodeParts(key));
  return value === null ? undefined : { key, version, value: withFixedExpiry(value, version) };
}

/** An index cannot hold a value that changes with each read. */
function requireSameEntries(first: RowPlan, second: RowPlan): void {
  const onlyIn = (a: RowPlan, b: RowPlan): IndexEntry | undefined =>
    [...a.entries].find(([encoded]) => !b.entries.has(encoded))?.[1];
  const index = (onlyIn(first, second) ?? onlyIn(second, first))?.index;
  if (index === undefined) return;
  const key = decodeParts(first.row.key);
  const reason = `two reads give the ${index.label} different values, as with a generated default`;
  const advice = 'Rewrite the rows first, so that the value is stored; db.migrate does that.';
  const details = { space: index.space, index: index.name, key, source: 'stored', path: [], advice };
  throw new DtpError('value-invalid', `Key ${inspect(key)}: ${reason}. ${advice}`, {
    ...details,
    issues: [{ message: reason }],
  });
}

/** Resolves to the number of entries that it writes. */
async function writeEntries(
  tx: Transaction,
  { space, writes }: Pick<Job, 'space' | 'writes'>,
  plans: readonly RowPlan[],
): Promise<number> {
  const claims = new Claims();
  for (const { row, entries } of plans)
    for (const each of entries) if (each[1].isUnique === true) claims.add(row.key, each);
  let added = 0;
  const write = async (row: StoredRow, [encoded, entry]: [EncodedKey, IndexEntry]): Promise<void> => {
    const expected = entryValue(row.key, row.value);
    if (isInPlace(await tx.committedValue(entry.key), expected)) return;
    if (entry.isUnique === true) await requireFree(tx, space, row.key, [encoded, entry]);
    if (writes) tx.writeValue(entry.key, expected);
    added++;
  };
  await Promise.all(plans.flatMap(({ row, entries }) => [...entries].map((entry) => write(row, entry))));
  return added;
}

/** Gives these rows the entries that they lack, and resolves to the number of those. */
export async function addEntries(
  db: Handle<unknown>,
  tx: Transaction,
  space: SpaceDefinition,
  keys: readonly (readonly KeyPart[])[],
): Promise<number> {
  const rows = await Promise.all(
    keys.map(async (key) => {
      const value = await tx.pendingValue(key);
      return value === null ? [] : [entriesPlan(space, { key: encodeKey(key), version: 0, value })];
    }),
  );
  for (const plan of rows.flat()) warnOfPlan(routerOf(db), plan);
  return writeEntries(tx, { space, writes: true }, rows.flat());
}

/** An entry that its row does not produce. */
export interface StaleEntry {
  readonly entry: Pick<StoredRow, 'key' | 'version'>;
  /** The entry's row, if that has the same entry with the opposite `unique`. */
  readonly inOtherForm?: EncodedKey | undefined;
  /** The row has not changed since the entry was written, so the entry is from another definition. */
  readonly isOfOtherDefinition?: boolean;
  /** The row exists with the entry's expiry, so the entry is not left over from a row that has expired. */
  readonly hasRow?: boolean;
}

/** `entriesOf` gives undefined for a row whose entries are not known. */
export async function staleAmong(
  { db, space, calls }: Pick<Job, 'db' | 'space' | 'calls'>,
  { rows: entries, moment }: ScannedPage,
  entriesOf: (row: StoredRow) => Entries | undefined,
): Promise<StaleEntry[]> {
  const router = routerOf(db);
  const stale: StaleEntry[] = [];
  const byRow = new Map<EncodedKey, StoredRow[]>();
  for (const entry of entries) {
    const row = rowKeyIn(
      { space: space.name, tenant: space.tenant },
      entry.key,
      decodeOf(decodeParts(entry.key), entry.value),
    );
    if (row === null) stale.push({ entry });
    else if (byRow.get(row)?.push(entry) === undefined) byRow.set(row, [entry]);
  }
  await readEach({ router, ask: asking(router, calls), moment }, [...byRow.keys()], (key, { version, value }) => {
    const produced = entriesOf({ key, version, value: value as Uint8Array });
    for (const entry of byRow.get(key) ?? []) {
      if (produced?.has(entry.key) !== false) continue;
      const inOtherForm = produced.has(otherFormOf(entry.key, key) ?? entry.key) ? key : undefined;
      const hasRow = dueMsOf(entry.value, entry.version) === dueMsOf(value, version);
      stale.push({
        entry,
        inOtherForm,
        hasRow,
        isOfOtherDefinition: inOtherForm === undefined && version <= entry.version,
      });
    }
    byRow.delete(key);
  });
  for (const ofAbsentRow of byRow.values()) for (const entry of ofAbsentRow) stale.push({ entry });
  return stale;
}

/** The second pass, for the stale entries of one page. */
export async function removeStale(job: Job, stale: readonly StaleEntry[]): Promise<void> {
  await inParallel(inSlices(stale, job.stepRowsMax), job.stepsAtOnce, async (step) => {
    await inHalves(step, async (some) => {
      const removed = job.writes ? await job.transaction((tx) => removeStep(job, tx, some)) : some.length;
      job.counts.removed += removed;
    });
    job.afterStep();
  });
  if (stale.length === 0) job.afterStep();
}

/** A write that gives a row a value also writes its entry, so an entry that is unchanged is still stale. */
async function removeStep({ db, space }: Job, tx: Transaction, stale: readonly StaleEntry[]): Promise<number> {
  const inOtherForm = new Set<EncodedKey>();
  let removed = 0;
  const removals = stale.map(async (found) => {
    const key = decodeParts(found.entry.key);
    // Conflicts are rare, so the first attempt saves the read.
    if (tx.attempt().number === 1) tx.deleteVersion(key, found.entry.version);
    else if ((await tx.committedValue(key)).version === found.entry.version) tx.delete(key);
    else return;
    removed++;
    if (found.inOtherForm !== undefined) inOtherForm.add(found.inOtherForm);
  });
  await Promise.all(removals);
  // A program with the opposite `unique` may have written these rows since the first pass.
  const rows = [...inOtherForm].map((row) => decodeParts(row));
  await addEntries(db, tx, space, rows);
  return removed;
}

/** Deletes the entries of a dropped index, for one page of them. */
export async function dropEntries(job: Job, entries: readonly StoredRow[]): Promise<void> {
  await inParallel(inSlices(entries, job.stepRowsMax), job.stepsAtOnce, async (step) => {
    await inHalves(step, async (some) => {
      if (job.writes) await job.transaction(async (tx) => some.forEach(({ key }) => tx.delete(decodeParts(key))));
      job.counts.removed += some.length;
    });
    job.afterStep();
  });
}
