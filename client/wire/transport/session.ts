/**
 * A session: one conversation between two process incarnations over one connection. Messages arrive in order, at most
 * once; when it breaks, any suffix of what was sent is lost, and nothing sent in it is delivered in a later one.
 *
 * It begins with a greeting (handshake.ts). Before that is done the peer is unknown, so frames are short and nothing is kept.
 *
 * Everything sent in a turn of the event loop leaves as one frame at the turn's end. What waits for a peer that does
 * not take it is bounded; beyond the bound the session is aborted, for a message silently dropped would break the
 * order that both sides count on.
 *
 * Each side sends heartbeats, and breaks the session when it must take the other for dead (heartbeat.ts).
 *
 * `closed` is called exactly once and never within a call to the session: a sender need not expect to lose its peer
 * between two sends.
 */
import { messageBundles } from '../messages/bundles.ts';
import { localChannel, type Channel } from './channel.ts';
import { checkMessages, decodeFrame, encodeFrame, estimatedBytes } from '../messages/codec.ts';
import type { Connection, Environment, Timer } from '../environment.ts';
import { DtpError, isErrorCode, type ErrorCode } from '../errors.ts';
import type { Delay } from './delay-estimate.ts';
import { decodeDelays, decodeStrain, encodeDelays, encodeStrain, noDelays, noStrain } from './delay-report.ts';
import type { DelayReport, Strain } from './delay-report.ts';
import { Heartbeat, type HeartbeatOptions } from './heartbeat.ts';
import { limits } from '../limits.ts';
import { livenessDefaults } from './liveness.ts';
import { addNames, fieldsOf, namesOf } from '../messages/fields.ts';
import { decodeHandshake, type HandshakeMessage } from './handshake-codec.ts';
import { Accepting, Dialing, refusal, type Handshake, type PendingSession, type Verdict } from './handshake.ts';
import type { Login } from '../auth/login.ts';
import { firstTagOfVersion2, Tag } from '../messages/messages.ts';
import type { Hello, Message, Ping, Pong, Ready, Refuse, Welcome } from '../messages/messages.ts';
import { releaseOf } from '../release.ts';
import { SendQueue } from './send-queue.ts';
import type { TunedValue } from '../messages/tuning.ts';

export { refusal };

export interface SessionOptions extends HeartbeatOptions {
  /** Of a node: what it reports in its answers to heartbeats. */
  readonly own?: { readonly delays: DelayReport; readonly isUnhealthy?: boolean; readonly strain?: Strain };
  /** Of a client that dials. */
  readonly login?: Login | undefined;
  /** From dialing, or accepting, to the end of the greeting. */
  readonly greetingTimeoutMs: number;
  /** Bytes that may wait for the peer, here and in the connection; and of what it said, those that may wait for `release`. */
  readonly queueBytesMax: number;
  /** Of all sessions that share it: the frames that come in, each of which wakes a process up, and the messages that bundles spare. */
  readonly frames?: { received: number; messagesSpared: number };
}

export const sessionDefaults: SessionOptions = {
  ...livenessDefaults,
  // Longer than a busy machine takes to start a process's event loop; a dead address is usually refused at once.
  greetingTimeoutMs: 3_000,
  queueBytesMax: limits.sessionQueueBytesMax,
};

/** Who is at the other end. A client has no ids, and its incarnation is 0. */
export interface Peer {
  readonly role: 'client' | 'node';
  readonly nodeId: string | null;
  readonly storeId: string | null;
  readonly incarnation: number;
  readonly rebornAt: number;
  readonly nonce: number;
  /** What its program can do (release.ts). */
  readonly level: number;
}

/** Why a session ended. No code: the connection broke, this side closed without a fault, or the peer's code is not known here. */
export interface SessionEnd {
  readonly code: ErrorCode | null;
  readonly message: string;
  /** What the peer added to its refusal. */
  readonly detail?: number;
}

export interface SessionHandlers {
  /** The greeting is done; messages may be sent from now on. */
  opened(session: Session): void;
  /** A message, other than those that the session itself lives on. What it throws is thrown on, to the transport. */
  received(session: Session, message: SessionMessage): void;
  /** Once, also if it never opened; nothing follows. */
  closed(session: Session, end: SessionEnd): void;
}

export interface DialHandlers extends SessionHandlers {
  /** Whether this is the peer that was meant; null if so. */
  judge(welcome: Welcome): Refuse | null;
}

/** What is left of the messages above the session. */
export type SessionMessage = Exclude<Message, HandshakeMessage | Ready | Ping | Pong>;

type State = 'connecting' | 'greeting' | 'open' | 'closed';

export class Session {
  /** The peer's latest report. */
  delays = noDelays;
  isUnhealthy = false;
  strain = noStrain;
  /** The number of answered heartbeats. */
  measurements = 0;
  /** Each pong says how many requests of the client wait on this side. */
  requests: { readonly queuedCount: number; peerBecameUnhealthy?(): void } | null = null;
  queuedAtPeer = 0;
  #sentDelays = noDelays;
  #state: State;
  readonly #environment: Environment;
  readonly #connection: Connection;
  readonly #options: SessionOptions;
  readonly #handlers: SessionHandlers;
  readonly #handshake: Handshake;

  #peer: Peer | null = null;
  #welcome: Welcome | null = null;
  /** Of the protocol; known from `opened` on. */
  #version = 0;
  readonly #greetingTimeout: Timer;
  /** From `opened` on. */
  #heartbeat: Heartbeat | null = null;

  /** When the newest answered heartbeat was sent: the peer still had the session then. */
  #confirmedAtMs = 0;
  #wasCut = false;

  readonly #isDialer: boolean;
  /** Messages that wait for `release`; null while none has to. */
  #held: SessionMessage[] | null = null;
  #heldBytes = 0;
  readonly #queue: SendQueue;

  /** Opens a session. What becomes of it is told to the handlers, never before this call returns. */
  static dial(environment: Environment, url: string, hello: Hello, options: SessionOptions, handlers: DialHandlers): Session {
    const judge = (welcome: Welcome): Refuse | null => handlers.judge(welcome);
    const greet = (threshold: PendingSession): Handshake => new Dialing(threshold, { environment, hello, login: options.login, judge });
    return new Session('connecting', environment, environment.dial(url), options, handlers, greet);
  }

  /**
   * Takes up a session that a peer has dialed; to be called in the turn in which the connection appeared. `judge` answers
   * its hello, in the same version, whose shape is right; whether cluster and node are is for it to say.
   */
  static accept(
    environment: Environment,
    connection: Connection,
    judge: (hello: Hello) => Verdict,
    options: SessionOptions,
    handlers: SessionHandlers,
  ): Session {
    return new Session('greeting', environment, connection, options, handlers, (threshold) => new Accepting(threshold, judge));
  }

  private constructor(
    state: State,
    environment: Environment,
    connection: Connection,
    options: SessionOptions,
    handlers: SessionHandlers,
    greet: (threshold: PendingSession) => Handshake,
  ) {
    this.#state = state;
    this.#isDialer = state === 'connecting';
    this.#environment = environment;
    this.#connection = connection;
    this.#options = options;
    this.#handlers = handlers;
    this.#handshake = greet({
      channel: () => this.channel, send: (frame) => connection.send(frame),
      refuse: (objection) => this.#refuse(objection), open: (theirs, welcome) => this.#open(theirs, welcome),
    });
    this.#queue = new SendQueue({ environment, connection, version: () => this.#version, counters: options.frames });
    this.#greetingTimeout = environment.after(options.greetingTimeoutMs, () => {
      this.#end({ code: 'unreachable', message: `no handshake within ${options.greetingTimeoutMs} ms` }, 'abort');
    });
    connection.onOpen = () => {
      if (this.#state !== 'connecting') return;
      this.#state = 'greeting';
      this.#handshake.begin?.();
    };
    connection.onFrame = (frame) => this.#onFrame(frame);
    connection.onMessages = (messages) => this.#onMessages(this.#decode(() => checkMessages(messages, this.#version)));
    connection.onClose = (reason, code) => this.#onClose(reason, code);
  }

  get channel(): Channel {
    return this.#connection.channel ?? localChannel;
  }

  get open(): boolean {
    return this.#state === 'open';
  }

  get isInHandshake(): boolean {
    return this.#state === 'greeting';
  }

  /** No recent heartbeat was answered, as after a stall of this process. The peer may have ended the session meanwhile. */
  get isUnconfirmed(): boolean {
    return this.#environment.clock.monotonicMs() - this.#confirmedAtMs > this.#options.acceptablePauseMs;
  }

  /** The peer or the network ended the open session; this side did not give the peer up. */
  get wasCut(): boolean {
    return this.#wasCut;
  }

  /** Whether the greeting was ever done. */
  get wasOpen(): boolean {
    return this.#peer !== null;
  }

  /** Known from `opened` on. */
  get peer(): Peer {
    if (this.#peer === null) throw new Error('a session has no peer before its handshake is complete');
    return this.#peer;
  }

  /** The welcome that opened the session, received by the dialer or sent by the other. Known from `opened` on. */
  get welcome(): Welcome {
    if (this.#welcome === null) throw new Error('a session has no welcome before its handshake is complete');
    return this.#welcome;
  }

  /** Of the protocol, from `opened` on. */
  get version(): number {
    return this.#version;
  }

  /** Smoothed; 0 until the first answer to a heartbeat. */
  get roundTripMs(): number {
    return this.#heartbeat?.roundTripMs ?? 0;
  }

  get meanLag(): Readonly<Heartbeat['meanLag']> {
    return this.#heartbeat?.meanLag ?? { ownMs: 0, peerMs: 0 };
  }

  get lastRoundTripMs(): number {
    return this.#heartbeat?.lastRoundTripMs ?? 0;
  }

  get previousRoundTripMs(): number {
    return this.#heartbeat?.previousRoundTripMs ?? 0;
  }

  get queueMs(): number {
    return this.#heartbeat?.queueMs ?? 0;
  }

  get unansweredMs(): number {
    return this.#heartbeat?.unansweredMs ?? 0;
  }

  /** The round trip without queueing. */
  get distance(): Delay {
    return this.#heartbeat?.distance.bounds ?? [0, Number.POSITIVE_INFINITY];
  }

  get pausedMs(): number {
    return this.#heartbeat?.pausedMs ?? 0;
  }

  get tuning(): TunedValue | undefined {
    return this.#heartbeat?.tuning;
  }

  /** The total in both directions. */
  get trafficBytes(): number {
    return this.#queue.sentBytes + (this.#connection.receivedBytes ?? 0);
  }

  /** Bytes that wait for the peer, about. */
  get queuedBytes(): number {
    return this.#queue.bytes + this.#connection.bufferedBytes;
  }

  /**
   * Queues a message; it leaves at the end of the turn. Lost, as in a break, if the session is not open.
   *
   * @throws Error if no frame can hold it, or the session's version of the protocol does not have it.
   */
  send(message: Message): void {
    this.sendAlong(message);
    this.sendQueued();
  }

  /** What is queued leaves at the end of the turn. */
  sendQueued(): void {
    this.#queue.flushAtEndOfTurn();
  }

  get shortcut(): Connection['shortcut'] {
    return this.#connection.shortcut;
  }

  /** What is queued leaves now, unless the peer is in this thread and so cannot start on it any sooner. */
  flush(): void {
    if (this.open && this.#connection.shortcut === undefined) this.#queue.flush();
  }

  /** As `send`, but the message is worth no frame of its own: it leaves with the next one, or at `sendQueued`. */
  sendAlong(message: Message): void {
    if (this.#state !== 'open') return;
    if (message[0] >= firstTagOfVersion2 && this.#version === 1) throw new Error(`message ${message[0]} in a session of version 1`);
    const bytes = estimatedBytes(message);
    if (bytes > limits.frameBytesMax) throw new Error(`a message of ${bytes} bytes, more than ${limits.frameBytesMax}`);
    this.#queue.add(message, bytes);
    if (this.queuedBytes > this.#options.queueBytesMax) {
      this.#end({ code: 'overloaded', message: `too slow: ${this.queuedBytes} bytes wait for the peer` }, 'abort');
    }
  }

  /** Calls back when the peer has taken up all that was sent so far; not if the session ends before. */
  whenHeard(action: () => void): void {
    if (this.open) this.#heartbeat?.whenAnswered(action);
  }

  /** Hands on no message until `release` is called, not even the others of the frame that is being handled. */
  hold(): void {
    this.#held ??= [];
  }

  release(): void {
    const held = this.#held ?? [];
    this.#held = null;
    this.#heldBytes = 0;
    for (const message of held) this.#handOn(message);
  }

  /** Ends the session because of what the peer said, and tells it why. */
  refuse(code: ErrorCode, message: string, detail = 0): void {
    this.#refuse(refusal(code, message, detail));
  }

  /** Sends what is queued, then closes. */
  close(reason: string): void {
    this.#end({ code: null, message: reason }, 'close');
  }

  /** Closes at once; what is queued is lost. */
  abort(reason: string): void {
    this.#end({ code: null, message: reason }, 'abort');
  }

  #onFrame(frame: Uint8Array): void {
    if (this.#state === 'closed') return;
    if (this.#options.frames !== undefined) this.#options.frames.received++;
    if (this.#state !== 'open' || this.#heartbeat === null) return this.#onGreeting(frame);
    const messages = this.#decode(() => decodeFrame(frame, this.#version));
    this.#onMessages(messages && messageBundles.unpack(messages));
  }

  #onMessages(messages: readonly Message[] | null): void {
    if (messages === null || !this.open || this.#heartbeat === null) return;
    const nowMs = this.#environment.clock.monotonicMs();
    this.#heartbeat.heard(nowMs);
    let answered = false;
    for (const message of messages) {
      switch (message[0]) {
        case Tag.ping:
          this.#answerPing(message);
          break;
        case Tag.pong:
          this.#measure(message, nowMs);
          this.#confirmedAtMs = fieldsOf(message).sentAtMs;
          answered = true;
          break;
        case Tag.refuse:
          return this.#refused(message);
        case Tag.hello:
        case Tag.welcome:
        case Tag.ready:
        case Tag.challenge:
        case Tag.prove:
          return this.#refuse(refusal('bad-message', 'a second handshake'));
        default:
          this.#handOn(message);
          if (!this.open) return;
      }
    }
    if (answered) this.#heartbeat.answered(nowMs);
  }

  #measure(pong: Pong, nowMs: number): void {
    const { delays, lagMs, unhealthy, strain } = namesOf(pong);
    this.strain = decodeStrain(strain);
    const wasUnhealthy = this.isUnhealthy;
    this.isUnhealthy = unhealthy === true;
    if (this.peer.role === 'node') this.delays = decodeDelays(delays) ?? this.delays;
    const { queued } = namesOf(pong);
    this.queuedAtPeer = typeof queued === 'number' && queued > 0 ? queued : 0;
    this.measurements++;
    this.#heartbeat?.measure(fieldsOf(pong).sentAtMs, nowMs, typeof lagMs === 'number' && lagMs > 0 ? lagMs : 0);
    if (this.isUnhealthy && !wasUnhealthy) this.requests?.peerBecameUnhealthy?.();
  }

  #answerPing(ping: Ping): void {
    let pong: Pong = [Tag.pong, fieldsOf(ping).sentAtMs];
    const queued = this.requests?.queuedCount ?? 0;
    if (queued > 0) pong = addNames(pong, { queued });
    const lagMs = this.#heartbeat?.lagMs ?? 0;
    if (lagMs > 0 && this.#options.own !== undefined) pong = addNames(pong, { lagMs });
    const { isUnhealthy = false, strain = noStrain } = this.#options.own ?? {};
    if (isUnhealthy) pong = addNames(pong, { unhealthy: true, strain: encodeStrain(strain) });
    else if (this.peer.role === 'node' && (strain.busyPercent || strain.uselessPercent))
      pong = addNames(pong, { strain: encodeStrain(strain) });
    const delays = this.#options.own?.delays ?? noDelays;
    this.send(delays === this.#sentDelays ? pong : addNames(pong, { delays: encodeDelays(delays) }));
    this.#sentDelays = delays;
  }

  /** The handler may close the session; the rest is then as good as lost. */
  #handOn(message: SessionMessage): void {
    if (this.#held === null) {
      if (this.open) this.#handlers.received(this, message);
      return;
    }
    this.#held.push(message);
    this.#heldBytes += estimatedBytes(message);
    if (this.#heldBytes > this.#options.queueBytesMax) {
      this.#end({ code: 'overloaded', message: `too slow: ${this.#heldBytes} bytes of the peer wait here` }, 'abort');
    }
  }

  #onGreeting(frame: Uint8Array): void {
    const greeting = this.#decode(() => decodeHandshake(frame, releaseOf(this.#environment).protocolVersion, this.#isDialer));
    if (greeting?.[0] === Tag.refuse) this.#refused(greeting);
    else if (greeting !== null) this.#handshake.heard(greeting, frame);
  }

  /** What the frame holds; null if it was bad, which ends the session. */
  #decode<T>(decode: () => T): T | null {
    try {
      return decode();
    } catch (error) {
      if (!(error instanceof DtpError)) throw error;
      this.#refuse(refusal(error.code, error.message));
      return null;
    }
  }

  #open(theirs: Hello | Welcome, welcome: Welcome): void {
    const { nodeId, storeId, incarnation, rebornAt, nonce, level } = fieldsOf(theirs);
    this.#connection.admit?.();
    this.#state = 'open';
    this.#confirmedAtMs = this.#environment.clock.monotonicMs();
    this.#peer = { role: nodeId === null ? 'client' : 'node', nodeId, storeId, incarnation, rebornAt, nonce, level };
    this.#welcome = welcome;
    this.#version = fieldsOf(welcome).protocolVersion;
    this.#greetingTimeout.cancel();
    const beat = (nowMs: number): void => this.send([Tag.ping, nowMs]);
    const suspect = (why: string): void => this.#end({ code: 'unreachable', message: why }, 'abort');
    this.#heartbeat = new Heartbeat(this.#environment, this.#connection, this.#options, beat, suspect);
    if (this.channel.needsNoHeartbeats !== true) this.#heartbeat.start();
    this.#handlers.opened(this);
  }

  /** Ends the session because of what the peer sent, and tells it so if it still listens. */
  #refuse(objection: Refuse): void {
    if (this.#state === 'closed') return;
    this.#queue.flush();
    this.#connection.send(encodeFrame([objection]));
    this.#end({ code: codeOf(objection), message: objection[2] }, 'close');
  }

  #refused(objection: Refuse): void {
    if (!this.wasOpen) this.#handshake.refused?.(objection);
    this.#end(
      { code: codeOf(objection), message: `the peer refused: ${objection[2]}`, ...(objection[3] > 0 && { detail: objection[3] }) },
      'close',
    );
  }

  #end(end: SessionEnd, how: 'close' | 'abort'): void {
    if (this.#state === 'closed') return;
    if (how === 'close') this.#queue.flush();
    this.#finish();
    this.#environment.defer(() => this.#handlers.closed(this, end));
    this.#connection[how](end.message);
  }

  #onClose(reason: string, told: ErrorCode | undefined): void {
    if (this.#state === 'closed') return;
    const code = told ?? (this.#state === 'open' ? null : 'unreachable');
    this.#wasCut = this.#state === 'open';
    this.#finish();
    this.#handlers.closed(this, { code, message: reason });
  }

  #finish(): void {
    this.#state = 'closed';
    this.#greetingTimeout.cancel();
    this.#heartbeat?.stop();
    this.#queue.clear();
    this.#held = null;
  }
}

/** The code of a refusal, if this version knows it. */
function codeOf(objection: Refuse): ErrorCode | null {
  return isErrorCode(objection[1]) ? objection[1] : null;
}
