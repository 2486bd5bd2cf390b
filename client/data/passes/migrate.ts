/** `db.migrate`: checks its arguments, and decides between a dry run, a migration and nothing. */
import { inspect } from '../../inspect.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import type { Handle } from '../handle.ts';
import { addAbsentParts, repair, type AnySpace } from './reindex.ts';
import { reserveNames } from '../schemas/tenant-records.ts';
import { checkOptions, flagOf, invalid } from '../../options.ts';
import { reportingProgress } from '../../partial-work.ts';
import { routerOf } from '../../router-of.ts';
import { DtpError } from '../../wire/errors.ts';
import { requireCompatible } from '../schemas/compatibility.ts';
import { readRecord } from '../spaces/records.ts';
import { atLevel, refusalOf, RowCheck } from './check-rows.ts';
import { Migration, type StepProgress } from './migration.ts';
import { isMigrated } from './index-changes.ts';
import { targetOf } from './target.ts';
import type { Migrated, MigrateOptions, MigrationCheck } from './migration-types.ts';
import { levelOfDefaultVersions, type SpaceRecord } from '../../formats/space-record.ts';
import { addTraits, lacksTraits } from '../schemas/first-record.ts';
import type { OperationOptions } from '../../options.ts';

const optionNames: Record<keyof MigrateOptions, true> = {
  dryRun: true,
  dropFields: true,
  onProgress: true,
  timeoutMs: true,
  signal: true,
};

/** What is left of one space's migration once its rows are checked. */
type Rest = () => Promise<Migrated>;

export async function migrate(
  db: Handle,
  given: AnySpace | readonly AnySpace[],
  options: MigrateOptions = {},
): Promise<Migrated | Migrated[]> {
  const spaces = [given].flat().map(definitionOf);
  checkOptions(options, optionNames, 'the options of migrate');
  const { dryRun, dropFields = [], onProgress } = options;
  flagOf('dryRun', dryRun);
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalid('onProgress', 'a function', onProgress);
  if (!Array.isArray(dropFields) || !dropFields.every((field) => typeof field === 'string'))
    throw invalid('dropFields', 'an array of the names of fields', dropFields);

  const begun: Migration[] = [];
  // An obstacle in a later space would stop the new program, and a finished migration the old one. So all checks come first.
  const rests: Rest[] = [];
  for (const space of spaces) rests.push(await check(db, space, options, begun));
  const results: Migrated[] = [];
  const migrateAll = async (): Promise<void> => {
    for (const rest of rests) results.push(await rest());
  };
  await reportingProgress(migrateAll, () => {
    const { rows = 0, rewritten = 0 } = begun.at(-1)?.counts ?? {};
    const space = spaces[results.length]?.name;
    return {
      hasChanged: begun.some((migration) => migration.hasChanged),
      summary: `The migration of space ${inspect(space)} stopped after ${rows} rows`,
      counts: { space, rows, rewritten },
    };
  });
  return Array.isArray(given) ? results : (results[0] as Migrated);
}

function definitionOf(given: AnySpace): SpaceDefinition {
  const space = typeof given?.all === 'function' ? spaceOf(given.all()) : undefined;
  if (space === undefined) throw invalid('space', 'a space, or an array of spaces,', given);
  if (space.versioning !== undefined) return space;
  const message = `Space ${inspect(space.name)} has no schema, index or version, so there is nothing to migrate.`;
  throw new DtpError('invalid-argument', message, { argument: 'space', space: space.name });
}

/** Changes nothing. A migration adds itself to `begun` before it does. */
async function check(db: Handle, space: SpaceDefinition, options: MigrateOptions, begun: Migration[]): Promise<Rest> {
  const { dryRun, dropFields: named = [], timeoutMs, signal } = options;
  const calls = { timeoutMs, signal };
  const router = routerOf(db);
  const record = await readRecord(router, space.name, calls);
  requireCompatible(space, record);
  if (dryRun !== true && (await isMigrated(db, space, record, calls))) return () => complete(db, space, record, calls);
  const isImplicit = space.versioning?.isImplicit === true && space.tenant === undefined;
  const isShared = isImplicit && record.version === 0 && router.level < levelOfDefaultVersions;
  const dropFields = [...named, ...(space.versioning?.droppedSince(record.version) ?? [])];
  const target = await targetOf(db, space, calls);
  const onProgress = (progress: StepProgress): void => options.onProgress?.({ space: space.name, ...progress });
  if (dryRun === true || isShared) {
    const afterPage = (rows: number): void => onProgress({ phase: 'checking', rows, rewritten: 0 });
    const found = await new RowCheck(db, atLevel(target.space, router.level), { calls, dropFields, afterPage }).run();
    return dryRun === true ? async () => found : buildOnly(db, space, found, calls);
  }
  const migration = new Migration(db, target, { calls, dropFields, onProgress });
  await migration.checkRows(record);
  return async () => {
    begun.push(migration);
    if (record.version === 0) await reserveNames(router, space, calls);
    return migration.run();
  };
}

/** Adds what 0.7.0, or a lower feature level, has left out of a space that is migrated. */
async function complete(
  db: Handle,
  space: SpaceDefinition,
  record: SpaceRecord,
  calls: OperationOptions,
): Promise<Migrated> {
  if (lacksTraits(record)) await addTraits(db, space, record, calls.timeoutMs);
  const rows = await addAbsentParts(db, space, calls);
  return { version: record.version, rows, rewritten: 0, built: [], dropped: [] };
}

/** A version in force would refuse the programs of 0.7.0 that have the same definition. */
function buildOnly(db: Handle, space: SpaceDefinition, found: MigrationCheck, calls: OperationOptions): Rest {
  const { rows, built, droppedFields } = found;
  if (!found.canMigrate) throw refusalOf(space.name, found);
  if (droppedFields.length > 0) {
    const message = `Space ${inspect(space.name)} states no version, so erasing its fields needs feature level 7.`;
    const advice = 'Call db.finishUpgrade() first. To build only its indexes, call db.reindex(space).';
    throw new DtpError('not-supported', `${message} ${advice}`, { space: space.name, advice });
  }
  return async () => {
    if (built.length > 0) await repair(db, space, calls);
    return { version: 1, rows, rewritten: 0, built, dropped: [] };
  };
}
