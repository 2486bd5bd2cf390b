/**
 * One node as the client sees it: the session with it, if there is one, the requests that it has yet to answer, and the transaction
 * numbers that it granted.
 *
 * All three live and die with the session. When it ends, nobody knows which of its requests arrived; each is told so and goes on by
 * itself, elsewhere.
 *
 * Requests wait here until the node can take them (send-window.ts). Large commits have a lane of their own, so that small ones can
 * pass them. So do reads, whose responses are expected to be as large as the latest ones.
 */
import { readOnlyRefusal } from './read-only.ts';
import type { CallTimers } from './call-timers.ts';
import type { DirectRead, Environment, Timer } from '../wire/environment.ts';
import { DtpError } from '../wire/errors.ts';
import { RecentPeak } from '../wire/transport/flow-window.ts';
import { limits } from '../wire/limits.ts';
import { addNames, fieldsOf, namesOf, type Fields } from '../wire/messages/fields.ts';
import {
  Gathered, Tag, type Aborted, type Audited, type AuditedKeys, type Committed, type Explained, type Failed, type Grant,
} from '../wire/messages/messages.ts';
import type { Value } from '../wire/messages/transaction.ts';
import type { Message, Points, StatusIs, Values, ViewIs } from '../wire/messages/messages.ts';
import type { AuditLogPage } from '../wire/messages/audit-log-messages.ts';
import type { BackupAnswer } from '../wire/messages/backup/backup-messages.ts';
import type { LedgerAnswer } from '../wire/messages/ledger-messages.ts';
import type { SpaceIs } from '../wire/messages/space-messages.ts';
import type { Ranged } from '../wire/messages/range-messages.ts';
import type { Session, SessionMessage } from '../wire/transport/session.ts';
import { TransientMap } from '../wire/transient.ts';
import { estimatedBytes } from '../wire/messages/codec.ts';
import { costPerKey } from '../wire/transport/delay-window.ts';
import { MovingWrites } from './moving-writes.ts';
import { Lane, Paced, SendWindow, type PacedCall } from './send-window.ts';

export type Answer = Values | Ranged | Committed | Aborted | StatusIs | Explained | Points | Audited | AuditedKeys | ViewIs | Failed
  | BackupAnswer | LedgerAnswer | SpaceIs | AuditLogPage;

/** Who asks. Exactly one of the two is called, once, unless the question is dropped first. */
export interface Exchange {
  answered(answer: Answer): void;
  /** The session ended before the answer: the request may have arrived, or not, or was not even sent. */
  lost(): void;
}

/** What a request is, by what bounds it. A `question` has an answer that may be long; `other` things are few by their nature. */
export type Kind = 'commit' | 'read' | 'question' | 'other';

export interface Question {
  readonly kind: Kind;
  /** Of a commit in bytes, of a read in keys. */
  readonly size: number;
  /** The keys that a commit writes. */
  readonly writes?: number;
  /** See `Queued`. */
  readonly orderKey?: string | undefined;
  /** The call of the application that the request belongs to. Administrative requests have none, and do not wait for these. */
  readonly call?: PacedCall | undefined;
  /** Others are held up until it has arrived. */
  readonly isUrgent?: boolean;
  /** The node keeps it until something happens, so the client is idle meanwhile. */
  readonly isHeldOpen?: boolean;
  /** At a busy node it would wait for the next round anyway, so it may as well wait here, and share a frame. */
  readonly mayWait?: boolean;
  /** The message, when it can be sent. `number` is a transaction's number, for a commit. */
  readonly compose: (request: number, number: number) => Message;
}

/** Commits up to this size get past larger ones. */
const smallBytesMax = 16 * 1_024;
/** Each commit counts for so much at least: it costs the node more than its bytes. */
const commitBytesMin = 1_024;
/** Enough to keep a way of 1 Gbit/s and 100 ms busy; little enough for a node to keep in mind for each client. */
const underWayBytesMax = 16 * 1_024 * 1_024;
/** Values of which nothing is known yet: 64 of them are asked for at once. */
const valueBytesAtFirst = underWayBytesMax / 64;
/** Of those whose answers may have some hundred kilobytes. */
const questionsMax = 32;
const unreadWatchesMax = 64;
/** What may wait, in bytes or in requests: its turn would hardly come before its deadline, and meanwhile it takes memory. */
const waitingBytesMax = 2 ** 30;
const waitingRequestsMax = 2 ** 20;
/** By then what a node does most is compiled, and it has caught up with an absence of a minute or so. */
const justBackMs = 5_000;
/** With so many requests unanswered, what may wait leaves at the node's next answer, or after so long (as by Nagle, RFC 896). */
const busyRequestsMin = 24;
const companyMsMax = 4;

/** A request from the wish to ask it to its answer. */
export class Request extends Paced {
  readonly question: Question;
  readonly #peer: Peer;
  /** Null when nobody wants the answer any more. */
  exchange: Exchange | null;

  constructor(peer: Peer, lane: Lane, exchange: Exchange, question: Question) {
    const { kind, size, call, writes = 1 } = question;
    const cost = kind === 'commit' ? size + costPerKey * Math.max(1, writes) : Math.ceil(size * (costPerKey + lane.responseBytes));
    super(lane, kind === 'commit' ? Math.max(commitBytesMin, size) : size, cost, call);
    this.#peer = peer;
    this.exchange = exchange;
    this.question = question;
  }

  get orderKey(): string | undefined {
    return this.question.orderKey;
  }

  /** Later writes of its key may have passed it, so it must not be sent to another node either. */
  get isOvertaken(): boolean {
    return this.state === 'hopeless' && this.orderKey !== undefined;
  }

  /** Null unless it waits because the node cannot take it. */
  get obstacle(): Failed | null {
    return this.state === 'waiting' || this.state === 'hopeless' || this.state === 'moving' ? this.#peer.backlog : null;
  }

  pass(): void {
    this.#peer.passed(this);
  }

  /** The answer is not wanted any more. What was not sent yet never will be. */
  drop(): void {
    if (this.exchange === null) return;
    this.exchange = null;
    if (!this.isSent) this.#peer.dropped(this);
  }
}

type Lanes = Readonly<Record<'small' | 'large' | 'reads' | 'pages' | 'questions' | 'watches' | 'others', Lane>>;

export class Peer {
  readonly id: string;
  /** Why requests have not been sent. */
  readonly backlog: Failed;
  #session: Session | null = null;
  /** Why there is no session; empty while there is one, or while the first is being opened. */
  downReason = '';
  /** What it has invited in this session. */
  gathers: Gathered = Gathered.nothing;
  #wasUp = false;
  /** The number of unanswered requests that are not held open, and whether one was sent since `takeUse`. */
  #awaited = 0;
  #wasUsed = false;
  /** When the present session began, if it is not the first one. */
  #backSinceMs = Number.NEGATIVE_INFINITY;
  /** It has said that it is about to stop. */
  #isLeaving = false;
  #handedBack: ReadonlySet<Request> | null = null;
  #moving = new MovingWrites<Request>();
  #isRedialling = false;
  /** See `whenSettled`. */
  readonly #unsettled = new Set<() => void>();

  /** Sent and not answered yet. What was dropped is among them: its answer takes as much room as any other. */
  #sent = new TransientMap<number, Request>();
  /** All the others. */
  #unsent = new Set<Request>();
  /** Never reused within a session, and not across sessions either, so that traces are easy to read. */
  #nextRequest = 1;
  #lanes = newLanes();
  #window: SendWindow | null = null;
  readonly #valueBytes = new RecentPeak(valueBytesAtFirst);

  #nextNumber = 0;
  #endOfNumbers = 0;
  /** Of these numbers, for a client that has logged in: outcomes are told to who shows it. */
  ticket: Uint8Array | null = null;
  /** Commits whose turn it is, but for a number. */
  #unnumbered = new Set<Request>();

  readonly #timers: Pick<CallTimers, 'later'>;
  /** Runs while requests wait for company. */
  #companyTimer: Timer | null = null;
  readonly #isReadOnly: boolean;

  constructor(id: string, timers: Pick<CallTimers, 'later'>, isReadOnly = false) {
    this.#isReadOnly = isReadOnly;
    this.#timers = timers;
    this.id = id;
    const why = `node ${id} was busy with earlier requests of this client`;
    this.backlog = addNames<Failed>([Tag.failed, 0, 'deadline-exceeded', why], { overloaded: true });
  }

  /** The requests that wait to be sent. */
  get queuedCount(): number {
    return this.#unsent.size;
  }

  /** Whether the client has waited for this node since the last call. */
  takeUse(): boolean {
    const wasUsed = this.#wasUsed;
    this.#wasUsed = false;
    return wasUsed || this.#awaited + this.#unsent.size + this.#unsettled.size > 0;
  }

  /** Whether a write of this key waits to be sent. */
  hasWriteOf(orderKey: string): boolean {
    return this.#lanes.small.queue.hasWriteOf(orderKey) || this.#lanes.large.queue.hasWriteOf(orderKey) || this.#moving.has(orderKey);
  }

  /** Defined if the node runs in this thread. A read must not overtake a write that its caller has not waited for. */
  get directRead(): DirectRead | undefined {
    const { small, large } = this.#lanes;
    const hasCommits = small.inFlight + large.inFlight > 0 || this.#unsent.size > 0;
    return hasCommits ? undefined : this.session?.shortcut?.read;
  }

  /** The session, if messages can be sent. */
  get session(): Session | null {
    return this.#session?.open === true ? this.#session : null;
  }

  /**
   * Whether reads and commits may go to it. Not to one that is about to stop: its session may end under what is sent now, and nobody here
   * would know what became of that.
   */
  get takesWork(): boolean {
    return this.session !== null && !this.#isLeaving;
  }

  up(session: Session, clock: Environment['clock']): void {
    const sent = (): Iterable<Request> => this.#sent.values();
    this.#window = new SendWindow(Object.values(this.#lanes), { session, clock, sent, timers: this.#timers });
    session.requests = this;
    this.#isLeaving = false;
    this.gathers = Gathered.nothing;
    this.#backSinceMs = this.#wasUp ? clock.monotonicMs() : Number.NEGATIVE_INFINITY;
    this.#wasUp = true;
    this.#session = session;
    this.downReason = '';
    this.#isRedialling = false;
    this.#settle();
  }

  /** The session was cut, and the first attempt to open another has not ended. The node is probably up. */
  get isRedialling(): boolean {
    return this.#isRedialling;
  }

  /**
   * Calls back, usually at once, when `session` shows whether the node can be reached. Nodes cut the sessions of a client whose event loop
   * has stalled, and the client notices that only later. For calls that need this very node, and fail if it is down.
   */
  whenSettled(action: () => void): void {
    const { session } = this;
    if (session === null ? !this.#isRedialling : !session.isUnconfirmed) return action();
    this.#unsettled.add(action);
    session?.whenHeard(() => this.#settle());
  }

  #settle(): void {
    const actions = [...this.#unsettled];
    this.#unsettled.clear();
    for (const action of actions) action();
  }

  /**
   * It was lost, and has been back for a moment only. A process that has just been started compiles its code while it runs, and
   * catches up with what it missed: others, if there are any, answer sooner.
   */
  isJustBack(nowMs: number): boolean {
    return nowMs - this.#backSinceMs < justBackMs;
  }

  down(reason: string): void {
    this.#isRedialling = this.#session?.wasCut === true && !this.#isLeaving;
    this.#session = this.#window = null;
    this.downReason = reason;
    this.#nextNumber = this.#endOfNumbers = 0;
    const requests = [...this.#sent.values(), ...this.#unsent].filter(({ isOvertaken }) => !isOvertaken);
    this.#sent = new TransientMap();
    this.#awaited = 0;
    this.#unsent = new Set();
    this.#unnumbered = new Set();
    this.#lanes = newLanes();
    this.#moving = new MovingWrites();
    for (const { exchange } of requests) exchange?.lost();
    if (!this.#isRedialling) this.#settle();
  }

  /**
   * Asks the node, now or when enough of what is under way has been answered. Precondition: there is a session.
   *
   * @throws DtpError `overloaded` if so much waits already that its turn would hardly come.
   */
  ask(exchange: Exchange, question: Question): Request {
    const lane = this.#laneOf(question);
    if (lane.waitingSize >= (question.kind === 'commit' ? waitingBytesMax - this.#moving.size : waitingRequestsMax)) {
      throw new DtpError('overloaded', `Too many requests are already waiting for node ${this.id}.`, { node: this.id });
    }
    const request = new Request(this, lane, exchange, question);
    if (question.isUrgent !== true && this.#moving.has(question.orderKey)) {
      request.state = 'moving';
      this.#moving.add(request);
    } else this.#window?.enter(request, question.isUrgent === true);
    if (!request.isSent) this.#unsent.add(request);
    return request;
  }

  /** The request's turn has come. @internal */
  passed(request: Request): void {
    if (this.#handedBack?.has(request) === true) return;
    if (request.question.kind !== 'commit') return this.#send(request, 0);
    if (this.#nextNumber < this.#endOfNumbers) this.#send(request, this.#nextNumber++);
    else this.#unnumbered.add(request);
  }

  /** It was not sent, and is not to be. @internal */
  dropped(request: Request): void {
    if (!this.#unsent.delete(request)) return;
    this.#unnumbered.delete(request);
    if (request.state === 'moving') this.#moving.delete(request);
    this.#window?.leave(request);
  }

  send(message: Message): void {
    this.#session?.send(message);
  }

  /** Takes a message of the present session. */
  received(message: SessionMessage): void {
    switch (message[0]) {
      case Tag.values:
      case Tag.ranged:
      case Tag.backupBlock:
      case Tag.blockLoaded:
      case Tag.loadState:
      case Tag.committed:
      case Tag.aborted:
      case Tag.statusIs:
      case Tag.explained:
      case Tag.points:
      case Tag.audited:
      case Tag.auditedKeys:
      case Tag.viewIs:
      case Tag.ledgerAnswer:
      case Tag.spaceIs:
      case Tag.auditLogPage:
      case Tag.failed:
        this.#answered(message);
        break;
      case Tag.grant:
        this.#granted(fieldsOf(message), namesOf(message)['ticket']);
        break;
      case Tag.gather:
        this.gathers = fieldsOf(message).gathered;
        break;
      case Tag.stopping:
        this.#leaves();
        break;
      default:
        this.#session?.abort(`a node sent a client message ${message[0]}, which is not for clients`);
    }
  }

  /** What it was to do, and was not sent yet, is for others to do. */
  #leaves(): void {
    this.#isLeaving = true;
    this.#handBack(this.#movable);
  }

  get #movable(): Request[] {
    return [...this.#unsent].filter(({ call, isOvertaken }) => call !== undefined && !isOvertaken);
  }

  /** New calls go elsewhere now, and those that wait here follow them. A write of a tracked key is routed back here at first. */
  peerBecameUnhealthy(): void {
    const unsent = this.#movable;
    this.#moving.track(this.#sent.values(), unsent);
    this.#handBack(unsent);
  }

  #handBack(unsent: readonly Request[]): void {
    const exchanges = unsent.map(({ exchange }) => exchange);
    this.#handedBack = new Set(unsent);
    for (const request of unsent) request.drop();
    this.#handedBack = null;
    for (const exchange of exchanges) exchange?.lost();
  }

  #laneOf({ kind, size, call, orderKey, isHeldOpen }: Question): Lane {
    if (isHeldOpen === true) return this.#lanes.watches;
    const { small, large, reads, pages, questions, others } = this.#lanes;
    if (small.queue.hasWriteOf(orderKey)) return small;
    if (large.queue.hasWriteOf(orderKey)) return large;
    if (kind === 'commit') return size > smallBytesMax ? large : small;
    if (kind === 'question') return call === undefined ? questions : pages;
    return kind === 'read' ? reads : others;
  }

  #send(request: Request, number: number): void {
    const { session } = this;
    if (session === null) return; // Broken at this very moment: it is about to be told as lost, unsent.
    const id = this.#nextRequest++;
    if (this.#unsent.size > 0) this.#unsent.delete(request);
    this.#sent.set(id, request);
    request.isSent = true;
    const { compose, mayWait = false, isHeldOpen = false } = request.question;
    if (!isHeldOpen) this.#awaited++;
    this.#wasUsed ||= !isHeldOpen;
    const message = compose(id, number);
    const refusal = this.#isReadOnly ? readOnlyRefusal(message, id) : null;
    if (refusal !== null) return void this.#timers.later(0, () => this.#sent.get(id) === request && this.#answered(refusal));
    if (!mayWait || this.#awaited <= busyRequestsMin || session.version === 1) return session.send(message);
    session.sendAlong(message);
    this.#companyTimer ??= this.#timers.later(companyMsMax, () => this.#sendWaiting());
  }

  #sendWaiting(): void {
    this.#companyTimer?.cancel();
    this.#companyTimer = null;
    this.#session?.sendQueued();
  }

  #answered(answer: Answer): void {
    const [, number] = answer;
    const request = this.#sent.get(number);
    this.#sent.delete(number);
    if (this.#companyTimer !== null) this.#sendWaiting();
    if (answer[0] === Tag.values) this.#learnSize(answer);
    if (request !== undefined) {
      if (request.question.isHeldOpen !== true) this.#awaited--;
      if (answer[0] === Tag.values || answer[0] === Tag.ranged) request.lane.learn(estimatedBytes(answer) / request.size);
      this.#window?.leave(request);
    }
    if (request?.exchange) request.exchange.answered(answer);
    // Too late for whom it was meant: others wait for that turn.
    else if (answer[0] === Tag.aborted && fieldsOf(answer).lease !== 0) this.send([Tag.giveUp, fieldsOf(answer).lease]);
    if (request !== undefined && this.#moving.has(request.orderKey)) this.#handBack(this.#moving.answered(request));
  }

  #learnSize(answer: Values): void {
    const [, , versionsAndValues] = answer;
    for (let i = 1; i < versionsAndValues.length; i += 2) this.#valueBytes.learn((versionsAndValues[i] as Value)?.length ?? 0);
    this.#lanes.reads.max = Math.min(limits.sessionRequestsMax, underWayBytesMax / this.#valueBytes.value);
  }

  #granted({ first, count }: Fields<Grant>, ticket: unknown): void {
    this.ticket = ticket instanceof Uint8Array ? Uint8Array.from(ticket) : null;
    this.#nextNumber = first;
    this.#endOfNumbers = first + count;
    for (const request of this.#unnumbered) {
      if (this.#nextNumber === this.#endOfNumbers) break;
      this.#unnumbered.delete(request);
      this.#send(request, this.#nextNumber++);
    }
  }
}

function newLanes(): Lanes {
  return {
    small: new Lane(underWayBytesMax, 'commits'), large: new Lane(underWayBytesMax, 'commits'),
    reads: new Lane(underWayBytesMax / valueBytesAtFirst), questions: new Lane(questionsMax),
    pages: new Lane(questionsMax), watches: new Lane(unreadWatchesMax, 'held-open'), others: new Lane(Number.POSITIVE_INFINITY),
  };
}
