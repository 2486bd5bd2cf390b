/** Compares a versioned definition with the record of its space, and makes the record that puts it into force. */
import type { MigrationProgress, RecordedIndex, SpaceRecord } from '../formats/space-record.ts';
import { inspect } from '../inspect.ts';
import {
  coversAllProcesses,
  endsBefore,
  hasBuild,
  inAllProcesses,
  renewedFor,
  statementOn,
} from '../keys/identity/build.ts';
import { isEditedSource, isKeptSource } from '../keys/identity/function-source.ts';
import type { Index } from '../keys/indexes.ts';
import { hasTableIndexes, schemaVersionFor, type SpaceDefinition } from '../keys/space.ts';
import { DtpError } from '../wire/errors.ts';

/** The `details` of a record. */
interface History {
  /** The versions that have had a migration function, in ascending order. */
  readonly functions: readonly number[];
  /** The version of the last migration that has finished. No row is older, unless it comes from a backup. */
  readonly oldestRow: number;
  /** The last program that began to write with a version that is not in force yet: its builds, by the name of the index. */
  readonly deployed?: { readonly version: number; readonly builds: readonly (readonly [string, string])[] };
  /** While no version is in force: the indexes of the first program that has written with each version. */
  readonly adopted?: readonly Adopted[];
}

export interface Adopted {
  readonly version: number;
  /** `keptSince` is the lowest version whose values the index has, according to `keepsIndexes`. */
  readonly indexes: readonly (RecordedIndex & { readonly keptSince: number; readonly variesByProcess: boolean })[];
}

/** An index that was built without a version has no fingerprint. */
export type IndexInForce = Pick<RecordedIndex, 'name' | 'unique'> & Partial<RecordedIndex>;

export function historyOf({ details }: SpaceRecord): History {
  return { functions: [], oldestRow: 1, ...(details as Partial<History> | null) };
}

/** No row of the space has a lower schema version. */
export const oldestRowOf = (record: SpaceRecord): number => historyOf(record).oldestRow;

/** The gateway manages the indexes of a table itself. */
export function recordedIndexesOf({ indexes }: SpaceDefinition): RecordedIndex[] {
  return indexes
    .filter(({ isOfTable }) => !isOfTable)
    .map(({ name, isUnique, isGlobal, fingerprint, source, build }) => ({
      name,
      unique: isUnique,
      ...(isGlobal && { global: true }),
      fingerprint,
      source,
      builds: [build],
    }));
}

export function deployedBuilds(space: SpaceDefinition, record: SpaceRecord, index: string): string[] {
  const { deployed } = historyOf(record);
  if (deployed?.version !== schemaVersionFor(space).version) return [];
  return deployed.builds.filter(([name]) => name === index).map(([, build]) => build);
}

/** Undefined if the record needs no change. */
export function withDeployed(space: SpaceDefinition, record: SpaceRecord): SpaceRecord | undefined {
  const [{ version }, history] = [schemaVersionFor(space), historyOf(record)];
  if (version <= record.version || version < (history.deployed?.version ?? 0)) return undefined;
  const builds = space.indexes.filter(({ isOfTable }) => !isOfTable).map(({ name, build }) => [name, build] as const);
  if (builds.every(([name, build]) => deployedBuilds(space, record, name).includes(build))) return undefined;
  return { ...record, details: { ...history, deployed: { version, builds } } satisfies History };
}

/** A build that drops out takes turns with the others. */
const sameBuildsMax = 16;

/** Gives the turn to a build, and to those that are stated to be the same. */
export function withWriter(index: RecordedIndex, build: string, stated: readonly string[] = []): RecordedIndex {
  // An earlier statement on other builds says nothing about these.
  const isRelated =
    stated.length === 0 ||
    index.same?.some((each) => hasBuild(stated, each)) === true ||
    stated.some((each) => hasBuild(index.same, each));
  const same: string[] = [];
  for (const each of [...stated, ...(isRelated ? (index.same ?? []) : [])])
    if (same.length < sameBuildsMax && !hasBuild(same, each)) same.push(each);
  return { ...index, same, builds: hasBuild(same, build) ? same : [build] };
}

export const withoutWriter = (index: RecordedIndex): RecordedIndex =>
  index.builds.length === 0 ? index : { ...index, builds: [], former: index.builds };

/** The record that puts the definition's version into force. `keepsIndexes` does not count for the `rebuilt` indexes. */
export function inForce(
  space: SpaceDefinition,
  current: SpaceRecord,
  migration: MigrationProgress,
  rebuilt: readonly string[] = [],
  sameIndexes = false,
): SpaceRecord {
  requireOwnName(space, current);
  const { functions, oldestRow } = historyOf(current);
  const all = [...new Set([...functions, ...(space.versioning?.functions ?? [])])].sort((a, b) => a - b);
  const details: History = { functions: all, oldestRow };
  const { version } = schemaVersionFor(space);
  const recent = (builds: readonly string[] = []): string[] =>
    builds.filter((each) => !endsBefore(each, current.version));
  const indexes = recordedIndexesOf(space).map((index) => {
    const [build, old] = [index.builds[0] as string, current.indexes.find(({ name }) => name === index.name)];
    const same = hasBuild(old?.same, build) ? recent(old?.same) : [];
    const isKept = !rebuilt.includes(index.name);
    const isStated = sameIndexes || (isKept && space.versioning?.namesIndex(index.name, current.version) === true);
    const own = [build, ...(isStated ? deployedBuilds(space, current, index.name) : [])];
    const stated = isStated ? [...own, ...(isKept ? recent(old?.builds) : [])] : [];
    // If the processes of the version in force are stated to agree with each other, so do those of the next.
    const inherited = renewedFor(build, old?.same ?? [], current.version);
    if (isStated && coversAllProcesses(old?.same, current.version))
      inherited.push(...own.map((each) => inAllProcesses(each)));
    if (inherited.length > 0) inherited.push(build);
    return withWriter({ ...index, same, ...(sameIndexes && { hasStatement: true }) }, build, [
      ...inherited,
      ...(sameIndexes ? statementOn(stated) : stated),
    ]);
  });
  const declared = space.validator?.declared;
  const record = {
    ...current,
    fields: declared?.isComplete === true && declared.shape.length > 0 ? declared.text : undefined,
    otherFields: undefined,
    version,
    indexes,
    turn: undefined,
    migration,
    details,
    ...(space.tenant && { isOfTenant: true }),
  };
  return hasTableIndexes(space) ? { ...record, hasTableIndexes: true } : record;
}

/** The record of a space in which no row is older than the version in force. */
export function finished(record: SpaceRecord): SpaceRecord {
  const details: History = { ...historyOf(record), oldestRow: record.version };
  const ended = { ...record, migration: null, details };
  if (record.turn === undefined) return ended;
  // Several builds have written, and none has been compared with the new indexes.
  return { ...ended, turn: record.turn + 1, isChangingTurn: false, indexes: record.indexes.map(withoutWriter) };
}

/** The versions whose migration functions the space has had, and the definition does not mention. */
export function deletedFunctions({ versioning }: SpaceDefinition, record: SpaceRecord): number[] {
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
  const index = firstDifferent(recordedIndexesOf(space), record.indexes)?.name;
  if (index !== undefined)
    throw refusal(
      `the index ${inspect(index)} differs from the recorded definition of that version, perhaps in a constant or helper`,
      advice,
      { index },
    );
  if (space.versioning?.functions.includes(version) === true && !functions.includes(version))
    throw refusal('that version was put into force without its migration function', advice);
}

export const firstDifferent = (a: readonly RecordedIndex[], b: readonly RecordedIndex[]): RecordedIndex | undefined =>
  firstMissing(a, b) ?? firstMissing(b, a);

function firstMissing(some: readonly RecordedIndex[], others: readonly RecordedIndex[]): RecordedIndex | undefined {
  return some.find(
    (a) =>
      !others.some(
        (b) =>
          a.name === b.name &&
          a.unique === b.unique &&
          a.global === b.global &&
          a.fingerprint === b.fingerprint &&
          !isEditedSource(a.source, b.source),
      ),
  );
}

/** Whether the definition gives every row the entries that it has in this index of the earlier version `from`. */
export function keepsIndex(space: SpaceDefinition, old: IndexInForce, from: number): boolean {
  return changeOfIndex(space, old, from) === undefined;
}

function changeOfIndex({ indexes, versioning }: SpaceDefinition, old: IndexInForce, from: number): string | undefined {
  const index = indexes.find(({ name }) => name === old.name);
  if (index === undefined) return 'it lacks that index';
  if (index.isUnique !== old.unique) return 'it changes whether that index is unique';
  if (index.isGlobal !== (old.global === true)) return 'it changes whether that index is global';
  if (index.isOfTable) return undefined;
  if (versioning?.keepsIndex(old.name, from) === false) return 'its migration functions may change the indexed values';
  const isSame =
    (old.fingerprint ?? index.fingerprint) === index.fingerprint &&
    isKeptSource(old.source ?? index.source, index.source);
  return isSame || versioning?.namesIndex(old.name, from) === true
    ? undefined
    : 'it changes the function of that index, or a constant or helper that it uses';
}

/** @throws DtpError `space-outdated` unless the definition can maintain all these indexes of the earlier version `from`. */
export function requireKept(space: SpaceDefinition, indexes: readonly IndexInForce[], from: number): void {
  for (const old of indexes) {
    const change = changeOfIndex(space, old, from);
    if (change === undefined || space.deletedIndexes?.includes(old.name) === true) continue;
    const mayBeKept = space.indexes.some(({ name, isUnique }) => name === old.name && isUnique === old.unique);
    const alternative = mayBeKept
      ? ' If every row keeps its values in the index, list it in keepsIndexes of each later version.'
      : '';
    const problem = `version ${from} with the index ${inspect(old.name)} is in force, and ${change}`;
    throw outdated(space, problem, `Run db.migrate(space) first.${alternative}`, { inForce: from, index: old.name });
  }
}

/** The new indexes of a version begin when it is put into force. */
export function indexesInForce({ indexes }: SpaceDefinition, record: SpaceRecord): readonly Index[] {
  return indexes.filter((index) => index.isOfTable || record.indexes.some(({ name }) => name === index.name));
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
