import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { BlockReader, BlockWriter } from '../../../client/formats/blocks/block.ts';
import { checksumInBlock, itemInBlock, itemOf } from '../../../client/formats/blocks/hash.ts';
import { ExpiryKind, withExpiry } from '../../../client/wire/values/expiry.ts';

const keys = fc.uint8Array({ minLength: 1, maxLength: 90, size: 'max' }).map((key) => String.fromCharCode(...key));
const bytes = fc.uint8Array({ maxLength: 600, size: 'max' });
const expiring = bytes.map((value) => withExpiry(value, ExpiryKind.after, 5_000));

it('a row has the same checksum and item in a block as outside', async () => {
  const agrees = (key, value) => {
    const writer = new BlockWriter();
    const checksum = writer.add(0, key, 2 ** 45, value);
    const row = new BlockReader(writer.take());
    row.next();
    expect(checksumInBlock(row)).toBe(checksum);
    expect({ ...itemInBlock(row) }).toEqual({ ...itemOf(key, 2 ** 45, checksum, value === null) });
  };
  const values = fc.oneof(bytes, bytes, expiring, fc.constant(null));
  await fc.assert(fc.property(keys, values, agrees), { seed: 1, numRuns: 300 });
});
