/** The async context of a run's code. It tells cleanup from other calls, and keeps the run's rejections from ending the process. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { NameScope } from './names.ts';

/** A function that a run passes to `wf.all`, `wf.race` or `wf.cleanup`. */
export interface Branch {
  /** Undefined if the run's function has made it. */
  readonly parent: Branch | undefined;
  /** The turn in which its parent made it. */
  readonly turn: number;
  readonly depth: number;
  /** It goes on when the branches around it have lost. */
  readonly isCleanup: boolean;
  /** That of the nearest branch of `wf.all`. */
  readonly names: NameScope | undefined;
  /** Another branch has decided its `wf.race` or `wf.all`. For a cleanup: the work that it follows was stopped. */
  hasLost: boolean;
  hasEnded: boolean;
}

export interface Scope {
  readonly branch?: Branch | undefined;
  readonly part: 'function' | 'cleanup' | 'step';
  readonly onUnhandled: (reason: unknown) => void;
  /** Whether the application's listeners are spared this rejection. */
  readonly isolates?: (reason: unknown) => boolean;
}

type Emit = (event: string | symbol, ...values: unknown[]) => boolean;

const scopes = new AsyncLocalStorage<Scope>();
/** By promise, whether its rejection was isolated. */
const intercepted = new WeakMap<object, boolean>();
/** Captured at load time, because the fake timers of an application's tests can replace it. */
const nextTick = process.nextTick.bind(process);
/** An event that only this module's wrapper handles. */
const probe = Symbol('dtp-cluster');
let needsListener = 'bun' in process.versions;

export const currentPart = (): Scope['part'] | undefined => scopes.getStore()?.part;

export const currentBranch = (): Branch | undefined => scopes.getStore()?.branch;

export function inBranch<R>(branch: Branch, fn: () => R): R {
  return scopes.run({ part: 'function', onUnhandled() {}, ...scopes.getStore(), branch }, fn);
}

export function inRun<R>(scope: Omit<Scope, 'part'>, fn: () => R): R {
  interceptRejections();
  return scopes.run({ ...scope, part: 'function' }, fn);
}

export function inPart<R>(part: Scope['part'], fn: () => R, branch?: Branch): R {
  return scopes.run({ onUnhandled() {}, ...scopes.getStore(), part, branch }, fn);
}

/** Resolves when no promise reaction is left to run. That is long before the next turn of the event loop. */
export async function afterMicrotasks(): Promise<void> {
  // Only a tick that a microtask requests comes after all other microtasks.
  await Promise.resolve();
  await new Promise((resolve) => nextTick(resolve));
}

/** Whether a run's rejection is isolated, and undefined for any other. The runtime reports a rejection in the context of its promise. */
function intercept(reason: unknown, promise: unknown): boolean | undefined {
  const scope = scopes.getStore();
  if (scope === undefined) return undefined;
  const isIsolated = scope.isolates?.(reason) === true;
  intercepted.set(promise as object, isIsolated);
  scope.onUnhandled(reason);
  return isIsolated;
}

function interceptEvent(event: string | symbol, [first, second]: unknown[]): boolean | undefined {
  if (event === 'unhandledRejection') return intercept(first, second);
  return event === 'rejectionHandled' ? intercepted.get(first as object) : undefined;
}

/**
 * An `async` helper can reject days before the function awaits it, and its promise is out of reach. Node.js would end this process,
 * and then that of each worker that replays the run. A listener is not enough: it would change how Node.js treats all other rejections.
 */
function interceptRejections(): void {
  const emit = Reflect.get(process, 'emit') as Emit;
  // Another library, or another copy of this one, may have wrapped the wrapper or removed it.
  if (emit.call(process, probe)) return;
  // Bun calls the listeners directly.
  if (needsListener) {
    needsListener = false;
    process.on('unhandledRejection', (reason, promise) => {
      if (intercept(reason, promise) === undefined && process.listenerCount('unhandledRejection') === 1) throw reason;
    });
  }
  const wrapper: Emit = (event, ...values) => {
    const isIsolated = interceptEvent(event, values);
    if (event === probe || isIsolated === true) return true;
    return emit.call(process, event, ...values) || isIsolated !== undefined;
  };
  Reflect.set(process, 'emit', wrapper);
}
