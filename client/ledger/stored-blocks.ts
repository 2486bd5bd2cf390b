/** Reads all blocks, or all pending changes, from a snapshot. That needs permission to read every key. */
import type { RawSnapshot } from '../backup/cluster.ts';
import type { Row } from '../backup/rows.ts';
import type { Change } from '../formats/ledger/entry.ts';
import { changesIn, decodePart, inCommitOrder, pendingRange, type PendingPlace } from '../formats/ledger/pending.ts';
import { familyStart, under, unframed, withoutPart, type Bounds } from '../formats/ledger/rows.ts';

export type RowSource = Pick<RawSnapshot, 'rows'>;

/** The rows of each block or pending record. */
async function* groupsIn(source: RowSource, bounds: Bounds): AsyncGenerator<[Row, ...Row[]]> {
  let group: [Row, ...Row[]] | null = null;
  for await (const batch of source.rows(bounds)) {
    for (const row of batch) {
      if (group !== null && withoutPart(group[0].key) === withoutPart(row.key)) {
        group.push(row);
        continue;
      }
      if (group !== null) yield group;
      group = [row];
    }
  }
  if (group !== null) yield group;
}

/** `key` lacks the number of the part. Throws Malformed. */
export async function* storedBlocks(source: RowSource): AsyncGenerator<{ key: string; bytes: Buffer }> {
  for await (const rows of groupsIn(source, under(familyStart.block)))
    yield { key: withoutPart(rows[0].key), bytes: Buffer.concat(rows.map(({ value }) => unframed(value))) };
}

/** In commit order. Throws Malformed. */
export async function pendingChanges(source: RowSource): Promise<Change[]> {
  const records: (PendingPlace & { changes: Change[] })[] = [];
  for await (const rows of groupsIn(source, pendingRange)) {
    const [{ key, version, value }] = rows;
    const changes = changesIn(rows.map((row) => decodePart(row.value)));
    records.push({ key, version, committedAt: decodePart(value).version, changes });
  }
  return records.sort(inCommitOrder).flatMap(({ changes }) => changes);
}
