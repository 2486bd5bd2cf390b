/**
 * Decodes short strings that recur, such as property names and node ids. V8 hashes each new string at its first use as a
 * property or in a map, which costs more than decoding it. So equal bytes give the same string here.
 */
export const nameBytesMax = 31;

const slots = 1_024;
const names = new Array<string>(slots).fill('');
/** For each slot, the length and the bytes of its name. */
const encoded = new Uint8Array(slots * (1 + nameBytesMax));

/** Precondition: `length <= nameBytesMax`. */
export function nameAt(bytes: Buffer, start: number, length: number): string {
  if (length === 0) return '';
  // Three of the bytes tell nearly all names apart. Names that share a slot are only decoded again.
  const slot =
    (length + 31 * bytes[start]! + 73 * bytes[start + (length >> 1)]! + 151 * bytes[start + length - 1]!) & (slots - 1);
  const at = slot * (1 + nameBytesMax);
  let same = 0;
  while (same < length && encoded[at + 1 + same] === bytes[start + same]) same++;
  if (same === length && encoded[at] === length) return names[slot]!;
  encoded[at] = length;
  for (let i = same; i < length; i++) encoded[at + 1 + i] = bytes[start + i]!;
  return (names[slot] = bytes.toString('utf8', start, start + length));
}
