/**
 * Decides when a client's requests to one node are sent. Surplus requests wait here, where they cost the cluster nothing
 * and a missed deadline is a definite failure.
 *
 * The window covers a request until the node has admitted it: on the link, in the socket and in the node's queue. A request
 * that then waits for a lock must not hold up the others. So while the window is full, the client sends extra heartbeats,
 * whose answers say how many of the earlier requests are still queued.
 *
 * Each kind of request also has a lane, which bounds the memory that unanswered requests and their responses take.
 */
import type { Environment } from '../wire/environment.ts';
import { knobs } from '../wire/knobs.ts';
import { DeadlineQueue, type Queued } from '../wire/transport/deadline-queue.ts';
import { isMuchSlower, linkMsOf } from '../wire/transport/delay-estimate.ts';
import { DelayWindow, type Slot } from '../wire/transport/delay-window.ts';
import type { Session } from '../wire/transport/session.ts';
import type { CallTimers } from './call-timers.ts';

/** The call on whose behalf requests are sent. */
export interface PacedCall {
  readonly deadlineAtMs: number;
  /** One of its requests was sent. */
  isStarted?: boolean | undefined;
}

export abstract class Paced implements Queued {
  readonly lane: Lane;
  /** In the unit of its lane. */
  readonly size: number;
  readonly cost: number;
  /** Requests without a call, such as for the status, are limited only by their lane. */
  readonly call: PacedCall | undefined;
  /** A `hopeless` request is never sent, because it could not meet its deadline. For `moving`, see moving-writes.ts. */
  state: 'new' | 'waiting' | 'hopeless' | 'moving' | 'passed' | 'ended' = 'new';
  isSent = false;
  queuedAtMs = 0;
  slot: Slot | null = null;

  constructor(lane: Lane, size: number, cost: number, call: PacedCall | undefined) {
    this.lane = lane;
    this.size = size;
    this.cost = cost;
    this.call = call;
  }

  get deadlineAtMs(): number {
    return this.call?.deadlineAtMs ?? Number.POSITIVE_INFINITY;
  }

  get isWaiting(): boolean {
    return this.state === 'waiting';
  }

  /** The request may be sent. */
  abstract pass(): void;
}

export class Lane {
  max: number;
  readonly isOfCommits: boolean;
  /** Its requests stay unanswered for long, so they count only until the node has read them. */
  readonly isHeldOpen: boolean;
  inFlight = 0;
  waitingSize = 0;
  /** The mean size of recent responses, per unit of a request's size. A peak would hold back many small reads. */
  responseBytes = 0;
  readonly queue = new DeadlineQueue<Paced>((request) => {
    request.state = 'hopeless';
    this.waitingSize -= request.size;
  });

  constructor(max: number, kind?: 'commits' | 'held-open') {
    this.isOfCommits = kind === 'commits';
    this.isHeldOpen = kind === 'held-open';
    this.max = max;
  }

  learn(responseBytes: number): void {
    this.responseBytes += (responseBytes - this.responseBytes) / 4;
  }

  hasRoomFor({ size }: Paced): boolean {
    return this.inFlight === 0 || this.inFlight + size <= this.max;
  }
}

export interface SendWindowOptions {
  readonly session: Pick<
    Session,
    | 'open'
    | 'whenHeard'
    | 'queuedAtPeer'
    | 'pausedMs'
    | 'distance'
    | 'lastRoundTripMs'
    | 'unansweredMs'
    | 'roundTripMs'
    | 'meanLag'
  >;
  /** The unanswered requests, the oldest first. */
  readonly sent: () => Iterable<Paced>;
  readonly clock: Environment['clock'];
  readonly timers: Pick<CallTimers, 'later'>;
}

const { sending } = knobs;

export class SendWindow {
  readonly #options: SendWindowOptions;
  /** The lane that was served longest ago is the first. */
  readonly #lanes: Lane[];
  readonly #window = new DelayWindow(sending.queueMsMax);
  #usualRoundTripMs = Number.POSITIVE_INFINITY;
  /** The part of the window that commits occupy. */
  #commitCost = 0;
  #nowMs = 0;
  #coveredCount = 0;
  #answeredAtMs = 0;
  #advancedAtMs = Number.NEGATIVE_INFINITY;
  #isFull = false;
  #isServing = false;
  #isPolling = false;

  constructor(lanes: readonly Lane[], options: SendWindowOptions) {
    this.#lanes = [...lanes];
    this.#options = options;
    this.#window.isShared = true;
  }

  /** Passes the request now or later, unless it is hopeless. An urgent request never waits. */
  enter(request: Paced, isUrgent: boolean): void {
    const { lane, call } = request;
    this.#readClock();
    const hasRoom =
      call === undefined ||
      (!this.#isFull && !this.#isNodeSilent && this.#window.admits(request.cost, call.deadlineAtMs - this.#nowMs));
    if (isUrgent || (hasRoom && lane.waitingSize === 0 && lane.hasRoomFor(request))) return this.#pass(request);
    const isFirst = lane.waitingSize === 0;
    request.state = 'waiting';
    request.queuedAtMs = this.#nowMs;
    lane.waitingSize += request.size;
    lane.queue.add(request, call?.isStarted === true);
    if (call !== undefined && call.isStarted !== true) {
      const shareMs = sending.queueShare * (call.deadlineAtMs - request.queuedAtMs);
      this.#window.queueMs = Math.min(sending.queueMsMax, Math.max(sending.queueMsMin, shareMs));
    }
    if (isFirst) this.#serve();
  }

  /** The request was answered, or is dropped before it was sent. */
  leave(request: Paced): void {
    const { state, lane, size } = request;
    request.state = 'ended';
    this.#readClock();
    if (state === 'waiting') lane.waitingSize -= size;
    if (state === 'passed') {
      lane.inFlight = Math.max(0, lane.inFlight - size);
      this.#uncover(request);
    }
    if (this.#isFull ? state === 'passed' : lane.waitingSize > 0) this.#serve();
  }

  /** The window shrinks only with answers. Until then, many clients could send more than a node reads within a failure timeout. */
  get #isNodeSilent(): boolean {
    if (this.#coveredCount < sending.lightRequestsMax || this.#window.isLoadUsual) return false;
    const limitMs = sending.silenceMs + this.#window.distanceMs + this.#window.idleRoundTripMs;
    return this.#nowMs - this.#answeredAtMs > limitMs && this.#options.session.unansweredMs > limitMs;
  }

  #readClock(): void {
    const { clock, session } = this.#options;
    this.#nowMs = clock.monotonicMs();
    if (this.#nowMs - this.#advancedAtMs < sending.pollMs) return;
    this.#advancedAtMs = this.#nowMs;
    const [lowMs, highMs] = session.distance;
    const isQuiet = !this.#window.isCongested && !this.#window.isHalfFull;
    const hasMoved = isQuiet && isMuchSlower(lowMs, this.#usualRoundTripMs);
    this.#usualRoundTripMs = hasMoved ? lowMs : Math.min(this.#usualRoundTripMs, highMs);
    if (Number.isFinite(this.#usualRoundTripMs)) this.#window.distanceMs = this.#usualRoundTripMs;
    this.#window.steadyMs = lowMs;
    this.#window.wholeRoundTripMs = session.roundTripMs;
    this.#window.meanRoundTripMs = linkMsOf(session);
    // Heartbeats pass the node's queue, so a longer delay than theirs is no latency of the link.
    this.#window.latencyMsMax = Math.max(session.unansweredMs, session.lastRoundTripMs);
    this.#window.advance(this.#runningMs, this.#isFull);
  }

  /** A clock that stops while this process stalls, because sending less would not shorten that delay. */
  get #runningMs(): number {
    return this.#nowMs - this.#options.session.pausedMs;
  }

  #pass(request: Paced): void {
    const { call, lane } = request;
    request.state = 'passed';
    lane.inFlight += request.size;
    if (call !== undefined) {
      request.slot = this.#window.enter(request.cost, this.#runningMs);
      this.#coveredCount++;
      if (lane.isOfCommits) this.#commitCost += request.cost;
      call.isStarted = true;
    }
    request.pass();
  }

  #uncover(request: Paced): void {
    if (request.slot === null) return;
    const { isOfCommits } = request.lane;
    if (isOfCommits) this.#commitCost -= request.cost;
    // The quick reads of transactions would widen the window for their commits, which are the scarce part.
    const counts = request.isSent && (isOfCommits || this.#commitCost < this.#window.limit / 4);
    this.#window.leave(request.slot, counts ? Math.max(0, this.#runningMs - request.slot.atMs) : null);
    request.slot = null;
    this.#coveredCount--;
    if (request.isSent) this.#answeredAtMs = this.#nowMs;
  }

  #serve(): void {
    if (this.#isServing || !this.#options.session.open) return;
    this.#isServing = true;
    for (let request = this.#next(); request !== undefined; request = this.#next()) {
      request.lane.waitingSize -= request.size;
      this.#lanes.push(...this.#lanes.splice(this.#lanes.indexOf(request.lane), 1));
      this.#pass(request);
    }
    this.#isServing = false;
    if (this.#isPolling) return;
    if (this.#isFull || this.#lanes.some(({ isHeldOpen, waitingSize }) => isHeldOpen && waitingSize > 0)) this.#poll();
  }

  /** Lanes take turns, but started calls go before new ones. */
  #next(): Paced | undefined {
    let fresh: Paced | undefined;
    const isNodeSilent = this.#isNodeSilent;
    if (isNodeSilent) this.#window.narrowToLoad();
    this.#isFull = false;
    const neededMs = sending.refusalMs + Math.max(3 * this.#window.delayMs, 2 * this.#window.steadyTargetMs);
    for (const lane of this.#lanes) {
      const request = lane.queue.next(this.#nowMs, neededMs);
      if (request === undefined || !lane.hasRoomFor(request)) continue;
      if (request.call === undefined) return request;
      const { cost, deadlineAtMs } = request;
      const hasRoom = this.#window.admits(cost, deadlineAtMs - this.#nowMs);
      if (!hasRoom || isNodeSilent) this.#isFull = true;
      else if (request.call.isStarted === true) return request;
      else fresh ??= request;
    }
    return fresh;
  }

  #poll(): void {
    const { session, timers, sent } = this.#options;
    const earlier = [...sent()].filter(({ slot }) => slot !== null);
    const resume = (): void => {
      this.#isPolling = false;
      this.#readClock();
      this.#serve();
    };
    this.#isPolling = true;
    session.whenHeard(() => {
      this.#readClock();
      const isPrompt = session.lastRoundTripMs - this.#window.distanceMs < sending.queueMsMin;
      for (const lane of this.#lanes)
        if (lane.isHeldOpen) lane.inFlight = isPrompt ? 0 : Math.max(0, lane.inFlight - sending.heldOpenPerLatePoll);
      const unanswered = earlier.filter(({ slot }) => slot !== null);
      for (let i = 0; i < unanswered.length - session.queuedAtPeer; i++) this.#uncover(unanswered[i] as Paced);
      if (session.queuedAtPeer === 0 && earlier.length > 0) return resume();
      this.#serve();
      timers.later(sending.pollMs, resume);
    });
  }
}
