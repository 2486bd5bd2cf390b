/**
 * The service's side of try, confirm and cancel. Requests may be repeated, reordered or lost. So each handler runs in a local
 * transaction together with a change of the reservation's state, and only from the state that allows it.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { DtpError } from '../../../wire/errors.ts';
import { sameInAllCopies } from '../../../wire/same-class.ts';
import { warnOfError } from '../../../wire/warnings.ts';
import { withCauses } from '../../driver-errors.ts';
import { meaningOfAnswer } from '../../server-codes.ts';
import { tokenTest } from './token.ts';

export type Action = 'try' | 'call' | 'prepare' | 'confirm' | 'cancel' | 'pending';

/** A confirmation that is repeated after this time is reported as damage. A try that arrives after it is cancelled by recovery. */
export const retentionDays = 30;

export interface Reservation {
  /** `tried` until the caller's transaction confirms or cancels it. */
  readonly state: 'tried' | 'confirmed' | 'cancelled';
  /** What the caller passed to `try`. */
  readonly payload?: unknown;
  /** What the handler of `try` returned. */
  readonly result?: unknown;
}

/** Keeps reservations in the service's own database. `Tx` is a transaction of that database. */
export interface ReservationStore<Tx> {
  /**
   * Runs `change` in one transaction, and stores its result there unless it is `current`. Calls for the same branch must be serialized,
   * also while it has no reservation. If `change` throws, the transaction must roll back.
   */
  update(
    branch: string,
    change: (tx: Tx, current: Reservation | undefined) => Promise<Reservation | undefined>,
  ): Promise<Reservation | undefined>;
  /** The branches in the state `tried` that start with the prefix. */
  pending(prefix: string): Promise<string[]>;
}

/** Each takes effect at most once per branch. They must make all their changes through `tx`. */
export interface TccHandlers<Tx, Payload, Result> {
  /** Reserves whatever `confirm` will need. Throw TryRefused to refuse. */
  try(tx: Tx, payload: Payload, branch: string): Result | Promise<Result>;
  /** Runs only after `try`, and is repeated until it succeeds. */
  confirm(tx: Tx, payload: Payload, result: Result, branch: string): unknown;
  /** Runs only after `try`, and is repeated until it succeeds. */
  cancel(tx: Tx, payload: Payload, result: Result, branch: string): unknown;
  /** Receives the errors that `listener` answers with status 500 or 422. By default they become process warnings. */
  onError?(error: unknown): void;
  /** The secret that `listener` demands of callers. Pass several while you replace one. */
  token?: string | readonly string[] | undefined;
}

export interface TccService {
  /** For a route that authenticates. `action` is the path's last segment, and `body` the parsed JSON. Rejects if a handler fails. */
  respond(action: string, body: unknown): Promise<{ status: number; body: object }>;
  /** A request handler for `node:http` and Express. It serves only callers with the `token`. Reading it throws if the service has none. */
  readonly listener: (request: IncomingMessage, response: ServerResponse) => void;
}

/** The service declines a reservation. Thrown by a `try` handler, it reaches the caller of `try` with its message and details. */
export class TryRefused extends Error {
  static {
    sameInAllCopies(this, 'TryRefused');
  }

  /** Facts about the refusal for the caller. */
  readonly details: unknown;

  constructor(message: string, details?: unknown) {
    super(message);
    this.name = 'TryRefused';
    this.details = details;
  }
}

export type Request = Readonly<Record<string, unknown>> & { readonly branch: string };
export type Answer = Awaited<ReturnType<TccService['respond']>>;

const bodyBytesMax = 256 * 1_024;
export const failure = (status: number, message: string): Answer => ({ status, body: { message } });

/** Rethrows any other error. */
export function refusalOf(error: unknown): Answer {
  if (!(error instanceof TryRefused)) throw error;
  return { status: 409, body: { state: 'refused', message: error.message, details: error.details } };
}

/** Implements the service's side of the `http` participant with handlers for try, confirm and cancel. */
export function tccService<Tx, Payload = unknown, Result = unknown>(
  store: ReservationStore<Tx>,
  handlers: TccHandlers<Tx, Payload, Result>,
): TccService {
  if (typeof store?.update !== 'function' || typeof store.pending !== 'function')
    throw new DtpError('invalid-argument', 'tccService() takes a store, such as postgresStore(pool, name).');
  // A missing handler would show only after the first reservation, which could then never end.
  for (const name of ['try', 'confirm', 'cancel', 'onError'] as const) {
    const type = typeof handlers?.[name];
    if (type !== 'function' && (name !== 'onError' || type !== 'undefined'))
      throw new DtpError('invalid-argument', `tccService() needs a function as the handler ${name}.`, {
        argument: name,
      });
  }

  async function reserve(branch: string, payload: Payload): Promise<Answer> {
    try {
      const reservation = await store.update(
        branch,
        async (tx, current) => current ?? { state: 'tried', payload, result: await handlers.try(tx, payload, branch) },
      );
      if (reservation?.state === 'cancelled') throw new TryRefused('The reservation has already been cancelled.');
      return { status: 200, body: { state: 'tried', result: reservation?.result } };
    } catch (error) {
      return refusalOf(error);
    }
  }

  async function finish(action: 'confirm' | 'cancel', branch: string): Promise<Answer> {
    const reservation = await store.update(branch, async (tx, current) => {
      // A cancel without a try is stored, so that the try is refused if it still arrives.
      if (current === undefined) return action === 'cancel' ? { state: 'cancelled' } : undefined;
      if (current.state !== 'tried') return current;
      await handlers[action](tx, current.payload as Payload, current.result as Result, branch);
      return { ...current, state: action === 'confirm' ? 'confirmed' : 'cancelled' };
    });
    return { status: 200, body: { state: reservation?.state ?? 'unknown' } };
  }

  return serviceOf(
    {
      try: ({ branch, payload }) => reserve(branch, payload as Payload),
      confirm: ({ branch }) => finish('confirm', branch),
      cancel: ({ branch }) => finish('cancel', branch),
    },
    (prefix) => store.pending(prefix),
    (error) => (handlers.onError === undefined ? warnOfError(error) : handlers.onError(error)),
    handlers.token,
  );
}

/** Parses and checks requests, and passes them to the actions. */
export function serviceOf(
  actions: Readonly<Record<string, (request: Request) => Promise<Answer>>>,
  pending: (prefix: string) => Promise<string[]>,
  onError: (error: unknown) => void,
  token: string | readonly string[] | undefined,
): TccService {
  const hasToken = token === undefined ? undefined : tokenTest(token);

  async function respond(action: string, body: unknown): Promise<Answer> {
    const { branch, prefix } = (body ?? {}) as Record<string, unknown>;
    if (action === 'pending') {
      if (typeof prefix !== 'string' || !/^[\w-]{0,64}$/.test(prefix)) return failure(400, 'A prefix is expected.');
      return { status: 200, body: { branches: await pending(prefix) } };
    }
    const act = Object.hasOwn(actions, action) ? actions[action] : undefined;
    if (act === undefined) return failure(404, `The path must end with ${Object.keys(actions).join(', ')} or pending.`);
    if (typeof branch !== 'string' || !/^[\w-]{1,64}$/.test(branch)) return failure(400, 'A branch name is expected.');
    return act(body as Request);
  }

  async function answer(request: IncomingMessage): Promise<Answer> {
    if (request.method !== 'POST') return failure(405, 'POST is expected.');
    if (hasToken?.(request.headers) !== true) return failure(401, "The service's token is expected.");
    const action = (request.url ?? '').split('?')[0]?.split('/').at(-1) ?? '';
    // A middleware such as express.json() has consumed the stream.
    if (request.readableEnded) return respond(action, (request as { body?: unknown }).body);
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of request as AsyncIterable<Buffer>)
      if ((bytes += chunk.length) <= bodyBytesMax) chunks.push(chunk);
    if (bytes > bodyBytesMax) return failure(413, `The body may have at most ${bodyBytesMax} bytes.`);
    let body: unknown;
    try {
      body = JSON.parse(Buffer.concat(chunks).toString());
    } catch {
      return failure(400, 'JSON is expected.');
    }
    return respond(action, body);
  }

  function listener(request: IncomingMessage, response: ServerResponse): void {
    const send = ({ status, body }: Answer): void => {
      const text = JSON.stringify(body);
      const challenge = status === 401 && { 'www-authenticate': 'Bearer' };
      response.writeHead(status, { 'content-type': 'application/json', ...challenge }).end(text);
    };
    answer(request)
      .then(send)
      .catch((error: unknown) => {
        if (!response.headersSent)
          send(
            isRejection(error)
              ? failure(422, 'The database rejected the request.')
              : failure(500, 'The handler failed.'),
          );
        // A caller that has left in the middle of its request has reached no handler.
        return request.complete ? onError(error) : undefined;
      })
      .catch(warnOfError);
  }

  if (hasToken !== undefined) return { respond, listener };
  return Object.defineProperty({ respond }, 'listener', { get: refuseListener }) as TccService;
}

/** The caller would otherwise wait for the end of an outage. */
const isRejection = (error: unknown): boolean =>
  withCauses(error).some((each) => each instanceof Error && meaningOfAnswer(each) === 'rejection');

function refuseListener(): never {
  const problem = "A service's listener needs the option token, or anyone could confirm and cancel.";
  const advice = 'Pass the same token to the service and to http(), or call respond from a route that authenticates.';
  throw new DtpError('invalid-argument', `${problem} ${advice}`, { argument: 'token', advice });
}
