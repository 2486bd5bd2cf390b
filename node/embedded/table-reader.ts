/**
 * Reads the last commit of an LMDB file with plain reads. The package lmdb cannot serve here: even for reading it writes
 * to its lock file, which crashes on a full disk, and it never closes a file that it may not write to.
 *
 * It takes no lock. LMDB overwrites the pages of a commit only after a later one, so a page is valid if the meta pages
 * are unchanged after it was read.
 */
import * as fs from 'node:fs';
import { LRUCache } from 'lru-cache';
import { watchPlace } from '../runtime/in-place.ts';
import { TableDamaged } from '../runtime/runtime.ts';
import { checkHeader } from '../runtime/lmdb/table-file.ts';
import {
  countOf,
  flags,
  inMeta,
  inNode,
  inPage,
  isInline,
  isOfKind,
  isSound,
  keyEnd,
  nodeAt,
  numberAt,
} from '../runtime/lmdb/layout.ts';
import { tryOr } from '../../client/wire/try-or.ts';
import { firstWhere } from '../../client/wire/first-where.ts';
import type { TableRow } from '../store/reading/guarded-range.ts';

const cachedPagesMax = 4_096;

/** The first node whose key is not below this one. */
const search = (page: Buffer, key: Buffer): number =>
  firstWhere(countOf(page), (i) => key.compare(page, nodeAt(page, i) + inNode.key, keyEnd(page, nodeAt(page, i))) <= 0);

export class TableReader {
  readonly #file: string;
  readonly #descriptor: number;
  readonly #isInPlace: () => boolean;
  readonly #fileBytes: number;
  readonly #pageBytes: number;
  readonly #meta: Buffer;
  readonly #pages = new LRUCache<number, Buffer>({ max: cachedPagesMax });
  #isClosed = false;

  /** No process may write to the file during this call. */
  constructor(file: string) {
    checkHeader(file);
    this.#file = file;
    this.#descriptor = fs.openSync(file, 'r');
    try {
      this.#isInPlace = watchPlace(file);
      this.#fileBytes = fs.fstatSync(this.#descriptor).size;
      this.#pageBytes = this.#bytes(inMeta.pageBytes, 4).readUInt32LE();
      if (
        this.#pageBytes < inMeta.end ||
        this.#bytes(this.#pageBytes + inMeta.pageBytes, 4).readUInt32LE() !== this.#pageBytes
      )
        throw new TableDamaged(`the header of ${file} is damaged`);
      this.#meta = this.#newestMeta();
      if (this.#meta.readUInt16LE(inMeta.version) !== 2) throw new TableDamaged(`${file} has an unknown LMDB version`);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Whether another process has committed to the file or replaced it. */
  get isOutdated(): boolean {
    return tryOr(() => !this.#isInPlace() || !this.#newestMeta().equals(this.#meta), true);
  }

  get(key: Buffer): Buffer | undefined {
    const [row] = this.range(key, Buffer.concat([key, Buffer.of(0)]));
    return row?.value;
  }

  *range(from: Buffer, to: Buffer, isReverse = false): Generator<TableRow> {
    const depth = this.#meta.readUInt16LE(inMeta.depth);
    if (depth > 0) yield* this.#below(numberAt(this.#meta, inMeta.root), depth, from, to, isReverse);
  }

  close(): void {
    if (!this.#isClosed) fs.closeSync(this.#descriptor);
    this.#isClosed = true;
  }

  *#below(number: number, depth: number, from: Buffer, to: Buffer, isReverse: boolean): Generator<TableRow> {
    const isLeaf = depth === 1;
    const page = this.#page(number, isLeaf ? flags.leaf : flags.branch);
    // A branch has the least key of each child but the first.
    const first = isLeaf ? search(page, from) : Math.max(0, search(page, from) - 1);
    const end = Math.max(search(page, to), isLeaf ? 0 : 1);
    for (let i = first; i < end; i++) {
      const node = nodeAt(page, isReverse ? first + end - 1 - i : i);
      if (isLeaf) yield this.#row(page, node);
      else yield* this.#below(numberAt(page, node), depth - 1, from, to, isReverse);
    }
  }

  #row(page: Buffer, node: number): TableRow {
    const at = keyEnd(page, node);
    const size = page.readUInt32LE(node);
    const value = isInline(page, node)
      ? Buffer.from(page.subarray(at, at + size))
      : this.#validBytes(numberAt(page, at) * this.#pageBytes + inPage.body, size);
    return { key: Buffer.from(page.subarray(node + inNode.key, at)), value };
  }

  #page(number: number, kind: number): Buffer {
    const cached = this.#pages.get(number);
    if (cached !== undefined && isOfKind(cached, kind)) return cached;
    const page = this.#validBytes(number * this.#pageBytes, this.#pageBytes);
    if (numberAt(page, 0) !== number || !isSound(page, kind))
      throw new TableDamaged(`page ${number} of ${this.#file} is damaged`);
    this.#pages.set(number, page);
    return page;
  }

  #newestMeta(): Buffer {
    const first = this.#bytes(0, inMeta.end);
    const second = this.#bytes(this.#pageBytes, inMeta.end);
    return numberAt(second, inMeta.commit) > numberAt(first, inMeta.commit) ? second : first;
  }

  #validBytes(position: number, length: number): Buffer {
    const bytes = this.#bytes(position, length);
    if (!this.#newestMeta().equals(this.#meta)) throw new Error(`another process has written to ${this.#file}`);
    return bytes;
  }

  #bytes(position: number, length: number): Buffer {
    if (this.#isClosed) throw new Error(`${this.#file} is closed`);
    // A cached page would keep a whole block of the pool alive.
    const bytes = position + length <= this.#fileBytes ? Buffer.allocUnsafeSlow(length) : null;
    if (bytes === null || fs.readSync(this.#descriptor, bytes, 0, length, position) < length)
      throw new TableDamaged(`${this.#file} ends too early`);
    return bytes;
  }
}
