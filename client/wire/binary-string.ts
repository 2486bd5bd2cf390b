/** Strings with one character for each byte, as encoded keys are. */
import { codeAt } from './code-at.ts';

/** Up to this length, a loop is faster than a native call. */
const loopLengthMax = 20;

/** The bytes must have room for the string. Returns its length. */
export function writeBinary(bytes: Buffer, at: number, text: string): number {
  const { length } = text;
  if (length > loopLengthMax) bytes.write(text, at, 'latin1');
  else for (let i = 0; i < length; i++) bytes[at + i] = codeAt(text, i);
  return length;
}

/** Up to this length, V8 makes a string from character codes faster than a native call does. */
const codesLengthMax = 32;
const codesByLength = Array.from({ length: codesLengthMax + 1 }, (_, length) => Array.from({ length }, () => 0));

export function readBinary(bytes: Buffer, from: number, to: number): string {
  if (to - from > codesLengthMax || to < from || to > bytes.length) return bytes.toString('latin1', from, to);
  const codes = codesByLength[to - from] as number[];
  for (let i = 0; i < codes.length; i++) codes[i] = bytes[from + i] as number;
  return String.fromCharCode(...codes);
}
