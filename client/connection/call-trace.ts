/** Publishes reads, writes and transactions on a diagnostics channel. A call is traced only while it has subscribers. */
import { tracingChannel } from 'node:diagnostics_channel';
import type { Key } from '../keys/keys.ts';
import { fieldsOf } from '../wire/messages/fields.ts';
import { Tag, type Message } from '../wire/messages/messages.ts';
import { waitReportIn, type NodeWaitKind } from '../wire/messages/waits.ts';
import type { Router } from './routing.ts';

/** An interval in which a call waited for a node. */
export interface CallWait {
  /** `read`, `commit` and `resolve` are requests, timed by the client. A coordinator reports the other kinds. */
  readonly kind: 'read' | 'commit' | 'resolve' | NodeWaitKind;
  /** The node that the call waited for. */
  readonly node: string;
  /** Since the start of the call. */
  readonly startMs: number;
  /** The length of the wait. */
  durationMs: number;
  /** Of a request, vote or accept: `ok`, `aborted`, an error code, a reason to vote no, `lost` or `unanswered`. */
  outcome?: string;
  /** Of a `lock`: the ID of the transaction that held it. */
  holder?: string;
  /** Of a slow `commit`: what its coordinator waited for. */
  waits?: CallWait[];
}

/** The object that all events of one call share on the tracing channel `dtp-cluster:call`. */
export interface CallEvent {
  /** The kind of call. Each page of a list is one call. */
  readonly operation: 'get' | 'set' | 'delete' | 'list' | 'transaction';
  /** The cluster's name. */
  readonly cluster: string;
  /** The key of a `get`, `set` or `delete`. */
  readonly key?: Key;
  /** A subscriber of `start` may set this to get `waits`. Coordinators explain commits that take at least this long. */
  slowMs?: number;
  /** A subscriber of `start` may set this to run the call, and a transaction's function, in a context of its own. */
  wrap?: <R>(run: () => R) => R;
  /** How long the call took. This and the following fields are set when it ends. */
  durationMs?: number;
  /** The node that got the last request. */
  node?: string;
  /** That node's address. */
  url?: string | undefined;
  /** The number of attempts of a write or transaction. */
  attempts?: number | undefined;
  /** The ID of the last attempt that was sent. */
  transaction?: string | undefined;
  /** What the call waited for, if `slowMs` was set. */
  waits?: CallWait[];
  /** What the call resolved to. */
  result?: unknown;
  /** What the call rejected with. */
  error?: unknown;
}

export type CallSubject = Pick<CallEvent, 'operation' | 'key'>;

export const callChannel = tracingChannel<CallEvent, CallEvent>('dtp-cluster:call');

/** The latest are kept, because they explain how the call ended. */
const waitsMax = 100;

export class CallTrace {
  readonly #router: Router;
  readonly #event: CallEvent;
  readonly #startedAtMs: number;
  /** Unanswered requests, by the object that sent them. */
  readonly #open = new Map<object, CallWait>();

  constructor(router: Router, subject: CallSubject) {
    this.#router = router;
    this.#event = { ...subject, cluster: router.view.cluster };
    this.#startedAtMs = router.nowMs();
  }

  get slowMs(): number | undefined {
    return this.#event.slowMs;
  }

  run<R>(begin: () => Promise<R>): Promise<R> {
    const event = this.#event;
    const traced = (): Promise<R> => (event.wrap === undefined ? begin() : event.wrap(begin));
    // Some versions of @types/node declare this function as returning nothing.
    return callChannel.tracePromise(traced, event) as unknown as Promise<R>;
  }

  sent(sender: object, kind: 'read' | 'commit' | 'resolve', node: string): void {
    this.#event.node = node;
    if (this.#event.slowMs === undefined) return;
    this.#close(sender, 'unanswered');
    const wait: CallWait = { kind, node, startMs: this.#elapsedMs, durationMs: 0 };
    this.#open.set(sender, wait);
    const waits = (this.#event.waits ??= []);
    if (waits.push(wait) > waitsMax) waits.shift();
  }

  /** `response` is null if the connection was lost. */
  answered(sender: object, response: Message | null): void {
    const wait = this.#close(sender, outcomeOf(response));
    const report = wait?.kind === 'commit' && response !== null ? waitReportIn(response) : null;
    if (wait === undefined || report === null) return;
    // The node's clock is unknown here, so its interval is placed in the middle of the round trip.
    const arrivedMs = wait.startMs + Math.max(0, wait.durationMs - report.tookMs) / 2;
    wait.waits = report.waits.map(([kind, node, startMs, durationMs, detail]) => ({
      kind,
      node,
      startMs: arrivedMs + startMs,
      durationMs,
      ...(typeof detail === 'string' && { [kind === 'lock' ? 'holder' : 'outcome']: detail }),
    }));
  }

  finish({ attempts, transaction }: Pick<CallEvent, 'attempts' | 'transaction'>): void {
    for (const sender of this.#open.keys()) this.#close(sender, 'unanswered');
    const event = this.#event;
    event.durationMs = this.#elapsedMs;
    event.attempts = attempts;
    event.transaction = transaction;
    if (event.node !== undefined) event.url = this.#router.addressOf(event.node);
  }

  get #elapsedMs(): number {
    return this.#router.nowMs() - this.#startedAtMs;
  }

  #close(sender: object, outcome: string): CallWait | undefined {
    const wait = this.#open.get(sender);
    if (wait === undefined) return undefined;
    this.#open.delete(sender);
    wait.durationMs = this.#elapsedMs - wait.startMs;
    wait.outcome = outcome;
    return wait;
  }
}

function outcomeOf(response: Message | null): string {
  if (response === null) return 'lost';
  if (response[0] === Tag.failed) return fieldsOf(response).code;
  return response[0] === Tag.aborted ? 'aborted' : 'ok';
}
