/** Lets the simulation's checkers and faults read and change an encrypted disk. All simulated disks share their data keys. */
import { Cipher, keyBytes } from '../../../client/formats/encryption/cipher.ts';
import type { Put, Table } from '../../runtime/runtime.ts';
import { decryptRow, EncryptedTable, isEncrypted } from '../../store/encryption/encrypted-table.ts';
import { followsAt, payloadAt } from '../../store/journal/block.ts';
import { decryptPayload } from '../../store/journal/encrypted-payload.ts';
import { metaKey } from '../../store/rows.ts';
import { TableImage } from './table-image.ts';

export const simulatedKeys: readonly Buffer[] = [Buffer.alloc(keyBytes, 1), Buffer.alloc(keyBytes, 2)];

/** Its salt is fixed, so that what it writes does not depend on earlier runs. */
const newCipher = (): Cipher => new Cipher(simulatedKeys, (count) => Buffer.alloc(count));
const reader = newCipher();
const factKeys = [metaKey('incarnation'), metaKey('journal')];

/** Also right if a bit of the label has flipped. */
export function isEncryptedImage(image: TableImage): boolean {
  return factKeys.some((key) => reader.decrypt(image.get(key) ?? Buffer.alloc(0), key) !== null) || isEncrypted(image);
}

/** A row as the store reads it. */
export function plainRow(image: TableImage, key: Buffer): Buffer | undefined {
  const stored = image.get(key);
  return stored !== undefined && isEncryptedImage(image) ? decryptRow(reader, key, stored) : stored;
}

const decryptedImages = new WeakMap<TableImage, TableImage>();

/** The whole table as the store reads it. */
export function decrypted(image: TableImage): TableImage {
  let plain = decryptedImages.get(image);
  if (plain === undefined) {
    const rows = (): Put[] => image.rows.map(({ key, value }) => [key, decryptRow(reader, key, value)]);
    plain = isEncryptedImage(image) ? TableImage.empty.with(rows()) : image;
    decryptedImages.set(image, plain);
  }
  return plain;
}

/** The payload of a journal block as it was written, decrypted if necessary. */
export function plainPayload(block: Buffer): Buffer {
  const stored = payloadAt(block, 0);
  return decryptPayload(reader, stored, block.readUInt32LE(12), followsAt(block, 0)) ?? stored;
}

/** Returns the image after a program has changed it while no node had the disk. Its writes complete at once. */
export function changed(
  image: TableImage,
  change: (table: Table) => void,
  cipher = isEncryptedImage(image) ? newCipher() : undefined,
): TableImage {
  let result = image;
  const table: Table = {
    get: (key) => result.get(key),
    range: (from, to) => result.range(from, to),
    write: (puts, done) => {
      result = result.with(puts);
      done();
    },
    copy: () => {
      throw new Error('an image is not copied');
    },
    close: (done) => done(),
  };
  change(cipher === undefined ? table : new EncryptedTable(table, cipher));
  return result;
}
