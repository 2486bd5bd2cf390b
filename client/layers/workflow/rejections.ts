/** The errors that make a run compensate, and how they are kept from ending the worker's process. */
import { PermanentError } from '../queue/queue.ts';
import { StepFailed, WorkflowCancelled } from './workflow.ts';

/** `Promise.any` rejects with an `AggregateError` of its steps' errors. */
export function isFailure(thrown: unknown): boolean {
  if (thrown instanceof AggregateError) return thrown.errors.length > 0 && thrown.errors.every(isFailure);
  return [StepFailed, PermanentError, WorkflowCancelled].some((type) => thrown instanceof type);
}

let openTurns = 0;

function onUnhandled(reason: unknown): void {
  if (isFailure(reason)) return;
  // It is not a workflow's, so Node.js must treat it as usual, once this listener has seen the other rejections of this tick.
  process.nextTick(() => {
    process.off('unhandledRejection', onUnhandled);
    void Promise.reject(reason as Error);
  });
}

/**
 * A step's error can pass through an `async` helper that the function awaits later, or never. Node.js would end the process, and
 * then that of each worker that replays the run. The helper's promise is out of reach, so only a listener can prevent this.
 */
export async function withLateHandlers(turn: Promise<void>): Promise<void> {
  if (process.listenerCount('unhandledRejection') === 0) process.on('unhandledRejection', onUnhandled);
  openTurns++;
  await turn;
  if (--openTurns === 0) process.off('unhandledRejection', onUnhandled);
}
