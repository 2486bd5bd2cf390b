/**
 * The value of an index's state key, which says for which definitions the index is complete.
 *
 * Without a version it is the index's `isUnique`, and counts as built for version 1. Released clients take the two other forms as
 * "not built".
 */
import type { SourceHashes } from '../formats/space-record.ts';
import { hasBuild } from './identity/build.ts';
import { isEditedSource, isKeptSource } from './identity/function-source.ts';
import { isPlainObject, type Index, type TenantFamily } from './indexes.ts';
import { schemaVersionFor, type SpaceDefinition } from './space.ts';

/** An index as one program defines it. */
export interface DefinedIndex {
  readonly space: SpaceDefinition;
  readonly index: Index;
  /** The tenant that a lookup is limited to. */
  readonly family?: TenantFamily | undefined;
}

/** The versions from `since` to `version` give every row the same entries, and the index has them. */
export interface BuiltState {
  readonly unique: boolean;
  readonly global?: boolean;
  readonly fingerprint: string;
  readonly source: SourceHashes;
  readonly since: number;
  readonly version: number;
  /** The builds of the function that agree with all rows while this state lasts. Others must compare the rows. */
  readonly builds: readonly string[];
  /** Another build is about to write, so no reader may rely on a copy of this state. */
  readonly isEnding?: boolean;
}

/** The migration to this version changes or drops the index. */
export interface ClosedState {
  readonly closedBy: number;
}

export const isBuiltState = (state: unknown): state is BuiltState => isPlainObject(state) && 'since' in state;
export const isClosedState = (state: unknown): state is ClosedState => isPlainObject(state) && 'closedBy' in state;

export const listsBuild = (state: unknown, index: Index): boolean =>
  isBuiltState(state) && hasBuild(state.builds, index.build);

/** Whether only the rows can tell that the index is complete for this build. */
export const isOfOtherBuild = (state: unknown, { space, index }: DefinedIndex): boolean =>
  isBuiltState(state) &&
  !hasBuild(state.builds, index.build) &&
  space.versioning?.namesIndex(index.name, state.version) !== true;

/** Whether a definition with a version uses an index that was built without one, which any writer can have bypassed. */
export const isBeingAdopted = (state: unknown, { space, index }: DefinedIndex): boolean =>
  typeof state === 'boolean' && space.versioning !== undefined && !index.isOfTable;

/** Whether the index is complete for this definition, as far as its state tells. */
export function serves(state: unknown, defined: DefinedIndex): boolean {
  if (!mayServe(state, defined)) return false;
  if (!isBuiltState(state)) return true;
  const { space, index } = defined;
  const { version } = schemaVersionFor(space);
  if (version === state.version) return !isEditedSource(state.source, index.source);
  if (version < state.version || isKeptSource(state.source, index.source)) return true;
  return space.versioning?.namesIndex(index.name, state.version) === true;
}

/** Like `serves`, but for a caller that compares all rows. It accepts another source, which may be another build of one function. */
export function mayServe(state: unknown, { space, index }: DefinedIndex): boolean {
  const { versioning } = space;
  const keepsSince = (version: number): boolean => versioning?.keepsIndex(index.name, version) !== false;
  // Unique and other indexes have different entries.
  if (!isBuiltState(state)) return state === index.isUnique && (index.isOfTable || keepsSince(1));
  const hasSameFunction =
    state.fingerprint === index.fingerprint || versioning?.namesIndex(index.name, state.version) === true;
  const isCovered = schemaVersionFor(space).version >= state.since && keepsSince(state.version);
  return state.unique === index.isUnique && (state.global === true) === index.isGlobal && hasSameFunction && isCovered;
}

/** Whether the state serves the definition, and was written by the same version or a later one. */
export function isConfirmed(state: unknown, defined: DefinedIndex): boolean {
  const { version } = schemaVersionFor(defined.space);
  return serves(state, defined) && (defined.index.isOfTable || (isBuiltState(state) && state.version >= version));
}

/** The state of an index that is complete for this definition. It goes on serving the earlier versions that `before` served. */
export function builtState(defined: DefinedIndex, before?: unknown, builds?: readonly string[]): BuiltState | boolean {
  const { space, index } = defined;
  if (space.versioning === undefined || index.isOfTable) return index.isUnique;
  const { version } = space.versioning;
  const since = !serves(before, defined) ? version : isBuiltState(before) ? before.since : 1;
  return {
    unique: index.isUnique,
    ...(index.isGlobal && { global: true }),
    fingerprint: index.fingerprint,
    source: index.source,
    since,
    version,
    builds: builds ?? (isBuiltState(before) ? before.builds : []),
    isEnding: builds === undefined && isBuiltState(before) && before.isEnding === true,
  };
}
