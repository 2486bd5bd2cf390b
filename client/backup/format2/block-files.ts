/** The files of one backup in format 2, written in table order and read by leaf. */
import { BlockWriter } from '../../formats/blocks/block.ts';
import { byLeaf, leafDigestBytes, type Layout } from '../../formats/blocks/leaves.ts';
import { inParallel } from '../folder.ts';
import type { Place } from '../segments.ts';
import {
  readBlocks,
  readDirectory,
  writeBlockFile,
  type BlockEntry,
  type Directory,
  type LeafEntry,
} from './block-file.ts';
import { readingAhead } from './read-ahead.ts';

/** An incremental backup reads one block of its base for each changed leaf. */
const blocksPerFile = 64;
/** Opening a file costs as much as reading and checking several blocks. */
const readAheadBytes = 1_024 * 1_024;

/** A chain reads all its backups at once, so only those with many files hold further ones in memory. */
const buffered = ({ folder, id }: Place, files: number): Place => ({
  id,
  folder: folder.isRemote === true ? readingAhead(folder, files, Math.min(3, files >> 2)) : folder,
});

export class BlockFileWriter {
  /** The totals of the finished files. */
  files: number;
  bytes: number;
  readonly #place: Place;
  readonly #fileBytes: number;
  /** The blocks of the next file, as offsets in `#rows`. */
  #blocks: { readonly lastLeaf: number; readonly start: number; readonly end: number }[] = [];
  #leaves: LeafEntry[] = [];
  /** Used again for every file: buffers that live this long would be freed only by a full garbage collection. */
  readonly #rows = new BlockWriter();
  #blockStart = 0;
  #lastLeaf = 0;

  constructor(place: Place, fileBytes: number, { files, bytes }: { files: number; bytes: number }) {
    this.#place = place;
    this.#fileBytes = fileBytes;
    this.files = files;
    this.bytes = bytes;
  }

  /** How much of a file has accumulated. */
  get filled(): number {
    return this.#rows.bytes / this.#fileBytes;
  }

  add(leaf: number, rows: Buffer): void {
    if (rows.length === 0) return;
    this.#rows.addBlock(rows);
    this.#lastLeaf = leaf;
    if (this.#rows.bytes - this.#blockStart >= this.#fileBytes / blocksPerFile) this.#endBlock();
  }

  endLeaf(leaf: number, digest: Buffer): void {
    this.#leaves.push({ leaf, digest });
  }

  async flush(): Promise<void> {
    this.#endBlock();
    if (this.#blocks.length + this.#leaves.length === 0) return;
    const { view } = this.#rows;
    const blocks = this.#blocks.map(({ lastLeaf, start, end }) => ({ lastLeaf, rows: view.subarray(start, end) }));
    this.bytes += await writeBlockFile(this.#place, this.files, blocks, this.#leaves);
    this.files++;
    [this.#blocks, this.#leaves, this.#blockStart] = [[], [], 0];
    this.#rows.truncate(0);
  }

  #endBlock(): void {
    const [start, end] = [this.#blockStart, this.#rows.bytes];
    if (end > start) this.#blocks.push({ lastLeaf: this.#lastLeaf, start, end });
    this.#blockStart = end;
  }
}

/** Keeps one directory and a few blocks in memory, so reading leaves in order reads each block once. */
export class BlockFiles {
  readonly #place: Place;
  readonly #layout: Layout;
  /** By file, the last leaf with rows in it or before it. */
  readonly #lastLeaves: number[] = [];
  readonly #isListed: Uint8Array;
  #directory: { readonly file: number; readonly content: Directory } | null = null;
  #block: { readonly file: number; readonly nth: number; readonly leaves: Map<number, Buffer> } | null = null;
  /** The blocks that follow that one. It reads ahead only as much as it has read without a gap. */
  #ahead: Buffer[] = [];
  #bytesInOrder = 0;

  /** Reads the directories, and writes the digests of their leaves into `digests`. */
  static async open(place: Place, layout: Layout, files: number, digests: Buffer): Promise<BlockFiles> {
    const opened = new BlockFiles(buffered(place, files), layout);
    const lastLeaves = await inParallel([...Array(files).keys()], async (file) => {
      const { blocks, leaves } = await opened.#directoryOf(file);
      for (const { leaf, digest } of leaves) {
        opened.#isListed[leaf] = 1;
        digests.set(digest, leaf * leafDigestBytes);
      }
      return blocks.at(-1)?.lastLeaf;
    });
    for (const leaf of lastLeaves) opened.#lastLeaves.push(leaf ?? opened.#lastLeaves.at(-1) ?? -1);
    return opened;
  }

  private constructor(place: Place, layout: Layout) {
    this.#place = place;
    this.#layout = layout;
    this.#isListed = new Uint8Array(layout.partitions * layout.leavesPerPartition);
  }

  has(leaf: number): boolean {
    return this.#isListed[leaf] === 1;
  }

  /** The first leaf from this one on that the backup changes; Infinity if there is none. */
  nextLeaf(from: number): number {
    const leaf = this.#isListed.indexOf(1, from);
    return leaf < 0 ? Infinity : leaf;
  }

  async *rowsOf(leaf: number): AsyncGenerator<Buffer> {
    for (let file = this.#firstFileOf(leaf); file < this.#lastLeaves.length; file++) {
      const directory = await this.#directoryOf(file);
      for (let nth = 0; nth < directory.blocks.length; nth++) {
        const { lastLeaf } = directory.blocks[nth] as BlockEntry;
        if (lastLeaf < leaf) continue;
        if (this.#block?.file !== file || this.#block.nth !== nth) {
          const isNext = this.#block?.file === file && this.#block.nth === nth - 1;
          if (!isNext) [this.#ahead, this.#bytesInOrder] = [[], 0];
          if (this.#ahead.length === 0)
            this.#ahead = await readBlocks(
              this.#place,
              file,
              directory,
              nth,
              Math.min(readAheadBytes, this.#bytesInOrder),
            );
          const block = this.#ahead.shift() as Buffer;
          this.#bytesInOrder += block.length;
          this.#block = { file, nth, leaves: byLeaf(block, this.#layout.leavesPerPartition) };
        }
        const rows = this.#block.leaves.get(leaf);
        if (rows !== undefined) yield rows;
        if (lastLeaf > leaf) return;
      }
    }
  }

  #firstFileOf(leaf: number): number {
    let [low, high] = [0, this.#lastLeaves.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#lastLeaves[middle] as number) < leaf) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  async #directoryOf(file: number): Promise<Directory> {
    if (this.#directory?.file !== file) this.#directory = { file, content: await readDirectory(this.#place, file) };
    return this.#directory.content;
  }
}

/** Finds missing and truncated files. */
export async function checkLastBlocks(place: Place, files: number): Promise<void> {
  await inParallel([...Array(files).keys()], async (file) => {
    const directory = await readDirectory(place, file);
    if (directory.blocks.length > 0) await readBlocks(place, file, directory, directory.blocks.length - 1, 0);
  });
}

/** Checks the checksums of all parts, without looking at the rows. */
export async function checkBlockFiles(stored: Place, files: number): Promise<void> {
  const place = buffered(stored, files);
  for (let file = 0; file < files; file++) {
    const directory = await readDirectory(place, file);
    for (let nth = 0; nth < directory.blocks.length;)
      nth += (await readBlocks(place, file, directory, nth, readAheadBytes)).length;
  }
}
