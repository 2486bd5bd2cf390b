/**
 * Reads the table in another node's directory. LMDB allows concurrent readers, so that node may run or start meanwhile.
 */
import { join } from 'node:path';
import { open } from 'lmdb';
import type { Table } from '../runtime.ts';
import { checkHeader } from './table-file.ts';

/** Throws what the file system, `checkHeader` and LMDB throw. */
export async function peekAtTable<T>(directory: string, look: (table: Pick<Table, 'get'>) => T): Promise<T> {
  const path = join(directory, 'data');
  checkHeader(join(path, 'data.mdb'));
  const database = open<Buffer, Buffer>({
    path,
    readOnly: true,
    overlappingSync: false,
    encoding: 'binary',
    keyEncoding: 'binary',
  });
  try {
    return look({ get: (key) => database.getBinary(key as Buffer) });
  } finally {
    await database.close();
  }
}
