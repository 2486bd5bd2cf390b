/** Keeps the stored fields that a versioned definition does not declare. */
import type { Router } from '../../connection/routing.ts';
import { isUnchecked, noSpaceRecord, type SpaceRecord } from '../../formats/space-record.ts';
import { DtpError } from '../../wire/errors.ts';
import {
  parseShape,
  undeclaredFields,
  undescribed,
  type Shape,
  type UndeclaredField,
} from '../../formats/declared-fields.ts';
import { acceptedAs } from '../../keys/field-paths.ts';
import { declaresField, firstUnproved, mayDeclareField, provesDeclared } from './field-probes.ts';
import { omissionOf } from './omitted-fields.ts';
import type { Key } from '../../keys/keys.ts';
import type { Validator } from '../../keys/schema.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { convertedOf } from '../../keys/stored.ts';
import { unclearFieldError, withUndeclaredFields, withUnknownFields } from './unknown-fields.ts';
import { recordIfAny } from '../spaces/records.ts';
import { withoutExpiry } from '../../wire/values/expiry.ts';
import { decodeValue } from '../../wire/values/values.ts';

/** Each probe validates the whole row, so for more fields than this it is cheaper to read the record first. */
const earlyProbesMax = 10;
/** Each costs a validation of the row too. */
const leftoverGroupsMax = 100;

const recordOf = async (router: Router, { name }: SpaceDefinition): Promise<SpaceRecord> =>
  (await recordIfAny(router, name)) ?? noSpaceRecord;

function otherShapes(space: SpaceDefinition, { fields, otherFields = [] }: SpaceRecord): Shape[] {
  const { text } = (space.validator as Validator).declared;
  const own: unknown[] = [text, undescribed(text)];
  return [fields, ...otherFields].filter((each) => !own.includes(each)).map((each) => parseShape(each) ?? []);
}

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
  const others = otherShapes(space, await recordOf(router, space));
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
  const passed = await addedByOthers(router, space, omission.stored, omission.passed.filter(stays));
  const keeping = (some: readonly UndeclaredField[]): Uint8Array | DtpError => {
    try {
      const kept = { ...omission, fields: some, passed };
      return some.length + passed.length === 0 ? value : withUndeclaredFields(key, stored, value, kept);
    } catch (error) {
      if (error instanceof DtpError) return error;
      throw error;
    }
  };
  let merged = keeping(fields);
  if (!(merged instanceof DtpError)) return merged;
  const record = await recordOf(router, space);
  if (record.version > 0 && !isUnchecked(record)) throw merged;
  // A field that no recorded schema declares is left from before the version. It stays where it can, and refuses no write.
  const others = otherShapes(space, record);
  const { declared = [], leftover = [] } = Object.groupBy(fields, ({ path }) =>
    others.some((other) => mayDeclareField(other, omission.stored, path)) ? 'declared' : 'leftover',
  );
  merged = keeping(declared);
  if (merged instanceof DtpError) throw merged;
  const groups = [...Map.groupBy(leftover, ({ path }) => path[0]).values()].slice(0, leftoverGroupsMax);
  for (const group of groups) {
    const more = keeping([...declared, ...group]);
    if (more instanceof DtpError) continue;
    declared.push(...group);
    merged = more;
  }
  return merged;
}
