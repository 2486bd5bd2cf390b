import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import xxhash from 'xxhash-wasm';
import { xxh32 } from '../../../client/wire/placement/xxh32.ts';
import { seeding } from '../../effort.ts';

const { h32 } = await xxhash();

describe('xxh32 agrees with the reference', () => {
  it('for texts of every length around its stripes', () => {
    const texts = Array.from({ length: 70 }, (_, length) => 'a{}~'.repeat(20).slice(0, length));
    expect(texts.map(xxh32)).toEqual(texts.map((text) => h32(text)));
  });
  it('for the characters of encoded keys, and all others', async () => {
    const bytes = fc
      .array(fc.integer({ min: 0, max: 255 }), { maxLength: 100 })
      .map((units) => String.fromCharCode(...units));
    await fc.assert(
      fc.property(fc.oneof(bytes, fc.string({ unit: 'binary' })), (text) => {
        expect(xxh32(text)).toBe(h32(text));
      }),
      seeding,
    );
  });
  it('for texts longer than any key', () => {
    for (const text of ['long '.repeat(5_000), 'länger '.repeat(5_000)]) expect(xxh32(text)).toBe(h32(text));
  });
});
