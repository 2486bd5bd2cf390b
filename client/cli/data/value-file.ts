/** Reads a value from a file or standard input: JSON or text in UTF-8 or UTF-16, or bytes. */
import { createReadStream } from 'node:fs';
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { limits } from '../../index.ts';
import { InputError } from '../exit-codes.ts';
import { size } from '../output/terminal.ts';
import { NotJson, parseTypedJson, TypedJsonError } from './typed-json.ts';

export type Kind = 'JSON' | 'text' | 'bytes';

/** JSON can be larger than its value because of indentation, escapes and base64. Reading stops at this size. */
const fileBytesMax = 8 * limits.valueBytesMax;

export const standardInput = '-';
const nameOf = (file: string): string => (file === standardInput ? 'standard input' : file);

/**
 * Unless a kind is requested, the file is read as JSON, or as bytes if it contains a zero byte. Throws InputError.
 */
export async function readValue(file: string, requested: Kind | undefined): Promise<{ value: unknown; kind: Kind }> {
  const bytes = await read(file);
  const name = nameOf(file);
  // An empty pipe usually means that the preceding command failed.
  if (bytes.length === 0 && (file === standardInput || requested === undefined)) {
    throw new InputError(
      `${name} is empty: nothing was written. To write an empty string, use: dtp set KEY --string ""`,
    );
  }
  const encoding = getBOMEncoding(bytes) ?? 'utf-8';
  const kind = requested ?? (encoding === 'utf-8' && bytes.includes(0) && !/\.json$/i.test(file) ? 'bytes' : 'JSON');
  if (kind === 'bytes') return { value: withinLimit(new Uint8Array(bytes), bytes.length, name), kind };
  const text = decode(bytes, encoding, name);
  // UTF-16 without a mark is also valid UTF-8.
  if (text.slice(0, 2).includes('\0'))
    throw new InputError(`${name} starts with zero bytes: nothing was written. ${encodingAdvice}`);
  return { value: kind === 'text' ? withinLimit(text, Buffer.byteLength(text), name) : valueIn(text, name), kind };
}

const encodingAdvice = 'Save it as UTF-8, or use --bytes to write it unchanged.';
const endOfInput = process.platform === 'win32' ? 'Ctrl-Z and Enter' : 'Ctrl-D';

async function read(file: string): Promise<Buffer> {
  const isTyped = file === standardInput && process.stdin.isTTY === true;
  if (isTyped) process.stderr.write(`Type the value, then press ${endOfInput} on a new line.\n`);
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of file === standardInput ? process.stdin : createReadStream(file)) {
      chunks.push(chunk as Buffer);
      bytes += (chunk as Buffer).length;
      if (bytes > fileBytesMax) throw tooLarge(nameOf(file), `more than ${size(fileBytesMax)}`);
    }
  } catch (error) {
    if (error instanceof InputError) throw error;
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') throw new InputError(`${file}: there is no such file`);
    throw new InputError(`${nameOf(file)} can't be read: ${code === 'EISDIR' ? 'it is a directory' : message}`);
  }
  return Buffer.concat(chunks);
}

function withinLimit<T>(value: T, bytes: number, name: string): T {
  if (bytes > limits.valueBytesMax) throw tooLarge(name, size(bytes));
  return value;
}

function tooLarge(name: string, actualSize: string): InputError {
  const advice = 'Split it over several keys, or store it elsewhere and write a reference to it.';
  return new InputError(
    `${name} has ${actualSize}, but the limit for a value is ${size(limits.valueBytesMax)}: nothing was written. ${advice}`,
  );
}

/** Removes the byte-order mark and changes nothing else, including line endings. */
function decode(bytes: Buffer, encoding: string, name: string): string {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw new InputError(`${name} is not valid ${encoding.toUpperCase()}: nothing was written. ${encodingAdvice}`);
  }
}

function valueIn(text: string, name: string): unknown {
  try {
    return parseTypedJson(text);
  } catch (error) {
    if (!(error instanceof TypedJsonError)) throw error;
    const line = lineOf(text, error.message);
    const advice =
      error instanceof NotJson ? '\nUse --string to write the file as text, or --bytes to write it as bytes.' : '';
    throw new InputError(`${name}${line === undefined ? '' : `, line ${line}`}: ${error.message}${advice}`);
  }
}

/** Returns undefined if JSON.parse reported no position. */
function lineOf(text: string, message: string): number | undefined {
  const position = /at position (\d+)/.exec(message)?.[1];
  return position === undefined ? undefined : text.slice(0, Number(position)).split('\n').length;
}
