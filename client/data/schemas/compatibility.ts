/** Compares a versioned definition with the record of its space, and makes the record that puts it into force. */
import {
  levelOfDefaultVersions,
  type IndexDescription,
  type MigrationProgress,
  type RecordedIndex,
  type SpaceRecord,
} from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { changeOf, describe, type DescribedIndex } from '../indexes/states.ts';
import type { Index } from '../../keys/indexes.ts';
import { hasTableIndexes, schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import { DtpError } from '../../wire/errors.ts';

/** The `details` of a record. */
interface History {
  /** The versions that have had a migration function, in ascending order. */
  readonly functions: readonly number[];
  /** The version of the last migration that has finished. No row needs an earlier function, unless it comes from a backup. */
  readonly oldestRow: number;
}

/** By name. */
export type DescribedIndexes = ReadonlyMap<string, DescribedIndex>;

function historyOf({ details }: SpaceRecord): History {
  return { functions: [], oldestRow: 1, ...(details as Partial<History> | null) };
}

/** Every row of the space has been through the functions up to this version. */
export const oldestRowOf = (record: SpaceRecord): number => historyOf(record).oldestRow;

/** The gateway manages the indexes of a table itself. */
export const ownIndexesOf = ({ indexes }: SpaceDefinition): Index[] => indexes.filter(({ isOfTable }) => !isOfTable);

export const recorded = (index: Index): RecordedIndex => ({ name: index.name, ...describe(index), fingerprint: '' });

function descriptionOf(index: RecordedIndex): IndexDescription {
  const description: IndexDescription & { name?: string; fingerprint?: string } = { ...index };
  delete description.name;
  delete description.fingerprint;
  return description;
}

export const indexesOfRecord = ({ indexes, version }: SpaceRecord): DescribedIndexes =>
  new Map(indexes.map((index) => [index.name, { description: descriptionOf(index), version, isVersioned: true }]));

/** The record with which all writers give rows their entries with absent parts. Undefined if it needs no change, or cannot have it. */
export function withAbsentParts(space: SpaceDefinition, record: SpaceRecord, level: number): SpaceRecord | undefined {
  if (level < levelOfDefaultVersions || record.version === 0 || record.writerLevel !== undefined) return undefined;
  const isNeeded = space.indexes.some((index) => index.mayHaveAbsentParts);
  return isNeeded ? { ...record, writerLevel: levelOfDefaultVersions } : undefined;
}

/** The record that puts the definition's version into force. `level` is the cluster's feature level. */
export function inForce(
  space: SpaceDefinition,
  current: SpaceRecord,
  migration: MigrationProgress,
  level: number,
): SpaceRecord {
  requireOwnName(space, current);
  const { functions, oldestRow } = historyOf(current);
  const all = [...new Set([...functions, ...(space.versioning?.functions ?? [])])].sort((a, b) => a - b);
  const details: History = { functions: all, oldestRow };
  const { version } = schemaVersionFor(space);
  const declared = space.validator?.declared;
  const record = {
    ...current,
    fields: declared?.isComplete === true && declared.shape.length > 0 ? declared.text : undefined,
    otherFields: undefined,
    version,
    indexes: ownIndexesOf(space).map(recorded),
    turn: undefined,
    migration,
    details,
    ...(space.tenant && { isOfTenant: true }),
    ...(hasTableIndexes(space) && { hasTableIndexes: true }),
  };
  return withAbsentParts(space, record, level) ?? record;
}

/** The record of a space whose rows are all as the version in force would store them. */
export function finished(record: SpaceRecord): SpaceRecord {
  const details: History = { ...historyOf(record), oldestRow: record.version };
  return { ...record, migration: null, details };
}

/** The versions whose migration functions the space has had, and the definition does not mention. */
export function deletedFunctions({ versioning }: Pick<SpaceDefinition, 'versioning'>, record: SpaceRecord): number[] {
  return historyOf(record).functions.filter((version) => versioning?.functions.includes(version) !== true);
}

export function outdated(space: SpaceDefinition, problem: string, advice: string, more = {}): DtpError {
  const { version } = schemaVersionFor(space);
  const message = `This definition of space ${inspect(space.name)} has version ${version}, but ${problem}. ${advice}`;
  return new DtpError('space-outdated', message, { space: space.name, reason: 'claim', version, advice, ...more });
}

/** @throws DtpError `space-outdated` if the definition is older than the version in force, or contradicts it. */
export function requireCompatible(space: SpaceDefinition, record: SpaceRecord): void {
  requireOwnName(space, record);
  const { version } = schemaVersionFor(space);
  const refusal = (problem: string, advice: string, more = {}): DtpError =>
    outdated(space, problem, advice, { inForce: record.version, ...more });
  if (version < record.version) {
    const advice = 'Deploy the current definition. To roll back, give the older schema a higher version.';
    throw refusal(`version ${record.version} is in force`, advice);
  }
  const { functions, oldestRow } = historyOf(record);
  // A later `null` refuses all older rows, whichever earlier functions they would need.
  const needed = deletedFunctions(space, record).findLast(
    (each) => each > oldestRow || space.versioning?.refusesRowsBefore(each) !== true,
  );
  if (needed !== undefined) {
    const [rows, advice] =
      needed > oldestRow
        ? ['some rows', 'Keep the function in migrations until db.migrate(space) has finished.']
        : ['rows from a backup', `Keep the function, or write { ${needed}: null } to have such rows refused.`];
    throw refusal(`it lacks the function for version ${needed}, which ${rows} may still need`, advice);
  }
  if (version > record.version) return;
  const advice = 'Raise the version, and run db.migrate(space).';
  const indexes = indexesOfRecord(record);
  const added = ownIndexesOf(space).find(({ name }) => !indexes.has(name))?.name;
  if (added !== undefined)
    throw refusal(`that version was put into force without the index ${inspect(added)}`, advice, { index: added });
  for (const [index, old] of indexes) {
    const change = changeOfIndex(space, index, old);
    if (change !== undefined)
      throw refusal(`that version is in force with the index ${inspect(index)}, and it ${change}`, advice, { index });
  }
  if (space.versioning?.functions.includes(version) === true && !functions.includes(version))
    throw refusal('that version was put into force without its migration function', advice);
}

function changeOfIndex(space: SpaceDefinition, name: string, old: DescribedIndex): string | undefined {
  const index = space.indexes.find((each) => each.name === name);
  if (index !== undefined) return changeOf(old, { space, index });
  return space.deletedIndexes?.includes(name) === true ? undefined : 'lacks that index';
}

/** @throws DtpError `space-outdated` unless the definition can maintain all these indexes, whose version is not higher. */
export function requireKept(space: SpaceDefinition, indexes: DescribedIndexes): void {
  for (const [index, old] of indexes) {
    const change = changeOfIndex(space, index, old);
    if (change === undefined) continue;
    const mayBeKept = space.indexes.some(({ name, isUnique }) => name === index && isUnique === old.description.unique);
    const alternative = mayBeKept
      ? ' If every row keeps its values in the index, name it in keepsIndexes of each later version.'
      : '';
    const problem = `version ${old.version} with the index ${inspect(index)} is in force, and it ${change}`;
    throw outdated(space, problem, `Run db.migrate(space) first.${alternative}`, { inForce: old.version, index });
  }
}

export function nameClash(name: string): DtpError {
  const message = `The name ${inspect(name)} cannot be used both for tenants and for a space or plain keys, because they would share keys.`;
  return new DtpError('space-outdated', message, { space: name, reason: 'tenant', advice: 'Choose another name.' });
}

/** @throws DtpError `space-outdated` if the record is that of tenants, or of the other kind of space. */
function requireOwnName({ name, tenant }: SpaceDefinition, record: SpaceRecord): void {
  const isOfOtherKind = record.version > 0 && (record.isOfTenant === true) !== (tenant !== undefined);
  if (record.isTenant === true || isOfOtherKind) throw nameClash(name);
}
