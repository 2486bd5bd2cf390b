/** Reads a master key in the forms in which tools and people write one, and refuses one that is not random. */
import { keyBytes } from '../formats/encryption/cipher.ts';
import { tryOr } from '../wire/try-or.ts';

/** The message completes a sentence about the key's source. It never quotes the input. */
export type ParsedKey = { readonly key: Buffer } | { readonly message: string };

export function parseMasterKey(input: Uint8Array): ParsedKey {
  const bytes = Buffer.from(input);
  const text = textIn(bytes);
  const parsed = text === null ? fromBinary(bytes) : fromText(text);
  if ('message' in parsed) return parsed;
  if (parsed.key.length !== keyBytes) return { message: `holds a key of ${parsed.key.length} bytes, not ${keyBytes}` };
  return looksRandom(parsed.key) ? parsed : { message: 'holds a key that is not random, so it could be guessed' };
}

/** Null for binary data. Random bytes often decode as UTF-16, but then not to ASCII. */
function textIn(bytes: Buffer): string | null {
  for (const encoding of ['utf-8', 'utf-16le', 'utf-16be']) {
    const text = tryOr(() => new TextDecoder(encoding, { fatal: true }).decode(bytes), null);
    if (text !== null && (encoding === 'utf-8' ? /^(\P{Cc}|\s)*$/u : /^[ -~\s]*$/).test(text)) return text;
  }
  return null;
}

/** An editor or `echo` may have added a line break. */
function fromBinary(bytes: Buffer): ParsedKey {
  const isTerminated = ['\n', '\r\n'].includes(bytes.toString('latin1', keyBytes));
  return { key: isTerminated ? bytes.subarray(0, keyBytes) : bytes };
}

/** Tools wrap lines and group digits, and quotes survive in environment files. */
function fromText(text: string): ParsedKey {
  const compact = text.replaceAll(/\s/g, '').replace(/^(["'])(.*)\1$/, '$2');
  if (compact === '') return { message: 'is empty' };
  const digits = compact.replace(/^0x/i, '').replaceAll(':', '');
  if (/^[0-9a-f]+$/i.test(digits)) {
    const isWhole = digits.length === 2 * keyBytes;
    return isWhole
      ? { key: Buffer.from(digits, 'hex') }
      : { message: `holds ${digits.length} hex digits, not ${2 * keyBytes}` };
  }
  const key = Buffer.from(compact, 'base64');
  const isBase64 = key.toString('base64url') === compact.replace(/=+$/, '').replaceAll('+', '-').replaceAll('/', '_');
  const isWords = /\S[ \t]+\S/.test(text) || !/[a-z]/.test(compact) || !/[A-Z]/.test(compact);
  if (isBase64 && !isWords) return { key };
  return { message: 'holds text that is neither hex nor base64; a password is not a key' };
}

/** A random key fails with a probability below one in a billion. */
function looksRandom(key: Buffer): boolean {
  const steps = key.subarray(1).map((byte, i) => byte - (key[i] as number));
  const isAscii = key.every((byte) => byte < 0x80);
  const zeros = key.filter((byte) => byte === 0).length;
  return new Set(key).size > keyBytes / 2 && new Set(steps).size >= keyBytes / 2 && !isAscii && zeros < keyBytes / 4;
}
