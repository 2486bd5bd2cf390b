/** A `Folder` under a prefix of a bucket. A file has a few megabytes, so it is one object and needs no multipart upload. */
import { posix } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { isRowFile } from '../backup.ts';
import { TargetFault } from '../fault.ts';
import { inParallel, type ByteRange, type Folder } from '../folder.ts';
import { draftName } from '../manifest.ts';
import { prefixOf } from './address.ts';
import type { Bucket, Request } from './bucket.ts';
import { cacheFolderOf } from './cache-folder.ts';
import type { DownloadCache } from './download-cache.ts';
import { Listing } from './listing.ts';

interface Context extends Pick<Request, 'signal' | 'fence'> {
  readonly bucket: Bucket;
  readonly scratch: () => Folder;
  /** Whether each folder has a file. Set only while a lock keeps others from adding and removing backups. */
  readonly occupancy?: Map<string, boolean>;
  readonly downloads?: DownloadCache;
  readonly listings?: readonly Listing[];
}

const deniesAbsentKeys = new WeakSet<Bucket>();

export class S3Folder implements Folder {
  readonly path: string;
  readonly isRemote = true;
  readonly #context: Context;
  readonly #prefix: string;

  constructor(context: Context, prefix: string) {
    this.path = `${context.bucket.url}/${prefix}`.slice(0, -1);
    this.#context = context;
    this.#prefix = prefix;
  }

  folder(relative: string): Folder {
    return new S3Folder(this.#context, prefixOf(this.#prefix, relative));
  }

  pathTo(other: Folder): string {
    return posix.relative(`/${this.path}`, `/${other.path}`);
  }

  target(): Promise<null> {
    return Promise.resolve(null);
  }

  listed(groups: readonly (readonly string[])[]): Folder {
    const { bucket, signal } = this.#context;
    const listingOf = (paths: readonly string[]): Listing =>
      new Listing(
        bucket,
        signal,
        paths.map((path) => prefixOf(this.#prefix, path)),
      );
    return new S3Folder({ ...this.#context, listings: groups.map(listingOf) }, this.#prefix);
  }

  get #listing(): Listing | undefined {
    return this.#context.listings?.find((listing) => listing.covers(this.#prefix));
  }

  async names(): Promise<string[]> {
    const { bucket, signal } = this.#context;
    const listing = this.#listing;
    if (listing !== undefined && (await listing.hasFolderOf(this.#prefix))) return listing.names(this.#prefix);
    return [...new Set((await bucket.list(this.#prefix, signal)).map(({ name }) => name.replace(/\/$/, '')))];
  }

  /** One listing covers all names with the same first character. */
  async occupied(names: readonly string[]): Promise<string[]> {
    const { bucket, signal, occupancy = new Map<string, boolean>() } = this.#context;
    const unknown = names.filter((name) => !occupancy.has(this.#prefix + name));
    const found = new Set<string | undefined>();
    for (const start of new Set(unknown.map((name) => (unknown.length === 1 ? `${name}/` : name.charAt(0)))))
      for (const { name } of await bucket.list(this.#prefix + start, signal, { isRecursive: true }))
        if (!name.endsWith('/')) found.add((start + name).split('/')[0]);
    for (const name of unknown) occupancy.set(this.#prefix + name, found.has(name));
    return names.filter((name) => occupancy.get(this.#prefix + name));
  }

  async sizes(): Promise<Map<string, number>> {
    const { bucket, signal } = this.#context;
    return new Map((await bucket.list(this.#prefix, signal)).map(({ name, bytes }) => [name, bytes]));
  }

  async uploadTimes(): Promise<Map<string, number>> {
    const { bucket, signal } = this.#context;
    return new Map((await bucket.list(this.#prefix, signal)).map(({ name, modifiedMs }) => [name, modifiedMs]));
  }

  cache(): Promise<Folder | null> {
    return cacheFolderOf(this.#context.bucket.httpUrl + this.#prefix);
  }

  read(name: string, part?: ByteRange): Promise<Buffer | null> {
    const { downloads } = this.#context;
    if (this.#listing !== undefined && part === undefined && !isRowFile(name))
      return this.#listing.read(this.#prefix + name, () => this.#download(name, part));
    if (downloads === undefined || !isRowFile(name)) return this.#download(name, part);
    return downloads.read(`${this.#prefix}${name} ${part?.offset} ${part?.length}`, () => this.#download(name, part));
  }

  /** Some stores, such as older releases of Ceph, deny access to an absent key. A listing tells the two apart. */
  async #download(name: string, part: ByteRange | undefined): Promise<Buffer | null> {
    const { bucket } = this.#context;
    // A denial is retried, which takes much longer than a listing.
    if (deniesAbsentKeys.has(bucket) && part === undefined && (await this.#isAbsent(name))) return null;
    try {
      return await this.#get(name, part);
    } catch (error) {
      const isDenial = error instanceof TargetFault && error.ending === 'denied';
      if (!isDenial || !(await this.#isAbsent(name).catch(() => false))) throw error;
      deniesAbsentKeys.add(bucket);
      return null;
    }
  }

  async #isAbsent(name: string): Promise<boolean> {
    const { bucket, signal } = this.#context;
    // A listing leaves out the key that equals its prefix.
    const listed = await bucket.list(this.#prefix + name.slice(0, -1), signal);
    return !listed.some((each) => each.name === name.slice(-1));
  }

  async #get(name: string, part: ByteRange | undefined): Promise<Buffer | null> {
    const { bucket, signal } = this.#context;
    const range = part && `bytes=${part.offset}-${part.offset + Math.max(0, part.length - 1)}`;
    const { status, body } = await bucket.send('GET', this.#prefix + name, { signal, ...(range && { range }) });
    if (status >= 400) return status === 416 ? Buffer.alloc(0) : null;
    // A server may ignore the range.
    return part === undefined ? body : body.subarray(status === 206 ? 0 : part.offset).subarray(0, part.length);
  }

  /**
   * The condition stops a request that arrives after another writer has taken over and written the file. If the lease
   * still holds, the existing object is from an attempt whose response was lost, or from an interrupted backup.
   */
  async write(name: string, body: Uint8Array): Promise<void> {
    const { bucket, signal, fence } = this.#context;
    const condition = name === draftName ? undefined : { 'if-none-match': '*' };
    const { status } = await bucket.send('PUT', this.#prefix + name, { body, signal, fence, condition });
    if (status >= 300) await bucket.send('PUT', this.#prefix + name, { body, signal, fence });
  }

  async remove(name: string): Promise<void> {
    const { bucket, signal, fence } = this.#context;
    const remove = (rest: string): Promise<unknown> =>
      bucket.send('DELETE', this.#prefix + name + rest, { signal, fence });
    this.#context.occupancy?.delete(this.#prefix + name);
    const below = await bucket.list(`${this.#prefix}${name}/`, signal, { isRecursive: true });
    await inParallel(below, (each) => remove(`/${each.name}`));
    // Some stores and sync tools keep an entry for the folder itself.
    await remove(below.length === 0 ? '' : '/');
  }

  scratch(): Folder {
    return this.#context.scratch();
  }

  yieldTurn(): Promise<void> {
    return setImmediate();
  }
}
