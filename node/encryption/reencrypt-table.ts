/** Encrypts all rows of a table with the newest data key of its keyring. */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { Cipher } from '../../client/formats/encryption/cipher.ts';
import { ReplaceableTable, type Rewrite } from '../runtime/lmdb/replaceable-table.ts';
import { TableCopies } from '../runtime/table-copies.ts';
import { decryptRow, encryptRow } from '../store/encryption/encrypted-table.ts';
import { stageName, writeKeyring } from './keyring-file.ts';

type OnProgress = Rewrite['onProgress'];

/** A row that fails authentication stays damaged, and loses its ciphertext, which the old key might still reveal. */
export function reencryptRows(
  table: ReplaceableTable,
  directory: string,
  cipher: Cipher,
  onProgress: OnProgress,
): Promise<void> {
  return table.rewrite({
    stage: join(directory, stageName),
    change: (rows) => rows.map(({ key, value }) => [key, encryptRow(cipher, key, decryptRow(cipher, key, value))]),
    onProgress,
  });
}

/**
 * For a table that is not open, such as a recovery point. `dataKeys` are those of its keyring, followed by the new one,
 * which is the only one left afterwards. The table can be read after a crash at any step.
 */
export async function reencryptStoredTable(
  directory: string,
  dataKeys: readonly Buffer[],
  masterKey: () => Buffer,
  onProgress: OnProgress = () => {},
): Promise<void> {
  const cipher = new Cipher(dataKeys, randomBytes);
  writeKeyring(directory, dataKeys, masterKey());
  const table = new ReplaceableTable(directory, new TableCopies(join(directory, stageName, 'no-copies')));
  try {
    await reencryptRows(table, directory, cipher, onProgress);
    cipher.retireKeysBefore(dataKeys.length - 1);
    writeKeyring(directory, cipher.keys, masterKey());
  } finally {
    await new Promise<void>((closed) => table.close(closed));
    fs.rmSync(join(directory, 'lock.mdb'), { force: true });
  }
}
