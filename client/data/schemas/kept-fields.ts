/** Keeps the stored fields that a versioned definition does not declare. */
import type { Router } from '../../connection/routing.ts';
import { parseShape, undeclaredFields, undescribed, type UndeclaredField } from '../../formats/declared-fields.ts';
import { acceptedAs } from '../../keys/field-paths.ts';
import { declaresField, firstUnproved, mayDeclareField, provesDeclared } from './field-probes.ts';
import { omissionOf } from './omitted-fields.ts';
import type { Key } from '../../keys/keys.ts';
import type { Validator } from '../../keys/schema.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { convertedOf } from '../../keys/stored.ts';
import { unclearFieldError, withUndeclaredFields, withUnknownFields } from './unknown-fields.ts';
import { readRecord } from '../spaces/records.ts';
import { withoutExpiry } from '../../wire/values/expiry.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { warnUnlessDeclared } from './write-warnings.ts';

/** Each probe validates the whole row, so for more fields than this it is cheaper to read the record first. */
const earlyProbesMax = 10;

/**
 * Those of the omitted fields that another schema may have added, and that are not provably the writer's. A field that no schema
 * declares is the program's own data. The record has a schema before any row of it is stored.
 */
async function addedByOthers(
  router: Router,
  space: SpaceDefinition,
  row: unknown,
  omitted: readonly UndeclaredField[],
): Promise<UndeclaredField[]> {
  const validator = space.validator as Validator;
  const isOwn = ({ kind, path }: UndeclaredField): boolean => kind !== 'loose' && provesDeclared(validator, row, path);
  const open = omitted.filter(({ path }) => !declaresField(validator.declared.shape, row, path));
  if (open.length <= earlyProbesMax && open.every(isOwn)) return [];
  const { text } = validator.declared;
  const { fields, otherFields = [] } = await readRecord(router, space.name);
  const own: unknown[] = [text, undescribed(text)];
  const others = [fields, ...otherFields].filter((each) => !own.includes(each)).map((each) => parseShape(each) ?? []);
  return open.filter((field) => others.some((other) => mayDeclareField(other, row, field.path)) && !isOwn(field));
}

/** Those that another schema with the same description may declare. The record cannot tell it from the writer's. */
function unattributed(space: SpaceDefinition, row: unknown, erased: readonly UndeclaredField[]): UndeclaredField[] {
  return erased.filter(({ path }) => mayDeclareField(space.validator?.declared.shape ?? [], row, path));
}

/** For a newer row. Only the record tells a new field from the program's own data, if a catch-all schema takes both. */
export async function withNewerFields(
  router: Router,
  key: Key,
  stored: Uint8Array,
  value: Uint8Array,
): Promise<Uint8Array> {
  const space = spaceOf(key) as SpaceDefinition;
  const row = convertedOf(key, stored);
  const omittedBy = (bytes: Uint8Array): UndeclaredField[] =>
    undeclaredFields(space.validator?.declared.shape ?? [], row, decodeValue(withoutExpiry(bytes)));
  const caught = omittedBy(value).filter(({ isChecked }) => isChecked);
  const added = (await addedByOthers(router, space, row, caught)).map(({ path }) => path);
  const merged = withUnknownFields(key, stored, value, added);
  const erased = omittedBy(merged).filter(({ mayPass }) => mayPass);
  const unclear = firstUnproved(space.validator as Validator, row, unattributed(space, row, erased));
  if (unclear !== undefined) throw unclearFieldError(key, stored, unclear);
  return merged;
}

/** For any other row. @throws (rejects with) DtpError `space-outdated` if a field cannot be kept. */
export async function withKeptFields(
  router: Router,
  key: Key,
  stored: Uint8Array,
  value: Uint8Array,
  inForce: number,
): Promise<Uint8Array> {
  const omission = omissionOf(key, stored, value);
  if (omission === undefined) return value;
  const space = spaceOf(key) as SpaceDefinition;
  const dropFields = space.versioning?.droppedSince(inForce) ?? [];
  const stays = ({ path }: UndeclaredField): boolean => acceptedAs(path, dropFields) === undefined;
  const fields = omission.fields.filter(stays);
  const candidates = omission.passed.filter(stays);
  const passed = await addedByOthers(router, space, omission.stored, candidates);
  const kept = new Set([...fields, ...passed]);
  const merged = kept.size === 0 ? value : withUndeclaredFields(key, stored, value, { ...omission, fields, passed });
  const erased = candidates.filter((field) => !kept.has(field));
  // Keeping or refusing these would stop the deletions of a program that runs alone.
  warnUnlessDeclared(router, key, omission.stored, unattributed(space, omission.stored, erased));
  return merged;
}
