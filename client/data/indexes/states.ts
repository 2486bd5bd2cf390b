/**
 * The life cycle of an index, and the one rule for whether it serves a definition. Only this file knows the stored forms of a state.
 *
 *   absent -> closed -> built     db.migrate adds the index. The first write to an empty space and db.reindex skip `closed`.
 *   built -> closed -> built      db.migrate changes it
 *   built -> closed -> absent     db.migrate drops it, or a first version lacks it
 *   built -> dropping -> absent   db.reindex drops it
 */
import type { Router } from '../../connection/routing.ts';
import type { IndexDescription } from '../../formats/space-record.ts';
import { featureFamily } from '../../keys/feature-keys.ts';
import { isPlainObject, stateKeyOf, type Index, type TenantFamily } from '../../keys/indexes.ts';
import { schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import type { OperationOptions } from '../../options.ts';
import { present } from '../../ranges/instant.ts';
import { UntracedPage, type Ask } from '../../ranges/page-call.ts';
import { Pager } from '../../ranges/pages.ts';
import { rowDecoder, Rows, type Row } from '../../ranges/rows.ts';
import { select } from '../../ranges/selector.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { addNames } from '../../wire/messages/fields.ts';
import { levelOfSchemaVersions } from '../../wire/messages/space-messages.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import type { Handle } from '../handle.ts';

/** An index as one program defines it. */
export interface DefinedIndex {
  readonly space: SpaceDefinition;
  readonly index: Index;
  /** The tenant that a lookup is limited to. */
  readonly family?: TenantFamily | undefined;
}

/** An index as the schema version `version` has it. */
export interface DescribedIndex {
  readonly description: IndexDescription;
  readonly version: number;
  /** False for an index of a table, and for one that was built without a version in force. Only `unique` is known of those. */
  readonly isVersioned: boolean;
}

/** The versions from `since` to `version` give every row the same entries, and the index has them. */
export interface BuiltState extends DescribedIndex {
  readonly kind: 'built';
  readonly since: number;
  /** The other declarations that the earlier of these versions had. Null stands for a function. */
  readonly formerFields: readonly (string | null)[];
  /** Every entry belongs to a row, so a count need not read the rows. */
  readonly isClean: boolean;
  /** The rows that lack a later part of a value have their entries too. */
  readonly hasAbsentParts: boolean;
}

export type IndexState =
  | { readonly kind: 'absent' }
  /** The version `closedBy` adds, changes or drops the index. If it `isNew`, no reader trusts it. */
  | { readonly kind: 'closed'; readonly closedBy: number; readonly isNew: boolean }
  /** Readers may still trust it. Any build may replace this state. */
  | { readonly kind: 'dropping' }
  | BuiltState;

/** By the name of the index. `storedAt` is the version of the state's key. */
export type States = ReadonlyMap<string, IndexState & { readonly storedAt: Version }>;

export const absent: IndexState = { kind: 'absent' };

const unchecked = { kind: 'built', formerFields: [], isClean: false, hasAbsentParts: false } as const;

export const builtWithoutVersion = (unique: boolean): BuiltState => ({
  ...unchecked,
  description: { unique },
  since: 1,
  version: 1,
  isVersioned: false,
});

export function decodeState(stored: unknown): IndexState {
  if (typeof stored === 'boolean') return builtWithoutVersion(stored);
  if (stored === 'dropping') return { kind: 'dropping' };
  if (!isPlainObject(stored)) return absent;
  if ('closedBy' in stored)
    return { kind: 'closed', closedBy: stored['closedBy'] as number, isNew: stored['isNew'] === true };
  const { since, version, formerFields = [], isClean, hasAbsentParts, ...description } = stored as Partial<BuiltState>;
  if (since === undefined || version === undefined) return absent;
  return {
    kind: 'built',
    description: description as unknown as IndexDescription,
    since,
    version,
    isVersioned: true,
    formerFields,
    isClean: isClean === true,
    hasAbsentParts: hasAbsentParts === true,
  };
}

export function setState(tx: Transaction, space: string, name: string, state: IndexState): void {
  const key = stateKeyOf(space, name);
  if (state.kind === 'absent') return tx.delete(key);
  if (state.kind === 'dropping') return tx.set(key, 'dropping');
  if (state.kind === 'closed') return tx.set(key, { closedBy: state.closedBy, ...(state.isNew && { isNew: true }) });
  const { description, since, version, formerFields, isClean, hasAbsentParts } = state;
  if (!state.isVersioned) return tx.set(key, description.unique);
  tx.set(key, {
    ...description,
    since,
    version,
    ...(formerFields.length > 0 && { formerFields }),
    ...(isClean && { isClean }),
    ...(hasAbsentParts && { hasAbsentParts }),
  });
}

export const stateIn = async (tx: Transaction, space: string, name: string): Promise<IndexState> =>
  decodeState(await tx.get(stateKeyOf(space, name)));

const statesOf = (rows: readonly Row[]): States =>
  new Map(rows.map(({ key, value, version }) => [String(key[1]), { ...decodeState(value), storedAt: version }]));

export const statesIn = async (tx: Transaction, space: string): Promise<States> =>
  statesOf(await tx.list([featureFamily('index', space)]).toArray());

export const readStates = async (db: Handle<unknown>, space: string, calls: OperationOptions): Promise<States> =>
  statesOf(await db.list([featureFamily('index', space)], calls).toArray());

/** Like `readStates`, for a user who may have rights only on the rows. */
export async function peekStates(router: Router, space: string, calls: OperationOptions = {}): Promise<States> {
  const { range } = select([featureFamily('index', space)], router.view.partitions);
  const ask: Ask = (question) => {
    const compose: typeof question.compose = (...head) => {
      const message = question.compose(...head);
      return router.hasMemberBelow(levelOfSchemaVersions) ? message : addNames(message, { indexCheck: true });
    };
    return new UntracedPage(router, { ...question, compose }, calls).begin();
  };
  const pager = new Pager(router, ask, { range, moment: present, flags: 0, isUrgent: true });
  const source = { isDone: () => pager.isDone, page: (limit: number) => pager.next(limit), row: rowDecoder(undefined) };
  return statesOf(await new Rows(source, {}).toArray());
}

export const isBuiltWithoutVersion = (state: IndexState): state is BuiltState & { readonly isVersioned: false } =>
  state.kind === 'built' && !state.isVersioned;

/** Whether the index may have been built a moment ago, so that readers still trust it. */
export const wasBuilt = (state: IndexState): boolean =>
  state.kind === 'dropping' || (state.kind === 'closed' && !state.isNew);

/** It makes lookups reject. */
export const closed = (before: IndexState, closedBy: number): IndexState => ({
  kind: 'closed',
  closedBy,
  isNew: before.kind === 'closed' ? before.isNew : before.kind === 'absent',
});

export function describe({ isUnique, isGlobal, fields, traits }: Index): IndexDescription {
  return {
    unique: isUnique,
    ...(isGlobal && { global: true }),
    ...(fields !== undefined && { fields }),
    isTransformed: traits.isTransformed,
    ...(traits.defaults !== undefined && { defaults: traits.defaults() }),
  };
}

/** Why the definition may give a row other entries than a version that is not higher. Undefined if it gives the same. */
export function changeOf(old: DescribedIndex, defined: DefinedIndex): string | undefined {
  const { description, version } = old;
  const { index, space } = defined;
  if (index.isUnique !== description.unique) return 'changes whether that index is unique';
  if (index.isGlobal !== (description.global === true)) return 'changes whether that index is global';
  if (index.isOfTable || space.versioning === undefined) return undefined;
  if (space.versioning.version === version) return old.isVersioned ? editOf(description, index) : undefined;
  if (space.versioning.namesIndex(index.name, version)) return undefined;
  if (!space.versioning.keepsIndex(index.name, version)) return 'has a migration function, which may change its values';
  return old.isVersioned
    ? differenceOf(description, index)
    : 'cannot be compared with an index from before any version';
}

/** Under one version, a function or a default is taken to be the same. A default may come from the clock or the environment. */
function editOf({ fields, isTransformed, defaults }: IndexDescription, index: Index): string | undefined {
  if (fields !== index.fields)
    return `has ${index.fields ?? 'a function'} for it in place of ${fields ?? 'a function'}`;
  if (isTransformed === false && index.traits.isTransformed) return 'adds a transformation of its fields';
  const addsDefault = isTransformed === false && defaults === undefined && index.traits.defaults !== undefined;
  return addsDefault ? 'adds a default to its fields' : undefined;
}

/** Undefined only if the description itself shows that a stored row has the same entries. */
export function differenceOf(old: IndexDescription, index: Index): string | undefined {
  if (index.fields === undefined) return 'has a function for that index, which may have changed';
  if (old.fields !== index.fields) return 'changes the declaration of that index';
  if (old.isTransformed === true || index.traits.isTransformed)
    return 'may transform the fields of that index differently';
  if (old.defaults === index.traits.defaults?.()) return undefined;
  return old.isTransformed === undefined
    ? 'has a default in that index, and 0.7.0 has recorded no defaults to compare it with'
    : 'changes a default of the fields of that index';
}

/** Whether a lookup with this definition finds all its rows in the index. */
export function serves(state: IndexState, defined: DefinedIndex): state is BuiltState {
  if (state.kind !== 'built') return false;
  const { space, index } = defined;
  const { version } = schemaVersionFor(space);
  if (version >= state.version) return changeOf(state, defined) === undefined;
  const { unique, global = false, fields } = state.description;
  const isDeclaredSo = fields === index.fields || state.formerFields.includes(index.fields ?? null);
  return version >= state.since && unique === index.isUnique && global === index.isGlobal && isDeclaredSo;
}

/** Whether the state serves the definition, and was written by the same version or a later one. */
export function isConfirmed(state: IndexState, defined: DefinedIndex): state is BuiltState {
  return serves(state, defined) && state.isVersioned && state.version >= schemaVersionFor(defined.space).version;
}

/** The state of an index that a version in force maintains from now on. Nothing is known of stale entries. */
export const firstState = (description: IndexDescription, version: number): BuiltState => ({
  ...unchecked,
  description,
  since: version,
  version,
  isVersioned: true,
});

/** The state of an index that is complete for this definition. It goes on serving the earlier versions that `before` served. */
export function builtState(defined: DefinedIndex, before: IndexState): BuiltState {
  const { space, index } = defined;
  const state = { ...firstState(describe(index), schemaVersionFor(space).version), hasAbsentParts: !index.isSparse };
  if (!serves(before, defined)) return state;
  const declarations = new Set([...before.formerFields, before.description.fields ?? null]);
  declarations.delete(index.fields ?? null);
  return { ...state, since: before.since, formerFields: [...declarations], isClean: before.isClean };
}
