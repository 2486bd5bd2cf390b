/** Keeps the stored fields that a versioned definition does not declare. */
import type { Router } from '../../connection/routing.ts';
import { namesField, undeclaredFields } from '../../formats/declared-fields.ts';
import { recordedShape } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { acceptedAs, fieldNameOf } from '../../keys/field-paths.ts';
import { omissionOf } from '../../keys/omitted-fields.ts';
import type { Key } from '../../keys/keys.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { convertedOf } from '../../keys/stored.ts';
import { undeclaredAdvice, withUndeclaredFields, withUnknownFields } from '../../keys/unknown-fields.ts';
import { readRecord } from '../../schemas/records.ts';
import { withoutExpiry } from '../../wire/values/expiry.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { writerOf } from './writer.ts';

/** For a newer row. Only the record tells a new field from the program's own data, if a catch-all schema takes both. */
export async function withNewerFields(
  router: Router,
  key: Key,
  stored: Uint8Array,
  value: Uint8Array,
): Promise<Uint8Array> {
  const space = spaceOf(key) as SpaceDefinition;
  const omitted = undeclaredFields(
    space.validator?.declared.shape ?? [],
    convertedOf(key, stored),
    decodeValue(withoutExpiry(value)),
  );
  const caught = omitted.filter(({ isChecked }) => isChecked).map(({ path }) => path);
  const others = caught.length === 0 ? [] : recordedShape(await readRecord(router, space.name));
  const warn = (text: string): void => writerOf(router, space).warnOnce('kept field', text);
  return withUnknownFields(
    key,
    stored,
    value,
    warn,
    caught.filter((path) => namesField(others, path)),
  );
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
  let fields = omission.fields.filter(({ path }) => acceptedAs(path, dropFields) === undefined);
  if (fields.some(({ kind }) => kind === 'loose')) {
    // A field that no schema declares is the program's own data. The record has a schema before any row of it is stored.
    const others = recordedShape(await readRecord(router, space.name));
    fields = fields.filter(({ path, kind }) => kind !== 'loose' || namesField(others, path));
  }
  if (fields.length === 0) return value;
  const merged = withUndeclaredFields(key, stored, value, { ...omission, fields });
  const names = [...new Set(fields.map(({ path }) => fieldNameOf(path)))].slice(0, 10).join(', ');
  writerOf(router, space).warnOnce(
    'undeclared fields',
    `A write of ${inspect(key)} keeps stored fields that the schema of space ${inspect(space.name)} does not declare: ` +
      `${names}. ${undeclaredAdvice}`,
  );
  return merged;
}
