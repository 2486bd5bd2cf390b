/** Builds, verifies and repairs the indexes of a space. */
import { pause } from '../../connection/retry.ts';
import type { Router } from '../../connection/routing.ts';
import { claimsOf } from '../spaces/claims.ts';
import type { SpaceRecord } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { asking } from '../../ranges/page-call.ts';
import { readMany } from '../../ranges/read-many.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import { withFixedExpiry } from '../../wire/values/expiry.ts';
import { builtState, droppingState, isClosedState, type DefinedIndex } from '../indexes/states.ts';
import { stateKeyOf } from '../../keys/indexes.ts';
import type { KeyPart } from '../../keys/keys.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { flagOf, invalid, refuseUnknown, type OperationOptions } from '../../options.ts';
import { reportingProgress } from '../../partial-work.ts';
import { notBuilt, trustWaitMs } from '../indexes/trust.ts';
import { forgetPlainWrites, forgetUse, noteUse } from '../indexes/warnings.ts';
import { present } from '../../ranges/instant.ts';
import { marksOf } from '../../ranges/marks.ts';
import { entriesOfIndex, entriesOfIndexes, rowsOfSpace, scan } from '../spaces/scan.ts';
import { routerOf } from '../../router-of.ts';
import { requireCompatible } from '../schemas/compatibility.ts';
import { readRecord } from '../spaces/records.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import { publishStates } from '../schemas/tenant-records.ts';
import { entriesPlan, removeStale, repairRows, staleAmong, type Job } from './repair.ts';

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
  const writes = !flagOf('dryRun', dryRun);
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalid('onProgress', 'a function', onProgress);
  const space = (await defined.current?.(calls)) ?? defined;
  const isDroppable = (name: unknown): boolean =>
    typeof name === 'string' && space.indexes.every((index) => index.name !== name);
  if (!Array.isArray(drop) || !drop.every(isDroppable))
    throw invalid('drop', 'names of indexes that the space no longer has', drop);

  const router = routerOf(db);
  const record = writes ? await recordToRepair(router, space, drop, calls) : undefined;
  const claim = record?.version;
  const counts = { rows: 0, rewritten: 0, added: 0, removed: 0 };
  const reindexed = (): Reindexed => ({ rows: counts.rows, added: counts.added, removed: counts.removed });
  const job: Job = {
    db,
    space,
    calls,
    writes,
    stepRowsMax: 100,
    stepsAtOnce: 1,
    plan: (row) => entriesPlan(space, row),
    transaction: (step) =>
      db.transaction((tx) => {
        if (claim !== undefined) claimsOf(tx.footprint).addExplicit(space.name, claim);
        return step(tx);
      }, calls),
    counts,
    afterStep: () => onProgress?.(reindexed()),
  };

  let hasChangedState = false;
  const steps = async (): Promise<Reindexed> => {
    const dropped = drop as readonly string[];
    // Readers may still trust these indexes. Their states stay closed until that ends, so that a writer with a version waits too.
    let mayBeTrusted = false;
    for (const name of writes ? dropped : []) {
      if (await closeIndex(db, space.name, name, calls)) mayBeTrusted = true;
      forgetUse(router, space.name, name);
      hasChangedState = true;
    }
    if (mayBeTrusted) await pause(router.environment, trustWaitMs);
    // Without the signal, because a state that is left behind makes those writers wait.
    for (const name of writes ? dropped : [])
      await db.delete(stateKeyOf(space.name, name), { timeoutMs: calls.timeoutMs });
    for (const name of dropped) {
      const entries = entriesOfIndex(space.name, name);
      const { removed } = counts;
      const count = (deleted: number): void => void (counts.removed = removed + deleted);
      count(await db.deleteAll(entries, { ...calls, dryRun, onProgress: count }));
    }
    if (space.indexes.length === 0) return reindexed();
    // If `unique` has changed, the entries of the former kind are about to be removed.
    for (const index of writes && claim === undefined ? space.indexes : []) {
      if ((await db.get(index.stateKey, calls)) !== !index.isUnique) continue;
      await db.delete(index.stateKey, calls);
      hasChangedState = true;
    }
    if (writes) forgetPlainWrites(router, space.name);
    const marks = writes && claim === undefined ? await marksOf(router, rowsOfSpace(space), calls) : undefined;
    for await (const page of scan(router, rowsOfSpace(space), calls)) await repairRows(job, page);
    if (counts.rows === 0) job.afterStep();
    for (const index of space.indexes) {
      for await (const page of scan(router, entriesOfIndexes(space, [index.name]), calls))
        await removeStale(job, await staleAmong(job, page, (row) => job.plan(row).entries));
      if (!writes) continue;
      await job.transaction((tx) => markBuilt(tx, { space, index }, record));
      await publishStates(db, space, calls);
      hasChangedState = true;
      forgetUse(router, space.name, index.name);
      noteUse(router, index);
    }
    if (marks !== undefined) await repairLateWrites(job, Math.min(...marks.map(({ at }) => at)));
    return reindexed();
  };
  return reportingProgress(steps, () => ({
    hasChanged: writes && (hasChangedState || counts.added + counts.removed > 0),
    summary: `reindex checked ${counts.rows} rows, added ${counts.added} entries and removed ${counts.removed}`,
    counts: { ...reindexed() },
  }));
}

/** Resolves to whether readers may still trust the index. */
async function closeIndex(db: Handle, space: string, name: string, calls: OperationOptions): Promise<boolean> {
  const key = stateKeyOf(space, name);
  // A released client may have deleted the state a moment ago.
  if ((await db.get(key, calls)) === undefined)
    return (await db.list(entriesOfIndex(space, name), { ...calls, limit: 1 }).toArray()).length > 0;
  await db.set(key, droppingState, calls);
  return true;
}

async function markBuilt(tx: Transaction, defined: DefinedIndex, record?: SpaceRecord): Promise<void> {
  const state = await tx.get(defined.index.stateKey);
  // A migration is about to put a version into force that does not maintain these entries.
  if (isClosedState(state)) throw notBuilt(defined, state, present);
  tx.set(defined.index.stateKey, builtState(defined, state, record?.indexes ?? []));
}

/** The indexes of a space with a version are changed only by `db.migrate`, so `reindex` only repairs those in force. */
async function recordToRepair(
  router: Router,
  space: SpaceDefinition,
  drop: readonly unknown[],
  calls: OperationOptions,
): Promise<SpaceRecord | undefined> {
  if (space.versioning === undefined) return undefined;
  const record = await readRecord(router, space.name, calls);
  requireCompatible(space, record);
  if (record.version === space.versioning.version && record.migration === null && drop.length === 0) return record;
  const message =
    `Space ${inspect(space.name)} has a version, so db.migrate(space) builds and drops its indexes. ` +
    'After that has finished, reindex can repair them.';
  throw new DtpError('invalid-argument', message, { argument: 'space', space: space.name });
}

/**
 * Other programs may write rows without entries while `reindex` scans the space. This pass adds the entries of those rows.
 * It scans the keys, because a build can take longer than the nodes keep history.
 */
async function repairLateWrites(job: Job, since: Version): Promise<void> {
  const router = routerOf(job.db);
  const { space, calls } = job;
  // The first pass has counted the rows.
  const second: Job = { ...job, counts: { ...job.counts, added: 0 }, afterStep: () => {} };
  for await (const page of scan(router, rowsOfSpace(space), calls, { keysOnly: true })) {
    const keys = page.rows.filter(({ version }) => version > since).map(({ key }) => key);
    if (keys.length === 0) continue;
    const found = await readMany(router, asking(router, calls), keys, page.moment);
    const rows = [...found].map(([key, { version, value }]) => ({
      key,
      version,
      value: withFixedExpiry(value as Uint8Array, version),
    }));
    await repairRows(second, { rows, moment: page.moment });
  }
  if (second.counts.added === 0) return;
  job.counts.added += second.counts.added;
  job.afterStep();
  router.environment.warn?.(
    `A program has written rows of space ${inspect(space.name)} without its indexes during db.reindex. Those rows are indexed now. ` +
      'If the program is still running, give it the definition with the indexes, and call db.reindex(space) again.',
    'DTP_INDEX_BYPASSED',
  );
}
