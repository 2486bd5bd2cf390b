/** Combines the answers of a majority into one block of a backup. */
import type { BlockReader } from '../../client/formats/blocks/block.ts';
import { slotOf } from '../../client/formats/blocks/hash.ts';
import { leafDigestBytes, nextDifference } from '../../client/formats/blocks/leaves.ts';
import { emptyBlock, filterBlock, mergeBlocks } from '../../client/formats/blocks/merge.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import type { LeafBlock } from './leaf-reads.ts';

/**
 * The first answer has the rows. Where all digests are equal, a merge of the majority's rows would give just these.
 * Any other leaf counts as unread.
 */
export function agreedLeaves(firstLeaf: number, answers: readonly LeafBlock[]): LeafBlock {
  const source = answers[0] as LeafBlock;
  const count = Math.min(...answers.map(({ digests }) => digests.length)) / leafDigestBytes;
  const digests = source.digests.subarray(0, count * leafDigestBytes);
  const unread = new Set(answers.flatMap((answer) => answer.unread));
  for (const other of answers) {
    if (Buffer.compare(digests, other.digests) === 0) continue;
    for (let i = 0; (i = nextDifference(digests, other.digests, i)) < count; i++) unread.add(firstLeaf + i);
  }
  return { digests, unread: [...unread], rows: source.rows, next: null };
}

const compareInLeaf = (a: Key, b: Key): number => slotOf(a) - slotOf(b) || (a < b ? -1 : Number(a > b));

/** The newest version of each key, without deleted keys and system keys, up to where the shortest answer ends. */
export function mergedRows(answers: readonly LeafBlock[]): LeafBlock {
  const [next = null] = answers.flatMap((answer) => answer.next ?? []).sort(compareInLeaf);
  const merged = answers
    .map(({ rows }) => rows)
    .reduce((all, rows) => (Buffer.compare(all, rows) === 0 ? all : mergeBlocks(all, rows)));
  // Replicas that agree stop at the same key, and no row is beyond it.
  const isWhole = next === null || answers.every((answer) => answer.next === next);
  const isKept = (row: BlockReader): boolean =>
    !row.tombstone && !row.isSystemKey && (isWhole || compareInLeaf(row.key, next) <= 0);
  const rows = filterBlock(merged, isKept);
  return { digests: emptyBlock, unread: [], rows, next };
}

/** Null if all replicas have sent rows. For one that has not divided the leaf, all of it counts as changed. */
export function changesOfEach(answers: readonly LeafBlock[]): LeafBlock | null {
  if (answers.every(({ changed }) => changed === undefined)) return null;
  const split = answers.find(({ changed, next }) => changed !== undefined && next !== null);
  if (split !== undefined) return split;
  const digests = answers.map((answer) => (answer.changed ? answer.digests : Buffer.alloc(leafDigestBytes)));
  const changed = answers.map((answer) => answer.changed?.[0] ?? [[null, null] as const]);
  return { digests: Buffer.concat(digests), unread: [], rows: emptyBlock, next: null, changed };
}
