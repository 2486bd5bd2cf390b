/**
 * Reads this replica's digest leaves as of a timestamp, without tombstones and system keys.
 *
 * `readLeaves` copies rows unchecked. It derives each digest from the stored one, so a damaged or hidden row shows when
 * the receiver adds the rows up. `readRows` checks every row and the neighbours of its range, as a list does.
 */
import { BlockReader, BlockWriter, DamagedBlock } from '../../client/formats/blocks/block.ts';
import { checksumOf } from '../../client/formats/blocks/hash.ts';
import { digestAt, LeafDigest, leafDigestBytes } from '../../client/formats/blocks/leaves.ts';
import { BlockParts, emptyBlock } from '../../client/formats/blocks/merge.ts';
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import { fanout } from '../store/digests.ts';
import type { Store } from '../store/store.ts';

export type LeafSource = Pick<Store, 'tree' | 'blocks' | 'past' | 'rows' | 'markOutOfSync' | 'cold'>;

export interface LeavesWanted {
  /** The first leaf, and the digests that the requester has from there on. */
  readonly leaf: number;
  readonly digests: Uint8Array;
  readonly at: Version;
  /** Only versions above this are returned, with tombstones unless it is 0. Null for no rows. */
  readonly since: Version | null;
  /** No further leaf is read once so many bytes were. */
  readonly bytesMax: number;
  /** A leaf is read in one turn of the event loop. A larger one is reported as unread. */
  readonly leafBytesMax: number;
}

export interface LeafBlock {
  readonly digests: Uint8Array;
  readonly unread: number[];
  readonly rows: Uint8Array;
  readonly next: Key | null;
}

interface Leaf {
  /** Null if the leaf is unread. */
  readonly digest: Buffer | null;
  readonly bytesRead: number;
}

const pieceBytes = 256 * 1_024;
/** Used again for every piece, because the garbage collector runs by the amount of memory allocated. */
const piece = new BlockWriter(0);

/**
 * A leaf whose stored digest equals the requester's is not read. It has exactly those values now, and had them at the
 * timestamp: a later change would have left a newer version or a tombstone.
 */
export function readLeaves(store: LeafSource, wanted: LeavesWanted): LeafBlock & { readonly bytesRead: number } {
  const { tree } = store;
  const digests = Buffer.from(wanted.digests);
  // An incremental backup may be of an earlier time than its base.
  const isLater = wanted.at >= (wanted.since ?? 0);
  const unread: number[] = [];
  const rows = new BlockWriter(wanted.since === 0 ? Math.min(1.25 * wanted.bytesMax, 4 * pieceBytes) | 0 : 0);
  let branch = emptyBlock;
  let [count, bytesRead] = [0, 0];
  for (; count < digests.length / leafDigestBytes && bytesRead < wanted.bytesMax; count++) {
    const number = wanted.leaf + count;
    const [partition, index] = [Math.floor(number / tree.leavesPerPartition), number % tree.leavesPerPartition];
    if (count === 0 || index % fanout === 0)
      branch = tree.children(partition, tree.depth - 1, Math.floor(index / fanout));
    const [from, to] = [(index % fanout) * leafDigestBytes, count * leafDigestBytes];
    let same = 0;
    while (same < leafDigestBytes && branch[from + same] === digests[to + same]) same++;
    if (isLater && same === leafDigestBytes) continue;
    const stored = digestAt(branch, index % fanout);
    const start = rows.bytes;
    const leaf = readLeaf(store, wanted, { partition, index, stored }, rows);
    if (leaf.digest === null) {
      unread.push(number);
      rows.truncate(start);
    } else digests.set(leaf.digest, count * leafDigestBytes);
    bytesRead += leaf.bytesRead;
  }
  return { digests: digests.subarray(0, count * leafDigestBytes), unread, rows: rows.take(), next: null, bytesRead };
}

function readLeaf(
  store: LeafSource,
  wanted: LeavesWanted,
  { partition, index, stored }: { partition: number; index: number; stored: Buffer },
  into: BlockWriter,
): Leaf {
  const digest = new LeafDigest(stored);
  const rows = new BlockParts();
  let bytesRead = 0;
  let after: Key | null = null;
  try {
    do {
      piece.truncate(0);
      after = store.blocks.scan(partition, piece, { leaf: index, after, bytesMax: pieceBytes });
      bytesRead += piece.bytes;
      if (bytesRead > wanted.leafBytesMax) return { digest: null, bytesRead };
      rewind(store, wanted, new BlockReader(piece.view), digest, rows);
      into.addBlock(rows.take());
    } while (after !== null);
  } catch (error) {
    if (error instanceof DamagedBlock) return { digest: null, bytesRead };
    throw error;
  }
  return { digest: digest.bytes, bytesRead };
}

/** Takes the current rows back to the timestamp, corrects the digest for that, and collects the wanted rows. */
function rewind(
  store: LeafSource,
  { at, since }: LeavesWanted,
  row: BlockReader,
  digest: LeafDigest,
  rows: BlockParts,
): void {
  const isWanted = (version: Version, tombstone: boolean): boolean =>
    since !== null && version > since && (since > 0 || !tombstone);
  while (row.next()) {
    const { version, tombstone, isSystemKey } = row;
    if (tombstone || isSystemKey || version > at) digest.subtract(row);
    if (isSystemKey) continue;
    if (version <= at) {
      if (isWanted(version, tombstone)) rows.keep(row);
      continue;
    }
    const { partition, key } = row;
    const then = store.cold.orSkip(() => store.past.history.entryAt(key, at, row));
    if (then === undefined) continue;
    if (then.value !== null)
      digest.add({ key, version: then.version, checksum: checksumOf(key, then.version, then.value), tombstone: false });
    if (isWanted(then.version, then.value === null)) rows.add(partition, key, then.version, then.value);
  }
}

export interface RowsWanted {
  readonly leaf: number;
  readonly after: Key | null;
  readonly at: Version;
  readonly bytesMax: number;
  readonly rowsMax: number;
}

/** Includes tombstones and system keys. Damage puts the partition out of sync, which the caller must check afterwards. */
export function readRows(store: LeafSource, { leaf, after, at, bytesMax, rowsMax }: RowsWanted): LeafBlock {
  const { leavesPerPartition } = store.tree;
  const [partition, index] = [Math.floor(leaf / leavesPerPartition), leaf % leavesPerPartition];
  const writer = new BlockWriter();
  const next = store.blocks.scanGuarded(partition, writer, { leaf: index, after, at, bytesMax, rowsMax });
  const rows = writer.take();
  try {
    store.blocks.check(rows);
  } catch (error) {
    if (!(error instanceof DamagedBlock)) throw error;
    // This walk finds the row again, and has the store repair it.
    for (const [key] of store.rows(partition, index, after)) if (key === next) break;
    store.markOutOfSync(partition, 'a row is damaged or not in the place of its key');
  }
  return { digests: emptyBlock, unread: [], rows, next };
}
