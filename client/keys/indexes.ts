/**
 * Secondary indexes: their definitions, and the keys of their entries.
 *
 *   [[index, space, name, first part], ...other parts, row key]   an entry; a unique index leaves out the row key
 *   [[index, space], name]                                        present once the index is built
 *
 * Each first part has its own family, so a lookup reads one partition, and the entries of an index still sort by value.
 * The value of an entry is the encoded key of its row, with the row's expiry.
 */
import { types } from 'node:util';
import { inspect } from '../inspect.ts';
import { invalid, refuseUnknown } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import { featureFamily } from './feature-keys.ts';
import type { PlainPart } from './key-parts.ts';
import { decodeKey, encodeKey, type EncodedKey, type KeyPart } from './keys.ts';

/** A `Date` is indexed as its milliseconds since 1970. */
export type IndexPart = PlainPart | Date;

type Optional<T> = T | null | undefined;

/** An array is one compound value. It must be a tuple, so that a list of tags is not mistaken for one. */
export type IndexValue = Optional<IndexPart> | readonly [Optional<IndexPart>, ...Optional<IndexPart>[]];

/** Returns a `Set` for several values, and `null` or `undefined` to leave the row out. It must depend on the value alone. */
export type IndexFunction<Value> = (value: Value) => IndexValue | ReadonlySet<IndexValue>;

/** Bounds for the part that follows the parts given in a lookup. */
export interface IndexBounds {
  /** This value and greater ones. */
  start?: IndexPart | undefined;
  /** Greater values. */
  after?: IndexPart | undefined;
  /** Smaller values. */
  end?: IndexPart | undefined;
  /** This value and smaller ones. */
  through?: IndexPart | undefined;
  /** Strings that begin with this one. */
  startsWith?: string | undefined;
}

export interface IndexEntry {
  readonly index: Index;
  readonly key: readonly KeyPart[];
  /** As the index function returned it. */
  readonly value: unknown;
}

const boundNames: Record<keyof IndexBounds, true> = {
  start: true,
  after: true,
  end: true,
  through: true,
  startsWith: true,
};

export class Index {
  readonly space: string;
  readonly name: string;
  readonly isUnique: boolean;
  /** Holds `isUnique` once the index is built. */
  readonly stateKey: readonly KeyPart[];
  readonly #valuesOf: IndexFunction<unknown>;

  constructor(space: string, name: string, valuesOf: IndexFunction<unknown>, isUnique: boolean) {
    this.space = space;
    this.name = name;
    this.isUnique = isUnique;
    this.stateKey = stateKeyOf(space, name);
    this.#valuesOf = valuesOf;
  }

  /** For messages. */
  get label(): string {
    return `index ${inspect(this.name)} of space ${inspect(this.space)}`;
  }

  /** The entries of a row, by encoded key. */
  entriesOf(row: EncodedKey, rowValue: unknown): Map<EncodedKey, IndexEntry> {
    const returned = this.#valuesOf(rowValue);
    const entries = new Map<EncodedKey, IndexEntry>();
    for (const value of types.isSet(returned) ? returned : [returned]) {
      const parts: unknown[] = Array.isArray(value) ? value : [value];
      if (parts.length === 0 || parts.some((part) => part === undefined || part === null)) continue;
      const key = this.#keyOf(parts, row);
      if (!this.isUnique) key.push(Buffer.from(row, 'latin1'));
      entries.set(this.#encode(key, parts, row), { index: this, key, value });
    }
    return entries;
  }

  /** The encoded keys of the entries that a lookup selects. */
  spanOf(args: readonly unknown[]): { from: EncodedKey; to: EncodedKey; isOfOneValue: boolean } {
    const hasBounds = isPlainObject(args.at(-1));
    const parts = hasBounds ? args.slice(0, -1) : args;
    const bounds = (hasBounds ? args.at(-1) : {}) as IndexBounds;
    refuseUnknown(bounds, boundNames, `the bounds of ${this.label}`);
    const { start, after, end, through, startsWith } = bounds;
    const encode = (...more: unknown[]): EncodedKey => {
      const all = [...parts, ...more];
      return this.#encode(this.#keyOf(all), all);
    };
    // Without a first part, the family is left open.
    const prefix = parts.length === 0 ? encode().slice(0, -1) : encode();
    const [lower, upper] = [[prefix], [`${prefix}\xff`]];
    if (start !== undefined) lower.push(encode(start));
    if (after !== undefined) lower.push(`${encode(after)}\xff`);
    if (end !== undefined) upper.push(encode(end));
    if (through !== undefined) upper.push(`${encode(through)}\xff`);
    if (startsWith !== undefined) {
      if (typeof startsWith !== 'string') throw invalid('startsWith', 'a string', startsWith);
      const stem = encode(startsWith).slice(0, parts.length === 0 ? -2 : -1);
      lower.push(stem);
      upper.push(`${stem}\xff`);
    }
    const isOfOneValue = this.isUnique && !hasBounds && parts.length > 0;
    return { from: lower.sort().at(-1) as EncodedKey, to: upper.sort()[0] as EncodedKey, isOfOneValue };
  }

  #keyOf(given: readonly unknown[], row?: EncodedKey): KeyPart[] {
    const parts = given.map((part) => {
      const plain = types.isDate(part) ? part.getTime() : part;
      if (isPlainPart(plain)) return plain;
      const message =
        `${this.#subject(row)} cannot hold ${inspect(part)}. ` +
        'A part is a string, number, bigint, boolean, Date or Uint8Array; several values of one row go in a Set.';
      throw new DtpError('key-unsupported', message, this.#details(part, row));
    });
    return [featureFamily('index', this.space, this.name, ...parts.slice(0, 1)), ...parts.slice(1)];
  }

  #encode(key: readonly KeyPart[], parts: readonly unknown[], row?: EncodedKey): EncodedKey {
    try {
      return encodeKey(key);
    } catch (cause) {
      if (!(cause instanceof DtpError)) throw cause;
      const value = parts.length === 1 ? parts[0] : parts;
      const reason =
        cause.code === 'key-too-large'
          ? 'the value, the names and the key of the row must fit in one key. Index a prefix or a hash'
          : 'a string has half of a surrogate pair';
      const message = `${this.#subject(row)} cannot hold ${inspect(value)}: ${reason}.`;
      throw new DtpError(cause.code, message, this.#details(value, row), { cause });
    }
  }

  #subject(row: EncodedKey | undefined): string {
    return row === undefined ? `The ${this.label}` : `Key ${inspect(decodeKey(row))}: the ${this.label}`;
  }

  #details(value: unknown, row: EncodedKey | undefined): Record<string, unknown> {
    return { space: this.space, index: this.name, value, ...(row !== undefined && { key: decodeKey(row) }) };
  }
}

export function stateKeyOf(space: string, name: string): readonly KeyPart[] {
  return [featureFamily('index', space), name];
}

/** @throws DtpError `invalid-argument`. */
export function indexesOf(space: string, by: unknown = {}, unique: unknown = []): Index[] {
  if (!isPlainObject(by)) throw invalid('by', 'an object with a function for each index', by);
  const names = Object.keys(by);
  if (!Array.isArray(unique) || !unique.every((name) => names.includes(name as string)))
    throw invalid('unique', `an array of names from by (${names.join(', ')})`, unique);
  return Object.entries(by).map(([name, valuesOf]) => {
    if (typeof valuesOf !== 'function') throw invalid(`by.${name}`, 'a function of the value', valuesOf);
    return new Index(space, name, valuesOf as IndexFunction<unknown>, unique.includes(name));
  });
}

/** The row that an entry points to, from the decoded value of the entry. */
export function rowKeyIn(entryValue: unknown): EncodedKey {
  return Buffer.from(entryValue as Uint8Array).toString('latin1');
}

function isPlainPart(part: unknown): part is PlainPart {
  if (typeof part === 'number') return !Number.isNaN(part);
  return typeof part === 'string' || typeof part === 'bigint' || typeof part === 'boolean' || types.isUint8Array(part);
}

function isPlainObject(value: unknown): value is Record<string, unknown> {
  return Object.prototype.toString.call(value) === '[object Object]';
}
