/**
 * Paces background work: anti-entropy, copies, audits and the deletion of backlogs.
 *
 * On an idle node it runs at full speed. While the node votes for clients, it gets an eighth of the event loop's time,
 * in small pieces, and rests after each of its writes to the disk. Time is what clients feel, and it follows the
 * machine: a slow processor or disk makes longer rests. Bytes are only capped, to protect the network.
 *
 * A missing replica is not background work, nor is what an operator waits for. Such work calls `hurry`, and the pacer
 * then grants half of the time and the whole byte rate, in the same small pieces.
 */
import type { Timer } from '../../client/wire/environment.ts';
import type { TunedValue } from '../../client/wire/messages/tuning.ts';

export interface PacerOptions {
  readonly nowMs: () => number;
  readonly after: (delayMs: number, action: () => void) => Timer;
  readonly bytesPerSecondMax: number;
  /** The quickest recent flush. */
  readonly flushMs?: () => number;
}

/** Of the event loop's time, and of the maximum rate, beside foreground work. */
const shareBesideOthers = 1 / 8;
/** Of the event loop's time. */
const shareInHurry = 1 / 2;
/** Longer than the gaps between the requests of one transfer. */
const hurryMs = 1_000;
/** A cap below this one is not lowered further. */
const bytesPerSecondMin = 256 * 1_024;
/** A node is idle after a period without foreground work. */
const periodMs = 100;
/** A light load leaves some periods empty, and so do clients that background work has delayed. */
const quietMs = 2_000;
/** The rest after a write, relative to its duration. One that took seconds met a stalled disk, and resting helps nobody. */
const restAfterWrite = { factor: 3, factorInHurry: 1, msMax: 250 } as const;
/** What may be spent at once after a pause. */
const burstMs = 10;
const pieceBytesMin = 8 * 1_024;
const pieceBytesMax = 128 * 1_024;
/** A piece is of so many milliseconds' worth. */
const pieceMs = 4;
/** Raw rows cost less for each byte. Blocks of a megabyte cost more again. */
const piecesPerBlock = 4;
const blockBytesMax = 256 * 1_024;
/** What waits. Each peer asks one thing at a time, and so do we. */
const waitingMax = 256;

export class Pacer {
  readonly #options: PacerOptions;
  readonly #waiting: (() => void)[] = [];
  #tokens: number;
  /** The event loop is left to others until then. */
  #restsUntilMs = Number.NEGATIVE_INFINITY;
  #alarm: Timer | null = null;
  #filledAtMs: number;
  #periodBeganAtMs: number;
  #calledAtMs: number;
  #hurriesUntilMs = Number.NEGATIVE_INFINITY;
  #hasFelt = false;
  /** There was no foreground work in the last period. At first that is not known. */
  #isAlone = false;
  #isRunning = false;
  #isStopped = false;

  constructor(options: PacerOptions) {
    const now = options.nowMs();
    this.#options = options;
    this.#tokens = this.#burstBytes;
    this.#filledAtMs = now;
    this.#periodBeganAtMs = now;
    this.#calledAtMs = now;
  }

  /** What may be spent now. */
  get bytesPerSecond(): number {
    return this.#isAlone || this.#isHurried ? this.#options.bytesPerSecondMax : this.#bytesPerSecondBesideOthers;
  }

  get #isHurried(): boolean {
    return this.#options.nowMs() < this.#hurriesUntilMs;
  }

  get #bytesPerSecondBesideOthers(): number {
    const { bytesPerSecondMax: max } = this.#options;
    return Math.max(Math.min(bytesPerSecondMin, max), max * shareBesideOthers);
  }

  get tuning(): TunedValue {
    const [min, max] = [this.#bytesPerSecondBesideOthers, this.#options.bytesPerSecondMax];
    return { name: 'repair-rate', value: this.bytesPerSecond, min, max, observed: Number(!this.#isAlone) };
  }

  get hasForegroundWork(): boolean {
    return !this.#isAlone;
  }

  /** There was foreground work in the last seconds. Steps that block the event loop for long must wait until this is false. */
  get hasCallers(): boolean {
    return this.#options.nowMs() - this.#calledAtMs < quietMs;
  }

  /** How large one piece of work may be: beside foreground work about a millisecond, for it holds up everything else. */
  get pieceBytes(): number {
    const bytesPerSecond = this.#isAlone ? this.#options.bytesPerSecondMax : this.#bytesPerSecondBesideOthers;
    return Math.min(pieceBytesMax, Math.max(pieceBytesMin, Math.round((bytesPerSecond * pieceMs) / 1_000)));
  }

  get blockBytes(): number {
    // Each block costs its receiver a flush, so small ones would crawl on a slow disk. Calls are slow there anyway.
    const flushMs = this.#isHurried ? (this.#options.flushMs?.() ?? 0) : 0;
    const bytesPerFlush = Math.round((this.#bytesPerSecondBesideOthers * flushMs) / 1_000);
    return Math.min(blockBytesMax, Math.max(bytesPerFlush, piecesPerBlock * this.pieceBytes));
  }

  /** Is there something to spend, and nobody before you? */
  get isFree(): boolean {
    this.#fill();
    return this.#waiting.length === 0 && this.#waitMs <= 0;
  }

  /** There was foreground work just now. */
  felt(): void {
    this.#hasFelt = true;
  }

  /** Raises the share for a moment. Urgent work calls this for as long as it goes on. */
  hurry(): void {
    this.#hurriesUntilMs = this.#options.nowMs() + hurryMs;
  }

  /** A write of background work has just ended after this long. */
  waited(ms: number): void {
    if (this.#isAlone) return;
    const { factor, factorInHurry, msMax } = restAfterWrite;
    const restMs = Math.min(msMax, (this.#isHurried ? factorInHurry : factor) * ms);
    this.#restsUntilMs = Math.max(this.#restsUntilMs, this.#options.nowMs() + restMs);
  }

  /** Bytes were sent or received in healing. More may be spent than there is; then the next work waits the longer. */
  spent(bytes: number): void {
    this.#tokens -= bytes;
  }

  /** Runs the action, which can't wait; what comes after it waits the longer. */
  work(action: () => void): void {
    if (this.#isRunning) return action();
    this.#isRunning = true;
    this.#timed(action);
    this.#isRunning = false;
    this.#run();
  }

  /**
   * Runs the action as soon as it is its turn and there is something to spend, at once if there is now; in order. False if too much waits:
   * it will not be run.
   */
  whenFree(action: () => void): boolean {
    if (this.#waiting.length >= waitingMax) return false;
    this.#waiting.push(action);
    this.#run();
    return true;
  }

  /** The store is about to close, so nothing that waits is run. */
  stop(): void {
    this.#isStopped = true;
  }

  /** To be called every now and then. */
  tick(): void {
    const now = this.#options.nowMs();
    if (now - this.#periodBeganAtMs >= periodMs) this.#endPeriod(now);
    this.#run();
  }

  #run(): void {
    if (this.#isRunning || this.#isStopped) return;
    this.#isRunning = true;
    this.#fill();
    while (this.#waitMs <= 0) {
      const action = this.#waiting.shift();
      if (action === undefined) break;
      this.#timed(action);
    }
    this.#isRunning = false;
    if (this.#waiting.length === 0 || this.#alarm !== null) return;
    this.#alarm = this.#options.after(Math.min(Math.max(1, Math.ceil(this.#waitMs)), periodMs), () => {
      this.#alarm = null;
      this.#run();
    });
  }

  #timed(action: () => void): void {
    const { nowMs } = this.#options;
    const beganAtMs = nowMs();
    action();
    const share = this.#isAlone ? 1 : this.#isHurried ? shareInHurry : shareBesideOthers;
    this.#restsUntilMs = Math.max(this.#restsUntilMs, beganAtMs) + (nowMs() - beganAtMs) / share;
  }

  /** Until there is something to spend. */
  get #waitMs(): number {
    const debtMs = this.#tokens > 0 ? 0 : (1_000 * (1 - this.#tokens)) / this.bytesPerSecond;
    return Math.max(debtMs, this.#restsUntilMs - this.#options.nowMs());
  }

  #fill(): void {
    const now = this.#options.nowMs();
    this.#tokens = Math.min(this.#burstBytes, this.#tokens + ((now - this.#filledAtMs) / 1_000) * this.bytesPerSecond);
    this.#filledAtMs = now;
  }

  get #burstBytes(): number {
    return (this.bytesPerSecond * burstMs) / 1_000;
  }

  #endPeriod(now: number): void {
    this.#fill();
    this.#periodBeganAtMs = now;
    if (this.#hasFelt) this.#calledAtMs = now;
    this.#isAlone = !this.#hasFelt;
    this.#hasFelt = false;
  }
}
