/**
 * The heartbeats of one side of a session: sends them, times the answers, and judges from these whether the peer lives.
 *
 * When this process itself was stopped - a long collection, a suspended machine - the answers wait unread in the socket,
 * and the first thing to run may be the timer that would find everybody silent. So the lateness of our own timer, up to
 * the moment at hand, is taken off everybody's silence first: a stopped process can't tell, so it gives its peers that
 * much more time.
 */
import type { Connection, Environment, Timer } from '../environment.ts';
import { limits } from '../limits.ts';
import { DelayEstimate, lagOf } from './delay-estimate.ts';
import { Liveness } from './liveness.ts';
import type { LivenessOptions } from './liveness.ts';
import type { SharedTimer } from './shared-timer.ts';
import type { TunedValue } from '../messages/tuning.ts';

export interface HeartbeatOptions extends LivenessOptions {
  /** Asked before each heartbeat. While nobody waits for the peer, and it has answered all so far, most are left out. */
  readonly mayRest?: () => boolean;
  /** Default: 10. */
  readonly intervalsPerBeatAtRest?: number;
  /** Used at rest. It must have the heartbeats' interval. */
  readonly restTimer?: SharedTimer;
  /** Used at all times, with the same interval. It suits few sessions, because their heartbeats leave together. */
  readonly timer?: SharedTimer | undefined;
}

/** A new session needs this many heartbeats to measure its distance. */
const beatsBeforeRest = 10;
/** A peer that keeps talking but answers no heartbeat must not fill the memory. */
const unansweredMax = 1_024;

export class Heartbeat {
  readonly distance: DelayEstimate;
  /** Of this process, at its latest heartbeat. */
  lagMs = 0;
  /** How late the timers on each side have been. It is smoothed like `roundTripMs`, of which it explains a part. */
  readonly meanLag = { ownMs: 0, peerMs: 0 };
  lastRoundTripMs = 0;
  previousRoundTripMs = 0;
  /** When each unanswered heartbeat was sent, oldest first. */
  readonly #unanswered: number[] = [];
  /** The total time by which this process was late for its heartbeats. */
  pausedMs = 0;
  #timerSetForMs = 0;
  #isResting = false;
  readonly #environment: Environment;
  readonly #connection: Pick<Connection, 'receivedBytes'>;
  readonly #options: HeartbeatOptions;
  readonly #beat: (nowMs: number) => void;
  readonly #suspect: (why: string) => void;
  readonly #liveness: Liveness;
  #timer: Timer | null = null;
  /** When the timer ought to fire. Later than that, this process was held up. */
  #dueMs = Number.POSITIVE_INFINITY;
  #roundTripMs = 0;
  #intervals = 0;
  /** The connection's count at the last interval; null if a whole frame has arrived since. */
  #receivedBytes: number | null = null;
  /** Heartbeats are answered in the order in which they were sent, so the answers need no names. */
  #sent = 0;
  #answered = 0;
  readonly #awaited = new Map<number, () => void>();

  /** Once started, calls `beat` at each interval, until it is stopped or calls `suspect`, which it does once. */
  constructor(
    environment: Environment,
    connection: Pick<Connection, 'receivedBytes'>,
    options: HeartbeatOptions,
    beat: (nowMs: number) => void,
    suspect: (why: string) => void,
  ) {
    this.#environment = environment;
    this.#connection = connection;
    this.#options = options;
    this.distance = new DelayEstimate(options.heartbeatIntervalMs);
    this.#beat = beat;
    this.#suspect = suspect;
    this.#liveness = new Liveness(options, environment.clock.monotonicMs());
  }

  start(): void {
    this.#next(this.#environment.clock.monotonicMs());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Smoothed as TCP does it (RFC 6298); 0 until the first answer. */
  get roundTripMs(): number {
    return this.#roundTripMs;
  }

  /** The age of the oldest unanswered heartbeat, or 0. */
  get unansweredMs(): number {
    const [sentAtMs] = this.#unanswered;
    return sentAtMs === undefined ? 0 : this.#environment.clock.monotonicMs() - sentAtMs;
  }

  /** How long heartbeats wait behind other messages. Time since the peer's last sign of life does not count. */
  get queueMs(): number {
    return Math.max(this.lastRoundTripMs, this.unansweredMs - this.#liveness.silenceMs(this.#environment.clock.monotonicMs()));
  }

  get tuning(): TunedValue {
    return this.#liveness.limit;
  }

  /** A frame arrived. */
  heard(nowMs: number): void {
    this.#excuseOwnPause(nowMs);
    this.#liveness.heard(nowMs);
    this.#receivedBytes = null;
  }

  /** A frame held answers to heartbeats. A slow peer gives several in one frame: that is one beat of its rhythm. */
  answered(nowMs: number): void {
    this.#liveness.heartbeat(nowMs);
  }

  /** Sends one more, and calls back when it is answered: then the peer has taken up all that was sent before it. */
  whenAnswered(action: () => void): void {
    this.#send(this.#environment.clock.monotonicMs());
    this.#awaited.set(this.#sent, action);
  }

  /** The answer to the heartbeat that was sent at that instant. */
  measure(sentAtMs: number, nowMs: number, peerLagMs = 0): void {
    this.#answered++;
    this.previousRoundTripMs = this.lastRoundTripMs;
    this.lastRoundTripMs = nowMs - (this.#unanswered.shift() ?? nowMs);
    const sampleMs = nowMs - sentAtMs;
    // A peer that makes up the instants it echoes must not upset the average.
    if (sampleMs >= 0 && sampleMs <= limits.deadlineMsMax) {
      this.distance.add(sampleMs, nowMs, this.lagMs + peerLagMs);
      const weight = this.#roundTripMs === 0 ? 1 : 1 / 8;
      this.#roundTripMs += weight * (sampleMs - this.#roundTripMs);
      this.meanLag.peerMs += weight * (peerLagMs - this.meanLag.peerMs);
      // After a pause, the answer can be read before the late timer has fired.
      this.meanLag.ownMs += weight * (Math.max(this.lagMs, lagOf(nowMs - this.#timerSetForMs)) - this.meanLag.ownMs);
    }
    this.#awaited.get(this.#answered)?.();
    this.#awaited.delete(this.#answered);
  }

  readonly #onDue = (lateMs?: number): void => {
    const nowMs = this.#environment.clock.monotonicMs();
    this.#excuseOwnPause(nowMs);
    this.lagMs = lagOf(lateMs ?? nowMs - this.#timerSetForMs);
    if (this.#isFrameArriving()) {
      this.#liveness.heard(nowMs);
      // The peer's heartbeats wait behind that frame and get no answers, so it needs ours, even at rest.
      this.#intervals = 0;
    }
    const silenceMs = this.#liveness.silenceMs(nowMs);
    if (!this.#isResting && silenceMs >= this.#liveness.limit.value)
      return this.#suspect(`no sign of life for ${Math.round(silenceMs)} ms`);
    this.#next(nowMs);
  };

  /** On a slow link, one large frame can take longer than a peer may be silent. */
  #isFrameArriving(): boolean {
    const before = this.#receivedBytes;
    this.#receivedBytes = this.#connection.receivedBytes ?? 0;
    return before !== null && this.#receivedBytes > before;
  }

  #next(nowMs: number): void {
    const { heartbeatIntervalMs, intervalsPerBeatAtRest = 10, timer, restTimer = timer, mayRest } = this.#options;
    const isSpare = this.#intervals++ % intervalsPerBeatAtRest !== 0 && this.#sent >= beatsBeforeRest && this.#isAnswering;
    this.#isResting = mayRest?.() === true && isSpare;
    const shared = (this.#isResting ? restTimer : timer)?.add(this.#onDue);
    this.#timer = shared ?? this.#environment.after(heartbeatIntervalMs, this.#onDue);
    this.#timerSetForMs = this.#dueMs = Math.max(nowMs, shared?.dueMs ?? nowMs + heartbeatIntervalMs);
    // A peer that is not asked is not silent. So the learned rhythm stays the quick one, by which the next heartbeat is judged.
    if (this.#isResting) this.#liveness.excuse(this.#dueMs - nowMs);
    else this.#send(nowMs);
  }

  /** No answer is overdue. On a long link, one is always on its way. */
  get #isAnswering(): boolean {
    if (this.#answered === this.#sent) return true;
    const [distanceMs] = this.distance.bounds;
    return this.unansweredMs < distanceMs && distanceMs < this.#options.acceptablePauseMs;
  }

  #send(nowMs: number): void {
    this.#sent++;
    if (this.#unanswered.length < unansweredMax) this.#unanswered.push(nowMs);
    this.#beat(nowMs);
  }

  #excuseOwnPause(nowMs: number): void {
    const lateMs = nowMs - this.#dueMs;
    if (lateMs <= 0) return;
    this.pausedMs += lateMs;
    this.#liveness.excuse(lateMs);
    // Excused up to now; what follows until the timer fires is lateness again.
    this.#dueMs = nowMs;
  }
}
