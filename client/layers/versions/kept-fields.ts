/** Keeps the stored fields that a versioned definition does not declare. */
import type { Router } from '../../connection/routing.ts';
import { parseShape, undeclaredFields, type UndeclaredField } from '../../formats/declared-fields.ts';
import { inspect } from '../../inspect.ts';
import { acceptedAs, fieldNameOf, valueAt, type FieldPath } from '../../keys/field-paths.ts';
import {
  declaresField,
  isCaught,
  madeUpBeside,
  mayAddField,
  passesAnyValue,
  provesDeclared,
} from '../../keys/field-probes.ts';
import { omissionOf } from '../../keys/omitted-fields.ts';
import type { Key } from '../../keys/keys.ts';
import type { Validator } from '../../keys/schema.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { convertedOf } from '../../keys/stored.ts';
import {
  keptFieldWarning,
  undeclaredAdvice,
  withUndeclaredFields,
  withUnknownFields,
} from '../../keys/unknown-fields.ts';
import { readRecord } from '../../schemas/records.ts';
import { withoutExpiry } from '../../wire/values/expiry.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { writerOf } from './writer.ts';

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
  const { shape, text } = validator.declared;
  const { fields, otherFields = [] } = await readRecord(router, space.name);
  const others = [fields, ...otherFields].filter((each) => each !== text).map((each) => parseShape(each) ?? []);
  return open.filter((field) => others.some((other) => mayAddField(other, shape, row, field.path)) && !isOwn(field));
}

/** Those of the omitted fields that an unreadable schema seems to take without declaring them, in objects that the write keeps. */
function passedByUnreadable(
  space: SpaceDefinition,
  row: unknown,
  value: Uint8Array,
  omitted: readonly UndeclaredField[],
): FieldPath[] {
  const paths = omitted.filter(({ kind }) => kind === 'unknown').map(({ path }) => path);
  if (paths.length === 0) return [];
  const [validator, written] = [space.validator as Validator, decodeValue(withoutExpiry(value))];
  // Each probe validates the whole row, so one element of an array answers for all, and one entry of a record for those of its type.
  const answers = new Map<string, boolean>();
  const ask = (question: string, probe: typeof isCaught, path: FieldPath): boolean => {
    if (!answers.has(question)) answers.set(question, probe(validator, row, path));
    return answers.get(question) as boolean;
  };
  return paths.filter((path) => {
    const place = path.slice(0, -1);
    if (valueAt(written, place) === undefined) return false;
    return ask(`loose ${fieldNameOf(place)}`, passesAnyValue, madeUpBeside(path))
      ? ask(`passed ${fieldNameOf(path)}`, passesAnyValue, path)
      : ask(`${typeof valueAt(row, path)} ${fieldNameOf(place)}`, isCaught, path);
  });
}

/** The record cannot tell two unreadable schemas apart. Keeping these fields would undo the deletions of a program that runs alone. */
function warnIfUnreadable(router: Router, key: Key, [lost]: readonly FieldPath[]): void {
  const space = spaceOf(key) as SpaceDefinition;
  if (lost === undefined) return;
  writerOf(router, space).warnOnce(
    'unreadable schema',
    `A write of ${inspect(key)} erases the stored field ${fieldNameOf(lost)}, which the schema of space ${inspect(space.name)} ` +
      'passes through. The client cannot read this schema, so it cannot tell whether another program has added the field. ' +
      'If so, raise the version there. To clear a field without this warning, set it to undefined.',
  );
}

/** An unreadable schema takes a field of a higher version like an entry of a record, which the program may delete. */
function warnOfNewerEntry(
  router: Router,
  key: Key,
  row: unknown,
  merged: Uint8Array,
  omitted: readonly UndeclaredField[],
): void {
  const paths = omitted.filter(({ kind }) => kind === 'unknown').map(({ path }) => path);
  if (paths.length === 0) return;
  const [space, written] = [spaceOf(key) as SpaceDefinition, decodeValue(withoutExpiry(merged))];
  const lost = paths
    .filter((path) => valueAt(written, path) === undefined)
    .find((path, i) => i >= earlyProbesMax || !provesDeclared(space.validator as Validator, row, path));
  if (lost === undefined) return;
  writerOf(router, space).warnOnce(
    'newer entry',
    `A write of ${inspect(key)} erases the field ${fieldNameOf(lost)} of a row with a higher version. The client cannot read the ` +
      `schema of space ${inspect(space.name)}, so it cannot tell whether that version has added the field. If so, stop this program.`,
  );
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
  const omitted = undeclaredFields(space.validator?.declared.shape ?? [], row, decodeValue(withoutExpiry(value)));
  const caught = omitted.filter(({ isChecked }) => isChecked);
  const added = (await addedByOthers(router, space, row, caught)).map(({ path }) => path);
  const warn = (text: string): void => writerOf(router, space).warnOnce('kept field', text);
  const passed = passedByUnreadable(space, row, value, omitted);
  const merged = withUnknownFields(key, stored, value, warn, [...added, ...passed]);
  // A declared field of the catch-all's type looks the same.
  const unsure = passed
    .slice(0, earlyProbesMax)
    .find((path) => !passesAnyValue(space.validator as Validator, row, path));
  if (unsure !== undefined) warn(keptFieldWarning(key, unsure));
  warnOfNewerEntry(router, key, row, merged, omitted);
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
  const [fields, candidates] = [omission.fields.filter(stays), omission.passed.filter(stays)];
  const passed = await addedByOthers(router, space, omission.stored, candidates);
  const kept = new Set([...fields, ...passed]);
  const merged = kept.size === 0 ? value : withUndeclaredFields(key, stored, value, { ...omission, fields, passed });
  const erased = candidates.filter((field) => !kept.has(field));
  warnIfUnreadable(router, key, passedByUnreadable(space, omission.stored, value, erased));
  if (kept.size === 0) return value;
  const names = [...new Set([...kept].map(({ path }) => fieldNameOf(path)))].slice(0, 10).join(', ');
  writerOf(router, space).warnOnce(
    'undeclared fields',
    `A write of ${inspect(key)} keeps stored fields that the schema of space ${inspect(space.name)} does not declare: ` +
      `${names}. ${undeclaredAdvice}`,
  );
  return merged;
}
