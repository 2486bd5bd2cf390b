/** Where backups are kept, in a directory or on S3, with their keys and the writer's lock. */
import { randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import type { DirectoryLock } from '../../node/runtime/directory-lock.ts';
import { fetchMasterKeys, type EncryptionSettings } from '../config/key-source.ts';
import type { MasterKeys } from '../formats/encryption/keyring.ts';
import type { S3Options } from './api-types.ts';
import { DiskFolder, fileFault } from './disk-folder.ts';
import { EncryptedFolder } from './encrypted-folder.ts';
import { TargetBusy } from './fault.ts';
import type { Folder } from './folder.ts';
import { addressOf, parseS3Url } from './s3/address.ts';
import type { Bucket } from './s3/bucket.ts';
import { Lease } from './s3/lease.ts';
import type { LocalOptions } from './s3/local-writers.ts';
import { S3Folder } from './s3/s3-folder.ts';

export interface TargetOptions extends LocalOptions {
  readonly s3: S3Options;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Called only when a key may be needed. */
  readonly encryption: () => EncryptionSettings | undefined;
  /** New backups are in plain text, even if the database is encrypted. */
  readonly unencrypted?: boolean | undefined;
  /** Creates a temporary directory, which the caller removes. */
  readonly makeScratch: () => string;
}

export interface Remote {
  readonly bucket: Bucket;
  readonly prefix: string;
  readonly fence?: () => Promise<void>;
}

export class Target {
  readonly options: TargetOptions;
  readonly remote: Remote | null;
  /** Without decryption. */
  readonly stored: Folder;
  readonly signal: AbortSignal;
  #isHeld = false;

  static async open(location: string, options: TargetOptions): Promise<Target> {
    const url = parseS3Url(location);
    if (url === null) return new Target(location, null, options);
    const { Bucket } = await import('./s3/bucket.ts');
    const bucket = new Bucket(addressOf(url.bucket, options.s3), options.s3, options.timeoutMs);
    return new Target(location, { bucket, prefix: url.prefix }, options);
  }

  private constructor(directory: string, remote: Remote | null, options: TargetOptions) {
    const { makeScratch, signal = new AbortController().signal } = options;
    // Each request under way listens, and Node.js would print a warning.
    setMaxListeners(0, signal);
    const scratch = (): Folder => new DiskFolder(makeScratch(), false);
    this.options = options;
    this.remote = remote;
    this.signal = signal;
    this.stored = remote
      ? new S3Folder({ ...remote, signal, scratch }, remote.prefix)
      : new DiskFolder(directory, true, { makeScratch, signal });
  }

  get path(): string {
    return this.stored.path;
  }

  /** Whether new backups are encrypted. */
  get encrypts(): boolean {
    return this.options.unencrypted !== true && this.options.encryption() !== undefined;
  }

  /** Each call fetches the key anew, if it is needed, so a long-running series follows a change of keys. */
  folder(): EncryptedFolder {
    const encrypts = this.#isHeld && this.encrypts;
    let fetched: Promise<MasterKeys | undefined> | undefined;
    const fetchKeys = async (): Promise<MasterKeys | undefined> => {
      const settings = this.options.encryption();
      return settings && fetchMasterKeys(settings, () => !encrypts);
    };
    return EncryptedFolder.of(this.stored, { masterKeys: () => (fetched ??= fetchKeys()), encrypts, randomBytes });
  }

  /**
   * Runs `work` as the only writer, or rejects with TargetBusy. The signal of `held` also aborts when the lock is lost
   * or `abort` is called. With `waits`, it waits for the lease of a writer that has died.
   */
  async hold<T>(
    work: (held: Target, abort: (reason: unknown) => void) => Promise<T>,
    { waits = true, onNote }: { waits?: boolean; onNote?: (note: string) => void } = {},
  ): Promise<T> {
    this.signal.throwIfAborted();
    const ended = new AbortController();
    const { signal } = ended;
    const stop = (): void => ended.abort(this.signal.reason);
    const lose = (): void => ended.abort(new TargetBusy(this.path));
    this.signal.addEventListener('abort', stop);
    let [remote, lock]: [Remote | null, DirectoryLock?] = [this.remote];
    try {
      if (!this.#isHeld && remote !== null) {
        const lease = (lock = new Lease(remote.bucket, remote.prefix, signal, lose, this.options));
        if (!(await lease.take(waits))) throw new TargetBusy(this.path);
        remote = { ...remote, fence: lease.fence };
      } else if (!this.#isHeld) lock = await this.#lockDirectory();
      if (lock?.warning !== undefined) onNote?.(lock.warning);
      const held = new Target(this.path, remote, { ...this.options, signal });
      held.#isHeld = true;
      return await work(held, (reason) => ended.abort(reason));
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    } finally {
      this.signal.removeEventListener('abort', stop);
      ended.abort();
      await lock?.release();
    }
  }

  async #lockDirectory(): Promise<DirectoryLock> {
    await new DiskFolder(this.path).make();
    return this.options.lockDirectory(this.path).catch((error: Error) => {
      throw error.name === 'DirectoryLocked' ? new TargetBusy(this.path) : fileFault(error, this.path, 'written');
    });
  }
}
