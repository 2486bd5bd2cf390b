/**
 * Keeps what a restore downloads while it verifies a backup, because it reads the same parts again to load them.
 *
 * The cache only saves requests, so it gives up after any error, and before it could fill a disk or the memory. Its
 * file has no name, and therefore vanishes with a process that is killed.
 */
import * as fs from 'node:fs/promises';
import { freemem } from 'node:os';
import path from 'node:path';

/** The database may be on the same disk, and takes more space than its backup. */
const roomPerByte = 3;
const reserveBytes = 64 * 1_024 * 1_024;
/** The types of `statfs` for tmpfs, and for gVisor's root file system, whose files take memory. */
const inMemory = new Set([0x01_02_19_94, 0x01_02_19_97]);

interface Space {
  readonly directory: string;
  readonly file: fs.FileHandle;
}

export class DownloadCache {
  readonly #makeScratch: () => string;
  readonly #parts = new Map<string, { readonly offset: number; readonly length: number }>();
  #space: Promise<Space> | undefined;
  #bytes = 0;
  #isClosed = false;

  constructor(makeScratch: () => string) {
    this.#makeScratch = makeScratch;
  }

  /** The content under `key` must never change. */
  async read(key: string, download: () => Promise<Buffer | null>): Promise<Buffer | null> {
    const kept = await this.#get(key).catch(() => this.close());
    if (kept !== undefined) return kept;
    const bytes = await download();
    if (bytes !== null) await this.#put(key, bytes).catch(() => this.close());
    return bytes;
  }

  /** Later reads download. Never rejects. */
  async close(): Promise<undefined> {
    this.#isClosed = true;
    await this.#space?.then(({ file }) => file.close()).catch(() => {});
  }

  async #get(key: string): Promise<Buffer | undefined> {
    const part = this.#parts.get(key);
    if (part === undefined || this.#isClosed) return undefined;
    const { file } = await (this.#space as Promise<Space>);
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(part.length), 0, part.length, part.offset);
    return bytesRead === part.length ? buffer : undefined;
  }

  async #put(key: string, bytes: Buffer): Promise<void> {
    if (this.#isClosed) return;
    const { directory, file } = await (this.#space ??= this.#create());
    const offset = this.#bytes;
    this.#bytes += bytes.length;
    if ((await roomIn(directory)) < roomPerByte * this.#bytes + reserveBytes) return this.close();
    const { bytesWritten } = await file.write(bytes, 0, bytes.length, offset);
    if (bytesWritten === bytes.length) this.#parts.set(key, { offset, length: bytes.length });
  }

  async #create(): Promise<Space> {
    const scratch = this.#makeScratch();
    const file = await fs.open(path.join(scratch, 'downloads'), 'wx+', 0o600);
    // Where an open file cannot be removed, the owner of the scratch directory does that later.
    await fs.rm(scratch, { recursive: true }).catch(() => {});
    return { directory: path.dirname(scratch), file };
  }
}

async function roomIn(directory: string): Promise<number> {
  const { type, bavail, bsize } = await fs.statfs(directory);
  const memoryBytes = inMemory.has(type) ? (process.availableMemory?.() ?? freemem()) : Infinity;
  return Math.min(bavail * bsize, memoryBytes);
}
