import * as fc from 'fast-check';
import { Packr, Unpackr } from 'msgpackr';
import { describe, expect, it } from 'vitest';
import { BadEncoding, readPlain } from '../../../client/wire/messages/plain-reader.ts';
import { writePlain } from '../../../client/wire/messages/plain-writer.ts';
import { nameAt, nameBytesMax } from '../../../client/wire/names.ts';
import { seeding } from '../../effort.ts';

// The settings of releases up to 0.4.0.
const packr = new Packr({ useRecords: false, useToJSON: false, encodeUndefinedAsNil: true, variableMapSize: true });
const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true, int64AsType: 'number' });

const read = (bytes: Uint8Array): unknown => readPlain(bytes, 1_000_000);
const someBytes = fc.uint8Array({ maxLength: 300, size: 'max' }).map((bytes) => Buffer.from(bytes));
const values = fc.anything({
  maxDepth: 3,
  key: fc.oneof(fc.string({ unit: 'binary' }), fc.constantFrom('__proto__', '0')),
  values: [
    fc.constantFrom(null, undefined, true, false),
    fc.integer(),
    fc.maxSafeInteger(),
    fc.double(),
    fc.bigInt({ min: -(2n ** 63n), max: 2n ** 64n - 1n }),
    fc.string({ maxLength: 40, size: 'max' }),
    fc.string({ unit: 'binary' }),
    someBytes,
    someBytes.map((bytes) => bytes.toString('latin1')),
  ],
});

function expectAsLibrary(value: unknown): void {
  const own = writePlain(value);
  const reference = packr.pack(value);
  expect(own.toString('hex')).toBe(reference.toString('hex'));
  expect(packr.pack(read(own)).toString('hex')).toBe(packr.pack(unpackr.unpack(reference)).toString('hex'));
}

describe('plain MessagePack', () => {
  it('is written and read as by the library', async () => {
    await fc.assert(
      fc.property(values, (value) => expectAsLibrary(value)),
      { numRuns: 1_000, ...seeding },
    );
  });

  it.each([0, 15, 16, 31, 32, 127, 128, 255, 256, 257, 32_768, 65_535, 65_536])('agrees with it at size %i', (size) => {
    expectAsLibrary([size, -size, -size - 1, size * 65_536, -size * 65_536, new Uint8Array(size).fill(7)]);
    expectAsLibrary(['a', '\x02', '\xff', 'Ā', '€', '😀'].map((character) => character.repeat(size)));
    expectAsLibrary(new Array(size).fill(1));
    expectAsLibrary(Object.fromEntries(Array.from({ length: size }, (_, i) => [i, null])));
  });

  it('reads number types that only other implementations write', () => {
    expect(read(Buffer.from('94ca3fc00000d001d10100d3ffffffffffffffff', 'hex'))).toEqual([1.5, 1, 256, -1]);
  });

  it('decodes invalid UTF-8 as Node.js does, without reading past the string', async () => {
    const texts = fc.array(fc.constantFrom(2, 0x61, 0x80, 0xbf, 0xc0, 0xc1, 0xc2, 0xc3, 0xc4, 0xe2), { maxLength: 4 });
    const check = (text: number[]): void => {
      expect(read(Uint8Array.of(0x92, 0xa0 | text.length, ...text, 0x80))).toEqual([Buffer.from(text).toString(), {}]);
    };
    await fc.assert(fc.property(texts, check), { numRuns: 1_000, ...seeding });
  });

  it('refuses a value that is cut anywhere', async () => {
    await fc.assert(
      fc.property(values, fc.nat(), (value, cut) => {
        const bytes = writePlain(value);
        expect(() => read(bytes.subarray(0, cut % bytes.length))).toThrow(BadEncoding);
      }),
      seeding,
    );
  });

  it('counts the claims of nested arrays together, before it allocates them', () => {
    const bytes = Buffer.alloc(1_000_000, Buffer.from('dd000c0000', 'hex'));
    expect(() => read(bytes)).toThrow('more than 1000000 values');
  });

  it('leaves earlier results unchanged, also after a failure', () => {
    const texts = Array.from({ length: 300 }, (_, i) => `${i},`.repeat(i));
    const results = texts.map((text) => {
      expect(() => writePlain([text, Symbol()])).toThrow('symbol');
      return writePlain([text, text]);
    });
    expect(results.map(read)).toEqual(texts.map((text) => [text, text]));
  });

  it('tells names apart that share a slot or a prefix', () => {
    const names = Array.from({ length: 5_000 }, (_, i) => i.toString(3).padEnd(i % (nameBytesMax + 1), '\0'));
    const asked = [...names, '', ...names.toReversed()];
    expect(asked.map((name) => nameAt(Buffer.from(`-${name}-`), 1, name.length))).toEqual(asked);
  });
});
