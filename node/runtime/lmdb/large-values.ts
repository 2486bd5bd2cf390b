/**
 * LMDB copies a value in one call. Without read-ahead, that takes a page fault for each 4 KiB. So lmdb-js gets a small buffer,
 * and a value that does not fit is read ahead before it is copied. This relies on internal methods of the pinned release.
 */
import type { RootDatabase } from 'lmdb';
import { readValueAhead } from './look-ahead.ts';
import { watchBuffer } from './read-buffer.ts';

const bufferBytes = 96 * 1_024;

interface Internals {
  readonly noReadAhead?: boolean;
  /** Replaces the buffer of all tables in this thread with one of twice this size. */
  _allocateGetBuffer(bytes: number): Uint8Array;
  _returnLargeBuffer: (copy: () => void) => Uint8Array | undefined;
}

/** The read in progress, in any table of this thread. */
const currentRead: { key: Buffer; isLookup: boolean } = { key: Buffer.alloc(0), isLookup: false };
let isInUse = false;

/** Call it before lmdb-js returns the key's value. */
export function noteRead(key: Buffer, isLookup: boolean): void {
  if (!isInUse) return;
  currentRead.key = key;
  currentRead.isLookup = isLookup;
}

/** `checkBuffer` must throw if the native buffer belongs to another copy of lmdb-js, which a new buffer would break. */
export function interceptLargeValues(
  database: RootDatabase<Buffer, Buffer>,
  file: () => string,
  checkBuffer: () => void,
): void {
  const internals = database as unknown as Internals;
  if (internals.noReadAhead === true) {
    checkBuffer();
    isInUse = true;
    watchBuffer(internals._allocateGetBuffer(bufferBytes / 2));
  }
  // All tables share that buffer, so none of them may enlarge it.
  const original = internals._returnLargeBuffer.bind(database);
  internals._returnLargeBuffer = (copy) => {
    if (!isInUse) return original(copy);
    if (currentRead.isLookup) {
      currentRead.isLookup = false;
      // This comes back here, but takes a buffer of its own. Enlarging the shared one would hide all later large values.
      return database.getBinary(currentRead.key);
    }
    readValueAhead(file(), currentRead.key);
    return original(copy);
  };
}

/** Whether lmdb-js has allocated these bytes for one value, so that they need no copy. */
export const isDedicated = (bytes: Uint8Array): boolean =>
  isInUse && bytes.length > bufferBytes && !('isGlobal' in bytes);
