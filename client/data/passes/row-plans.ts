/** Computes the new value and the index entries of one stored row in a migration. */
import { isDeepStrictEqual } from 'node:util';
import { undeclaredFields } from '../../formats/declared-fields.ts';
import { withSequenceMarkOf } from '../../formats/sequence-mark.ts';
import { expiringLike } from '../../keys/expiring.ts';
import type { FieldPath } from '../../keys/field-paths.ts';
import { without } from '../schemas/omitted-fields.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import { inSpace, schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import { decodeOf, encodeFor, strippedFieldsOf } from '../../keys/stored.ts';
import { entriesMax, entriesOfValue, storedEntriesOf, tooManyEntries, type Entries } from '../indexes/entries.ts';
import type { RowPlan } from './repair.ts';
import type { StoredRow } from '../spaces/scan.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import { withoutExpiry } from '../../wire/values/expiry.ts';
import { areCompatible, schemaVersionOf, withSchemaVersion } from '../../wire/values/schema-version.ts';
import { decodeValue } from '../../wire/values/values.ts';

export interface MigrationPlan extends RowPlan {
  /** Undefined if the row stays as it is. */
  readonly rewritten: Uint8Array | undefined;
  /** The stored fields that the rewrite erases. */
  readonly stripped: readonly FieldPath[];
}

/**
 * A row of a later version stays as it is, and only gets its entries. A loose schema strips nothing, so `isRemoved` says which of its
 * undeclared fields count as stripped. @throws DtpError that names the row.
 */
export function planOf(space: SpaceDefinition, row: StoredRow, isRemoved: (path: FieldPath) => boolean): MigrationPlan {
  const stored = schemaVersionOf(row.value);
  const own = schemaVersionFor(space);
  const isNewer = stored.version > own.version;
  if (isNewer && space.indexes.length === 0) return { row, rewritten: undefined, entries: new Map(), stripped: [] };
  const key = inSpace(space, decodeParts(row.key));
  const read = decodeOf(key, row.value);
  const { validator } = space;
  const removed = undeclaredFields(isNewer ? [] : (validator?.declared.shape ?? []), read).filter(
    ({ kind, path }) => kind === 'loose' && isRemoved(path),
  );
  // A row keeps its older version if it keeps its value, unless a function lies between the two.
  const mayStay = areCompatible(stored, own) && removed.length === 0;
  const stays = isNewer || (mayStay && (validator === undefined || isStoredAs(read, row.value)));
  const encoded = stays
    ? undefined
    : withSequenceMarkOf(row.value, encodeFor(key, removed.length === 0 ? read : without(read, removed)));
  // A value that is not equal to its stored form, such as an instance of a class, can still have the same bytes.
  const changes = encoded !== undefined && !(mayStay && hasSameBytes(encoded, row.value));
  const rewritten = changes ? expiringLike(key, encoded, row.value) : undefined;
  const oversized: DtpError[] = [];
  // The schema and the encoding can still change what a function has returned.
  const value = rewritten === undefined || space.indexes.length === 0 ? read : decodeOf(key, rewritten);
  const entries = entriesOfValue(row.key, value, space.indexes, oversized);
  if (entries.size > entriesMax) throw tooManyEntries(row.key, entries);
  const stripped =
    !changes || validator === undefined
      ? []
      : [...strippedFieldsOf(key, row.value), ...removed.map(({ path }) => path)];
  return { row, rewritten, entries, oversized, stripped };
}

/** A schema may only change the order of the fields. */
function isStoredAs(value: unknown, stored: Uint8Array): boolean {
  return isDeepStrictEqual(value, decodeValue(withoutExpiry(stored)));
}

function hasSameBytes(encoded: Uint8Array, stored: Uint8Array): boolean {
  return Buffer.compare(withSchemaVersion(encoded, schemaVersionOf(stored)), withoutExpiry(stored)) === 0;
}

/** Undefined for a row that the definition cannot read or index. */
export function entriesIfKnown(space: SpaceDefinition, key: EncodedKey, value: Value): Entries | undefined {
  try {
    return storedEntriesOf(space, key, value, space.indexes, []);
  } catch (error) {
    if (error instanceof DtpError) return undefined;
    throw error;
  }
}
