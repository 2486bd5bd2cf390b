/**
 * Runs an action once all pending promise callbacks have run, without waiting for the next event-loop iteration.
 *
 * Concurrent callers still share a frame that way. A loop of awaited reads would never let the event loop run, however, so after a
 * time slice the actions wait for its next iteration.
 */
import { clock, runLater } from '../../client/wire/real-clock.ts';

const sliceMs = 1;
/** If fake timers have replaced it, actions run in the next iteration. */
const nextTick = process.nextTick.bind(process);

let actions: (() => void)[] = [];
/** Null if there was no action since the event loop last ran. */
let sliceEndsAtMs: number | null = null;

export function runSoon(action: () => void): void {
  if (actions.push(action) === 1 && isWithinSlice()) nextTick(runActions);
}

/** False once work has kept the event loop waiting for a whole slice. */
export function isWithinSlice(): boolean {
  const nowMs = clock.monotonicMs();
  if (sliceEndsAtMs === null) {
    sliceEndsAtMs = nowMs + sliceMs;
    runLater(endSlice);
  }
  return nowMs < sliceEndsAtMs;
}

function endSlice(): void {
  sliceEndsAtMs = null;
  runActions();
}

function runActions(): void {
  const due = actions;
  actions = [];
  for (const action of due) action();
}
