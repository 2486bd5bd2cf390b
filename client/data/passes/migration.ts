/**
 * One call of `db.migrate`, after its arguments were checked.
 *
 * It checks all rows, marks the changed indexes as not built, waits until readers' cached states expire, and puts the schema version
 * into force. From then on every writer maintains the new indexes. One pass writes the changed rows and the new entries. Then each index
 * is compared with the rows and repaired. Each commit names its schema version, so the nodes stop a migration that a higher version has
 * superseded.
 */
import { pause } from '../../connection/retry.ts';
import type { Router } from '../../connection/routing.ts';
import { claimsOf } from '../spaces/claims.ts';
import { claimFor, indexesAbsentParts, isUnchecked, withFields, type SpaceRecord } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { acceptedAs, fieldNameOf } from '../../keys/field-paths.ts';
import { fieldsTextOf } from '../schemas/omitted-fields.ts';
import { absent, readStates, serves, statesIn, type States } from '../indexes/states.ts';
import { stateKeyOf, type Index, type TenantFamily } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { hasTableIndexes, schemaVersionFor, withSparseIndexes, type SpaceDefinition } from '../../keys/space.ts';
import type { Handle } from '../handle.ts';
import { dropEntries, entriesPlan, type Job } from './repair.ts';
import { definitionKey } from '../spaces/table-definition.ts';
import { markTableIndexes } from '../tables/index-mark.ts';
import { finishErasure } from '../tenants/deletion.ts';
import { publishStates } from '../schemas/tenant-records.ts';
import type { OperationOptions } from '../../options.ts';
import { trustWaitMs } from '../indexes/trust.ts';
import { isUnchanged, marksOf } from '../../ranges/marks.ts';
import {
  entriesOfIndexes,
  rowsOfSpace,
  scan,
  type ScannedPage,
  type ScanOptions,
  type StoredRow,
} from '../spaces/scan.ts';
import type { Scanned } from '../../ranges/selector.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction, VersionedValue } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import { endOfKeys } from '../../wire/placement/key-range.ts';
import { finished, inForce, ownIndexesOf, requireCompatible, withAbsentParts } from '../schemas/compatibility.ts';
import { atLevel, droppedFieldError, refusalOf, RowCheck, type ExactIndexes } from './check-rows.ts';
import { behind, keyAfter, progressKeyOf, type Progress } from './migration-progress.ts';
import type { Migrated, MigrateProgress } from './migration-types.ts';
import { isRecorded, recordFirstVersion } from '../schemas/first-record.ts';
import { changeRecord, readRecord } from '../spaces/records.ts';
import { IndexComparison, repairIndexes } from './index-comparison.ts';
import { rewriteRows, type RewriteJob } from './rewrite-rows.ts';
import { planOf, type MigrationPlan } from './row-plans.ts';
import { closeIndexes, hasIndex, isMigrated, markExact, removedIndexes } from './index-changes.ts';
import { targetOf, type Target } from './target.ts';

export type StepProgress = Omit<MigrateProgress, 'space'>;

export interface MigrationOptions {
  readonly calls: OperationOptions;
  readonly dropFields: readonly string[];
  readonly onProgress: (progress: StepProgress) => void;
}

type Step<R> = (tx: Transaction) => Promise<R>;
type StoredProgress = VersionedValue<Progress> | undefined;

/** How often the check looks for another process that is further, and how often the status is updated. */
const reportEveryMs = 1_000;
/** A process that waits takes over if the progress has not changed for this long. */
const stalledAfterMs = 5_000;
const pollEveryMs = 100;

const statusOfPhase: Partial<Record<Progress['phase'], string>> = {
  rewriting: 'rewriting rows',
  cleaning: 'cleaning indexes',
  dropping: 'dropping indexes',
};
const statusAtStart = { phase: statusOfPhase.rewriting as string, rows: 0 };

/** Another process has changed the progress, or the version in force. */
class Overtaken extends Error {}

/** The gateway has changed the table, perhaps its indexes. */
class TableChanged extends Error {}

export class Migration {
  readonly counts = { rows: 0, rewritten: 0, added: 0, removed: 0 };
  /** Whether this call has committed anything. */
  hasChanged = false;
  readonly #db: Handle;
  readonly #router: Router;
  #target: Target;
  readonly #version: number;
  /** For the version in force, as this call has last seen it. */
  #claim = 0;
  readonly #options: MigrationOptions;
  /** As this call has last read or written it. */
  #stored: StoredProgress;
  /** The last progress of this version that was seen. */
  #progress: Progress | undefined;
  #reportedMs = -Infinity;
  #exact: ExactIndexes = { indexes: [], marks: [] };
  /** The indexes to build, as `checkRows` has found them while this version was in force. */
  #checked: { readonly inForce: number; readonly built: readonly string[] | undefined } | undefined;

  constructor(db: Handle, target: Target, options: MigrationOptions) {
    const { space } = target;
    this.#db = db;
    this.#router = routerOf(db);
    this.#target = target;
    this.#version = schemaVersionFor(space).version;
    this.#options = options;
  }

  /** Does the check of `run` in advance. It changes nothing. */
  async checkRows(record: SpaceRecord): Promise<void> {
    if (this.#isChecked(record) || (await this.#readProgress()) !== undefined) return;
    try {
      this.#checked = { inForce: record.version, built: await this.#check() };
    } catch (error) {
      if (!(error instanceof Overtaken)) throw error;
    }
  }

  async run(): Promise<Migrated> {
    for (;;) {
      try {
        if (await this.#takeNextStep()) break;
      } catch (error) {
        if (error instanceof TableChanged) this.#target = await targetOf(this.#db, this.#space, this.#options.calls);
        else if (error instanceof Overtaken) await this.#follow();
        else if (error instanceof DtpError && error.code === 'tenant-erased')
          await finishErasure(this.#db, error.details['tenant'] as TenantFamily, this.#options.calls);
        else throw error;
      }
    }
    const { rows = 0, built = [], dropped = [] } = this.#progress ?? {};
    return { version: this.#version, rows, rewritten: this.counts.rewritten, built, dropped };
  }

  /** Resolves to true if nothing is left to do. */
  async #takeNextStep(): Promise<boolean> {
    // In this order, because the progress is deleted after the record says that the migration has ended.
    const progress = await this.#readProgress();
    const record = await readRecord(this.#router, this.#space.name, this.#options.calls);
    requireCompatible(this.#space, record);
    this.#claim = claimFor(record);
    // A first write may be waiting for the readers of older indexes, and a migration that took its record over would end that wait.
    if (record.version === this.#version && !isRecorded(record)) {
      this.hasChanged = true;
      await recordFirstVersion(this.#db, this.#space, record);
    }
    if (record.version < this.#version) await this.#putIntoForce(record, progress);
    else if (progress?.phase === 'done') await this.#end();
    else if (progress === undefined && (await isMigrated(this.#db, this.#space, record, this.#options.calls)))
      return true;
    else if (progress === undefined || progress.phase === 'closing') await this.#start(progress);
    else if (progress.phase === 'dropping') await this.#drop(progress);
    else await this.#build(progress);
    return false;
  }

  /** Undefined unless the progress is of this version. */
  async #readProgress(): Promise<Progress | undefined> {
    this.#stored = await this.#db.entry<Progress>(progressKeyOf(this.#space.name), this.#options.calls);
    const progress = this.#stored?.value;
    if (progress === undefined || progress.version < this.#version) return undefined;
    if (progress.version === this.#version) return (this.#progress = progress);
    const { name } = this.#space;
    const message =
      `The migration of space ${inspect(name)} to version ${progress.version} has begun, ` +
      `and this definition has version ${this.#version}.`;
    const advice = `Finish it with the definition of version ${progress.version}. To go back, migrate to a still higher version.`;
    throw new DtpError('space-outdated', message, { space: name, advice });
  }

  /** `begun` is set if a process has checked the rows. */
  async #putIntoForce(record: SpaceRecord, begun: Progress | undefined): Promise<void> {
    const space = this.#space;
    const { calls } = this.#options;
    const checked = this.#checked?.inForce === record.version ? this.#checked.built : undefined;
    const built = begun?.built ?? checked ?? (await this.#check());
    if (built === undefined) return;
    const dropped = await removedIndexes(this.#db, space, calls);
    const mayBeTrusted = await this.#commit(async (tx) => {
      const [stored, states] = await Promise.all([tx.get<Progress | undefined>(this.#key), statesIn(tx, space.name)]);
      if (stored !== undefined && stored.version > this.#version) return undefined;
      if (stored?.version !== this.#version) tx.set(this.#key, this.#newProgress(built, dropped, states));
      // An index in force that has no state yet could be marked as built by the first write to an empty space.
      const names = [...built, ...dropped, ...this.#unserved(states), ...this.#lacking(record)];
      closeIndexes(tx, space.name, states, { names, version: this.#version });
      return names.some((name) => states.has(name));
    });
    if (mayBeTrusted === undefined) return;
    // The process that has begun may have stopped before the readers of tenants could see its states.
    await this.#awaitReaders(mayBeTrusted || (space.tenant !== undefined && begun !== undefined));
    const raised = (current: SpaceRecord): SpaceRecord | undefined =>
      current.version === record.version ? inForce(space, current, statusAtStart, this.#router.level) : undefined;
    await changeRecord(this.#router, space.name, raised, calls);
  }

  /** Resolves to the indexes to build, or to undefined if another process has finished its check first. */
  async #check(): Promise<readonly string[] | undefined> {
    const { calls, dropFields, onProgress } = this.#options;
    let dueMs = this.#router.nowMs() + reportEveryMs;
    const afterPage = async (rows: number): Promise<void> => {
      if (this.#router.nowMs() < dueMs) return;
      onProgress({ phase: 'checking', rows, rewritten: 0 });
      if (await this.#hasBegunElsewhere()) throw new Overtaken();
      dueMs = this.#router.nowMs() + reportEveryMs;
    };
    const rowCheck = new RowCheck(this.#db, atLevel(this.#space, this.#router.level), { calls, dropFields, afterPage });
    const check = await rowCheck.run();
    this.#exact = rowCheck.exactIndexes;
    // The findings are void if rows were migrated meanwhile.
    if (await this.#hasBegunElsewhere()) return undefined;
    if (!check.canMigrate) throw refusalOf(this.#space.name, check);
    return check.built;
  }

  async #hasBegunElsewhere(): Promise<boolean> {
    if ((await this.#readProgress()) !== undefined) return true;
    return this.#isChecked(await readRecord(this.#router, this.#space.name, this.#options.calls));
  }

  #isChecked(record: SpaceRecord): boolean {
    return record.version > this.#version || (record.version === this.#version && !isUnchecked(record));
  }

  /** Begins the passes. It is also the way in if the version is in force, but one of its indexes is not built. */
  async #start(begun: Progress | undefined): Promise<void> {
    const space = this.#space;
    const { calls } = this.#options;
    // Another process may have raised the record a moment ago, and this waits until the nodes enforce it.
    const marked = (current: SpaceRecord): SpaceRecord | undefined =>
      current.version === this.#version && begun === undefined ? { ...current, migration: statusAtStart } : undefined;
    const record = await changeRecord(this.#router, space.name, marked, calls);
    if (record.hasTableIndexes === true || hasTableIndexes(space))
      await markTableIndexes(this.#router, space.name, calls);
    const dropped = await removedIndexes(this.#db, space, calls);
    // A writer without a version may have marked an index as built since it was closed.
    const { progress, wasOpen } = await this.#commit(async (tx) => {
      await this.#requireUnchanged(tx);
      const states = await statesIn(tx, space.name);
      const built = [...new Set([...(begun?.built ?? []), ...this.#unserved(states)])];
      return {
        progress: this.#newProgress(built, dropped, states),
        wasOpen: closeIndexes(tx, space.name, states, { names: [...built, ...dropped], version: this.#version }),
      };
    });
    await this.#awaitReaders(wasOpen);
    await this.#advance({ ...progress, phase: 'rewriting', empty: begun?.empty ?? progress.empty ?? [] });
  }

  /** Call it after closing indexes. */
  async #awaitReaders(mayBeTrusted: boolean): Promise<void> {
    await publishStates(this.#db, this.#space, this.#options.calls);
    if (mayBeTrusted) await pause(this.#router.environment, trustWaitMs);
  }

  async #build(begun: Progress): Promise<void> {
    const { name } = this.#space;
    const { calls } = this.#options;
    // This schema decides which fields stay in the rows, and another may have put the version into force.
    const prepared = (now: SpaceRecord): SpaceRecord | undefined => {
      if (now.version !== this.#version) return undefined;
      const whole = withAbsentParts(this.#space, now, this.#router.level);
      return withFields(whole ?? now, fieldsTextOf(this.#space)) ?? whole;
    };
    const record = await changeRecord(this.#router, name, prepared, calls);
    if (record.version !== this.#version) throw new Overtaken();
    this.#claim = claimFor(record);
    const space = indexesAbsentParts(record) ? this.#space : withSparseIndexes(this.#space);
    const states = await readStates(this.#db, name, calls);
    const job = this.#job('cleaning', space);
    // Every writer maintains the indexes by now, so one that is exact stays so.
    const { indexes, marks } = this.#exact;
    const once = { ...calls, maxAttempts: 1 };
    const isStillExact = indexes.length > 0 && (await isUnchanged((fn) => this.#db.transaction(fn, once), marks));
    const isExact = (index: Index): boolean =>
      isStillExact && indexes.some((each) => each.name === index.name && each.isSparse === index.isSparse);
    const open = space.indexes.filter((index) => !isExact(index));
    const comparisons = open.map((index) => new IndexComparison(job, index));
    await this.#rewrite(begun, comparisons);
    const progress: Progress = { ...begun, phase: 'cleaning', after: null, rows: this.counts.rows };
    await this.#advance(progress);
    await repairIndexes(job, comparisons, (selectors, options) => this.#pages(selectors, () => progress, options));
    await this.#advance({ ...progress, phase: 'dropping', after: null }, (tx) => markExact(tx, space, states));
  }

  /** The comparisons need all rows, so a process that resumes reads those again that are finished. */
  async #rewrite(begun: Progress, comparisons: readonly IndexComparison[]): Promise<void> {
    const { empty = begun.built } = begun;
    const finishedUpTo = begun.phase === 'cleaning' ? endOfKeys : (keyAfter(begun) ?? '');
    const job = this.#job('rewriting');
    const space = { ...job.space, indexes: comparisons.map(({ index }) => index) };
    // A later row has all its entries from its writer, and is likely to change again.
    const marks = empty.length === 0 ? [] : await marksOf(this.#router, rowsOfSpace(job.space), job.calls);
    const writtenAfter = Math.max(...marks.map(({ at }) => at));
    let progress = begun;
    this.counts.rows = begun.rows;
    const rewriting: RewriteJob = {
      ...job,
      plan: (row) => this.#plan(space, row),
      isNew: ({ row, rewritten }, { index }) =>
        empty.includes(index.name) &&
        (rewritten !== undefined || (row.key > finishedUpTo && row.version <= writtenAfter)),
      afterRow: (plan) => {
        if (plan.row.key > finishedUpTo) this.counts.rows++;
        for (const comparison of comparisons) comparison.addRow(plan);
      },
    };
    for await (const { rows } of this.#pages(rowsOfSpace(this.#space), () => progress)) {
      await rewriteRows(rewriting, rows);
      if ((rows.at(-1) as StoredRow).key > finishedUpTo) progress = { ...behind(begun, rows), rows: this.counts.rows };
    }
  }

  async #drop(begun: Progress): Promise<void> {
    await publishStates(this.#db, this.#space, this.#options.calls);
    const job = this.#job('dropping');
    let progress = begun;
    this.counts.rows = begun.rows;
    const selectors = entriesOfIndexes(this.#space, begun.dropped);
    for await (const { rows } of this.#pages(selectors, () => progress, { after: keyAfter(begun), keysOnly: true })) {
      await dropEntries(job, rows);
      progress = behind(begun, rows);
    }
    await this.#advance({ ...progress, phase: 'done', after: null }, async (tx) => {
      for (const name of progress.dropped) tx.delete(stateKeyOf(this.#space.name, name));
    });
  }

  async #end(): Promise<void> {
    const ended = (current: SpaceRecord): SpaceRecord | undefined =>
      current.version === this.#version && current.migration !== null ? finished(current) : undefined;
    await changeRecord(this.#router, this.#space.name, ended, this.#options.calls);
    await this.#commit(async (tx) => {
      const stored = await tx.entry(this.#key);
      if (stored?.version === this.#stored?.version) tx.delete(this.#key);
    });
  }

  /** Stores the progress beside the caller's work, as often as one commit at a time allows. That also keeps other processes waiting. */
  async *#pages(
    selectors: Scanned[],
    progressNow: () => Progress,
    options?: ScanOptions,
  ): AsyncGenerator<ScannedPage, void> {
    let storing: Promise<void> | undefined;
    const errors: unknown[] = [];
    const store = async (progress: Progress): Promise<void> => {
      await this.#advance(progress);
      await this.#updateStatus(progress);
      storing = undefined;
    };
    try {
      for await (const page of scan(this.#router, selectors, this.#options.calls, options)) {
        yield page;
        if (errors.length > 0) break;
        storing ??= store(progressNow()).catch((error: unknown) => void errors.push(error));
      }
    } finally {
      await storing;
    }
    if (errors.length > 0) throw errors[0];
  }

  /** @throws (rejects with) Overtaken. */
  async #advance(progress: Progress, also?: Step<void>): Promise<void> {
    let version = 0;
    await this.#commit(async (tx) => {
      await this.#requireUnchanged(tx);
      tx.set(this.#key, progress);
      tx.attempt().afterOutcome(
        (outcome) => void (version = outcome.kind === 'committed' ? (outcome.version ?? 0) : 0),
      );
      await also?.(tx);
    });
    this.#stored = { value: (this.#progress = progress), version };
  }

  async #requireUnchanged(tx: Transaction): Promise<void> {
    if ((await tx.entry(this.#key))?.version !== this.#stored?.version) throw new Overtaken();
  }

  async #updateStatus({ phase, rows }: Progress): Promise<void> {
    if (this.#router.nowMs() < this.#reportedMs + reportEveryMs) return;
    this.#reportedMs = this.#router.nowMs();
    const updated = (current: SpaceRecord): SpaceRecord | undefined =>
      current.version === this.#version && current.migration !== null
        ? { ...current, migration: { phase: statusOfPhase[phase] ?? phase, rows } }
        : undefined;
    await changeRecord(this.#router, this.#space.name, updated, this.#options.calls);
  }

  /** Waits while another process advances the passes. */
  async #follow(): Promise<void> {
    let seen = 0;
    let changedMs = 0;
    for (; ; await pause(this.#router.environment, pollEveryMs)) {
      const progress = await this.#readProgress();
      if (progress === undefined || progress.phase === 'closing' || progress.phase === 'done') return;
      const { version } = this.#stored as VersionedValue<Progress>;
      if (version === seen && this.#router.nowMs() >= changedMs + stalledAfterMs) return;
      if (version === seen) continue;
      seen = version;
      changedMs = this.#router.nowMs();
      this.#options.onProgress({ phase: progress.phase, rows: progress.rows, rewritten: this.counts.rewritten });
    }
  }

  /** An older program may have written the row since the check. */
  #plan(space: SpaceDefinition, row: StoredRow): MigrationPlan {
    const plan = planOf(space, row, (path) => acceptedAs(path, this.#dropFields) !== undefined);
    const lost = plan.stripped.find((path) => acceptedAs(path, this.#dropFields) === undefined);
    if (lost === undefined) return plan;
    throw droppedFieldError(this.#space.name, fieldNameOf(lost), decodeParts(row.key));
  }

  get #dropFields(): string[] {
    return [...new Set([...(this.#progress?.dropFields ?? []), ...this.#options.dropFields])];
  }

  #job(phase: MigrateProgress['phase'], space = this.#space): Job {
    const { counts } = this;
    const { calls, onProgress } = this.#options;
    return {
      db: this.#db,
      space,
      calls,
      writes: true,
      stepRowsMax: 250,
      stepsAtOnce: 6,
      plan: (row) => entriesPlan(space, row),
      transaction: (step) => this.#commit(step),
      counts,
      afterStep: () => onProgress({ phase, rows: counts.rows, rewritten: counts.rewritten }),
    };
  }

  async #commit<R>(step: Step<R>): Promise<R> {
    const claimed = this.#claim;
    const { name } = this.#space;
    const { calls } = this.#options;
    const work: Step<R> = async (tx) => {
      claimsOf(tx.footprint).addExplicit(name, claimed);
      return (await Promise.all([step(tx), this.#requireSameTable(tx)]))[0];
    };
    try {
      const result = await this.#db.transaction(work, calls);
      this.hasChanged = true;
      return result;
    } catch (error) {
      const isRefused = error instanceof DtpError && error.details['reason'] === 'claim';
      throw isRefused && claimFor(await readRecord(this.#router, name, calls)) !== claimed ? new Overtaken() : error;
    }
  }

  async #requireSameTable(tx: Transaction): Promise<void> {
    const { space, tableVersion } = this.#target;
    if (tableVersion === undefined) return;
    if (((await tx.entry(definitionKey(space.name)))?.version ?? 0) !== tableVersion) throw new TableChanged();
  }

  get #space(): SpaceDefinition {
    return this.#target.space;
  }

  get #key(): ReturnType<typeof progressKeyOf> {
    return progressKeyOf(this.#space.name);
  }

  #newProgress(built: readonly string[], dropped: readonly string[], states: States): Progress {
    const dropFields = this.#dropFields;
    return {
      version: this.#version,
      phase: 'closing',
      after: null,
      rows: 0,
      built,
      dropped,
      dropFields,
      empty: built.filter((name) => (states.get(name)?.kind ?? 'closed') === 'closed'),
    };
  }

  #unserved(states: States): string[] {
    const space = this.#space;
    return ownIndexesOf(space)
      .filter((index) => !serves(states.get(index.name) ?? absent, { space, index }))
      .map(({ name }) => name);
  }

  #lacking({ indexes }: SpaceRecord): string[] {
    return indexes.map(({ name }) => name).filter((name) => !hasIndex(this.#space, name));
  }
}
