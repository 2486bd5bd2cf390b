/** `dtp-cluster/participants/http`: an HTTP service as a participant, by try, confirm and cancel. */
import { isDown, withCauses, type Trouble } from '../driver-errors.ts';
import { checkName, missingAwait, participantError, usedTooLate } from '../participant.ts';
import { recoveryOptionNames, recoveryOptionsOf, type RecoveryOptions } from '../participant.ts';
import type { Branch, BranchContext, Ending, Participant } from '../participant.ts';
import { meaningOfStatus } from '../server-codes.ts';
import { flagOf, invalid, refuseUnknown } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { messageOf } from '../../wire/message-of.ts';
import { tryOr } from '../../wire/try-or.ts';
import { TryRefused, type Action } from './http/service.ts';
import { checkToken, withToken } from './http/token.ts';

export { tccService, TryRefused } from './http/service.ts';
export type { Reservation, ReservationStore, TccHandlers, TccService } from './http/service.ts';
export { xaService, type XaHandler, type XaOptions } from './http/xa.ts';
export { clusterStore, postgresStore, type SqlClient } from './http/stores.ts';

export interface HttpOptions extends RecoveryOptions {
  /** Identifies the service in all programs: 1 to 24 letters, digits, hyphens and underscores. */
  name: string;
  /** The secret that the service's `listener` demands. */
  token?: string | undefined;
  /** Sent with every request. A function is called for each request. */
  headers?: Record<string, string> | (() => Record<string, string> | Promise<Record<string, string>>) | undefined;
  /** By default the global `fetch`. */
  fetch?: typeof fetch | undefined;
  /** With `false`, recovery cancels a reservation without a known decision, and warns. By default it is left to an operator. */
  strict?: boolean | undefined;
}

export interface JoinedService<Payload = unknown, Result = unknown> {
  /**
   * Asks the service for a reservation, which is confirmed if the transaction commits. Call it at most once per transaction.
   * Rejects with TryRefused if the service refuses. After any rejection the reservation is cancelled, even if the transaction commits.
   */
  try(payload: Payload): Promise<Result>;
  /**
   * Runs the handler of an `xaService`, any number of times, in one SQL transaction. All calls must reach the same process.
   * A rejection undoes the earlier calls too, so the transaction then fails if there were any.
   */
  call(payload: Payload): Promise<Result>;
}

const optionNames: Record<keyof HttpOptions, true> = {
  name: true,
  token: true,
  headers: true,
  fetch: true,
  strict: true,
  ...recoveryOptionNames,
};
const requestTimeoutMs = 10_000;

/** The service answers POST requests at `<url>/try`, `/confirm`, `/cancel` and `/pending`. `tccService` implements them. */
export function http<Payload = unknown, Result = unknown>(
  url: string | URL,
  options: HttpOptions,
): Participant<JoinedService<Payload, Result>> {
  refuseUnknown(options, optionNames, 'the options of a participant');
  const base = URL.canParse(String(url)) ? new URL(url) : null;
  if (base === null || !['http:', 'https:'].includes(base.protocol) || base.username !== '' || base.password !== '')
    throw new DtpError('invalid-argument', 'http() takes an http:// or https:// URL. Pass a login in headers.');
  if (options.fetch !== undefined && typeof options.fetch !== 'function')
    throw invalid('fetch', 'a function', options.fetch);
  if (typeof options.headers !== 'function') headersOf(options.headers);
  if (options.token !== undefined) checkToken(options.token);
  return new HttpParticipant(base, options);
}

class HttpParticipant<Payload, Result> implements Participant<JoinedService<Payload, Result>> {
  readonly name: string;
  readonly isStrict: boolean;
  readonly #url: URL;
  readonly #options: HttpOptions;

  constructor(url: URL, options: HttpOptions) {
    this.name = checkName(options.name);
    this.isStrict = flagOf('strict', options.strict ?? true);
    Object.assign(this, recoveryOptionsOf(options));
    this.#url = url;
    this.#options = options;
  }

  begin(branch: string, context: BranchContext): Promise<Branch<JoinedService<Payload, Result>>> {
    let state: 'unused' | 'open' | 'reserved' | 'failed' = 'unused';
    let token: unknown;
    /** A failure that has undone calls which had succeeded. */
    let loss: { readonly error: unknown } | undefined;
    let running = 0;
    let hasEnded = false;
    let isPosting = false;
    /** The error of the last request that has failed. */
    let failure: unknown;
    let turn: Promise<unknown> = Promise.resolve();
    const send = async (action: 'try' | 'call' | 'prepare', payload?: Payload): Promise<Result> => {
      if (loss !== undefined) throw loss.error;
      if (state === 'reserved' || state === 'failed') {
        const problem =
          action === 'try' ? 'try was called twice in one transaction.' : 'call cannot follow try or a failure.';
        const advice = 'Put everything into one payload, or use only call if the service is an xaService.';
        throw participantError('invalid-argument', this.name, problem, advice);
      }
      try {
        await context.recorded();
        // The body of a lone try has no new fields, which an existing service might refuse.
        const body = {
          branch,
          payload,
          token,
          ...(action === 'call' && { timeoutMs: Math.ceil(context.remainingMs()) }),
        };
        isPosting = true;
        const answer = await this.#post(action, body, action === 'call' ? 'open' : 'tried', context.signal);
        [state, token] = [action === 'call' ? 'open' : 'reserved', answer['token']];
        return answer['result'] as Result;
      } catch (error) {
        if (isPosting) failure = error;
        if (state === 'open') loss = { error };
        state = action === 'call' && error instanceof TryRefused ? 'unused' : 'failed';
        if (error instanceof DtpError && error.code === 'conflict') context.retry(error);
        throw error;
      } finally {
        isPosting = false;
      }
    };
    const inTurn = async (action: 'try' | 'call', payload: Payload): Promise<Result> => {
      if (hasEnded || context.signal.aborted) throw usedTooLate(this.name);
      running++;
      const result = turn.then(() => send(action, payload)).finally(() => running--);
      turn = result.catch(() => {});
      return result;
    };
    return Promise.resolve({
      handle: { try: (payload) => inTurn('try', payload), call: (payload) => inTurn('call', payload) },
      get isAwaited() {
        return isPosting;
      },
      troubleOf: (error) => (withCauses(error).includes(failure as object) ? troubleOf(failure) : undefined),
      endWork: () => {
        hasEnded = true;
        if (running > 0) throw missingAwait(this.name, 'a request');
      },
      prepare: async () => {
        if (loss !== undefined) throw loss.error;
        if (state === 'open') await send('prepare');
        return state === 'reserved' ? undefined : 'unused';
      },
      release: () => void (hasEnded = true),
    });
  }

  commit(branch: string): Promise<Ending> {
    return this.#finish('confirm', branch);
  }

  rollback(branch: string): Promise<Ending> {
    return this.#finish('cancel', branch);
  }

  async pending(prefix: string): Promise<string[]> {
    const { branches } = await this.#post('pending', { prefix });
    if (Array.isArray(branches) && branches.every((branch) => typeof branch === 'string')) return branches;
    throw this.#badAnswer('pending', 'no list of branches');
  }

  async #finish(action: 'confirm' | 'cancel', branch: string): Promise<Ending> {
    const { state } = await this.#post(action, { branch });
    if (state === 'confirmed') return 'commit';
    if (state === 'cancelled' || state === 'unknown') return 'rollback';
    throw this.#badAnswer(action, 'no final state');
  }

  /** Only the service's own JSON counts. A 404 or a 200 from a proxy says nothing about the branch. */
  async #post(
    action: Action,
    body: Record<string, unknown>,
    expected?: string,
    signal?: AbortSignal,
  ): Promise<Record<string, unknown>> {
    const url = new URL(this.#url);
    url.pathname = `${url.pathname.replace(/\/$/, '')}/${action}`;
    const { headers, token, fetch: send = fetch } = this.#options;
    const request = {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        ...(typeof body['branch'] === 'string' && { 'dtp-branch': body['branch'] }),
        ...withToken(headersOf(typeof headers === 'function' ? await headers() : headers), token),
      },
      body: JSON.stringify(body),
      redirect: 'error',
      signal: signal ?? AbortSignal.timeout(requestTimeoutMs),
    } as const;
    let status: number;
    let text: string;
    try {
      const response = await send(url, request);
      [status, text] = [response.status, await response.text()];
    } catch (error) {
      const problem = `${action} got no answer from ${url.origin} (${messageOf((error as Error).cause ?? error)}).`;
      const advice = 'Check that the service is running.';
      throw participantError('unreachable', this.name, problem, advice, error);
    }
    const answer = parseObject(text);
    const refusal = expected !== undefined && status === 409 ? answer?.['state'] : undefined;
    if (refusal === 'refused') throw new TryRefused(String(answer?.['message']), answer?.['details']);
    if (refusal === 'conflict')
      throw participantError('conflict', this.name, `${action} failed.`, String(answer?.['message']));
    if (refusal === 'lost') {
      const problem = `${action} reached a process that does not have the earlier calls, so nothing was committed.`;
      const advice = 'Try again if the service has restarted. Make a load balancer route by the header dtp-branch.';
      throw participantError('unavailable', this.name, problem, advice);
    }
    const cause =
      status === 200
        ? undefined
        : new Error(`Status ${status} from ${url.origin}: ${JSON.stringify(text.slice(0, 500))}`);
    if (status === 200 && answer !== undefined && (expected === undefined || answer['state'] === expected))
      return answer;
    const { code, message, details } = this.#errorOfStatus(action, status);
    throw new DtpError(code, message, { ...details, status }, cause && { cause });
  }

  #errorOfStatus(action: Action, status: number): DtpError {
    const problem = `${action} was answered with status ${status}.`;
    if (status === 401 || status === 403)
      return participantError('not-allowed', this.name, problem, "Pass the service's token, or a login in headers.");
    if (status >= 500 || status === 429)
      return participantError('unavailable', this.name, problem, "Check the service's log.");
    if (status === 413) return participantError('bad-message', this.name, problem, 'Send a smaller payload.');
    return this.#badAnswer(action, `status ${status} and an unexpected body`);
  }

  #badAnswer(action: Action, what: string): DtpError {
    const advice =
      action === 'call'
        ? 'Check the URL. Only an xaService answers call; use try for other services.'
        : 'Check the URL, and that the service implements try, confirm, cancel and pending as tccService does.';
    return participantError('bad-message', this.name, `${action} was answered with ${what}.`, advice);
  }
}

/** For the error of a request. Undefined if the service has refused the request, or if it was not sent. */
function troubleOf(error: unknown): Trouble | undefined {
  if (!(error instanceof DtpError) || error.details['participant'] === undefined) return undefined;
  const { status } = error.details;
  if (error.code !== 'unreachable') {
    const meaning = meaningOfStatus(Number(status));
    return meaning === 'rejection' ? undefined : meaning;
  }
  // A lost connection, a redirect or a certificate comes from a running server, and `fetch` also rejects an invalid header.
  return withCauses(error.cause).some(isDown) ? 'outage' : 'unclear';
}

/** Also takes what `fetch` takes: a `Headers` object, or pairs. The value is never shown, because it holds credentials. */
function headersOf(given: unknown): Record<string, string> {
  if (given === undefined || given === null) return {};
  if (typeof given !== 'object' || given instanceof Promise)
    throw new DtpError('invalid-argument', 'headers must be an object, or a function that returns one.', {
      argument: 'headers',
    });
  return Symbol.iterator in given
    ? Object.fromEntries(given as Iterable<[string, string]>)
    : (given as Record<string, string>);
}

function parseObject(text: string): Record<string, unknown> | undefined {
  const value = tryOr((): unknown => JSON.parse(text), undefined);
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined;
}
