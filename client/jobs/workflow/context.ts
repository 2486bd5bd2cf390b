/** The `wf` object. It checks the arguments of each call, and turns it into a request. */
import { AsyncResource } from 'node:async_hooks';
import { flagOf, invalid, refuseUnknown, timeoutMsOf } from '../../options.ts';
import { timeMax } from '../queue/rows/rows.ts';
import { yearMs, checkName, limitOf } from '../queue/queue.ts';
import { fork } from './branches.ts';
import type { StepNames } from './names.ts';
import { checkChannel, encodeInput, outlineOf, type Named } from './requests.ts';
import { runLimits, type StepName } from './rows.ts';
import type { ChildOptions, ReceiveOptions, StepOptions, Workflow, WorkflowContext } from './workflow.ts';

type Options = Omit<StepOptions<never, never>, 'undo'> & {
  undo?: ((argument: never, result: never) => unknown) | undefined;
};

export interface Request extends StepName, Options {
  /** Set for steps, transactions and undos. */
  readonly fn?: (argument: never) => unknown;
  /** The async context of the call, for `fn` and `undo`. */
  readonly context?: AsyncResource | undefined;
  readonly channels?: readonly string[];
  readonly namesChannel?: boolean;
  readonly delayMs?: number;
  readonly runAt?: number;
  readonly child?: {
    readonly workflow: string;
    readonly id: string | undefined;
    readonly version: number | undefined;
    readonly input: Uint8Array;
  };
}

export interface Requests {
  readonly nowMs: number;
  readonly names: StepNames;
  cleanup(fn: () => unknown): Promise<never>;
  request(request: Request): Promise<never>;
  restart(input: Uint8Array): Promise<never>;
  refuse(thrown: unknown): Promise<never>;
}

const stepOptionNames: Record<keyof Options, true> = {
  undo: true,
  undoOnFailure: true,
  maxAttempts: true,
  timeoutMs: true,
};

const named = (name: string): string => checkName('the name of a step', name, runLimits.nameBytes);

function checked(name: string, options: Options, known: object): Options & Pick<Request, 'context'> {
  refuseUnknown(options, known, `the options of ${name}`);
  const { undo, undoOnFailure, maxAttempts, timeoutMs } = options;
  if ((flagOf('undoOnFailure', undoOnFailure) || undo !== undefined) && typeof undo !== 'function')
    throw invalid(`the undo of ${name}`, 'a function', undo);
  if (maxAttempts !== undefined) limitOf('maxAttempts', maxAttempts);
  if (timeoutMs !== undefined) limitOf('timeoutMs', timeoutMs);
  return { undo, undoOnFailure, maxAttempts, timeoutMs, context: new AsyncResource('DTP_STEP') };
}

/** A negative delay is allowed, because it is often the time left until a deadline. */
function delayOf(argument: string, ms: unknown): { delayMs?: number } {
  if (ms === Infinity) return {};
  if (typeof ms === 'number' && ms <= 100 * yearMs) return { delayMs: Math.max(0, ms) };
  throw invalid(argument, 'a number of milliseconds, up to 100 years,', ms);
}

function callOf(name: string, workflow: Named, input: unknown, options: ChildOptions<never>): Request {
  const request = { kind: 'call', name: named(name), ...checked(name, options, { undo: true, id: true }) } as const;
  const outline = outlineOf(workflow);
  const id = options.id === undefined ? undefined : checkName(`the id of ${name}`, options.id);
  return {
    ...request,
    child: { workflow: outline.name, id, version: outline.version, input: encodeInput(workflow, input) },
  };
}

export function contextOf(definition: Workflow, id: string, version: number, requests: Requests): WorkflowContext {
  const guarded =
    <Arguments extends unknown[]>(method: (...given: Arguments) => Promise<never>) =>
    (...given: Arguments): Promise<never> => {
      try {
        return method(...given);
      } catch (error) {
        return requests.refuse(error);
      }
    };
  const stepOf =
    (kind: 'step' | 'transaction') =>
    (name: string, fn: (argument: never) => unknown, options: Options = {}) => {
      const request = { kind, name: named(name), fn, ...checked(name, options, stepOptionNames) };
      if (typeof fn !== 'function') throw invalid(`the function of ${name}`, 'a function', fn);
      if (kind === 'transaction') timeoutMsOf(options.timeoutMs, 0);
      return requests.request(request);
    };
  return {
    id,
    version,
    step: guarded(stepOf('step')),
    transaction: guarded(stepOf('transaction')),
    now: guarded(() => requests.request({ kind: 'transaction', name: 'wf.now', fn: () => requests.nowMs })),
    cleanup: guarded((fn: () => unknown) => {
      if (typeof fn !== 'function') throw invalid('the argument of cleanup', 'a function', fn);
      return requests.cleanup(fn);
    }),
    all: guarded((functions: readonly (() => unknown)[]) => fork('all', functions, requests.names)),
    race: guarded((functions: readonly (() => unknown)[]) => fork('race', functions, requests.names)),
    sleep: guarded((name: string, until: number | Date) => {
      const request = { kind: 'sleep', name: named(name) } as const;
      const runAt = (until as Date | undefined)?.getTime?.();
      if (runAt === undefined) return requests.request({ ...request, ...delayOf(`the length of ${name}`, until) });
      if (!(runAt <= timeMax)) throw invalid(`the end of ${name}`, 'a valid Date before the year 5000', until);
      return requests.request({ ...request, runAt });
    }),
    receive: guarded((given: string | readonly string[], options: ReceiveOptions = {}) => {
      refuseUnknown(options, { timeoutMs: true }, 'the options of receive');
      const channels = [given].flat().map((channel) => checkChannel(definition, channel));
      if (channels.length === 0) throw invalid('channels', 'at least one channel', given);
      const delay = delayOf('timeoutMs', options.timeoutMs ?? Infinity);
      return requests.request({
        kind: 'receive',
        name: channels.sort().join(', '),
        channels,
        namesChannel: Array.isArray(given),
        ...delay,
      });
    }),
    call: guarded((name: string, workflow: Named, input: unknown, options: ChildOptions<never> = {}) =>
      requests.request(callOf(name, workflow, input, options)),
    ),
    restart: guarded((input: unknown) => requests.restart(encodeInput(definition, input))),
  };
}
