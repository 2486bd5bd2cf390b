/**
 * Encodes the position of a list or watch as a URL-safe string. The checksum only detects mistakes: anyone can read or
 * forge a cursor, except for a sealed bound (cursor-seal.ts).
 */
import type { EncodedKey } from '../keys/keys.ts';
import { invalid } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import { isFeatureKey } from '../wire/placement/feature-range.ts';
import { familyAround, type Bounds, type KeyRange } from '../wire/placement/key-range.ts';
import { limits } from '../wire/limits.ts';
import type { View } from '../wire/placement/view.ts';
import { xxh32 } from '../wire/placement/xxh32.ts';
import type { Moment } from './instant.ts';

const kinds = { f: 'a list', r: 'a list in reverse', w: 'a watch' } as const;
type Kind = keyof typeof kinds;

export interface Place extends Moment {
  /** For a list: the key at which the rest begins or, in reverse, before which it ends. */
  readonly bound: EncodedKey;
  /** `bound` is encrypted. */
  readonly isSealed?: boolean;
}

/** What sealing adds to a bound at most. */
const sealBytesMax = 128;

/** The cursors of ranges with the same scope are sealed with the same key. Each family, and so each tenant, is one. */
export const keyScopeOf = (range: Bounds): string => (isFeatureKey(range.from) ? '' : (familyAround(range) ?? ''));

const hashOf = (text: string): string => xxh32(text).toString(36);
const armoured = (text: string): string => (text === '' ? '' : Buffer.from(text, 'latin1').toString('base64url'));
const bare = (text: string): string => Buffer.from(text, 'base64url').toString('latin1');

/**
 * Encodes and decodes the cursors of one range. Fields: kind, cluster, range, timeline ID, timestamp, bound, checksum.
 * A sealed bound is followed by a further field, so that older releases refuse the cursor.
 *
 * A range with bounds also has a `scope`, which it shares with the ranges whose bounds have merely moved. Its hash follows the digits
 * of the timestamp, where older releases ignore it.
 */
export class Cursors {
  readonly #kind: Kind;
  readonly #cluster: string;
  readonly #range: string;
  readonly #scope: string;
  /** Caches the encoded timeline ID, because a watch writes a cursor for every commit. */
  #line = { bare: '', armoured: '' };

  constructor(
    kind: Kind,
    { cluster, partitions }: Pick<View, 'cluster' | 'partitions'>,
    { from, to, first, end }: KeyRange,
    scope?: string,
  ) {
    this.#scope = scope === undefined ? '' : `_${hashOf(scope)}`;
    this.#kind = kind;
    this.#cluster = hashOf(`${partitions} ${cluster}`);
    this.#range = hashOf(`${first} ${end} ${from.length} ${from}${to}`);
  }

  /** The same for all ranges that accept one another's cursors. */
  get subject(): string {
    return this.#scope || this.#range;
  }

  write({ line, at, bound, isSealed = false }: Place): string {
    if (this.#line.bare !== line) this.#line = { bare: line ?? '', armoured: armoured(line ?? '') };
    const position = `${at}${this.#scope}.${armoured(bound)}${isSealed ? '.s' : ''}`;
    const text = `${this.#kind}.${this.#cluster}.${this.#range}.${this.#line.armoured}.${position}`;
    return `${text}.${hashOf(text)}`;
  }

  /**
   * @throws DtpError `invalid-argument`; `history-gone` if the cursor is from another cluster, for example after a
   * restore.
   */
  read(argument: string, cursor: unknown): Place {
    const fields = typeof cursor === 'string' ? cursor.split('.') : [];
    const [kind = '', cluster, range, line = '', at = '', bound = '', mark] = fields;
    const isSealed = fields.length === 8 && mark === 's' && kind !== 'w';
    const place = { at: Number.parseInt(at, 10), line: bare(line) || null, bound: bare(bound) };
    const isIntact = fields.at(-1) === hashOf(fields.slice(0, -1).join('.'));
    const isWhole = (fields.length === 7 || isSealed) && Object.hasOwn(kinds, kind) && isIntact;
    const boundBytesMax = limits.keyBytesMax + 1 + (isSealed ? sealBytesMax : 0);
    const fits = (place.line ?? '').length <= limits.nameLengthMax && place.bound.length <= boundBytesMax;
    const expected = kinds[this.#kind];
    if (!isWhole || !fits || !Number.isSafeInteger(place.at) || place.at < 0)
      throw invalid(argument, `the cursor of ${expected}`, cursor);
    const mismatch = (code: 'invalid-argument' | 'history-gone', whose: string): DtpError =>
      new DtpError(code, `${argument}: this is the cursor of ${whose}.`, { argument, value: cursor });
    if (kind !== this.#kind) throw mismatch('invalid-argument', `${kinds[kind as Kind]}, not of ${expected}`);
    if (cluster !== this.#cluster) throw mismatch('history-gone', 'another cluster');
    if (range !== this.#range && (this.#scope === '' || !at.endsWith(this.#scope)))
      throw mismatch('invalid-argument', 'another range; use the selector that it was created with');
    return isSealed ? { ...place, isSealed } : place;
  }
}

/** A query string gives an absent cursor as null or as an empty string. */
export function cursorOrNone(cursor: string | null | undefined): string | undefined {
  return cursor === null || cursor === '' ? undefined : cursor;
}

export function isReverseCursor(cursor: unknown): boolean {
  return typeof cursor === 'string' && cursor.startsWith('r.');
}

/** For a valid cursor of a list: the cursor that goes the other way from the same place. */
export function turned(cursor: string): string {
  const text = (isReverseCursor(cursor) ? 'f' : 'r') + cursor.slice(1, cursor.lastIndexOf('.'));
  return `${text}.${hashOf(text)}`;
}
