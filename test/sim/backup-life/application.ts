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
  /**
   * An empty database that `open` did not start releases the lock, so the series cannot show its first write. This is
   * set by such a write, until the machine has a run or `close` claims to have stored it.
   */
  hasWrittenWithoutRun = false;

  override async close(): Promise<boolean> {
    const isStored = await super.close();
    if (isStored) this.hasWrittenWithoutRun = false;
    return isStored;
  }
}
