/** Checks families, selectors and cursors against their definitions in terms of tuples. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decodeParts, KeyDecoder } from '../../../client/keys/key-parts.ts';
import { encodeKey, type Key, type KeyPart } from '../../../client/keys/keys.ts';
import { Cursors } from '../../../client/ranges/cursor.ts';
import { restOf } from '../../../client/ranges/pages.ts';
import { select, type Selector } from '../../../client/ranges/selector.ts';
import { contains } from '../../../client/wire/placement/key-range.ts';
import { partitionOf } from '../../../client/wire/placement/placement.ts';
import { seeding } from '../../effort.ts';

const partitions = 1_024;
const bytes = [[], [0], [0, 255], [1], [255], [255, 255]].map((each) => new Uint8Array(each));
const plain = ['', 'a', 'a\0', 'a\0b', 'ab', 'ä', ...bytes, 0, -1.5, 0n, 255n, true];
const firsts: KeyPart[] = [...plain, ...plain.map((part) => [part]), ...plain.map((part) => ['a', part])];
const keys: KeyPart[][] = firsts.flatMap((first) => [[first], ...plain.map((part) => [first, part])]);
const placed = keys.map((key) => ({
  key,
  encoded: encodeKey(key),
  partition: partitionOf(encodeKey(key), partitions),
}));

function selected(selector: Selector): KeyPart[][] {
  const { range } = select(selector, partitions);
  return placed.filter(({ encoded, partition }) => contains(range, encoded, partition)).map(({ key }) => key);
}

/** A prefix test for strings, bytes and tuples. Equal parts of these keys are the same object. */
function begins(whole: unknown, start: unknown): boolean {
  if (whole?.constructor !== start?.constructor) return false;
  return Array.from(start as ArrayLike<unknown>).every((each, i) => each === (whole as ArrayLike<unknown>)[i]);
}

describe('a key of a family', () => {
  it('round-trips unchanged, and is stored in its family’s partition', async () => {
    const part = fc.oneof(
      fc.string(),
      fc.constantFrom(...plain),
      fc.double({ noNaN: true }).map((n) => n + 0),
      fc.bigInt(),
      fc.uint8Array(),
    );
    await fc.assert(
      fc.property(fc.array(part, { minLength: 1, maxLength: 4 }), fc.array(part, { maxLength: 3 }), (family, rest) => {
        const encoded = encodeKey([family, ...rest]);
        expect(decodeParts(encoded)).toEqual([family, ...rest]);
        expect(partitionOf(encoded, partitions)).toBe(partitionOf(encodeKey([family]), partitions));
      }),
      { numRuns: 200, ...seeding },
    );
  });

  it('is not decoded as a member of the preceding family', () => {
    const decoder = new KeyDecoder();
    expect(placed.map(({ encoded }) => decoder.decode(encoded))).toEqual(keys);
  });

  it('has exactly one tuple, which comes first and is not empty', () => {
    for (const key of [[[]], ['a', ['b']], [[['a']]], [[null]]]) {
      expect(() => encodeKey(key as Key)).toThrow(expect.objectContaining({ code: 'key-unsupported' }));
    }
  });

  it.each(['\x05\x02a\0', '\0', '\x21ab', '\x02a\0\x05\0', '\xf0'])('cannot be made of %j', (encoded) => {
    expect(() => decodeParts(encoded)).toThrow(expect.objectContaining({ code: 'bad-message' }));
  });
});

describe('a selector', () => {
  it('with a prefix selects the keys that begin with its parts', () => {
    for (const prefix of [[], ...keys]) expect(selected(prefix)).toEqual(keys.filter((key) => begins(key, prefix)));
  });

  it('with startsWith selects the keys whose last given part starts with that value', () => {
    for (const startsWith of keys.filter((key) => ['string', 'object'].includes(typeof key.at(-1)))) {
      const last = startsWith.length - 1;
      const meant = keys.filter((key) => begins(key, startsWith.slice(0, last)) && begins(key[last], startsWith[last]));
      expect(selected({ startsWith })).toEqual(meant);
    }
  });

  it('inside a family names one partition', () => {
    for (const selector of [[['a']], { prefix: [['a']], start: [['a'], 5] }, { startsWith: [['a'], ''] }]) {
      const { first, end } = select(selector, partitions).range;
      expect(end - first).toBe(1);
    }
  });

  it('that is empty or invalid is refused', () => {
    for (const selector of [
      null,
      'a',
      {},
      { prefix: undefined },
      { from: 'a' },
      { startsWith: [1] },
      { start: 'b', end: 'a' },
    ]) {
      expect(() => select(selector as Selector, partitions)).toThrow(
        expect.objectContaining({ code: 'invalid-argument' }),
      );
    }
  });
});

describe('a cursor', () => {
  const { range } = select(['order'], partitions);
  const shop = { cluster: 'shop', partitions: 64 };
  const cursors = new Cursors('f', shop, range);
  const place = { at: 2 ** 53 - 1, line: '0f'.repeat(16), bound: encodeKey(['order', -1]) };
  const cursor = cursors.write(place);

  it('fits into a URL, and is refused when any character is missing', () => {
    expect(cursors.read('cursor', encodeURIComponent(cursor))).toEqual(place);
    for (let i = 0; i < cursor.length; i++) {
      expect(() => cursors.read('cursor', cursor.slice(0, i) + cursor.slice(i + 1))).toThrow(
        'the cursor of a list expected',
      );
    }
  });

  it('is valid only for its own cluster, range and kind', () => {
    expect(() => new Cursors('f', { ...shop, cluster: 'bank' }, range).read('cursor', cursor)).toThrow(
      'another cluster',
    );
    expect(() => new Cursors('f', shop, { ...range, end: 5 }).read('cursor', cursor)).toThrow('another range');
    expect(() => new Cursors('w', shop, range).read('from', cursor)).toThrow('of a list, not of a watch');
  });

  it('never widens the range', () =>
    expect([restOf(range, '', false), restOf(range, '\xff', true)]).toEqual([range, range]));
});
