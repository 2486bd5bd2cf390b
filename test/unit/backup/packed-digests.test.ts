import { describe, expect, it } from 'vitest';
import { isPackedDigests, packDigests, unpackDigests } from '../../../client/formats/blocks/packed-digests.ts';

function digestsWith(count: number, offsets: number[]): Buffer {
  const digests = Buffer.alloc(16 * count);
  for (const offset of offsets) digests[offset] = 7;
  return digests;
}

describe('packed digests', () => {
  it.each([
    [0, [], 2],
    [1, [15], 19],
    [9, [0, 8 * 16 + 3], 36],
    [16_384, [], 2_050],
    [16_384, [16 * 16_384 - 1], 2_066],
  ])('of %i leaves with bytes set at %j take %i bytes', (count, offsets, bytes) => {
    const digests = digestsWith(count, offsets);
    const packed = packDigests(digests);
    expect([packed.length, isPackedDigests(packed)]).toEqual([bytes, true]);
    expect(unpackDigests(packed).equals(digests)).toBe(true);
  });

  it('are refused if they are cut or extended', () => {
    const packed = packDigests(digestsWith(20, [0, 300]));
    for (let bytes = 0; bytes < packed.length; bytes++) expect(isPackedDigests(packed.subarray(0, bytes))).toBe(false);
    expect(isPackedDigests(Buffer.concat([packed, Buffer.alloc(16)]))).toBe(false);
  });
});
