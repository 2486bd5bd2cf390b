/**
 * Predicts whether a write to the table fits on the disk.
 *
 * When a write fails, LMDB prints to standard error from native code, and no option turns that off. So a write that may not fit is
 * refused before LMDB sees it.
 */
import { statfsSync, statSync } from 'node:fs';
import type { Put } from '../runtime/runtime.ts';
import { fileSizeLimit, growthBytes } from '../runtime/lmdb/table-file.ts';

/** Zero means that the disk is full, and infinity that the file system reports no sizes. */
export function freeBytesAt(path: string): number {
  const { blocks, bavail, bfree, bsize } = statfsSync(path);
  return blocks === 0 ? Infinity : (process.getuid?.() === 0 ? bfree : bavail) * bsize;
}

/** Null if the puts fit into the table's file. */
export function lackOfRoomFor(file: string, puts: readonly Put[]): Error | null {
  const stats = statSync(file, { throwIfNoEntry: false });
  // The directory was removed, which the journal reports.
  if (stats === undefined) return null;
  const neededBytes = growthBytes(stats.size, puts);
  const refusal = (code: string, why: string): Error => Object.assign(new Error(why), { code });
  if (freeBytesAt(file) < neededBytes) return refusal('ENOSPC', 'no space left on the disk');
  if (stats.size + neededBytes <= fileSizeLimit()) return null;
  return refusal('EFBIG', 'the file has reached this process’s file size limit (ulimit -f)');
}
