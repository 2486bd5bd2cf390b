/**
 * Detects reads that did not reach lmdb-js's buffer. Its native library copies each value to one address per thread. A second copy of
 * lmdb-js that loads the same library file, for example through a hard link, takes that address over. The first copy then gets stale
 * bytes, which the store would take for damaged rows and remove.
 */
import { randomFillSync } from 'node:crypto';
import * as lmdb from 'lmdb';

let shared = (lmdb as { nativeAddon?: { globalBuffer?: Uint8Array } }).nativeAddon?.globalBuffer;
let words = shared === undefined ? new Int32Array(2) : new Int32Array(shared.buffer, shared.byteOffset, 2);
const marker = randomFillSync(new Int32Array(2));
const saved = new Int32Array(2);

const isMarked = (): boolean => words[0] === marker[0] && words[1] === marker[1];

function copyWords(from: Int32Array, to: Int32Array): void {
  to[0] = from[0] as number;
  to[1] = from[1] as number;
}

/** lmdb-js has got a new buffer. */
export function watchBuffer(bytes: Uint8Array): void {
  shared = bytes;
  words = new Int32Array(bytes.buffer, bytes.byteOffset, 2);
}

/** Marks the start of the buffer, which a value overwrites. */
export function beginRead(): void {
  copyWords(words, saved);
  copyWords(marker, words);
}

/** A read that found nothing leaves the buffer as it was. */
export function endRead(): void {
  if (isMarked()) copyWords(saved, words);
}

/** Call it between `beginRead` and `endRead`. Values shorter than the marker are not checked; every data row is longer. */
export function confirmRead(bytes: Uint8Array): Uint8Array {
  if (bytes !== shared || bytes.length < marker.byteLength || !isMarked()) return bytes;
  throw new Error(
    'This process has loaded the package lmdb a second time, so the table cannot be read. The data is intact. ' +
      'Install only one copy of lmdb, and restart the process.',
  );
}
