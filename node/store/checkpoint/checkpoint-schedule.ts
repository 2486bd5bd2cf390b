/** When a checkpoint is taken, and what waits for the end of one. */
import type { Timer } from '../../../client/wire/environment.ts';
import { invariant } from '../../invariant.ts';
import type { Put, Runtime } from '../../runtime/runtime.ts';
import { takeCheckpoint, type CheckpointParts } from './checkpoint.ts';
import { CheckpointPacing } from './checkpoint-pacing.ts';
import { Postponement } from './postponement.ts';
import { journalPut } from '../meta.ts';
import { Scratch } from '../scratch.ts';
import type { JournalOwner, Rest, StoreOptions, StoreStats } from '../types.ts';

export interface CheckpointsEnvironment {
  readonly runtime: Runtime;
  readonly options: StoreOptions;
  readonly owner: JournalOwner;
  readonly parts: Pick<CheckpointParts, 'versions' | 'past' | 'journal' | 'syncState' | 'missedSince' | 'write'>;
  /** Of the store, for whoever gets hold of what is in the table. */
  readonly label: () => Rest['label'];
  /** New work lacks memory or disk space until this checkpoint ends. */
  readonly isFull: () => boolean;
  readonly lastFlushMs: () => number;
  /** Blocks reach the table without a checkpoint. None begins while this schedule is held. */
  readonly whenBlocksWritten: (action: () => void) => void;
  /** One has ended: there is room again. */
  ended(): void;
}

type AtRest = (rest: Rest, resume: () => void) => void;

export class CheckpointSchedule {
  readonly #environment: CheckpointsEnvironment;
  readonly #spread: CheckpointPacing;
  readonly #postponement: Postponement;
  /** One is due by the clock, and waits for more rows. */
  #isPostponed = false;
  /** Made once: an object from a spread gets a new hidden class each time, and V8 would recompile the checkpoint for it. */
  readonly #parts: CheckpointParts;
  /** `new`, `held`: none may begin. */
  #state: 'new' | 'none' | 'asked' | 'running' | 'held' = 'new';
  /** None but a last one may begin. */
  #isEnding = false;
  /** From this time on, the next checkpoint is written without pauses. */
  #urgentAtMs = Infinity;
  /** The number of waiting callers of `atRest` that have asked for the pace of the configured interval. */
  #intervalCallers = 0;
  /** Records were appended since the last one began, so the owner's state may have changed. */
  #appended = false;
  #timer: Timer | null = null;
  /** Instead of going on after the one that is running. */
  #onEnd: (() => void) | null = null;
  /** At the end of the next one that begins, one after another. */
  #whenAtRest: AtRest[] = [];
  /** Bytes of journal written when the records carried by the last one were. What the start has found counts as written since. */
  #carriedAtBytes: number;
  /** The first segment that counts, as the table has it once all queued writes are done. */
  #firstSegment: number;
  /** The table knows that the journal has reached this segment. */
  #notedSegment: number;
  #beganAtMs = 0;
  #endedAtMs: number | null = null;
  #checkpoints = 0;
  #checkpointKeys = 0;
  #lastCheckpointMs = 0;

  constructor(environment: CheckpointsEnvironment) {
    this.#environment = environment;
    const { runtime, options: { checkpointSliceKeys }, parts } = environment;
    this.#carriedAtBytes = -parts.journal.liveBytes;
    this.#firstSegment = parts.journal.oldest;
    this.#notedSegment = parts.journal.segment - 1;
    this.#spread = new CheckpointPacing(runtime, () => this.#cycleMs, () => (environment.isFull() ? 1 : this.#filled));
    this.#postponement = new Postponement(environment.options);
    const pause = (written: number, next: () => void): void => this.#spread.pause(written, next);
    const sliceKeys = (): number => Math.ceil(checkpointSliceKeys * this.#spread.sliceShare);
    const journalFrom = (first: number): Put => {
      this.#firstSegment = first;
      return this.#journalPosition();
    };
    this.#parts = { ...parts, sliceKeys, scratch: new Scratch(), pause, journalFrom };
  }

  /** Once the store is open. */
  begin(): void {
    this.#state = 'none';
    this.#postponement.reset(this.#nowMs);
    // Another crash would replay these rows again.
    if (this.#environment.parts.versions.overlay.activeKeys > 0) this.#postponement.rows = Infinity;
    this.#rest();
  }

  /** The owner's state may have changed. */
  appended(): void {
    this.#appended = true;
    this.#postponement.records++;
  }

  /** The overlay has a new version. */
  installed(): void {
    this.#postponement.rows++;
    this.look();
  }

  tick(): void {
    this.#postponement.observe(this.#nowMs, this.#environment.parts.versions.overlay.activeKeys);
    this.look();
  }

  /** Call after each write of the journal. No later segment refers to the newest one, so only the table can show that its file is missing. */
  noteNewSegment(): void {
    const { journal, write } = this.#environment.parts;
    const mayWrite = (this.#state === 'none' || this.#state === 'running') && !this.#isEnding;
    if (mayWrite && journal.durable.sequence > this.#notedSegment) write([this.#journalPosition()], () => {});
  }

  /** To be called when something was taken in, and now and then. */
  look(): void {
    if (this.#filled >= 1 || (this.#isPostponed && !this.#mayWait)) this.#ask();
  }

  /** See `Store.atRest`. */
  atRest(action: AtRest, pacedMs: number | 'interval'): void {
    if (pacedMs === 'interval') {
      this.#intervalCallers++;
      return this.atRest((rest, resume) => {
        this.#intervalCallers--;
        action(rest, resume);
      }, Infinity);
    }
    this.#whenAtRest.push(action);
    this.#urgentAtMs = Math.min(this.#urgentAtMs, this.#nowMs + pacedMs);
    this.#spread.hurry(this.#urgentAtMs);
    this.#ask();
  }

  /** A caller of `atRest` relies on the table's data not changing. */
  get isHeld(): boolean {
    return this.#state === 'held';
  }

  /** Takes a last one if there is anything to be taken, and none any more. */
  finish(done: () => void): void {
    this.#isEnding = true;
    this.#timer?.cancel();
    const last = (): void => {
      if (!this.#isDue) return done();
      this.#onEnd = done;
      this.#take();
    };
    if (this.#state !== 'running' && this.#state !== 'held') return last();
    this.#onEnd = last;
    this.#spread.hurry(this.#nowMs);
  }

  /** Gives up the one that is running. */
  stop(): void {
    this.#isEnding = true;
    this.#timer?.cancel();
    this.#spread.cancel();
  }

  get stats(): Pick<StoreStats, 'checkpoints' | 'checkpointKeys' | 'lastCheckpointMs' | 'sinceCheckpointMs'> {
    const sinceCheckpointMs = this.#endedAtMs === null ? null : Math.round(this.#nowMs - this.#endedAtMs);
    return {
      checkpoints: this.#checkpoints, checkpointKeys: this.#checkpointKeys, lastCheckpointMs: this.#lastCheckpointMs, sinceCheckpointMs,
    };
  }

  get #nowMs(): number {
    return this.#environment.runtime.clock.monotonicMs();
  }

  /** Is there anything that one would change? */
  get #isDue(): boolean {
    const { versions, past, journal, syncState } = this.#environment.parts;
    return this.#appended || !versions.overlay.isActiveEmpty || journal.oldest < journal.segment || syncState.changed || past.isDue;
  }

  /**
   * Which share is used up of what may fill until the next one: half of the overlay, for while that half is written the other one fills; a
   * quarter of the journal's bound.
   */
  get #filled(): number {
    const { options: { overlayBytesMax, journalBytesMax }, parts: { versions, past, journal } } = this.#environment;
    const journalBytes = journal.bytesWritten - this.#carriedAtBytes;
    return Math.max((versions.overlay.activeBytes * 2) / overlayBytesMax, (journalBytes * 4) / journalBytesMax, past.filled);
  }

  get #mayWait(): boolean {
    return !this.#environment.parts.syncState.changed && !this.#postponement.isReplayTooLong(this.#replayBytes);
  }

  get #cycleMs(): number {
    const postponedMs = this.#intervalCallers > 0 ? 0 : this.#postponement.expectedWaitMs(this.#nowMs, this.#replayBytes);
    return Math.max(this.#environment.options.checkpointIntervalMs, postponedMs);
  }

  get #replayBytes(): number {
    return this.#environment.parts.journal.bytesWritten - Math.max(0, this.#carriedAtBytes);
  }

  /** The caller must queue the row at once. */
  #journalPosition(): Put {
    const { durable } = this.#environment.parts.journal;
    this.#notedSegment = durable.sequence;
    return journalPut({ first: this.#firstSegment, ...durable });
  }

  /** For the end of the turn: right now the owner may be in the middle of a record's effects. */
  #ask(): void {
    if (this.#state !== 'none' || this.#isEnding) return;
    this.#state = 'asked';
    this.#environment.runtime.defer(() => {
      if (this.#state === 'asked' && !this.#isEnding) this.#take();
    });
  }

  #take(): void {
    const { parts, owner, ended } = this.#environment;
    invariant(this.#state === 'none' || this.#state === 'asked', 'a checkpoint begins before the one before it has ended');
    this.#beganAtMs = this.#nowMs;
    this.#state = 'running';
    this.#appended = false;
    this.#isPostponed = false;
    this.#postponement.reset(this.#beganAtMs);
    this.#timer?.cancel();
    const whenAtRest = this.#whenAtRest.splice(0);
    this.#spread.begin(this.#isEnding ? this.#beganAtMs : this.#urgentAtMs, this.#environment.lastFlushMs());
    this.#urgentAtMs = Infinity;
    takeCheckpoint(this.#parts, owner, (rows) => {
      this.#checkpoints++;
      this.#checkpointKeys += rows;
      this.#endedAtMs = this.#nowMs;
      this.#lastCheckpointMs = this.#endedAtMs - this.#beganAtMs;
      this.#hold(whenAtRest);
      ended();
    });
    parts.journal.whenDurable(() => (this.#carriedAtBytes = parts.journal.bytesWritten));
  }

  #hold([first, ...others]: readonly AtRest[]): void {
    if (this.#onEnd !== null || first === undefined) return this.#goOn();
    this.#state = 'held';
    const { parts: { versions, journal }, label, whenBlocksWritten } = this.#environment;
    whenBlocksWritten(() => {
      if (this.#onEnd !== null) return this.#goOn();
      first({ journal, table: versions.table, label: label(), digest: versions.tableDigests.whole() }, () => this.#hold(others));
    });
  }

  /** One has ended, and nobody holds the next one. */
  #goOn(): void {
    this.#state = 'none';
    const next = this.#onEnd;
    this.#onEnd = null;
    if (next !== null) next();
    else this.#rest();
  }

  /**
   * Until the next one, which comes at once if the overlay filled up meanwhile; else an interval after the last one began, if that did not
   * take most of it.
   */
  #rest(): void {
    if (this.#filled >= 1 || this.#whenAtRest.length > 0) return this.#ask();
    const { runtime, options: { checkpointIntervalMs } } = this.#environment;
    const pauseMs = checkpointIntervalMs - Math.min(this.#lastCheckpointMs, checkpointIntervalMs / 2);
    this.#timer = runtime.after(pauseMs, () => this.#onTimer());
  }

  #onTimer(): void {
    if (!this.#isDue) {
      this.#postponement.reset(this.#nowMs);
      return this.#rest();
    }
    const waitMs = this.#mayWait ? this.#postponement.remainingMs(this.#nowMs) : 0;
    if (waitMs <= 0) return this.#take();
    this.#isPostponed = true;
    this.#timer = this.#environment.runtime.after(waitMs, () => this.#onTimer());
  }
}
