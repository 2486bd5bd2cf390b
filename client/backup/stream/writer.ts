/**
 * Appends the cluster's changes to a run. It has one segment in memory: while the store is down, the cluster's history
 * is the buffer. Every method may be called again after it has failed.
 */
import { isSignOfLife } from '../../jobs/queue/rows/restored.ts';
import assert from 'node:assert';
import { ticksPerMs } from '../../wire/instants.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import type { RawCluster } from '../cluster.ts';
import { BackupFault, TargetFault } from '../fault.ts';
import type { Folder } from '../folder.ts';
import { levelOfGuardedBackups } from '../level.ts';
import type { Row } from '../rows.ts';
import { denyAccess, type AccessOptions } from '../take.ts';
import { bytesOf } from '../segments.ts';
import { inTurns } from '../timing.ts';
import { settingAt, type Uptime } from '../../wire/uptime.ts';
import type { Run } from './begin.ts';
import { endOf } from './catalog.ts';
import { gainsLead } from './clock-steps.ts';
import { awaitChange, hasCode, readChanges, readUsers } from './feed.ts';
import { StreamFiles, type Header } from './files.ts';
import type { Facts } from './records.ts';
import { runsIn, type Heartbeat } from './runs.ts';

export interface WriterOptions extends AccessOptions {
  /** Called for each chunk, so that the stream follows a change of keys. */
  readonly series: () => Folder;
  /** Stores `facts` in the database. Resolves to false if it cannot. */
  readonly record: () => Promise<boolean>;
  /** Resolves if the writer still has the lock. */
  readonly fence?: (() => Promise<void>) | undefined;
  readonly uptime?: (() => Uptime) | undefined;
  readonly segmentBytes?: number;
  readonly chunkSegments?: number;
}

/** On S3, the renewals of the lease carry the heartbeat. */
export const diskHeartbeatMs = 3_000;
const segmentBytesDefault = 2 * 1_024 * 1_024;
/** With the keyring, they fit in one page of an S3 listing. */
const chunkSegmentsDefault = 990;
/** A node answers a watch within this time, and at once if something changes. */
const watchMs = 1_600;

export class StreamWriter {
  readonly run: Run;
  /** The size of the segment that has to be stored next, from its first attempt on. */
  uploadingBytes = 0;
  /** Once it is set, no upload begins, and none that is under way counts as stored. */
  isStopped = false;
  readonly #cluster: RawCluster;
  readonly #options: WriterOptions;
  readonly #inTurn = inTurns();
  /** The end of the last segment. */
  #stored: Version;
  #storedTimeMs: number;
  /** There is no change between `#stored` and this. */
  #fetched: { readonly to: Version; readonly timeMs: number };
  /** The end of the last segment that may have reached the store. */
  #attempted: Version;
  /** Every write that was acknowledged before this monotonic time is stored. */
  #currentAtMs: number;
  #isWatching = false;
  #header: Header;
  #serial = 0;
  #chunk: { readonly folder: Folder; segments: number } | null = null;
  /** The version of the users and roles that were stored last; null if they are not included. */
  #usersVersion: Version | null | undefined;
  #disconnections = 0;

  constructor(cluster: RawCluster, run: Run, lagMs: number, options: WriterOptions) {
    const { from, timeMs } = run.start;
    this.run = run;
    this.#cluster = cluster;
    this.#options = options;
    this.#stored = this.#attempted = from;
    this.#fetched = { to: run.fetched, timeMs: run.fetched === from ? timeMs : cluster.wallMsAt(run.fetched) };
    this.#storedTimeMs = timeMs;
    this.#header = { since: from };
    this.#currentAtMs = this.#nowMs - lagMs;
  }

  /** The age of the oldest acknowledged write that may not be stored. */
  get lagMs(): number {
    const lagMs = this.#nowMs - this.#currentAtMs;
    return this.#isWatching && lagMs < watchMs ? 0 : lagMs;
  }

  get files(): StreamFiles {
    return new StreamFiles(runsIn(this.#options.series()).folder(this.run.name), this.run.name);
  }

  get heartbeat(): Heartbeat {
    return { run: this.run.name, ...this.#header, stored: this.#stored, ...this.#fetched, isFinal: false };
  }

  /** An upload has begun, and may or may not reach the store. */
  get isInDoubt(): boolean {
    return this.#attempted > this.#stored;
  }

  get isBlank(): boolean {
    return this.run.facts.isBlank === true && this.#header.newest === undefined && this.#attempted <= this.#stored;
  }

  /** Each result replaces the one before it in the database. */
  nextFacts(): Facts {
    const { to } = this.#fetched;
    assert(this.#stored <= this.#attempted, 'a segment was stored without a recorded attempt');
    const position = { run: this.run.name, upTo: Math.max(to, this.#attempted), changed: this.#attempted };
    // The former position stays, in case the only file of this run is lost.
    const positions = [position, ...(this.run.facts.positions?.slice(1) ?? [])];
    return { ...this.run.facts, serial: ++this.#serial, positions, stored: to, isBlank: this.isBlank };
  }

  /** Stores every write that was acknowledged before the call. Resolves to whether there was one. */
  catchUp(): Promise<boolean> {
    return this.#inTurn(async () => {
      const { segmentBytes: bytesMax = segmentBytesDefault } = this.#options;
      const beganMs = this.#nowMs;
      const before = this.#stored;
      const now = await this.#now();
      this.#noteClock(this.#cluster.wallMsAt(now));
      const users = await this.#changedUsers();
      const upTo = Math.max(now, users?.version ?? 0);
      while (this.#fetched.to < upTo) {
        const { line } = this.run.start;
        const { rows, to } = await readChanges(this.#cluster, { line, since: this.#fetched.to, upTo, bytesMax });
        assert(to >= this.#fetched.to, 'the position of a stream has decreased');
        const end = { to, timeMs: this.#cluster.wallMsAt(to) };
        const isUsersDue = users !== null && users.version <= to && users.version !== this.#usersVersion;
        if (!rows.every(isSignOfLife) || isUsersDue || this.#isSetBack(end))
          await this.#append(end, rows, isUsersDue ? [users] : []);
        if (isUsersDue) this.#usersVersion = users.version;
        this.#fetched = end;
        this.#currentAtMs = beganMs - (upTo - to) / ticksPerMs;
      }
      this.#currentAtMs = beganMs;
      return this.#stored > before;
    });
  }

  /** Resolves when there may be a change to store. That costs an idle database less than polling does. */
  async untilChanged(): Promise<void> {
    // No watch reports a change of the users.
    this.#isWatching = this.#usersVersion === null;
    try {
      while (this.#isWatching) {
        const beganMs = this.#nowMs;
        const to = await awaitChange(this.#cluster, this.run.start.line, this.#fetched.to);
        if (to !== null) this.#currentAtMs = this.#nowMs;
        else if (this.lagMs === 0) this.#currentAtMs = Math.min(this.#nowMs, this.#currentAtMs + this.#nowMs - beganMs);
        if (to === null) return;
        const end = { to, timeMs: this.#cluster.wallMsAt(to) };
        if (this.#isSetBack(end)) return;
        this.#noteClock(end.timeMs);
        await this.#inTurn(() => {
          if (to > this.#fetched.to) this.#fetched = end;
          return Promise.resolve();
        });
      }
    } finally {
      this.#isWatching = false;
    }
  }

  /** The next segment starts a chunk, with a new data key. */
  endChunk(): void {
    if (this.#chunk?.segments !== 0) this.#chunk = null;
  }

  get #nowMs(): number {
    return this.#cluster.calls.router.nowMs();
  }

  #noteClock(timeMs: number): void {
    const clock = settingAt(this.#options.uptime?.(), timeMs);
    if (clock !== undefined) this.#header = { ...this.#header, clock };
  }

  /** The clock catches up with the versions again, so only a file from before that shows a restore the step. */
  #isSetBack(end: { to: Version; timeMs: number }): boolean {
    return end.to > this.#stored && gainsLead(endOf({ to: this.#stored, timeMs: this.#storedTimeMs }), endOf(end));
  }

  async #now(): Promise<Version> {
    const { line, at } = await this.#cluster.origin();
    if (line === this.run.start.line) return at;
    const { path } = this.#options.series();
    throw new BackupFault('refused', `the cluster was restored or replaced during its continuous backup to ${path}.`);
  }

  async #changedUsers(): Promise<Row | null> {
    if (this.#options.withoutAccess === true) return null;
    // Nodes get logins by a restart.
    const { disconnections } = this.#cluster.calls.router;
    if (this.#usersVersion === undefined || (this.#usersVersion === null && disconnections !== this.#disconnections))
      this.#usersVersion = (await this.#cluster.mayHaveUsers()) ? 0 : null;
    this.#disconnections = disconnections;
    if (this.#usersVersion === null) return null;
    try {
      const users = await readUsers(this.#cluster);
      this.#options.onAccess?.(false);
      return users.version > this.#usersVersion ? users : null;
    } catch (error) {
      if (!hasCode(error, 'not-allowed')) throw error;
      if (await this.#cluster.hasUsers()) denyAccess(this.#options);
      // A backup that is taken meanwhile lacks them, so they are stored again.
      this.#usersVersion = 0;
      return null;
    }
  }

  async #append(end: { to: Version; timeMs: number }, rows: readonly Row[], users: readonly Row[]): Promise<void> {
    const { files } = this;
    const from = this.#stored;
    const newest = rows.at(-1)?.version;
    assert(
      rows.every(({ version }) => version > from && version <= end.to),
      'a change is outside its segment',
    );
    this.#attempted = Math.max(this.#attempted, end.to);
    // Before the upload, so that the database can always prove that it has what the store has.
    const isRecorded = await this.#options.record();
    const header = {
      ...this.#header,
      ...(newest !== undefined && { newest, ...(isRecorded && { recorded: newest }) }),
    };
    const level = await this.#guardedLevel();
    const chunk = (this.#chunk ??= { folder: files.newChunk(from, this.#cluster.newId().slice(0, 8)), segments: 0 });
    this.#checkNotStopped();
    this.uploadingBytes = rows.reduce((sum, row) => sum + bytesOf(row), 0);
    await files.write({ chunk: chunk.folder, from, ...end }, { ...header, level, rows: [...rows, ...users] });
    // After a pause, the file may have arrived too late for the restore of a successor.
    await this.#options.fence?.();
    this.#checkNotStopped();
    this.uploadingBytes = 0;
    [this.#stored, this.#storedTimeMs, this.#fetched, this.#header] = [end.to, end.timeMs, end, header];
    if (++chunk.segments >= (this.#options.chunkSegments ?? chunkSegmentsDefault)) this.endChunk();
  }

  /** The level can rise during a run. The request is left out while no node supports such a level. */
  async #guardedLevel(): Promise<number | undefined> {
    const { members } = this.#cluster.calls.router;
    const supported = members.flatMap(({ peer }) => peer.session?.peer.level ?? []);
    if (supported.length > 0 && Math.max(...supported) < levelOfGuardedBackups) return undefined;
    const level = await this.#cluster.level();
    return level < levelOfGuardedBackups ? undefined : level;
  }

  #checkNotStopped(): void {
    if (this.isStopped) throw new TargetFault('output', 'the continuous backup has stopped.');
  }
}
