/**
 * Keeps a database readable when its disk is full.
 *
 * Even a node that only reads must write a little: to start, and to close the timestamps of lists. So the application's writes are
 * refused before the disk is completely full, and a file reserves space that a start can release if another program has taken the rest.
 */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { clock } from '../../client/wire/real-clock.ts';
import { freeBytesMin, segmentBytes } from './layout.ts';
import { freeBytesAt } from './table-room.ts';

const reserveBytes = 1_536 * 1_024;
/** Enough for a small segment and a small write to the table. The rest of the reserve is kept for later starts. */
const startBytes = 512 * 1_024;
const smallSegmentBytes = 128 * 1_024;
/** Many commits share one look at the file system. */
const lookIntervalMs = 2;

/** Call with the directory's lock, before the node starts. Returns the size of journal segments for this run. */
export function makeRoomToStart(directory: string): number {
  const file = join(directory, 'reserve');
  const freeBytes = freeBytesAt(directory);
  const heldBytes = fs.statSync(file, { throwIfNoEntry: false })?.size ?? 0;
  if (freeBytes < startBytes && heldBytes > 0) fs.truncateSync(file, Math.max(0, heldBytes - (startBytes - freeBytes)));
  if (freeBytes >= 2 * freeBytesMin && heldBytes < reserveBytes) {
    try {
      // Zeros take no space on a file system that compresses.
      fs.writeFileSync(file, randomBytes(reserveBytes));
    } catch {
      // A quota or a size limit. The node may still fit without the reserve.
      fs.rmSync(file, { force: true });
    }
  }
  return freeBytes < freeBytesMin ? smallSegmentBytes : segmentBytes;
}

/** Returns a function that says why the disk has no room for the application's writes, or null if it has. */
export function watchRoom(directory: string): () => string | null {
  let lookedAtMs = Number.NEGATIVE_INFINITY;
  let freeBytes = Infinity;
  return () => {
    if (clock.monotonicMs() - lookedAtMs >= lookIntervalMs) {
      lookedAtMs = clock.monotonicMs();
      try {
        freeBytes = freeBytesAt(directory);
      } catch {
        // The journal reports a directory that is gone or failing.
        freeBytes = Infinity;
      }
    }
    if (freeBytes >= freeBytesMin) return null;
    return `the disk of ${directory} is full (${freeBytes} bytes are free, and writes need ${freeBytesMin}). Free some space.`;
  };
}
