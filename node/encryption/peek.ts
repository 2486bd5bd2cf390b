import { join } from 'node:path';
import type { MasterKeys } from '../../client/formats/encryption/keyring.ts';
import type { Table } from '../runtime/runtime.ts';
import { peekAtTable } from '../runtime/lmdb/table-peek.ts';
import { decryptRow, isEncrypted } from '../store/encryption/encrypted-table.ts';
import { cipherIn } from './keyring-file.ts';

/** `peekAtTable` for a table that may be encrypted. Rejects also with KeyError. */
export function peekWithKeys<T>(
  directory: string,
  masterKeys: MasterKeys | undefined,
  look: (table: Pick<Table, 'get'>) => T,
): Promise<T> {
  return peekAtTable(directory, (table) => {
    const cipher = isEncrypted(table) ? cipherIn(join(directory, 'data'), masterKeys) : undefined;
    if (cipher === undefined) return look(table);
    const get = (key: Buffer): Buffer | undefined => {
      const stored = table.get(key);
      return stored && decryptRow(cipher, key, stored);
    };
    return look({ get });
  });
}
