/**
 * Writes a backup in format 2: the leaves of a snapshot that differ from the base, which is empty for a full backup.
 *
 * One replica's recent rows are applied to the base's leaf. If the result has the digest that a majority reports, it
 * is the leaf. Otherwise a replica is behind or damaged, or the tombstone of a deleted key was collected. The whole
 * leaf is then read from a majority and compared with the base.
 */
import type { BlockReader } from '../../formats/blocks/block.ts';
import { digestAt, LeafDigest, type Layout } from '../../formats/blocks/leaves.ts';
import { aligned, BlockParts, emptyBlock, joinRows } from '../../formats/blocks/merge.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import { writeManifest, type CopyOptions, type Manifest } from '../manifest.ts';
import { addSums, addUnordered, noSums, type Sums } from '../rows.ts';
import type { Place } from '../segments.ts';
import { BlockFileWriter } from './block-files.ts';
import { rowOf, Chain, isIntact, type Link } from './chain.ts';
import type { ChangedLeaf, SnapshotBlocks } from './snapshot-blocks.ts';
import { summaryInIndex, summaryOfRow, type RowIndex, type RowSummary } from './row-index.ts';

const fileBytesDefault = 4 * 1_024 * 1_024;
/** Files end with a leaf, because a backup can resume only there. A large leaf ends a file at this multiple. */
const filledMax = 2;

interface Base {
  /** The backups themselves, or their row indexes. */
  readonly chain: Chain;
  readonly summaryOf: (row: BlockReader) => RowSummary;
}

/** The differences between the base and the snapshot in one leaf. */
class LeafChanges {
  readonly digest: LeafDigest;
  readonly rows = new BlockParts();
  readonly sums: Sums = noSums();
  values = 0;
  deletions = 0;
  readonly #instant: Version;
  readonly #summaryOf: Base['summaryOf'];

  constructor({ chain, summaryOf }: Base, leaf: number, instant: Version) {
    this.digest = new LeafDigest(digestAt(chain.digests, leaf));
    this.#instant = instant;
    this.#summaryOf = summaryOf;
  }

  replace(before: BlockReader | null, now: BlockReader | null): void {
    if (before !== null) {
      const { head, sums } = this.#summaryOf(before);
      if (head.version === now?.version && head.checksum === now.checksum) return;
      this.digest.subtract(head);
      addSums(this.sums, sums(), -1);
    }
    if (now !== null) {
      this.digest.add(now);
      addUnordered(this.sums, rowOf(now));
      this.rows.keep(now);
      this.values++;
    } else if (before !== null) {
      this.rows.add(before.partition, before.key, this.#instant, null);
      this.deletions++;
    }
  }
}

export async function copyLeaves(
  snapshot: SnapshotBlocks,
  place: Place,
  { next, ...manifest }: Manifest,
  bases: readonly Link[],
  { segmentBytes = fileBytesDefault, onProgress }: CopyOptions,
  index: RowIndex | null,
): Promise<Manifest> {
  const { instant, sums, written } = manifest;
  const indexes = await index?.of(bases);
  const chain = await Chain.open(indexes ?? bases, manifest.layout as Layout, 'some');
  const base = { chain, summaryOf: indexes ? summaryInIndex : summaryOfRow };
  const writer = new BlockFileWriter(place, segmentBytes, written, (...file) => index?.add(place.id, ...file));
  const flush = async (): Promise<void> => {
    await writer.flush();
    [written.files, written.bytes] = [writer.files, writer.bytes];
  };
  const since = bases.at(-1)?.manifest.instant ?? 0;
  for await (const leaves of snapshot.changedLeaves(chain.layout, chain.digests, next as number, since)) {
    for (const changed of leaves) {
      const { leaf } = changed;
      const changes =
        (await fromRecentRows(base, changed, instant)) ?? (await fromWholeLeaf(base, leaf, instant, snapshot, writer));
      if (changes.values + changes.deletions === 0) continue;
      writer.add(leaf, changes.rows.take());
      writer.endLeaf(leaf, changes.digest.bytes);
      written.values += changes.values;
      written.deletions += changes.deletions;
      addSums(sums, changes.sums);
      if (writer.filled < 1) continue;
      await flush();
      await writeManifest(place.folder, { ...manifest, next: leaf + 1 });
    }
    onProgress?.({ what: 'backing up', done: written.values + written.deletions, total: null, unit: 'keys' });
  }
  await flush();
  return manifest;
}

/** Resolves to null unless the result matches the majority's digest. */
async function fromRecentRows(base: Base, changed: ChangedLeaf, instant: Version): Promise<LeafChanges | null> {
  const { leaf, digest, rows } = changed;
  if (digest === null || !isIntact(rows, base.chain.layout)) return null;
  let changes = new LeafChanges(base, leaf, instant);
  const apply = (before: BlockReader | null, recent: BlockReader | null): void => {
    if (recent !== null) changes.replace(before, recent.tombstone ? null : recent);
  };
  // If all recent rows have new keys, the digests alone prove that, and the base need not be read.
  joinRows(emptyBlock, rows, apply);
  if (base.chain.has(leaf) && !digest.equals(changes.digest.bytes)) {
    changes = new LeafChanges(base, leaf, instant);
    for await (const [before, recent] of aligned(base.chain.rowsOf(leaf), [rows])) joinRows(before, recent, apply);
  }
  return changes.digest.bytes.equals(digest) ? changes : null;
}

/** Passes the rows to the writer as they arrive, because the leaf may be larger than memory. */
async function fromWholeLeaf(
  base: Base,
  leaf: number,
  instant: Version,
  snapshot: SnapshotBlocks,
  writer: BlockFileWriter,
): Promise<LeafChanges> {
  const changes = new LeafChanges(base, leaf, instant);
  for await (const [before, now] of aligned(base.chain.rowsOf(leaf), snapshot.wholeLeaf(base.chain.layout, leaf))) {
    joinRows(before, now, (earlier, later) => changes.replace(earlier, later));
    writer.add(leaf, changes.rows.take());
    if (writer.filled >= filledMax) await writer.flush();
  }
  return changes;
}
