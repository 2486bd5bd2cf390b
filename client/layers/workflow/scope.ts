/** The async context of a run's code. It tells cleanup from other calls, and keeps the run's rejections from ending the process. */
import { AsyncLocalStorage } from 'node:async_hooks';

export interface Scope {
  readonly part: 'function' | 'cleanup' | 'step';
  readonly onUnhandled: (reason: unknown) => void;
}

type Emit = (event: string, ...values: unknown[]) => boolean;

const scopes = new AsyncLocalStorage<Scope>();
const intercepted = new WeakSet<object>();
/** Captured at load time, because the fake timers of an application's tests can replace it. */
const nextTick = process.nextTick.bind(process);
let installedEmit: Emit | undefined;

export const currentPart = (): Scope['part'] | undefined => scopes.getStore()?.part;

export function inRun<R>(onUnhandled: Scope['onUnhandled'], fn: () => R): R {
  interceptRejections();
  return scopes.run({ part: 'function', onUnhandled }, fn);
}

export function inPart<R>(part: Scope['part'], fn: () => R): R {
  return scopes.run({ onUnhandled() {}, ...scopes.getStore(), part }, fn);
}

/** Resolves when no promise reaction is left to run. That is long before the next turn of the event loop. */
export async function afterMicrotasks(): Promise<void> {
  // Only a tick that a microtask requests comes after all other microtasks.
  await Promise.resolve();
  await new Promise((resolve) => nextTick(resolve));
}

/** Returns whether the rejection is a run's. The runtime reports a rejection in the context of its promise. */
function intercept(reason: unknown, promise: unknown): boolean {
  const scope = scopes.getStore();
  if (scope === undefined) return false;
  intercepted.add(promise as object);
  scope.onUnhandled(reason);
  return true;
}

/**
 * An `async` helper can reject days before the function awaits it, and its promise is out of reach. Node.js would end this process,
 * and then that of each worker that replays the run. A listener is not enough: it would change how Node.js treats all other
 * rejections, and the application's own listener, which often exits, would still be called.
 */
function interceptRejections(): void {
  const emit = Reflect.get(process, 'emit') as Emit;
  // Another library may have put back the function that it found.
  if (emit === installedEmit) return;
  // Bun calls the listeners directly.
  if (installedEmit === undefined && 'bun' in process.versions) {
    process.on('unhandledRejection', (reason, promise) => {
      if (!intercept(reason, promise) && process.listenerCount('unhandledRejection') === 1) throw reason;
    });
  }
  installedEmit = (event, ...values) =>
    (event === 'unhandledRejection' && intercept(values[0], values[1])) ||
    (event === 'rejectionHandled' && intercepted.has(values[0] as object)) ||
    emit.call(process, event, ...values);
  Reflect.set(process, 'emit', installedEmit);
}
