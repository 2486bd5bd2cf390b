/**
 * Appends the cluster's changes to the stream. It has one segment in memory: while the store is down, the cluster's
 * history is the buffer. Every method may be called again after it has failed.
 */
import { DtpError } from '../../wire/errors.ts';
import { ticksPerMs } from '../../wire/instants.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import type { RawCluster } from '../cluster.ts';
import { BackupFault } from '../fault.ts';
import type { Folder } from '../folder.ts';
import type { Row } from '../rows.ts';
import { hasSamePast, readChanges, readUsers, samplesAfter } from './feed.ts';
import { heartbeatMs, StreamFiles, type Header } from './files.ts';

export interface WriterOptions {
  /** Called for each chunk, so that the stream follows a change of keys. */
  readonly series: () => Folder;
  readonly onGap: (why: string) => void;
  readonly onNote: (note: string) => void;
  readonly segmentBytes?: number;
  readonly chunkSegments?: number;
}

const segmentBytesDefault = 2 * 1_024 * 1_024;
/** With the keyring, they fit in one page of an S3 listing. */
const chunkSegmentsDefault = 990;
const historyGone = 'the changes are no longer in the cluster’s history';
const hasCode = (error: unknown, code: string): boolean => error instanceof DtpError && error.code === code;

export class StreamWriter {
  readonly line: string;
  /** The end of the last segment. */
  stored: Version = 0;
  /** Every write that was acknowledged before this monotonic time is stored. */
  currentAtMs: number;
  readonly #cluster: RawCluster;
  readonly #options: WriterOptions;
  #header: Header = { since: 0, samples: [] };
  /** There is no change between `stored` and this. */
  #fetched: Version = 0;
  #isOpen = false;
  #writtenAtMs = -Infinity;
  #chunk: { readonly folder: Folder; segments: number } | null = null;
  /** The version of the users and roles that were stored last; null if they are not included. */
  #usersVersion: Version | null = null;

  constructor(cluster: RawCluster, line: string, options: WriterOptions) {
    this.line = line;
    this.#cluster = cluster;
    this.#options = options;
    this.currentAtMs = this.#nowMs;
  }

  /** Only a backup from this timestamp on makes the end of the stream restorable. */
  get since(): Version {
    return this.#header.since;
  }

  get files(): StreamFiles {
    return new StreamFiles(this.#options.series(), this.line);
  }

  /** Continues the stored stream if the cluster can, and otherwise starts at the present. */
  async open(): Promise<void> {
    await this.#findEnd();
    [this.#isOpen, this.currentAtMs] = [true, this.#nowMs];
  }

  async #findEnd(): Promise<void> {
    const { files } = this;
    if (await this.#cluster.mayHaveUsers()) this.#usersVersion = 0;
    for (const name of (await files.chunks()).reverse()) {
      const last = (await files.segmentsIn(name)).at(-1);
      if (last === undefined) {
        await files.folder.remove(name);
        continue;
      }
      this.stored = this.#fetched = last.to;
      const content = await files.read(last);
      if (content instanceof BackupFault) return this.#restart('its last file is damaged');
      this.#header = { since: content.since, newest: content.newest, samples: content.samples };
      return this.#unlessGone(async () => {
        if (!(await hasSamePast(this.#cluster, this.line, last.to, content)))
          await this.#restart(
            `this database lacks changes or has others, as a copy does (--at ${last.to} is the original)`,
          );
      });
    }
    await this.#restart(null);
  }

  /** Stores every write that was acknowledged before the call. `isLast` also stores the idle time up to now. */
  catchUp(isLast = false): Promise<void> {
    return this.#unlessGone(async () => {
      if (!this.#isOpen) await this.open();
      const { segmentBytes: bytesMax = segmentBytesDefault } = this.#options;
      const beganMs = this.#nowMs;
      const now = await this.#now();
      const users = await this.#changedUsers();
      const upTo = Math.max(now, users?.version ?? 0);
      while (this.#fetched < upTo) {
        const { rows, to } = await readChanges(this.#cluster, {
          line: this.line,
          since: this.#fetched,
          upTo,
          bytesMax,
        });
        const isUsersDue = users !== null && users.version <= to && users.version !== this.#usersVersion;
        if (rows.length > 0 || isUsersDue || isLast || beganMs - this.#writtenAtMs >= heartbeatMs) {
          const newest = rows.at(-1)?.version ?? this.#header.newest;
          const header = { since: this.since, newest, samples: samplesAfter(this.#header, rows) };
          await this.#append(this.stored, to, header, isUsersDue ? [...rows, users] : rows);
          if (isUsersDue) this.#usersVersion = users.version;
        }
        this.#fetched = to;
        this.currentAtMs = beganMs - (upTo - to) / ticksPerMs;
      }
      this.currentAtMs = beganMs;
    });
  }

  /** The next segment starts a chunk, with a new data key. */
  endChunk(): void {
    if (this.#chunk?.segments !== 0) this.#chunk = null;
  }

  get #nowMs(): number {
    return this.#cluster.calls.router.nowMs();
  }

  async #now(): Promise<Version> {
    const { line, at } = await this.#cluster.origin();
    if (line === this.line) return at;
    const { path } = this.#options.series();
    throw new BackupFault('refused', `the cluster was restored or replaced during its continuous backup to ${path}.`);
  }

  async #changedUsers(): Promise<Row | null> {
    if (this.#usersVersion === null) return null;
    try {
      const users = await readUsers(this.#cluster);
      return users.version > this.#usersVersion ? users : null;
    } catch (error) {
      if (!hasCode(error, 'not-allowed')) throw error;
      this.#options.onNote('Changes of users and roles are not included: that requires the admin right.');
      return (this.#usersVersion = null);
    }
  }

  #unlessGone(work: () => Promise<void>): Promise<void> {
    return work().catch((error: Error) =>
      hasCode(error, 'history-gone') ? this.#restart(historyGone) : Promise.reject(error),
    );
  }

  async #restart(whyGap: string | null): Promise<void> {
    const beganMs = this.#nowMs;
    const since = Math.max(await this.#now(), this.stored + 1);
    await this.#append(since, since, { since, samples: [] }, []);
    [this.#fetched, this.currentAtMs] = [since, beganMs];
    if (whyGap !== null) this.#options.onGap(whyGap);
  }

  async #append(from: Version, to: Version, header: Header, rows: readonly Row[]): Promise<void> {
    const { files } = this;
    // The next chunk may start at `to`, and must sort after this one even if the segment covers no time.
    const start = Math.min(from, to - 1);
    const chunk = (this.#chunk ??= { folder: files.newChunk(start, this.#cluster.newId().slice(0, 8)), segments: 0 });
    await files.write({ chunk: chunk.folder, from, to, timeMs: this.#cluster.wallMsAt(to) }, { ...header, rows });
    [this.stored, this.#header, this.#writtenAtMs] = [to, header, this.#nowMs];
    if (++chunk.segments >= (this.#options.chunkSegments ?? chunkSegmentsDefault)) this.endChunk();
  }
}
