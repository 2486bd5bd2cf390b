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
