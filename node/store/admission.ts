/** Whether the store takes in new work: at once, when there is room, or not until its disk is sound again; and who waits for that. */
import type { Disk, Log } from '../runtime/runtime.ts';
import { SpaceQueue } from './space-queue.ts';
import type { DiskHealth } from './disk-health.ts';

export interface Reserving {
  /** Why the remaining space is kept for the node's own needs, and not for new commits. Otherwise null. */
  shortage?(): string | null;
}

export interface AdmissionOptions {
  readonly diskHealth: DiskHealth;
  readonly disk: Disk & Reserving;
  readonly log: Log;
  /** No room is left. */
  readonly isFull: () => boolean;
  readonly defer: (action: () => void) => void;
}

export class Admission {
  readonly space: SpaceQueue;
  /** Called when work is taken in again that had been refused. */
  onRelief: () => void = () => {};
  readonly #options: AdmissionOptions;
  /** What waits until then. */
  readonly #waiting: (() => void)[] = [];
  /** Somebody was told of a refusal, and will be told of its end. */
  #refusing = false;

  constructor(options: AdmissionOptions) {
    this.#options = options;
    this.space = new SpaceQueue(options.isFull, options.defer);
  }

  /**
   * Why no new work may be taken in, however long it would wait, in words; null while it may. The disk takes no journal, or no table and
   * there is no room.
   */
  get refusal(): string | null {
    const { diskHealth, isFull } = this.#options;
    const words = diskHealth.of('journal') ?? (isFull() ? diskHealth.of('table') : null);
    if (words !== null) this.#refusing = true;
    return words;
  }

  /** Why no new commit may begin, although the journal still serves reads and recovery; undefined if one may. */
  get shortage(): string | undefined {
    return this.#options.disk.shortage?.() ?? undefined;
  }

  /** Runs the action when there is no refusal, now if there is none. */
  whenAccepting(action: () => void): void {
    if (this.refusal === null) action();
    else this.#waiting.push(action);
  }

  /** There may be room again, or a disk that takes what it is given. */
  relieve(): void {
    this.space.give();
    if (!this.#refusing || this.refusal !== null) return;
    this.#refusing = false;
    this.#options.log.info({}, 'the node accepts work again');
    for (const action of this.#waiting.splice(0)) action();
    this.onRelief();
  }
}
