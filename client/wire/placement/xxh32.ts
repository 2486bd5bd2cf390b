/**
 * XXH32 of a string's UTF-8 with seed 0, following https://github.com/Cyan4973/xxHash/blob/dev/doc/xxhash_spec.md.
 *
 * Every client hashes each key once. Equally fast libraries use WebAssembly, which initializes asynchronously; a module
 * that awaits it can't be loaded by `require` or by bundlers that emit CommonJS.
 */
const p1 = 0x9e3779b1 | 0;
const p2 = 0x85ebca77 | 0;
const p3 = 0xc2b2ae3d | 0;
const p4 = 0x27d4eb2f | 0;
const p5 = 0x165667b1 | 0;

/** The maximum number of UTF-8 bytes per UTF-16 code unit. */
const bytesPerUnitMax = 3;
/** Large enough for any key; grows for longer strings. */
let bytes = Buffer.allocUnsafeSlow(4_096);

/** A node hashes the same key several times in a row. */
let lastText = '';
let lastHash = hashOf(lastText);

export function xxh32(text: string): number {
  if (text !== lastText) {
    lastHash = hashOf(text);
    lastText = text;
  }
  return lastHash;
}

function hashOf(text: string): number {
  const length = stage(text);
  let at = 0;
  let hash = p5;
  if (length >= 16) {
    let [a, b, c, d] = [(p1 + p2) | 0, p2, 0, -p1 | 0];
    for (; at + 16 <= length; at += 16) {
      a = round(a, wordAt(at));
      b = round(b, wordAt(at + 4));
      c = round(c, wordAt(at + 8));
      d = round(d, wordAt(at + 12));
    }
    hash = rotate(a, 1) + rotate(b, 7) + rotate(c, 12) + rotate(d, 18);
  }
  hash = (hash + length) | 0;
  for (; at + 4 <= length; at += 4) hash = Math.imul(rotate((hash + Math.imul(wordAt(at), p3)) | 0, 17), p4);
  for (; at < length; at++) hash = Math.imul(rotate((hash + Math.imul(bytes[at] as number, p5)) | 0, 11), p1);
  hash = Math.imul(hash ^ (hash >>> 15), p2);
  hash = Math.imul(hash ^ (hash >>> 13), p3);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/**
 * Encodes the text into `bytes` and returns its length. For a short key, a native call would cost more than this loop.
 */
function stage(text: string): number {
  if (text.length * bytesPerUnitMax > bytes.length) bytes = Buffer.allocUnsafeSlow(text.length * bytesPerUnitMax);
  let at = 0;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit > 0xff) return bytes.write(text);
    if (unit > 0x7f) bytes[at++] = 0xc0 | (unit >> 6);
    bytes[at++] = unit > 0x7f ? 0x80 | (unit & 0x3f) : unit;
  }
  return at;
}

function wordAt(at: number): number {
  return (
    (bytes[at] as number) |
    ((bytes[at + 1] as number) << 8) |
    ((bytes[at + 2] as number) << 16) |
    ((bytes[at + 3] as number) << 24)
  );
}

function rotate(word: number, by: number): number {
  return (word << by) | (word >>> (32 - by));
}

function round(lane: number, word: number): number {
  return Math.imul(rotate((lane + Math.imul(word, p2)) | 0, 13), p1);
}
