/** Where backups are kept, in a directory or on S3, with their keys and the writer's lock. */
import { hash, randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import type { DirectoryLock } from '../wire/embedded.ts';
import { fetchMasterKeys, type EncryptionSettings } from '../config/key-source.ts';
import type { MasterKeys } from '../formats/encryption/keyring.ts';
import { realEnvironment } from '../wire/real-environment.ts';
import type { S3Options } from './api-types.ts';
import { readClockNotes } from './directory-settings.ts';
import { DiskFolder, fileFault } from './disk-folder.ts';
import { EncryptedFolder } from './encrypted-folder.ts';
import { TargetBusy } from './fault.ts';
import type { Folder } from './folder.ts';
import { addressOf, parseS3Url } from './s3/address.ts';
import type { Bucket } from './s3/bucket.ts';
import { DownloadCache } from './s3/download-cache.ts';
import { backupLease, Lease, streamLease, type LeaseOptions } from './s3/lease.ts';
import { lockWriter, type LocalOptions } from './s3/local-writers.ts';
import { S3Folder } from './s3/s3-folder.ts';
import { keepHeartbeat } from './stream/runs.ts';
import { sleep, type Timing } from './timing.ts';
import { machineUptime, type Uptime } from '../wire/uptime.ts';

export interface TargetOptions extends LocalOptions {
  readonly s3: S3Options;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Called only when a key may be needed. */
  readonly encryption: () => EncryptionSettings | undefined;
  /** New backups are in plain text, even if the database is encrypted. */
  readonly unencrypted?: boolean | undefined;
  /** New backups leave out the users and roles. */
  readonly withoutAccess?: boolean | undefined;
  /** Hears whether the users could not be read, in place of a refusal. */
  readonly onAccess?: ((isDenied: boolean) => void) | undefined;
  /** Creates a temporary directory, which the caller removes. */
  readonly makeScratch: () => string;
  /** A simulation replaces these. */
  readonly timing?: Timing;
  readonly uptime?: () => Uptime;
  readonly clockNotes?: typeof readClockNotes;
  readonly disk?: Folder;
  readonly lockWriter?: LeaseOptions['lockWriter'];
  readonly isSibling?: (id: string) => Promise<boolean>;
}

/** `backup` is held while backups are added or removed, and `stream` for as long as a stream runs. */
export type Lock = 'backup' | 'stream';

export interface HoldOptions {
  readonly lock?: Lock;
  /** Whether to wait for the lease of a writer that has died. */
  readonly waits?: boolean;
  readonly onNote?: (note: string) => void;
}

export interface Remote {
  readonly bucket: Bucket;
  readonly prefix: string;
  /** Tells equally named buckets of different stores apart. */
  readonly endpoint?: string;
  readonly fence?: () => Promise<void>;
  readonly occupancy?: Map<string, boolean>;
  readonly downloads?: DownloadCache;
}

/** It names the same series from any working directory. */
export function locationOf(given: string): string {
  const url = parseS3Url(given);
  return url === null ? resolve(given) : `s3://${url.bucket}/${url.prefix}`;
}

export class Target {
  readonly options: TargetOptions;
  readonly remote: Remote | null;
  /** Without decryption. */
  readonly stored: Folder;
  readonly signal: AbortSignal;
  readonly timing: Timing;
  #locks: Partial<Record<Lock, DirectoryLock>> = {};

  static async open(location: string, options: TargetOptions): Promise<Target> {
    const url = parseS3Url(location);
    if (url === null) return new Target(location, null, options);
    const { Bucket } = await import('./s3/bucket.ts');
    const address = addressOf(url.bucket, options.s3);
    const bucket = new Bucket(address, options.s3, options.timeoutMs);
    return new Target(location, { bucket, prefix: url.prefix, endpoint: String(address.endpoint) }, options);
  }

  constructor(directory: string, remote: Remote | null, options: TargetOptions) {
    const { makeScratch, signal = new AbortController().signal } = options;
    // Each request under way listens, and Node.js would print a warning.
    setMaxListeners(0, signal);
    const scratch = (): Folder => new DiskFolder(makeScratch(), false);
    this.timing = options.timing ?? realEnvironment();
    this.options =
      options.timing === undefined
        ? { ...options, timing: this.timing, uptime: machineUptime, clockNotes: readClockNotes }
        : options;
    this.remote = remote;
    this.signal = signal;
    this.stored = remote
      ? new S3Folder({ ...remote, signal, scratch }, remote.prefix)
      : (options.disk ?? new DiskFolder(directory, true, { makeScratch, signal }));
  }

  get path(): string {
    return this.stored.path;
  }

  /** Under this name, a database records its continuous backup to this target. */
  get name(): string {
    return hash('sha256', this.remote ? `${this.remote.endpoint} ${this.path}` : resolve(this.path)).slice(0, 16);
  }

  /** The machine of this process. */
  get host(): string {
    return hostname();
  }

  get nowMs(): number {
    return this.timing.clock.monotonicMs();
  }

  /** The time of day by the store's clock. */
  get storeMs(): number {
    return this.remote?.bucket.nowMs() ?? this.timing.clock.wallMs();
  }

  /** The stream's lock, if it is held on S3. */
  get lease(): Lease | undefined {
    return this.#locks.stream instanceof Lease ? this.#locks.stream : undefined;
  }

  holds(lock: Lock): boolean {
    return lock in this.#locks;
  }

  /** Resolves early if the signal aborts. */
  sleep(ms: number): Promise<void> {
    return sleep(this.timing, ms, this.signal);
  }

  get encrypts(): boolean {
    return this.options.unencrypted !== true && this.options.encryption() !== undefined;
  }

  /** Each call fetches the key anew, if it is needed, so a long-running series follows a change of keys. */
  folder(): EncryptedFolder {
    const encrypts = (this.holds('backup') || this.holds('stream')) && this.encrypts;
    let fetched: Promise<MasterKeys | undefined> | undefined;
    const fetchKeys = async (): Promise<MasterKeys | undefined> => {
      const settings = this.options.encryption();
      return settings && fetchMasterKeys(settings, () => !encrypts);
    };
    return EncryptedFolder.of(this.stored, { masterKeys: () => (fetched ??= fetchKeys()), encrypts, randomBytes });
  }

  /** Runs `work` with a target whose signal also aborts when `end` is called, or the work is done. */
  async within<T>(work: (inner: Target, end: (reason?: unknown) => void) => Promise<T>): Promise<T> {
    this.signal.throwIfAborted();
    const ended = new AbortController();
    let cause: unknown;
    const end = (reason?: unknown): void => {
      if (!ended.signal.aborted) cause = reason;
      ended.abort(reason);
    };
    const stop = (): void => end(this.signal.reason);
    this.signal.addEventListener('abort', stop);
    try {
      return await work(this.#with(this.remote, ended.signal, this.#locks), end);
    } catch (error) {
      throw cause ?? error;
    } finally {
      this.signal.removeEventListener('abort', stop);
      ended.abort();
    }
  }

  /** Runs `work` with a target that downloads the rows of a backup only once, however often they are read. */
  async keepingDownloads<T>(work: (inner: Target) => Promise<T>): Promise<T> {
    if (this.remote === null) return work(this);
    const downloads = new DownloadCache(this.options.makeScratch);
    return work(this.#with({ ...this.remote, downloads }, this.signal, this.#locks)).finally(() => downloads.close());
  }

  /** Runs `work` with a lock, or rejects with TargetBusy. The signal of `held` also aborts when the lock is lost. */
  async hold<T>(
    work: (held: Target) => Promise<T>,
    { lock: kind = 'backup', waits = true, onNote }: HoldOptions = {},
  ): Promise<T> {
    if (this.holds(kind)) return this.within(work);
    let lock: DirectoryLock | undefined;
    return this.within(async (inner, end) => {
      let { remote } = inner;
      if (remote === null)
        lock = await this.#lockDirectory(kind === 'stream' ? join(this.path, streamLease.folder) : this.path);
      else {
        const lease = (lock = inner.#newLease(remote, kind, () => end(new TargetBusy(this.path))));
        if (!(await lease.take(waits))) throw new TargetBusy(this.path, lease.rivals);
        const outer = remote.fence;
        remote = {
          ...remote,
          fence: () => lease.fence().then(outer),
          ...(kind === 'backup' && { occupancy: new Map() }),
        };
      }
      if (lock.warning !== undefined) onNote?.(lock.warning);
      return work(this.#with(remote, inner.signal, { ...this.#locks, [kind]: lock }));
    }).finally(() => lock?.release());
  }

  reportingAccess(onAccess: TargetOptions['onAccess']): Target {
    const target = new Target(this.path, this.remote, { ...this.options, signal: this.signal, onAccess });
    target.#locks = this.#locks;
    return target;
  }

  #with(remote: Remote | null, signal: AbortSignal, locks: Partial<Record<Lock, DirectoryLock>>): Target {
    const target = new Target(this.path, remote, { ...this.options, signal });
    target.#locks = locks;
    return target;
  }

  #newLease({ bucket, prefix }: Remote, kind: Lock, onLost: () => void): Lease {
    const { timing, signal, options } = this;
    return new Lease(bucket, prefix, {
      ...(kind === 'backup'
        ? backupLease
        : { ...streamLease, inherit: (content, renewedMs) => keepHeartbeat(this.stored, content, renewedMs) }),
      timing,
      signal,
      onLost,
      lockWriter: options.lockWriter ?? ((which, id) => lockWriter(which, id, options)),
    });
  }

  async #lockDirectory(directory: string): Promise<DirectoryLock> {
    if (this.stored instanceof DiskFolder) await new DiskFolder(directory).make();
    return this.options.lockDirectory(directory).catch((error: Error) => {
      throw error.name === 'DirectoryLocked' ? new TargetBusy(this.path) : fileFault(error, this.path, 'written');
    });
  }
}
