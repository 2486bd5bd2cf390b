/**
 * Predicts whether a write to the table fits on the disk.
 *
 * When a write fails, LMDB prints to standard error from native code, and no option turns that off. So a write that may not fit is
 * refused before LMDB sees it.
 */
import { statfsSync, statSync } from 'node:fs';
import type { Put } from '../runtime/runtime.ts';
import { addressSpaceLeft, fileSizeLimit } from '../runtime/table-file.ts';

/** A put copies a leaf and a branch page, and the pages further up are shared. */
const copiedBytesPerPut = 2 * 4_096;
/** For the top of the tree and the free list. */
const slackBytes = 128 * 1_024;

/** Zero means that the disk is full, and infinity that the file system reports no sizes. */
export function freeBytesAt(path: string): number {
  const { blocks, bavail, bfree, bsize } = statfsSync(path);
  return blocks === 0 ? Infinity : (process.getuid?.() === 0 ? bfree : bavail) * bsize;
}

/** Null if the puts fit into the table's file. */
export function lackOfRoomFor(file: string, puts: readonly Put[], mapBytes = Infinity): Error | null {
  const stats = statSync(file, { throwIfNoEntry: false });
  // The directory was removed, which the journal reports.
  if (stats === undefined) return null;
  const rowBytes = puts.reduce((sum, [key, value]) => sum + key.length + (value?.length ?? 0), 0);
  // A page that has split is half empty.
  const neededBytes = Math.min(stats.size, puts.length * copiedBytesPerPut) + 2 * rowBytes + slackBytes;
  const refusal = (code: string, why: string): Error => Object.assign(new Error(why), { code });
  if (freeBytesAt(file) < neededBytes) return refusal('ENOSPC', 'no space left on the disk');
  // LMDB maps a table that outgrows its map again at twice the size, and crashes if it cannot.
  if (stats.size + neededBytes > mapBytes && addressSpaceLeft() < 3 * (stats.size + neededBytes))
    return refusal('ENOMEM', 'the table has outgrown addressSpaceBytes, and this process cannot map more (ulimit -v)');
  if (stats.size + neededBytes <= fileSizeLimit()) return null;
  return refusal('EFBIG', 'the file has reached this process’s file size limit (ulimit -f)');
}
