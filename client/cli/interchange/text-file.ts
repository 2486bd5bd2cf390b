/** Streams a file as text, in the encoding of its byte order mark, or else in the given one. */
import { createReadStream } from 'node:fs';
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { tryOr } from '../../wire/try-or.ts';
import { InputError } from '../exit-codes.ts';

export interface TextFile {
  readonly path: string;
  /** The name to use in messages. */
  readonly name: string;
  readonly encoding?: string | undefined;
  readonly onRead?: (bytes: number) => void;
}

/** In characters. As JSON, a value takes up to six times its encoded size. */
export const recordLengthMax = 8 * 1_024 * 1_024;
export const lineEnd = /\r{0,2}\n|\r/g;

export function errorAt(
  { name }: Pick<TextFile, 'name'>,
  line: number,
  column: string | number | null,
  message: string,
): InputError {
  return new InputError(`${name}, line ${line}${column === null ? '' : `, column ${column}`}: ${message}`);
}

export function linesIn(text: string): number {
  return text.match(lineEnd)?.length ?? 0;
}

/** File signatures, in hexadecimal. */
const binaries = {
  '504b0304': 'a workbook or a ZIP archive. Save the sheet as CSV',
  d0cf11e0: 'a workbook. Save the sheet as CSV',
  '1f8b': 'compressed. Decompress it: gunzip -c FILE | dtp import -',
};

function decoderOf(file: TextFile, head: Buffer): TextDecoder {
  const [, binary] = Object.entries(binaries).find(([hex]) => head.toString('hex', 0, 4).startsWith(hex)) ?? [];
  if (binary !== undefined) throw new InputError(`${file.name} is ${binary}`);
  try {
    return new TextDecoder(getBOMEncoding(head) ?? file.encoding?.replace(/^utf(?=\d)/i, 'utf-'), { fatal: true });
  } catch {
    throw new InputError(
      `--encoding takes a name such as utf-8, utf-16le, windows-1252, macintosh or shift_jis, not ${file.encoding}`,
      'usage',
    );
  }
}

export async function* textOf(file: TextFile): AsyncGenerator<string> {
  let decoder = new TextDecoder();
  let bytes = 0;
  const decode = (chunk?: Buffer): string | Promise<never> =>
    tryOr(() => decoder.decode(chunk, { stream: chunk !== undefined }), null) ?? refuse(file, decoder.encoding);
  for await (const chunk of createReadStream(file.path) as AsyncIterable<Buffer>) {
    if (bytes === 0) decoder = decoderOf(file, chunk);
    const text = await decode(chunk);
    // UTF-16 without a mark is also valid UTF-8.
    if (bytes === 0 && text.slice(0, 2).includes('\0'))
      throw errorAt(file, 1, null, 'the file starts with zero bytes. Save it as UTF-8, or use --encoding utf-16le');
    file.onRead?.((bytes += chunk.length));
    yield text;
  }
  yield await decode();
}

/** Reads the file again to find the position of the invalid bytes. */
async function refuse(file: TextFile, encoding: string): Promise<never> {
  const decoder = new TextDecoder(encoding);
  let line = 1;
  let column = 1;
  let last = '';
  for await (const chunk of createReadStream(file.path) as AsyncIterable<Buffer>) {
    const [good = '', rest] = decoder.decode(chunk, { stream: true }).split('\ufffd', 2);
    const lines = good.split(lineEnd);
    line += lines.length - (last === '\r' && good.startsWith('\n') ? 2 : 1);
    column = (lines.length > 1 ? 1 : column) + (lines.at(-1) as string).length;
    last = good.slice(-1);
    if (rest !== undefined) break;
  }
  throw errorAt(
    file,
    line,
    column,
    `this is not valid ${encoding.toUpperCase()}. Give the file's encoding, such as --encoding windows-1252 ` +
      '(Excel in Western Europe and the Americas), windows-1250, windows-1251, macintosh or shift_jis.',
  );
}

/** Returns at least `length` characters, or the whole file if it is shorter. */
export async function headOf(file: TextFile, length: number): Promise<string> {
  let head = '';
  for await (const text of textOf(file)) if ((head += text).length >= length) break;
  return head;
}
