/** A machine in the model of life cycles, with what the model knows about it. */
import { Machine } from './machine.ts';
import type { State } from './truth.ts';

export class Application extends Machine {
  state: State | undefined;
  holding: State['held'][number] | undefined;
  isDrill = false;
  /** It has been cut off from the store, so others may have taken it for dead. */
  wasCutOff = false;
  /** It was started as by `open`, which refuses writes when the series is lost. Its directory remembers that. */
  isGuarded = false;
  wasGuarded = false;
  /** The machine that took over the backup series while this one was paused. A restart or regained ownership clears it. */
  successor: Application | undefined;
  writes: { state: State; atMs: number; version: number }[] = [];
}
