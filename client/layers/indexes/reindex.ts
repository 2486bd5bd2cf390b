/**
 * Builds, verifies and repairs the indexes of a space in small transactions. Rows that the application writes meanwhile
 * get their entries from that write, so one pass over the rows and one over the entries suffice.
 */
import { featureFamily } from '../../keys/feature-keys.ts';
import { otherFormOf, rowKeyIn, stateKeyOf } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey, type EncodedKey, type KeyPart } from '../../keys/keys.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { flagOf, invalid, refuseUnknown, type OperationOptions } from '../../options.ts';
import { reportingProgress } from '../../partial-work.ts';
import { forgetUse, noteUse, warnOfFunction } from '../../ranges/index-warnings.ts';
import type { Selector } from '../../ranges/selector.ts';
import { inHalves } from '../../ranges/steps.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import { entryValue, storedEntriesOf } from './entries.ts';
import { Claims, requireFree } from './unique.ts';

export interface Reindexed {
  /** The rows that were checked. */
  readonly rows: number;
  /** Entries that were missing or wrong. */
  readonly added: number;
  /** Entries that belonged to no row. */
  readonly removed: number;
}

/** `timeoutMs` applies to each step. */
export interface ReindexOptions extends OperationOptions {
  /** Only counts what would be added and removed. */
  dryRun?: boolean | undefined;
  /** Names of indexes that the space no longer has. Their entries are deleted. */
  drop?: readonly string[] | undefined;
  /** Called after each step with the counts so far. */
  onProgress?: ((progress: Reindexed) => void) | undefined;
}

/** Any space, whatever its types. */
export interface AnySpace {
  /** Selects all rows of the space. */
  readonly all: () => readonly KeyPart[];
}

type Key = readonly KeyPart[];

const optionNames: Record<keyof ReindexOptions, true> = {
  dryRun: true,
  drop: true,
  onProgress: true,
  timeoutMs: true,
  signal: true,
};
/** The application's writes to these rows wait for the step, or make it run again. */
const stepKeys = 100;

export async function reindex(db: Handle, given: AnySpace, options: ReindexOptions = {}): Promise<Reindexed> {
  const defined = typeof given?.all === 'function' ? spaceOf(given.all()) : undefined;
  if (defined === undefined) throw invalid('space', 'a space', given);
  refuseUnknown(options, optionNames, 'the options of reindex');
  const { dryRun, drop = [], onProgress, ...calls } = options;
  const writes = !flagOf('dryRun', dryRun);
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalid('onProgress', 'a function', onProgress);
  const space = (await defined.current?.(calls)) ?? defined;
  const isDroppable = (name: unknown): boolean =>
    typeof name === 'string' && space.indexes.every((index) => index.name !== name);
  if (!Array.isArray(drop) || !drop.every(isDroppable))
    throw invalid('drop', 'names of indexes that the space no longer has', drop);

  const counts = { rows: 0, added: 0, removed: 0 };
  const entriesNamed = (name: string): Selector => ({ startsWith: [featureFamily('index', space.name, name)] });
  const inSteps = async (selector: Selector, step: (keys: readonly Key[]) => Promise<void>): Promise<void> => {
    let cursor: string | undefined;
    do {
      const page = db.list(selector, { ...calls, keysOnly: true, limit: stepKeys, cursor, at: 'now' });
      const keys = (await page.toArray()).map(({ key }) => key);
      await inHalves(keys, step);
      onProgress?.({ ...counts });
      cursor = page.cursor;
    } while (cursor !== undefined);
  };

  let hasChangedState = false;
  const steps = async (): Promise<Reindexed> => {
    for (const name of drop as readonly string[]) {
      if (writes) await db.delete(stateKeyOf(space.name, name), calls);
      if (writes) forgetUse(routerOf(db), space.name, name);
      hasChangedState = true;
      const { removed } = counts;
      const count = (deleted: number): void => void (counts.removed = removed + deleted);
      count(await db.deleteAll(entriesNamed(name), { ...calls, dryRun, onProgress: count }));
    }
    if (space.indexes.length === 0) return counts;
    // If `unique` has changed, the entries of the former kind are about to be removed.
    for (const index of writes ? space.indexes : []) {
      if ((await db.get(index.stateKey, calls)) !== !index.isUnique) continue;
      await db.delete(index.stateKey, calls);
      hasChangedState = true;
    }
    await inSteps(given.all, async (keys) => {
      const added = await db.transaction((tx) => addEntries(db, tx, space, keys, writes), calls);
      counts.added += added;
      counts.rows += keys.length;
    });
    for (const index of space.indexes) {
      await inSteps(entriesNamed(index.name), async (keys) => {
        const removed = await db.transaction((tx) => removeEntries(db, tx, space, keys, writes), calls);
        counts.removed += removed;
      });
      if (!writes) continue;
      await db.set(index.stateKey, index.isUnique, calls);
      hasChangedState = true;
      forgetUse(routerOf(db), space.name, index.name);
      noteUse(routerOf(db), index);
    }
    return counts;
  };
  return reportingProgress(steps, () => ({
    hasChanged: writes && (hasChangedState || counts.added + counts.removed > 0),
    summary: `reindex checked ${counts.rows} rows, added ${counts.added} entries and removed ${counts.removed}`,
    counts,
  }));
}

/** Resolves to the number of entries that these rows lack. */
export async function addEntries(
  db: Handle<unknown>,
  tx: Transaction,
  space: SpaceDefinition,
  keys: readonly Key[],
  writes: boolean,
): Promise<number> {
  const claims = new Claims();
  const oversized: DtpError[] = [];
  let added = 0;
  const checks = keys.map(async (key) => {
    const row = encodeKey(key);
    const rowValue = await tx.pendingValue(key);
    const expected = entryValue(row, rowValue);
    const entryChecks = [...storedEntriesOf(space, row, rowValue, space.indexes, oversized)].map(
      async ([encoded, entry]) => {
        if (entry.index.isUnique) claims.add(row, [encoded, entry]);
        const actual = await tx.pendingValue(entry.key);
        if (actual !== null && Buffer.compare(actual, expected) === 0) return;
        if (entry.index.isUnique) await requireFree(tx, space, row, [encoded, entry]);
        if (writes) tx.writeValue(entry.key, expected);
        added++;
      },
    );
    await Promise.all(entryChecks);
  });
  await Promise.all(checks);
  for (const { message } of oversized) routerOf(db).environment.warn?.(`An item is left out of an index. ${message}`);
  for (const index of space.indexes) warnOfFunction(routerOf(db), index);
  return added;
}

/** Resolves to the number of these entries that belong to no row. */
async function removeEntries(
  db: Handle<unknown>,
  tx: Transaction,
  space: SpaceDefinition,
  keys: readonly Key[],
  writes: boolean,
): Promise<number> {
  let removed = 0;
  const inOtherForm = new Set<EncodedKey>();
  const checks = keys.map(async (key) => {
    const entry = await tx.entry(key);
    if (entry === undefined) return;
    const row = rowKeyIn(space.name, entry.value);
    if (row !== null) {
      const entries = storedEntriesOf(space, row, await tx.pendingValue(decodeParts(row)), space.indexes, []);
      const encoded = encodeKey(key);
      if (entries.has(encoded)) return;
      if (entries.has(otherFormOf(encoded, row) ?? encoded)) inOtherForm.add(row);
    }
    if (writes) tx.delete(key);
    removed++;
  });
  await Promise.all(checks);
  // A program with the opposite `unique` may have written these rows since the pass over the rows.
  if (writes)
    await addEntries(
      db,
      tx,
      space,
      [...inOtherForm].map((row) => decodeParts(row)),
      true,
    );
  return removed;
}
