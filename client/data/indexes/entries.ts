/** The index entries of an encoded row. */
import { inspect } from '../../inspect.ts';
import type { Index, IndexEntry } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { decodeKey, type EncodedKey, type Key } from '../../keys/keys.ts';
import { inSpace, type SpaceDefinition } from '../../keys/space.ts';
import { convertedOf, decodeOf } from '../../keys/stored.ts';
import { DtpError } from '../../wire/errors.ts';
import { limits } from '../../wire/limits.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import { withExpiryOf } from '../../wire/values/expiry.ts';
import { encodeValue } from '../../wire/values/values.ts';

export type Entries = Map<EncodedKey, IndexEntry>;

/** A row and all its entries fit into one transaction. */
export const entriesMax = limits.transactionKeysMax - 1;

export function tooManyEntries(row: EncodedKey, entries: Entries): DtpError {
  const byIndex = [...Map.groupBy(entries.values(), ({ index }) => index)];
  const [{ label, space, name }, { length }] = byIndex.reduce((a, b) => (b[1].length > a[1].length ? b : a));
  const key = decodeKey(row);
  const advice = 'Shorten the list that is indexed, or store each of its items as a row.';
  const problem = `the row has ${entries.size} index entries, ${length} of them in the ${label}`;
  const message = `Key ${inspect(key)}: ${problem}; ${entriesMax} are allowed. ${advice}`;
  const details = { key, space, index: name, actual: entries.size, allowed: entriesMax, advice };
  return new DtpError('transaction-too-large', message, details);
}

/**
 * Throws a DtpError that names the row if its value does not fit the schema or an index. With `oversized`, an index of a table
 * leaves out a value that is too long, as DynamoDB does for items that are older than the index, and adds its error to that list.
 */
export function storedEntriesOf(
  space: SpaceDefinition,
  row: EncodedKey,
  value: Value,
  indexes: readonly Index[] = space.indexes,
  oversized?: DtpError[],
): Entries {
  if (value === null) return new Map();
  return entriesOfValue(row, decodeOf(inSpace(space, decodeParts(row)), value), indexes, oversized);
}

export function entriesOfValue(
  row: EncodedKey,
  decoded: unknown,
  indexes: readonly Index[],
  oversized?: DtpError[],
): Entries {
  const entries: Entries = new Map();
  for (const index of indexes) {
    try {
      index.entriesOf(row, decoded).forEach((entry, key) => entries.set(key, entry));
    } catch (error) {
      if (!oversized || !index.isOfTable || !(error instanceof DtpError) || error.code !== 'key-too-large') throw error;
      oversized.push(error);
    }
  }
  return entries;
}

/** The application's errors that got their `details` here. A function may throw the same object for several rows. */
const annotated = new WeakSet<object>();

/** For a value that is being written. The writer gets the index function's own error, with the row in its `details`. */
export const entriesOf: typeof storedEntriesOf = (space, ...rest) => {
  try {
    return storedEntriesOf(space, ...rest);
  } catch (error) {
    const isOfFunction = error instanceof DtpError && error.code === 'value-invalid' && 'index' in error.details;
    if (!isOfFunction || space.isOfGateway === true) throw error;
    const { cause, details } = error;
    if (typeof cause === 'object' && cause !== null && (annotated.has(cause) || !('details' in cause))) {
      Reflect.set(cause, 'details', { space: space.name, index: details['index'], key: details['key'] });
      annotated.add(cause);
    }
    throw cause;
  }
};

/**
 * For a stored value that is being replaced or deleted, which must be possible even if it is invalid. A row that the schema or a migration
 * function rejects got its entries from an earlier program, so the indexes get it as it is. One that cannot handle it yields no entries.
 *
 * @throws DtpError `space-outdated` for a row that a later version has converted, whose entries cannot be known.
 */
export function knownEntriesOf(
  space: SpaceDefinition,
  row: EncodedKey,
  value: Value,
  indexes: readonly Index[] = space.indexes,
  oversized: DtpError[] = [],
): Entries {
  const attempt = (read: () => unknown, some: readonly Index[]): Entries | null => {
    try {
      return entriesOfValue(row, read(), some, oversized);
    } catch (error) {
      if (error instanceof DtpError && error.details['reason'] === 'newer-row') throw error;
      return null;
    }
  };
  if (value === null) return new Map();
  const validated = (): unknown => decodeOf(inSpace(space, decodeParts(row)), value);
  const converted = (): unknown => convertedOf(inSpace(space, decodeParts(row)), value);
  const stored = (): unknown => decodeOf(decodeParts(row), value);
  const ofIndex = (index: Index): Iterable<[EncodedKey, IndexEntry]> =>
    attempt(validated, [index]) ?? attempt(converted, [index]) ?? attempt(stored, [index]) ?? [];
  return attempt(validated, indexes) ?? new Map(indexes.flatMap((index) => [...ofIndex(index)]));
}

/** The encoded value of an entry: the key of its row, with the row's expiry. */
export function entryValue(row: EncodedKey, rowValue: Value): Uint8Array {
  return withExpiryOf(rowValue, encodeValue(Buffer.from(row, 'latin1')));
}

export function uniqueViolation({ index, value }: IndexEntry, row: EncodedKey, holder: EncodedKey): DtpError {
  const key: Key = decodeKey(row);
  const other: Key = decodeKey(holder);
  const message = `Key ${inspect(key)}: the unique ${index.label} already has ${inspect(value)}, for ${inspect(other)}.`;
  return new DtpError('unique-violation', message, {
    space: index.space,
    index: index.name,
    value,
    key,
    holder: other,
  });
}
