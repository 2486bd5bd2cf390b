/**
 * A client as the node's components see it: its requests and the responses to it.
 *
 * A client may request more data than its connection can carry. Its requests, which are small, then queue here, instead
 * of the responses queuing in the socket. This bounds the memory per client, keeps heartbeats from waiting behind
 * megabytes, and leaves other clients their share of the node.
 */
import type { Environment } from '../../client/wire/environment.ts';
import { FlowWindow, RecentPeak } from '../../client/wire/transport/flow-window.ts';
import { limits } from '../../client/wire/limits.ts';
import { Tag, type Message } from '../../client/wire/messages/messages.ts';
import type { Session, SessionMessage } from '../../client/wire/transport/session.ts';
import { TransientMap } from '../../client/wire/transient.ts';
import type { RequestMeter } from '../counters/requests.ts';
import { withoutExpiry } from '../../client/wire/values/expiry.ts';
import type { TracedCommits } from './traced-commits.ts';
import type { Account } from '../admission/account.ts';
import type { Admission } from '../admission/admission.ts';
import { AdmittedReads } from '../admission/admitted-reads.ts';

/**
 * The response bytes that may wait for the network; as many again may be in preparation in each lane. Sending them
 * takes longer than the polling interval.
 */
const answerBytesMax = 2 * 1_024 * 1_024;
/** The expected size of a response before any has been measured. */
const answerBytesAtFirst = answerBytesMax / 16;

const readTags = [Tag.get, Tag.read, Tag.getAt, Tag.range, Tag.backupLeaves, Tag.backupRows] as const;
type Read = Extract<SessionMessage, readonly [(typeof readTags)[number], ...unknown[]]>;
const reads: ReadonlySet<Tag> = new Set(readTags);
/** Requests that get one prompt and possibly large response. */
const questionTags = [...readTags, Tag.status, Tag.progressWanted, Tag.explain, Tag.recent] as const;
type Question = Extract<SessionMessage, readonly [(typeof questionTags)[number], ...unknown[]]>;
const questions: ReadonlySet<Tag> = new Set(questionTags);
const answers: ReadonlySet<Tag> = new Set([
  Tag.values,
  Tag.ranged,
  Tag.statusIs,
  Tag.explained,
  Tag.backupBlock,
  Tag.failed,
]);

export interface CallerOptions {
  readonly session: Pick<Session, 'send' | 'flush' | 'open' | 'queuedBytes' | 'version'>;
  readonly handle: (caller: Caller, message: SessionMessage) => void;
  readonly after: Environment['after'];
  readonly nowMs: () => number;
  readonly admission: Admission;
  readonly account: Account;
  /** The feature level of the client's release. */
  readonly level?: number;
  /** It may delay or replace the acknowledgement of a commit. */
  readonly writeFence?: { withholds(response: Message, caller: Caller): boolean };
  /** See `Runtime.watchBackup`. */
  readonly missesBackup?: (() => boolean) | undefined;
  readonly meter?: RequestMeter;
  readonly traced?: TracedCommits;
  readonly mayRead?: (key: string) => boolean;
  readonly mayRelease?: (key: string) => boolean;
}

export class Caller {
  readonly account: Account;
  readonly reads: AdmittedReads;
  readonly #options: CallerOptions;
  readonly #readLane: FlowWindow;
  /** Requests for the status must not wait behind reads. */
  readonly #otherLane: FlowWindow;
  readonly #answerBytes = new RecentPeak(answerBytesAtFirst);
  readonly #asked = new TransientMap<number, FlowWindow>();
  #wasUsed = false;

  constructor(options: CallerOptions) {
    const { session, after } = options;
    this.#options = options;
    this.account = options.account;
    this.reads = new AdmittedReads(options.admission, options.account);
    const isCongested = (): boolean => session.open && session.queuedBytes > answerBytesMax;
    this.#readLane = new FlowWindow(answerBytesMax / answerBytesAtFirst, isCongested, after);
    this.#otherLane = new FlowWindow(answerBytesMax / answerBytesAtFirst, isCongested, after);
  }

  get open(): boolean {
    return this.#options.session.open;
  }

  /** The client's protocol version. */
  get version(): number {
    return this.#options.session.version;
  }

  mayRead(key: string): boolean {
    return this.#options.mayRead?.(key) ?? true;
  }

  get missesBackup(): boolean {
    return this.#options.missesBackup?.() === true;
  }

  get level(): number {
    return this.#options.level ?? 0;
  }

  mayRelease(key: string): boolean {
    return this.#options.mayRelease?.(key) ?? true;
  }

  /** The client's requests that this node has not started. */
  get queuedCount(): number {
    return this.#readLane.waiting.length + this.#otherLane.waiting.length + this.account.waiting;
  }

  /** Whether the client has had other work than watches here since the last call. */
  takeUse(): boolean {
    const wasUsed = this.#wasUsed;
    this.#wasUsed = false;
    return wasUsed || this.#asked.size + this.account.commits > 0 || this.account.isHoldingBack();
  }

  received(message: SessionMessage): void {
    this.#wasUsed ||= message[0] !== Tag.watch;
    this.#options.meter?.received(message);
    if (message[0] === Tag.commit) this.#options.traced?.received(message);
    if (isQuestion(message)) this.#ask(message);
    else this.#options.handle(this, message);
  }

  send(original: Message): void {
    const { session, meter, traced, writeFence } = this.#options;
    if (writeFence?.withholds(original, this) === true) return;
    meter?.sent(original);
    const message = session.version === 1 ? withPlainValues(original) : (traced?.withReport(original) ?? original);
    if (!answers.has(message[0])) return session.send(message);
    const request = message[1] as number;
    const before = session.queuedBytes;
    session.send(message);
    const bytes = session.queuedBytes - before;
    this.reads.answered(request, message[0] === Tag.failed ? null : bytes);
    const lane = this.#asked.get(request);
    if (lane === undefined) return;
    this.#asked.delete(request);
    this.#answerBytes.learn(bytes);
    lane.max = answerBytesMax / this.#answerBytes.value;
    lane.leave();
  }

  flush(): void {
    this.#options.session.flush();
  }

  #ask(question: Question): void {
    const arrivedAtMs = this.#options.nowMs();
    const lane = isRead(question) ? this.#readLane : this.#otherLane;
    if (lane.waiting.length >= limits.sessionRequestsMax) {
      return this.send([
        Tag.failed,
        question[1],
        'overloaded',
        'too many requests of this client are queued on this node',
      ]);
    }
    const pass = (): void => {
      this.#asked.set(question[1], lane);
      if (isRead(question)) this.#admit(question, arrivedAtMs);
      else this.#options.handle(this, question);
    };
    lane.enter(pass);
  }

  #admit(read: Read, arrivedAtMs: number): void {
    this.reads.enter({
      tag: read[0],
      request: read[1],
      parts: read[0] === Tag.get || read[0] === Tag.read || read[0] === Tag.getAt ? Math.max(1, read[4].length) : 1,
      deadlineAtMs: arrivedAtMs + Math.min(read[2], limits.deadlineMsMax),
      start: () => this.#options.handle(this, read),
      refuse: this.#refuse,
    });
  }

  readonly #refuse = (refusal: Message): void => this.send(refusal);
}

function isRead(question: Question): question is Read {
  return reads.has(question[0]);
}

function isQuestion(message: SessionMessage): message is Question {
  return questions.has(message[0]);
}

/** Clients of protocol 1 do not support expiry, so they get values without it. */
function withPlainValues(message: Message): Message {
  return message[0] === Tag.values || message[0] === Tag.aborted ? (plain(message) as Message) : message;
}

/** In these messages every byte array is a value. */
function plain(field: unknown): unknown {
  return Array.isArray(field) ? field.map(plain) : field instanceof Uint8Array ? withoutExpiry(field) : field;
}
