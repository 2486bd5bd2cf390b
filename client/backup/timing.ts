/** Time and chance for the code that keeps a series, so that a simulation can run it. */
import type { Environment } from '../wire/environment.ts';

export type Timing = Pick<Environment, 'clock' | 'after' | 'randomUint32'>;

/** Resolves early if the signal aborts. */
export function sleep(timing: Timing, ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const end = (): void => {
      timer.cancel();
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = timing.after(Math.max(0, ms), end);
    signal.addEventListener('abort', end);
  });
}

/** Eight hex digits for each word. */
export function randomHex(timing: Timing, words: number): string {
  return Array.from({ length: words }, () => timing.randomUint32().toString(16).padStart(8, '0')).join('');
}

/** Returns a function that runs its steps one after the other, whether they fail or not. */
export function inTurns(): <T>(step: () => Promise<T>) => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  return (step) => (last = last.then(step, step));
}
