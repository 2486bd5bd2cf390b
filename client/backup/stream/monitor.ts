/** Measures the lag of a continuous backup, also while no run is going, and reports it to the database and the user. */
import { streamReportMs, type BackupRecord } from '../../wire/messages/survey.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import type { RawCluster } from '../cluster.ts';
import type { Lease } from '../s3/lease.ts';
import type { Target } from '../target.ts';
import { inTurns } from '../timing.ts';
import { ageMsOf } from './age.ts';
import { hasCode, readChanges, reportLag } from './feed.ts';
import type { WritePermit } from './permit.ts';
import { readRecords, restoreRecord, tryRecord, type Records } from './records.ts';
import { registerStandby, signOff } from './standbys.ts';
import type { Stream } from './stream.ts';

export interface MonitorOptions {
  /** Tells this backup's reports from those of other processes. */
  readonly sender: string;
  readonly lagMsMax: number;
  /** `isSevere`: writes are not being stored, as opposed to being stored late. */
  readonly onAlert: (message: string, isSevere: boolean) => void;
  /** The lag is normal again. */
  readonly onHealthy: () => void;
  readonly permit: () => WritePermit | undefined;
  /** See `StreamReport.isOpen`. */
  readonly isOpen: () => boolean;
}

export const tickMs = 500;
/** Between two alerts of one kind. */
export const repeatMs = 30_000;
/** How long the nodes keep their history for changes that cannot be stored. */
const holdMsMax = 3_600_000;
/** A lag that exceeds its limit by this much is an outage. */
const severeMs = 5_000;
/** After a pause of this process, the lag includes that pause until the writer has read the changes. It gets this many ticks for that. */
const wakingTicks = 4;

export class Monitor {
  /** Whether this process has the lock, and has not begun to stop. */
  isWriting = false;
  /** See `StreamReport.awaitsKey`. */
  awaitsKey = false;
  /** False while the target may be a mistake, which must not leave an alert under its name. */
  isReporting = false;
  /** Why no run is going, if that will not pass by itself in a moment. */
  problem: string | undefined;
  /** The stream goes on without the users and roles. */
  lacksUsers = false;
  /** This process is stopping, and acknowledges no more writes. */
  isLeaving = false;
  /** Set while this process owns a series on S3. */
  lease: Lease | undefined;
  /** Both as of the last `look`. */
  records: Records | undefined;
  standbys: readonly string[] = [];
  readonly #cluster: RawCluster;
  readonly #target: Target;
  readonly #options: MonitorOptions;
  readonly #beganMs: number;
  readonly #reports = inTurns();
  readonly #looks = inTurns();
  #stream: Stream | undefined;
  #hasStoodBy = false;
  /** While no run is going: nothing has changed from `stored` up to `checked`, or has since the time `sinceMs`. */
  #unstored: { stored: Version | undefined; checked: Version | undefined; sinceMs: number } | undefined;
  #reported = { atMs: -Infinity, state: '' };
  #alerted = { atMs: -Infinity, state: '' };
  #heldAtMs = -Infinity;
  #lookedAtMs = -Infinity;

  constructor(cluster: RawCluster, target: Target, options: MonitorOptions) {
    this.#cluster = cluster;
    this.#target = target;
    this.#options = options;
    this.#beganMs = target.nowMs;
  }

  get stream(): Stream | undefined {
    return this.#stream;
  }

  set stream(stream: Stream | undefined) {
    this.#stream = stream;
    if (stream !== undefined) this.problem = this.#unstored = undefined;
  }

  /** The age of the oldest write that cannot be restored. */
  get lagMs(): number {
    return Math.max(0, Math.round(this.#stream?.lagMs ?? this.#target.nowMs - (this.#unstored?.sinceMs ?? Infinity)));
  }

  get hasStandby(): boolean {
    return this.standbys.length > 0;
  }

  get hasUnstored(): boolean {
    return (this.#unstored?.sinceMs ?? Infinity) < Infinity;
  }

  /** Another process stores the changes of this very database. */
  get isStandby(): boolean {
    const isWriting = (name: string): boolean => {
      const report = this.records?.reports.get(name);
      return report?.isWriting === true && report.sender !== this.#options.sender;
    };
    return !this.isWriting && this.#stream === undefined && (isWriting(this.#target.name) || isWriting(''));
  }

  /** Runs until the target's signal aborts. Alerts have their own loop, because the database may be what is slow. */
  async run(): Promise<void> {
    const target = this.#target;
    let working: Promise<void> | undefined;
    let quietTicks = 0;
    while (!target.signal.aborted) {
      // The writer reports it if the database is down.
      working ??= this.#tick()
        .catch(() => {})
        .finally(() => (working = undefined));
      if (quietTicks > 0) quietTicks--;
      else this.#alert();
      const wasCurrent = this.lagMs <= this.#options.lagMsMax;
      const beganMs = target.nowMs;
      await target.sleep(tickMs);
      if (wasCurrent && target.nowMs - beganMs > 2 * tickMs) quietTicks = wakingTicks;
    }
    await working;
  }

  /** Finds out from the database what is stored, and when the first write after that was made. */
  look(): Promise<Records> {
    return this.#looks(async () => {
      const cluster = this.#cluster;
      const { nowMs, name } = this.#target;
      const { line, at } = await cluster.origin();
      const wasStandby = this.isStandby;
      const records = await this.#reports(async () => (this.records = await readRecords(cluster, line)));
      this.#lookedAtMs = nowMs;
      this.#hasStoodBy ||= this.isStandby;
      const permit = records.reports.get(name)?.permit;
      // A writer that has lost its lease revokes the permit in its last report.
      if (this.isStandby || (wasStandby && permit !== undefined)) this.#permit?.follow(permit);
      this.standbys = await registerStandby(cluster, records, {
        target: this.#target,
        sender: this.#options.sender,
        isStandby: this.isWriting || this.isLeaving ? false : this.isStandby || undefined,
        now: at,
      });
      if (this.#stream !== undefined || this.isStandby) {
        this.#unstored = undefined;
        return records;
      }
      const { link, unlinked = link } = records.facts.get(restoreRecord) ?? {};
      const stored = records.facts.get(name)?.stored ?? unlinked?.loaded?.at;
      if (this.#unstored === undefined || this.#unstored.stored !== stored)
        this.#unstored = { stored, checked: stored, sinceMs: Infinity };
      const unstored = this.#unstored;
      if (unstored.sinceMs < Infinity) return records;
      const first = await this.#firstChange(line, unstored.checked, at);
      if (first === null) unstored.checked = at;
      else unstored.sinceMs = nowMs - (await this.#ageMsOf(first, at, records));
      return records;
    });
  }

  /** For a writer that releases the lock and goes on. Until it signs off, a restore warns of the writes that it may have made. */
  standBy(): string[] {
    this.#hasStoodBy = true;
    return [...this.standbys, this.#options.sender];
  }

  /** For a process that stops after the writer, with all changes stored. */
  async signOff(): Promise<void> {
    const run = this.records?.facts.get(this.#target.name)?.positions?.[0]?.run;
    if (this.#hasStoodBy && run !== undefined) await signOff(this.#target.stored, run, this.#options.sender);
  }

  /** Withdraws `awaitsKey`, so that no handle relies on this process any more. */
  async endWaiting(): Promise<void> {
    if (!this.awaitsKey) return;
    this.awaitsKey = false;
    // The backup's signal has aborted by now.
    await this.report(undefined, this.#cluster.until(new AbortController().signal));
  }

  /** Stores the lag and the writer's position in the database. Resolves to false if it cannot. */
  report(finding?: Pick<BackupRecord, 'contest'>, cluster = this.#cluster): Promise<boolean> {
    return this.#reports(async () => {
      const { lagMs, isWriting } = this;
      const problem = this.#trouble;
      const { name, path, nowMs } = this.#target;
      const facts = this.#stream && { ...this.#stream.writer.nextFacts(), hasGap: this.#stream.hasGap };
      const words = { target: path.slice(-500), ...(problem !== undefined && { problem: problem.slice(0, 1_000) }) };
      const { lagMsMax, sender, isOpen } = this.#options;
      const permit = this.#permit?.next(this.lease, () => void this.report().catch(() => {}));
      const flags = { isWriting, ...(isOpen() && { isOpen: true }), ...(this.awaitsKey && { awaitsKey: true }) };
      const report = { lagMs, lagMsMax, sender, ...flags, ...words, ...(permit && { permit }) };
      const lease = this.lease?.id;
      this.#reported = { atMs: nowMs, state: this.#state };
      const record = { name, report, ...(facts && { facts }), ...(lease !== undefined && { lease }) };
      // A valid lease rules out a rival, whatever another process has seen.
      const verdict = (this.lease?.validForMs ?? 0) > 0 ? { contest: null } : permit && finding;
      return tryRecord(cluster, { ...record, ...verdict });
    });
  }

  get #trouble(): string | undefined {
    const advice = 'Give it a login with the role admin.';
    return (
      this.problem ??
      (this.lacksUsers ? `The continuous backup cannot store the users and roles. ${advice}` : undefined)
    );
  }

  get #permit(): WritePermit | undefined {
    return this.records?.isDrill === true ? undefined : this.#options.permit();
  }

  get #state(): string {
    const { lagMsMax, isOpen } = this.#options;
    const { lagMs, isWriting, awaitsKey } = this;
    return `${lagMs > lagMsMax} ${isWriting} ${awaitsKey} ${this.#trouble} ${this.#permit === undefined} ${isOpen()}`;
  }

  async #firstChange(line: string, since: Version | undefined, upTo: Version): Promise<Version | null> {
    // The lag of a database that was never backed up counts from the start of its backup.
    if (since === undefined) return (await this.#cluster.emptyAt()) === null ? upTo : null;
    try {
      return (await readChanges(this.#cluster, { line, since, upTo, bytesMax: 1 })).rows[0]?.version ?? null;
    } catch (error) {
      if (hasCode(error, 'history-gone')) return since;
      throw error;
    }
  }

  /** Each source can miss a step of the clock, and older nodes keep no notes. */
  async #ageMsOf(version: Version, now: Version, records: Records): Promise<number> {
    const { clockNotes, dataDirectory } = this.#target.options;
    const thenMs = this.#cluster.wallMsAt(version);
    const nowMs = this.#cluster.wallMsAt(now);
    // The reports must go on if the file is unreadable. The next run raises that error.
    const sources = [records.clockNotes, (await clockNotes?.(dataDirectory).catch(() => [])) ?? []];
    return Math.max(nowMs - thenMs, ageMsOf(version, now, nowMs, sources));
  }

  async #tick(): Promise<void> {
    if (this.#stream === undefined) await this.look();
    else if (this.#target.remote === null && this.#target.nowMs - this.#lookedAtMs >= streamReportMs) {
      // A crash frees a file lock at once, so each heartbeat on a disk must know of the standbys.
      this.#lookedAtMs = this.#target.nowMs;
      this.look().catch(() => {});
    }
    if (this.isStandby) return this.#target.sleep(tickMs);
    const { nowMs } = this.#target;
    const isBehind = this.lagMs > this.#options.lagMsMax;
    const isDue =
      nowMs - this.#reported.atMs >= (isBehind ? tickMs : streamReportMs) ||
      this.#state !== this.#reported.state ||
      this.#permit?.isDue === true;
    // Nodes of 0.4.0 would take a report of a waiting process for one of a writer.
    if (isDue && (this.isWriting || this.records?.isKept === true)) {
      if (this.isReporting) await this.report();
      else if (isBehind) await reportLag(this.#cluster, this.lagMs);
    }
    const at = this.#stream?.writer.heartbeat.to ?? this.#unstored?.stored;
    if (
      at === undefined ||
      this.lagMs > holdMsMax ||
      this.records?.isDrill !== false ||
      nowMs - this.#heldAtMs < streamReportMs
    )
      return;
    this.#heldAtMs = nowMs;
    await this.#cluster.during({ at, line: this.records.line, isBackup: isBehind }, () => Promise.resolve());
  }

  #alert(): void {
    const { lagMs } = this;
    const { lagMsMax, onAlert, onHealthy } = this.#options;
    const problem = this.isStandby ? undefined : this.#trouble;
    const isSevere = problem !== undefined || Math.min(lagMs, this.#target.nowMs - this.#beganMs) > lagMsMax + severeMs;
    // The first backup of a small database, or the start of a run, may take a few seconds.
    if (!isSevere && (lagMs <= lagMsMax || this.#stream === undefined)) {
      if (this.#alerted.state === '' || lagMs > lagMsMax) return;
      this.#alerted.state = '';
      return onHealthy();
    }
    const atMs = this.#target.nowMs;
    const state = problem ?? String(isSevere);
    if (atMs - this.#alerted.atMs < repeatMs && (!isSevere || state === this.#alerted.state)) return;
    this.#alerted = { atMs, state };
    onAlert(problem ?? `The continuous backup is ${(lagMs / 1_000).toFixed(1)} s behind.`, isSevere);
  }
}
