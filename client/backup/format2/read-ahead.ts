/** Turns the many small reads of block files into few requests to a remote folder. */
import { filesOf, requestsMax, type ByteRange, type Files } from '../folder.ts';
import { blockFileName } from './block-file.ts';

/** Enough for most directories, and for the whole file of a small incremental backup. */
const headBytes = 128 * 1_024;
/** After this many reads in one file, or one long read, the reader is taken to need all of it, and the next files too. */
const partsMax = 4;
const partBytesMax = 256 * 1_024;

type Fetched = Map<number, Promise<Buffer | null>>;

/** Holds at most `1 + ahead` whole files. */
export function readingAhead(folder: Files, files: number, ahead: number): Files {
  const [heads, wholes]: [Fetched, Fetched] = [new Map(), new Map()];
  let [current, parts] = [-1, 0];
  const fetchInto = (cache: Fetched, most: number, file: number, range?: ByteRange): Promise<Buffer | null> => {
    const fetched = cache.get(file) ?? folder.read(blockFileName(file), range);
    // The reader may stop before it gets to this file.
    fetched.catch(() => {});
    if (cache.set(file, fetched).size > most) cache.delete(cache.keys().next().value as number);
    return fetched;
  };
  const read = async (name: string, range?: ByteRange): Promise<Buffer | null> => {
    const [file, { offset, length }] = [parseInt(name) - 1, range as ByteRange];
    if (file !== current) [current, parts] = [file, 0];
    if (offset + length > headBytes && (++parts > partsMax || length > partBytesMax))
      for (let next = file; next < Math.min(files, file + 1 + ahead); next++) void fetchInto(wholes, 1 + ahead, next);
    if (!wholes.has(file) && offset + length > headBytes) return folder.read(name, range);
    const bytes = await (wholes.get(file) ?? fetchInto(heads, requestsMax, file, { offset: 0, length: headBytes }));
    await folder.yieldTurn?.();
    return bytes && bytes.subarray(offset, offset + length);
  };
  return { ...filesOf(folder), read };
}
