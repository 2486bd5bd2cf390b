/**
 * Fetches the versions that are newer than the start of a gap: from the peer's change log, and where that does not
 * reach back far enough, from the peer's ranges that differ. This node reads no neighbouring rows for either.
 *
 * A catch-up completes no partition, because what is missing may also be older.
 */
import type { Version } from '../../client/wire/messages/transaction.ts';
import type { waiting } from '../store/reading/cold-reads.ts';
import { LogReader } from './exchange-log.ts';
import type { Asked, Room, Stage } from './exchange-stage.ts';
import { Walk, type WalkOptions } from './exchange-walk.ts';
import { startOf, type Gap, type Missed } from './gaps.ts';

export class CatchUp implements Stage {
  readonly gap: Gap;
  /** The gap's commits are newer than this. */
  readonly start: Version;
  readonly #options: WalkOptions;
  /** Null below the feature level. Null for a copy too, which would read the whole log again for each few partitions. */
  readonly #log: LogReader | null;
  #stage: Stage;

  constructor(options: WalkOptions, gap: Gap) {
    this.gap = gap;
    this.start = startOf(gap);
    this.#options = options;
    this.#log = options.hasSegments && !gap.isOfCopy ? new LogReader({ ...options, gap }) : null;
    this.#stage = this.#log ?? this.#search(null);
  }

  get progress(): Stage['progress'] {
    return this.#stage.progress;
  }

  /** The part of the gap that it has not fetched yet. */
  get left(): Missed {
    const { versions, since } = this.gap;
    const reached = this.#log !== null && this.#logFloor <= this.start ? this.#log.reached : this.start;
    return { versions: versions.filter((version) => version > reached), since: Math.max(since, reached) };
  }

  /** The end of the peer's log when the catch-up began. */
  get until(): Version {
    return this.#log?.bounds?.latest ?? this.gap.since;
  }

  next(request: number, room: Room, retry: () => void): Asked | null | typeof waiting {
    return this.#stage.next(request, room, retry);
  }

  /** Call when a stage has ended. Returns false if it was the last. */
  beginNextStage(): boolean {
    if (this.#stage !== this.#log || this.#logFloor <= this.start) return false;
    this.#stage = this.#search(this.#logFloor);
    return true;
  }

  get #logFloor(): Version {
    return this.#log?.bounds?.floor ?? 0;
  }

  #search(upTo: Version | null): Walk {
    const { partitions, isOfCopy } = this.gap;
    const wanted = new Set(partitions);
    return new Walk({
      ...this.#options,
      ...(isOfCopy ? { shared: [], outOfSync: partitions } : { outOfSync: [] }),
      only: { above: this.start, upTo },
      isSkipped: (partition) => !wanted.has(partition) || this.#options.isSkipped(partition),
      passed: () => {},
    });
  }
}
