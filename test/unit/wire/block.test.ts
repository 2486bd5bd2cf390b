import { describe, expect, it } from 'vitest';
import { BlockReader, BlockWriter, checkBlock, DamagedBlock } from '../../../client/formats/blocks/block.ts';
import { checksumOf, slotOf } from '../../../client/formats/blocks/hash.ts';
import { dataKey, encodeRow } from '../../../node/store/rows.ts';

const partitionOf = (key: string): number => key.charCodeAt(0) % 4;
const keys = ['a', 'e\xff', 'i'.repeat(300), 'b', 'c'].sort(
  (x, y) => partitionOf(x) - partitionOf(y) || slotOf(x) - slotOf(y),
);
const valueOf = (key: string): Buffer | null => (key === 'b' ? null : Buffer.from(key === 'c' ? '' : 'value'));

function blockOf(some: string[]): Buffer {
  const writer = new BlockWriter(8);
  for (const key of some) writer.add(partitionOf(key), key, 7, valueOf(key));
  return writer.take();
}

describe('a block', () => {
  it('gives back its rows, also when it is a concatenation', () => {
    const bytes = Buffer.concat([blockOf(keys.slice(0, 2)), blockOf([]), blockOf(keys.slice(2))]);
    expect(checkBlock(bytes, partitionOf).keys).toEqual(keys);
    const read = [];
    for (const row = new BlockReader(bytes); row.next();)
      read.push([row.partition, row.key, row.version, row.value && Buffer.from(row.value)]);
    expect(read).toEqual(keys.map((key) => [partitionOf(key), key, 7, valueOf(key)]));
  });

  it('holds rows exactly as the table does', () => {
    const writer = new BlockWriter();
    for (const key of keys) {
      const row = encodeRow(7, checksumOf(key, 7, valueOf(key)), valueOf(key));
      writer.addRaw(dataKey(partitionOf(key), slotOf(key), key), row);
    }
    expect(writer.take()).toEqual(blockOf(keys));
  });

  it('is refused with any one bit flipped', () => {
    const bytes = blockOf(keys.filter((key) => key.length < 10));
    for (let bit = 0; bit < 8 * bytes.length; bit++) {
      const damaged = Buffer.from(bytes);
      damaged[bit >> 3] ^= 1 << (bit & 7);
      expect(() => checkBlock(damaged, partitionOf), `bit ${bit}`).toThrow(DamagedBlock);
    }
  });

  it('is refused if it is cut inside a row, out of order, or repeats a key', () => {
    const bytes = blockOf(['a']);
    for (let length = 1; length < bytes.length; length++)
      expect(() => checkBlock(bytes.subarray(0, length), partitionOf)).toThrow('is truncated');
    expect(() => checkBlock(blockOf(keys.toReversed()), partitionOf)).toThrow('is out of order');
    expect(() => checkBlock(blockOf(['a', 'a']), partitionOf)).toThrow('is out of order');
  });

  it('names a flag that this version does not know', () => {
    const bytes = blockOf(['a']);
    bytes[6 + 5 + 1] = 2;
    expect(() => checkBlock(bytes, partitionOf)).toThrow('has the flags 2, which this version does not know');
  });
});
