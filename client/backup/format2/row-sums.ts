/**
 * `addUnordered` for a row in a block. For a short row, making a string and a view for two calls into zlib would cost
 * more than all other checks of a backup, so its CRC-32 is computed in place.
 */
import type { BlockReader } from '../../formats/blocks/block.ts';
import { expiryMark } from '../../wire/values/expiry.ts';
import { addUnordered, type Sums } from '../rows.ts';
import { rowOf } from './chain.ts';

/** From here on zlib is faster. */
const valueBytesMax = 512;
const polynomial = 0xedb88320;

/** Four tables of 256 entries. The nth has the CRC of a byte that n zero bytes follow. */
const tables = new Int32Array(1_024);
for (let at = 0; at < tables.length; at++) {
  let crc = at < 256 ? at : (tables[at - 256] as number);
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? polynomial : 0);
  tables[at] = crc;
}

const withByte = (crc: number, byte: number): number => (crc >>> 8) ^ (tables[(crc ^ byte) & 0xff] as number);

export function addRow(sums: Sums, row: BlockReader, sign: 1 | -1): void {
  const { fields, keyAt, keyEnd, valueBytes, end } = row;
  let at = end - valueBytes;
  if (valueBytes === 0 || valueBytes > valueBytesMax || fields.getUint8(at) === expiryMark)
    return addUnordered(sums, rowOf(row), sign);
  let crc = -1;
  // zlib takes the key, which is a string, as UTF-8.
  for (let i = keyAt; i < keyEnd; i++) {
    const byte = fields.getUint8(i);
    crc = byte < 0x80 ? withByte(crc, byte) : withByte(withByte(crc, 0xc0 | (byte >> 6)), 0x80 | (byte & 0x3f));
  }
  for (; at + 4 <= end; at += 4) {
    const word = crc ^ fields.getInt32(at, true);
    crc =
      (tables[768 + (word & 0xff)] as number) ^
      (tables[512 + ((word >>> 8) & 0xff)] as number) ^
      (tables[256 + ((word >>> 16) & 0xff)] as number) ^
      (tables[word >>> 24] as number);
  }
  for (; at < end; at++) crc = withByte(crc, fields.getUint8(at));
  sums.keys += sign;
  sums.bytes += sign * (keyEnd - keyAt + valueBytes);
  sums.crc32 = (sums.crc32 + sign * ~crc) >>> 0;
}
