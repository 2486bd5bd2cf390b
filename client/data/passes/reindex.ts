/** Builds, verifies and repairs the indexes of a space. */
import { pause } from '../../connection/retry.ts';
import {
  claimFor,
  indexesAbsentParts,
  isMigrating,
  noSpaceRecord,
  type SpaceRecord,
} from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import type { KeyPart } from '../../keys/keys.ts';
import { schemaVersionFor, spaceOf, withSparseIndexes, type SpaceDefinition } from '../../keys/space.ts';
import { flagOf, invalid, refuseUnknown, type OperationOptions } from '../../options.ts';
import { reportingProgress } from '../../partial-work.ts';
import { present } from '../../ranges/instant.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import {
  absent,
  builtWithoutVersion,
  isBuiltWithoutVersion,
  isConfirmed,
  readStates,
  setState,
  stateIn,
  type States,
} from '../indexes/states.ts';
import { notBuilt, trustWaitMs } from '../indexes/trust.ts';
import { admit } from '../schemas/admission.ts';
import { requireCompatible, withAbsentParts } from '../schemas/compatibility.ts';
import { isRecorded, recordTraits } from '../schemas/first-record.ts';
import { publishStates } from '../schemas/tenant-records.ts';
import { underClaim } from '../spaces/claims.ts';
import { changeRecord, recordIfAny } from '../spaces/records.ts';
import { contentOfSpace, entriesOfIndexes, rowsOfSpace, scan } from '../spaces/scan.ts';
import { atLevel } from './check-rows.ts';
import { markExact } from './index-changes.ts';
import { dropEntries, entriesPlan, removeStale, repairRows, staleAmong, type Job } from './repair.ts';
import { entriesIfKnown } from './row-plans.ts';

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

const optionNames: Record<keyof ReindexOptions, true> = {
  dryRun: true,
  drop: true,
  onProgress: true,
  timeoutMs: true,
  signal: true,
};

export async function reindex(db: Handle, given: AnySpace, options: ReindexOptions = {}): Promise<Reindexed> {
  const defined = typeof given?.all === 'function' ? spaceOf(given.all()) : undefined;
  if (defined === undefined) throw invalid('space', 'a space', given);
  refuseUnknown(options, optionNames, 'the options of reindex');
  const { dryRun, drop = [], onProgress, ...calls } = options;
  flagOf('dryRun', dryRun);
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalid('onProgress', 'a function', onProgress);
  const space = (await defined.current?.(calls)) ?? defined;
  const isDroppable = (name: unknown): boolean =>
    typeof name === 'string' && space.indexes.every((index) => index.name !== name);
  if (!Array.isArray(drop) || !drop.every(isDroppable))
    throw invalid('drop', 'names of indexes that the space no longer has', drop);
  return repair(db, space, options);
}

/** `reindex`, after its arguments were checked. */
export async function repair(db: Handle, given: SpaceDefinition, options: ReindexOptions): Promise<Reindexed> {
  const { dryRun = false, drop = [], onProgress, ...calls } = options;
  const router = routerOf(db);
  const record = await recordToRepair(db, given, options);
  const space = indexesAbsentParts(record) ? given : dryRun ? atLevel(given, router.level) : withSparseIndexes(given);
  const job: Job = { ...jobOf(db, space, record, calls), writes: !dryRun, afterStep: () => onProgress?.(reindexed()) };
  const { counts } = job;
  const reindexed = (): Reindexed => ({ rows: counts.rows, added: counts.added, removed: counts.removed });
  let hasChangedState = false;
  const changeStates = async (change: (tx: Transaction) => Promise<void>): Promise<void> => {
    await job.transaction(change);
    hasChangedState = true;
  };

  const steps = async (): Promise<Reindexed> => {
    if (!dryRun && drop.length > 0) await closeDropped(job, record, drop, changeStates);
    for await (const { rows } of scan(router, entriesOfIndexes(space, drop), calls, { keysOnly: true }))
      await dropEntries(job, rows);
    if (space.indexes.length === 0) return reindexed();
    const states: States = dryRun ? new Map() : await readStates(db, space.name, calls);
    // If `unique` has changed, the entries of the former kind are about to be removed.
    for (const { name, isUnique } of space.indexes) {
      const state = states.get(name) ?? absent;
      if (isBuiltWithoutVersion(state) && state.description.unique !== isUnique)
        await changeStates(async (tx) => setState(tx, space.name, name, absent));
    }
    for await (const page of scan(router, rowsOfSpace(space), calls)) await repairRows(job, page);
    if (counts.rows === 0) job.afterStep();
    for (const index of space.indexes) {
      for await (const page of scan(router, entriesOfIndexes(space, [index.name]), calls))
        await removeStale(job, await staleAmong(job, page, (row) => job.plan(row).entries));
      if (dryRun) continue;
      await changeStates(async (tx) => {
        const state = await stateIn(tx, space.name, index.name);
        // A migration is about to put a version into force that does not maintain these entries.
        if (state.kind === 'closed' && state.closedBy > record.version)
          throw notBuilt({ space, index }, state, present);
        if (record.version > 0 && !index.isOfTable) await markExact(tx, { ...space, indexes: [index] }, states);
        else setState(tx, space.name, index.name, builtWithoutVersion(index.isUnique));
      });
      await publishStates(db, space, calls);
    }
    if (!dryRun && record.indexes.length > 0) await recordTraits(db, space, calls);
    return reindexed();
  };
  return reportingProgress(steps, () => ({
    hasChanged: !dryRun && (hasChangedState || counts.added + counts.removed > 0),
    summary: `reindex checked ${counts.rows} rows, added ${counts.added} entries and removed ${counts.removed}`,
    counts: { ...reindexed() },
  }));
}

function jobOf(db: Handle, space: SpaceDefinition, record: SpaceRecord, calls: OperationOptions): Job {
  return {
    db,
    space,
    calls,
    writes: true,
    stepRowsMax: 100,
    stepsAtOnce: 1,
    plan: (row) => entriesPlan(space, row),
    transaction: (step) => underClaim(db, { name: space.name, claim: claimFor(record) }, step, calls),
    counts: { rows: 0, rewritten: 0, added: 0, removed: 0 },
    afterStep: () => {},
  };
}

/** Readers may still trust these indexes. Their states say so until that ends, so that a writer with a version waits too. */
async function closeDropped(
  { db, space, calls }: Job,
  record: SpaceRecord,
  names: readonly string[],
  changeStates: (change: (tx: Transaction) => Promise<void>) => Promise<void>,
): Promise<void> {
  const router = routerOf(db);
  const states = await readStates(db, space.name, calls);
  const stored = names.filter((name) => states.has(name));
  if (stored.length > 0)
    await changeStates(async (tx) => stored.forEach((name) => setState(tx, space.name, name, { kind: 'dropping' })));
  // Another client may have deleted a state a moment ago.
  if (stored.length > 0 || (await contentOfSpace(router, entriesOfIndexes(space, names), present, calls)) !== 'empty')
    await pause(router.environment, trustWaitMs);
  const remove = (tx: Transaction): void => stored.forEach((name) => setState(tx, space.name, name, absent));
  // Without the signal, because a state that is left behind makes those writers wait.
  await underClaim(db, { name: space.name, claim: claimFor(record) }, remove, { timeoutMs: calls.timeoutMs });
}

/** The entries are computed again, so the definition may have gained a default or a transformation. */
const withoutTraits = (record: SpaceRecord): SpaceRecord => ({
  ...record,
  indexes: record.indexes.map((index) => ({ ...index, isTransformed: undefined })),
});

/** Only `db.migrate` changes the indexes of a version. Like a write, this may put the first one into force. */
async function recordToRepair(db: Handle, space: SpaceDefinition, options: ReindexOptions): Promise<SpaceRecord> {
  const { dryRun, drop = [], timeoutMs, signal } = options;
  const calls = { timeoutMs, signal };
  if (space.versioning === undefined) return noSpaceRecord;
  const { version } = space.versioning;
  const read = async (): Promise<SpaceRecord> => (await recordIfAny(routerOf(db), space.name, calls)) ?? noSpaceRecord;
  let record = await read();
  if (dryRun === true) return record;
  if (version === 1 && !isRecorded(record)) record = await admit(db, space).then(read);
  requireCompatible(space, withoutTraits(record));
  const isInForce = Math.max(record.version, 1) === version && !isMigrating(record);
  if (isInForce && !record.indexes.some(({ name }) => drop.includes(name))) return raised(db, space, record, calls);
  const message =
    `Version ${version} of space ${inspect(space.name)} needs db.migrate(space), which builds and drops its indexes. ` +
    'After that has finished, reindex can repair them.';
  throw new DtpError('invalid-argument', message, { argument: 'space', space: space.name });
}

/** Resolves when all writers give rows their entries with absent parts, if the feature level allows that. */
async function raised(
  db: Handle,
  space: SpaceDefinition,
  record: SpaceRecord,
  calls: OperationOptions,
): Promise<SpaceRecord> {
  const router = routerOf(db);
  if ((withAbsentParts(space, record, router.level) ?? record).writerLevel === undefined) return record;
  const change = (now: SpaceRecord): SpaceRecord | undefined =>
    now.version === record.version ? withAbsentParts(space, now, router.level) : undefined;
  const current = await changeRecord(router, space.name, change, calls);
  requireCompatible(space, withoutTraits(current));
  return current;
}

/**
 * Gives the rows that lack a later part of a value their entries, in the built indexes from before feature level 7. It leaves all other
 * entries alone, and no row can make it fail. Resolves to the number of rows that it has read.
 */
export async function addAbsentParts(db: Handle, given: SpaceDefinition, calls: OperationOptions): Promise<number> {
  const router = routerOf(db);
  const open = atLevel(given, router.level).indexes.filter((index) => index.mayHaveAbsentParts);
  if (open.length === 0) return 0;
  const states = await readStates(db, given.name, calls);
  const indexes = open.filter(({ name }) => {
    const state = states.get(name);
    return state?.kind === 'built' && !state.hasAbsentParts;
  });
  if (indexes.length === 0) return 0;
  const space = { ...given, indexes };
  const record = await raised(db, given, { ...noSpaceRecord, version: schemaVersionFor(space).version }, calls);
  const job: Job = {
    ...jobOf(db, space, record, calls),
    plan: (row) => {
      const entries = [...(entriesIfKnown(space, row.key, row.value) ?? [])];
      return { row, entries: new Map(entries.filter(([, { absentAt }]) => absentAt !== undefined)) };
    },
  };
  for await (const page of scan(router, rowsOfSpace(space), calls)) await repairRows(job, page);
  await job.transaction(async (tx) => {
    for (const index of indexes) {
      const state = await stateIn(tx, space.name, index.name);
      if (isConfirmed(state, { space, index }))
        setState(tx, space.name, index.name, { ...state, hasAbsentParts: true });
    }
  });
  await publishStates(db, space, calls);
  return job.counts.rows;
}
