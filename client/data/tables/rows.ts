/** The keys, index entries and expiry of a table's rows. The gateway and `tableSpace` must agree on them. */
import { types } from 'node:util';
import { Index, isPlainObject, type IndexValue } from '../../keys/indexes.ts';
import type { KeyPart, PlainPart } from '../../keys/key-parts.ts';
import type { Parts, SpaceDefinition } from '../../keys/space.ts';
import { DtpError } from '../../wire/errors.ts';
import { conversionCheckOf } from './conversion-check.ts';
import {
  isMaintained,
  type IndexDefinition,
  type KeyAttribute,
  type TableDefinition,
} from '../spaces/table-definition.ts';
import { decimalOf, decimalOfParts, hasOnly, isWithinLimits, numberParts } from './numbers.ts';

export type Fields = Record<string, unknown>;

/** As in DynamoDB, a time more than five years ago, such as 0, means that the item does not expire. */
const expiryAgeMsMax = 5 * 365.25 * 86_400_000;
const expiryMsMax = Date.UTC(9999, 0);

export function own<T>(object: Readonly<Record<string, T>> | undefined, name: string): T | undefined {
  return object !== undefined && Object.hasOwn(object, name) ? object[name] : undefined;
}

/** An object that would be read as something else is stored inside `{ $object }`. */
export function needsEscape(object: unknown): boolean {
  if (hasOnly(object, '$object')) return needsEscape(object.$object);
  return typeof object === 'object' && decimalOf(object) !== undefined;
}

/** Undefined unless the value stands for an object. */
export function fieldsOf(value: unknown): Fields | undefined {
  if (!isPlainObject(value)) return undefined;
  return needsEscape(value) ? (value.$object as Fields | undefined) : value;
}

/** Undefined if the value cannot be a key attribute of this type. */
export function partsOfValue(type: KeyAttribute['type'], value: unknown): PlainPart[] | undefined {
  if (type === 'B') return types.isUint8Array(value) && value.length > 0 ? [value] : undefined;
  if (type === 'S') {
    if (typeof value === 'string') return value === '' ? undefined : [value];
    return types.isDate(value) ? [value.toISOString()] : undefined;
  }
  const decimal = decimalOf(value);
  return decimal !== undefined && isWithinLimits(decimal) ? numberParts(decimal) : undefined;
}

export function rowKey(table: string, [partition = [], sort]: readonly PlainPart[][]): KeyPart[] {
  return sort === undefined ? [table, ...partition] : [[table, ...partition], ...sort];
}

/** The values of the key attributes. Undefined if the key has another shape, so that its row is not part of the table. */
export function keyValuesOf(table: TableDefinition, [first, ...rest]: Parts): unknown[] | undefined {
  const groups: (readonly unknown[])[] = Array.isArray(first) ? [first.slice(1), rest] : [rest];
  if (groups.length !== table.key.length) return undefined;
  const values = groups.map((parts, i) => {
    const { type } = table.key[i]!;
    if (type !== 'N') return parts.length === 1 ? partsOfValue(type, parts[0])?.[0] : undefined;
    const $decimal = decimalOfParts(parts);
    return $decimal && (parts.length === 1 ? parts[0] : { $decimal });
  });
  return values.includes(undefined) ? undefined : values;
}

/** Gives the attributes of a row by name. A row outside the table has none. */
function attributesOf(table: TableDefinition, key: Parts, value: unknown): (name: string) => unknown {
  const keyValues = keyValuesOf(table, key);
  const fields = fieldsOf(value) ?? { $value: value };
  return (name) => keyValues && (keyValues[table.key.findIndex((each) => each.name === name)] ?? own(fields, name));
}

/** The time in the row's time-to-live attribute, if it has a valid one. */
export function expiryOf(table: TableDefinition, key: Parts, value: unknown, nowMs: number): Date | undefined {
  if (table.timeToLive === undefined) return undefined;
  const ms = Math.ceil(Number(decimalOf(attributesOf(table, key, value)(table.timeToLive.attribute))) * 1_000);
  return ms > Math.max(0, nowMs - expiryAgeMsMax) && ms < expiryMsMax ? new Date(ms) : undefined;
}

export function setsExpiry({ timeToLive }: TableDefinition): boolean {
  return timeToLive !== undefined && timeToLive.status !== 'DISABLING';
}

/** The table's indexes, with the schema and the indexes of the application's space. */
export function spaceOfTable(table: TableDefinition, application: SpaceDefinition | undefined): SpaceDefinition {
  const others = application?.indexes.filter((index) => !index.isOfTable) ?? [];
  const clash = others.find(({ name }) => table.indexes.some((index) => index.name === name));
  if (clash !== undefined) {
    const message = `The ${clash.label} has the same name as an index of the table. Rename one of them.`;
    throw new DtpError('invalid-argument', message, { argument: 'space', space: table.name, index: clash.name });
  }
  const indexes = table.indexes.filter(isMaintained).map((index) => indexOf(table, index));
  return {
    name: table.name,
    validator: application?.validator,
    versioning: application?.versioning,
    deletedIndexes: table.indexes.filter(({ status }) => status === 'DELETING').map(({ name }) => name),
    beforeTableLookup: conversionCheckOf(application),
    indexes: [...others, ...indexes],
  };
}

function indexOf(table: TableDefinition, index: IndexDefinition): Index {
  const valueOf = (value: unknown, key: Parts): IndexValue => {
    const attribute = attributesOf(table, key, value);
    return index.key.flatMap(({ name, type }) => partsOfValue(type, attribute(name))) as [PlainPart | undefined];
  };
  return new Index(table.name, index.name, valueOf, false, true);
}
