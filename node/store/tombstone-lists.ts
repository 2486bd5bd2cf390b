/**
 * Lists of the tombstones in the table, so that a sweep need not read the live rows between them.
 *
 * A list is written in the same batch as its tombstones, and is never changed. It is only a hint: a listed key may have
 * been written again, and tombstones from before the feature level are in no list.
 *
 * The table key has the partition, the lowest version and a checksum of the entries. An entry is a version (float64),
 * the key's length (u16) and the key. The keys are in the value, so an encrypted table encrypts them.
 */
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import type { Put, Table } from '../runtime/runtime.ts';
import { checksumOfRow } from './hash.ts';
import { bookkeepingPut, soundValue, tombstoneListsFrom } from './rows.ts';

/** An older program would take the lists for metadata that it has not written, and refuse the table. */
export const levelOfTombstoneLists = 5;

export interface Listed {
  readonly key: Key;
  readonly version: Version;
}

/** A sweep handles a list in one step, and each key may cost a disk read. */
const keysPerList = 16;
const entryHeaderBytes = 10;
const inTableKey = { partition: 1, version: 3, checksum: 11, end: 15 } as const;

export class TombstoneLists {
  isEnabled: () => boolean = () => false;
  /** The partitions that have lists, each with the lowest listed version that no sweep has dealt with. */
  readonly oldest = new Map<number, Version>();
  #unwritten: Listed[] = [];

  constructor(table: Pick<Table, 'range'>, partitions: number) {
    for (let next = 0; next < partitions; next++) {
      const [row] = table.range(tombstoneListsFrom(next), tombstoneListsFrom(partitions));
      if (row === undefined) break;
      const isSound = entriesOf(row.key, row.value).length > 0;
      if (isSound) next = Math.max(next, row.key.readUInt16BE(inTableKey.partition));
      this.oldest.set(next, isSound ? row.key.readDoubleBE(inTableKey.version) : 0);
    }
  }

  /** Call `puts` in the same turn, and before adding a tombstone of another partition. */
  add(tombstone: Listed): void {
    if (this.isEnabled()) this.#unwritten.push(tombstone);
  }

  /** The rows that list the tombstones added since the last call. */
  puts(partition: number): Put[] {
    if (this.#unwritten.length === 0) return [];
    const entries = this.#unwritten.sort((a, b) => a.version - b.version);
    this.#unwritten = [];
    this.oldest.set(partition, Math.min(this.oldest.get(partition) ?? Infinity, (entries[0] as Listed).version));
    const puts: Put[] = [];
    for (let i = 0; i < entries.length; i += keysPerList)
      puts.push(putOf(partition, entries.slice(i, i + keysPerList)));
    return puts;
  }
}

function putOf(partition: number, entries: readonly Listed[]): Put {
  const value = Buffer.allocUnsafe(entries.reduce((bytes, { key }) => bytes + entryHeaderBytes + key.length, 0));
  let at = 0;
  for (const { key, version } of entries) {
    at = value.writeUInt16LE(key.length, value.writeDoubleLE(version, at));
    at += value.write(key, at, 'latin1');
  }
  const prefix = tombstoneListsFrom(partition);
  const tableKey = Buffer.concat([prefix], inTableKey.end);
  tableKey.writeDoubleBE((entries[0] as Listed).version, inTableKey.version);
  tableKey.writeUInt32BE(checksumOfRow(prefix, value), inTableKey.checksum);
  return bookkeepingPut(tableKey, value);
}

/** In the order of their versions. A damaged list has none. */
export function entriesOf(tableKey: Buffer, row: Buffer): Listed[] {
  const value = soundValue(tableKey, row);
  const entries: Listed[] = [];
  for (let at = 0; value !== null && at < value.length;) {
    const end = at + entryHeaderBytes + value.readUInt16LE(at + 8);
    entries.push({ version: value.readDoubleLE(at), key: value.toString('latin1', at + entryHeaderBytes, end) });
    at = end;
  }
  return entries;
}
