/**
 * A service whose ordinary SQL joins its caller's transaction. `call` runs the handler in the caller's branch and leaves it open in this
 * process. `prepare` makes it durable, and `try` does both. Any process of the service can answer `confirm`, `cancel` and `pending`.
 *
 * Each answer to `call` has a new token, which the next request must present. A request that is repeated, or that reaches another
 * process, therefore fails and never commits a part of the calls. The marker row keeps a repeated `try` from committing twice.
 */
import { randomUUID } from 'node:crypto';
import { parseBranchName } from '../../branch-name.ts';
import { checkParticipant, type BranchContext, type Decision, type Participant } from '../../participant.ts';
import { invalid, refuseUnknown } from '../../../options.ts';
import { FunctionContext, PoolUse } from '../../../transaction/function-context.ts';
import { DtpError } from '../../../wire/errors.ts';
import { limits } from '../../../wire/limits.ts';
import { warnOfError } from '../../../wire/warnings.ts';
import { failure, refusalOf, retentionDays, serviceOf, type Answer, type Request, type TccService } from './service.ts';
import type { SqlBranch } from '../sql-branch.ts';
import type { SqlParticipant } from '../sql-participant.ts';

/** It must make all its changes through `sql`. Throw TryRefused to refuse. */
export type XaHandler<Sql, Payload, Result> = (sql: Sql, payload: Payload, branch: string) => Result | Promise<Result>;

export interface XaOptions {
  /** Receives the errors that `listener` answers with status 500 or 422. By default they become process warnings. */
  onError?: ((error: unknown) => void) | undefined;
  /** The secret that `listener` demands of callers. Pass several while you replace one. */
  token?: string | readonly string[] | undefined;
}

/** For callers that send none. */
const defaultTimeoutMs = 10_000;
/** The caller's cancel or confirm normally arrives within this time after its deadline. */
const graceMs = 1_000;
const pruneEveryMs = 60_000;

/** The prefix hides a branch from the service's own recovery. The time comes first, so that old markers form a range. */
const localPrefix = 'dtx_';
const localName = (branch: string): string => `${localPrefix}${branch.slice(-22)}_${branch.slice(4, -23)}`;
const callerName = (local: string): string => `dtp_${local.slice(27)}_${local.slice(4, 26)}`;

/** Makes the caller run its function again. */
const conflict = (message: string): Answer => ({ status: 409, body: { state: 'conflict', message } });

/** Implements a service whose ordinary SQL joins its caller's transaction. */
export function xaService<Sql, Payload = unknown, Result = unknown>(
  participant: Participant<Sql>,
  handler: XaHandler<Sql, Payload, Result>,
  options: XaOptions = {},
): TccService {
  checkParticipant(participant);
  if (participant.decides === true || !('forgetBetween' in participant))
    throw new DtpError(
      'invalid-argument',
      'xaService() takes a PostgreSQL, MySQL or Prisma participant that prepares its branches.',
    );
  if (typeof handler !== 'function') throw invalid('handler', 'a function', handler);
  refuseUnknown(options, { onError: true, token: true }, 'the options of xaService');
  const { onError = warnOfError } = options;
  if (typeof onError !== 'function') throw invalid('onError', 'a function', onError);
  const service = new XaService(
    participant as SqlParticipant<Sql>,
    handler as XaHandler<Sql, unknown, unknown>,
    onError,
  );
  return serviceOf(
    {
      call: (request) => service.work('call', request),
      try: (request) => service.work('try', request),
      prepare: (request) => service.work('prepare', request),
      confirm: ({ branch }) => service.finish(branch, 'commit'),
      cancel: ({ branch }) => service.finish(branch, 'rollback'),
    },
    async (prefix) =>
      (await participant.pending(localPrefix)).map(callerName).filter((branch) => branch.startsWith(prefix)),
    onError,
    options.token,
  );
}

/** Runs a part of the branch's work like a transaction's function, which must not use the pool. */
async function tracked<T>({ pools }: { readonly pools: Set<object> }, work: () => T | Promise<T>): Promise<T> {
  const use = new PoolUse();
  use.joined = pools;
  const result = await new FunctionContext().run(async () => work(), use).finally(() => use.end());
  if (use.refusal !== undefined) throw use.refusal;
  return result;
}

/** A branch while it has a connection in this process. */
interface Session<Sql> {
  readonly name: string;
  readonly ending: AbortController;
  readonly timer: NodeJS.Timeout;
  readonly deadlineAtMs: number;
  /** The pools that its calls have joined. */
  readonly pools: Set<object>;
  branch?: SqlBranch<Sql>;
  /** Null while a request runs, and after the last one. */
  token: string | null;
  hasConflict: boolean;
}

class XaService<Sql> {
  readonly #participant: SqlParticipant<Sql>;
  readonly #handler: XaHandler<Sql, unknown, unknown>;
  readonly #onError: (error: unknown) => void;
  readonly #sessions = new Map<string, Session<Sql>>();
  #pruneAtMs = 0;

  constructor(
    participant: SqlParticipant<Sql>,
    handler: XaHandler<Sql, unknown, unknown>,
    onError: (error: unknown) => void,
  ) {
    this.#participant = participant;
    this.#handler = handler;
    this.#onError = onError;
  }

  async work(
    action: 'call' | 'try' | 'prepare',
    { branch, payload, token, timeoutMs = defaultTimeoutMs }: Request,
  ): Promise<Answer> {
    if (parseBranchName(branch) === null) return failure(400, 'A branch name of tx.join is expected.');
    if (typeof timeoutMs !== 'number' || !(timeoutMs >= 0))
      return failure(400, 'timeoutMs must be a number of milliseconds.');
    const known = this.#sessions.get(branch);
    const isFirst = token === undefined && action !== 'prepare';
    if (isFirst && known !== undefined) return conflict('The request arrived twice.');
    if (!isFirst && (typeof token !== 'string' || known?.token !== token))
      return { status: 409, body: { state: 'lost' } };
    const session = known ?? this.#open(branch, Math.min(timeoutMs, limits.deadlineMsMax));
    const { signal } = session.ending;
    session.token = null;
    try {
      session.branch ??= (await tracked(session, () =>
        this.#participant.begin(localName(branch), contextOf(session)),
      )) as SqlBranch<Sql>;
      const { handle } = session.branch;
      signal.throwIfAborted();
      const result =
        action === 'prepare' ? undefined : await tracked(session, () => this.#handler(handle, payload, branch));
      signal.throwIfAborted();
      if (action === 'call')
        return { status: 200, body: { state: 'open', result, token: (session.token = randomUUID()) } };
      const { isAttached } = session.branch;
      await session.branch.prepare();
      if (!isAttached) await this.#close(session);
      return { status: 200, body: { state: 'tried', result } };
    } catch (error) {
      const hadEnded = signal.aborted;
      await this.#close(session, 'rollback');
      if (session.hasConflict)
        return conflict('The database reported a deadlock, a serialization failure or a lock timeout.');
      return hadEnded ? conflict('The branch was cancelled, or passed its deadline.') : refusalOf(error);
    }
  }

  async finish(branch: string, decision: Decision): Promise<Answer> {
    if (parseBranchName(branch) === null) return { status: 200, body: { state: 'unknown' } };
    const session = this.#sessions.get(branch);
    // An unprepared session may be a late copy of a try, whose rollback says nothing about the original.
    const isCommitted = session !== undefined && (await this.#close(session, decision)) === 'commit';
    const ending = isCommitted ? 'commit' : await this.#participant[decision](localName(branch));
    this.#prune();
    return { status: 200, body: { state: ending === 'commit' ? 'confirmed' : 'cancelled' } };
  }

  #open(name: string, timeoutMs: number): Session<Sql> {
    const session: Session<Sql> = {
      name,
      ending: new AbortController(),
      timer: setTimeout(() => void this.#close(session), timeoutMs + graceMs).unref(),
      deadlineAtMs: performance.now() + timeoutMs,
      pools: new Set(),
      token: null,
      hasConflict: false,
    };
    this.#sessions.set(name, session);
    return session;
  }

  /** Without a decision, unprepared work is discarded and prepared work stays. Never rejects. */
  async #close(session: Session<Sql>, decision?: Decision): Promise<unknown> {
    const { branch, name } = session;
    delete session.branch;
    if (this.#sessions.get(name) === session) this.#sessions.delete(name);
    clearTimeout(session.timer);
    session.ending.abort();
    const ending = decision && (await branch?.finish(decision).catch(() => {}));
    branch?.release();
    return ending;
  }

  #prune(): void {
    if (performance.now() < this.#pruneAtMs) return;
    this.#pruneAtMs = Infinity;
    const cutoff = (Date.now() - retentionDays * 86_400_000).toString(36).padStart(9, '0');
    void this.#participant
      .forgetBetween(localPrefix, localPrefix + cutoff)
      .catch(this.#onError)
      .finally(() => (this.#pruneAtMs = performance.now() + pruneEveryMs));
  }
}

function contextOf(session: Session<unknown>): BranchContext {
  return {
    signal: session.ending.signal,
    remainingMs: () => Math.max(0, session.deadlineAtMs - performance.now()),
    retry() {
      session.hasConflict = true;
      session.ending.abort();
    },
    // The caller sends no request before its record is durable.
    recorded: () => Promise.resolve(),
    hasOtherBranches: () => true,
    after(delayMs, action) {
      const timer = setTimeout(action, delayMs);
      return { cancel: () => clearTimeout(timer) };
    },
    random: Math.random,
  };
}
