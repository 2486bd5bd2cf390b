/**
 * The value of an index's state key, which says for which definitions the index is complete.
 *
 * Without a version it is the index's `isUnique`, and counts as built for version 1. Released clients take the other forms as
 * "not built".
 */
import type { RecordedIndex } from '../../formats/space-record.ts';
import { isPlainObject, type Index, type TenantFamily } from '../../keys/indexes.ts';
import { schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';

/** An index as one program defines it. */
export interface DefinedIndex {
  readonly space: SpaceDefinition;
  readonly index: Index;
  /** The tenant that a lookup is limited to. */
  readonly family?: TenantFamily | undefined;
}

/** The versions from `since` to `version` give every row the same entries, and the index has them. */
export interface BuiltState extends Omit<RecordedIndex, 'name'> {
  readonly since: number;
  readonly version: number;
  /** The other declarations that the earlier of these versions had. Null stands for a function. */
  readonly formerFields?: readonly (string | null)[];
  /** No entry is left from a row that was changed or deleted before the space had a version. */
  readonly isClean?: true;
}

/** The migration to this version changes or drops the index. */
export interface ClosedState {
  readonly closedBy: number;
  /** The index was not built before, so no reader trusts it. */
  readonly isNew?: true;
}

/** `db.reindex` drops the index, and waits for its readers. Any build may replace this state, which released clients take as absent. */
export const droppingState = 'dropping';

/** A reader's knowledge that an index is built. */
export interface Trust {
  /** Of the key of the state. */
  readonly version: Version;
  readonly value: Value;
  readonly state: unknown;
  readonly untilMs: number;
  /** The schema version in force, if the state is from the record of a space in tenants. */
  readonly inForce?: number;
}

export const isBuiltState = (state: unknown): state is BuiltState => isPlainObject(state) && 'since' in state;
export const isClosedState = (state: unknown): state is ClosedState => isPlainObject(state) && 'closedBy' in state;

type Fields = { readonly fields?: string | undefined };

/** Two functions pass this test, because they are known only by the name of their index. */
export const haveOtherFields = (a: Fields, b: Fields): boolean => a.fields !== b.fields;
/** Only two equal declarations pass this one. */
export const haveSameFields = (a: Fields, b: Fields | undefined): boolean =>
  a.fields !== undefined && a.fields === b?.fields;

/** Whether the index is complete for this definition, as far as its state tells. */
export function serves(state: unknown, { space, index }: DefinedIndex): boolean {
  const { versioning } = space;
  const keepsSince = (version: number): boolean => versioning?.keepsIndex(index.name, version) !== false;
  // Unique and other indexes have different entries.
  if (!isBuiltState(state)) return state === index.isUnique && (index.isOfTable || keepsSince(1));
  const { version } = schemaVersionFor(space);
  const hasSameValues =
    !haveOtherFields(state, index) ||
    (version < state.version
      ? state.formerFields?.includes(index.fields ?? null) === true
      : versioning?.namesIndex(index.name, state.version) === true);
  const isCovered = version >= state.since && keepsSince(state.version);
  return state.unique === index.isUnique && (state.global === true) === index.isGlobal && hasSameValues && isCovered;
}

/** Whether the state serves the definition, and was written by the same version or a later one. */
export function isConfirmed(state: unknown, defined: DefinedIndex): boolean {
  const { version } = schemaVersionFor(defined.space);
  return serves(state, defined) && (defined.index.isOfTable || (isBuiltState(state) && state.version >= version));
}

/**
 * The state of an index that is complete for this definition, and has no stale entries. It goes on serving the earlier versions that
 * `before` served.
 */
export function builtState(
  defined: DefinedIndex,
  before: unknown,
  recorded: readonly RecordedIndex[],
): BuiltState | boolean {
  const { space, index } = defined;
  if (space.versioning === undefined || index.isOfTable) return index.isUnique;
  const { version } = space.versioning;
  const byName = new Map(recorded.map(({ name, ...rest }) => [name, rest]));
  const own = byName.get(index.name) as Omit<RecordedIndex, 'name'>;
  if (!serves(before, defined)) return { ...own, since: version, version, isClean: true };
  const { since = 1, fields = null, formerFields = [] } = isBuiltState(before) ? before : {};
  const others = [...new Set([...formerFields, fields])].filter((each) => each !== (own.fields ?? null));
  return { ...own, since, version, isClean: true, ...(others.length > 0 && { formerFields: others }) };
}
