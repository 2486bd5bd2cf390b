/**
 * Closed timestamps: a replica that has served a read at a timestamp never again votes for a write at or below it.
 *
 * Closed timestamps are kept in memory. The journal holds a ceiling above all of them, to which a restart raises the
 * read watermarks and the clock. The ceiling is written ahead of time, so only the first read after a pause waits for a
 * flush, and nothing is written while there are no reads.
 *
 * A cluster's only node also closes its newest version at each start. So it can serve reads at that version without a write.
 */
import { ticksPerMs } from '../../client/wire/instants.ts';
import type { Version } from '../../client/wire/messages/transaction.ts';
import type { HybridClock } from '../commit/clock.ts';
import type { Ledger } from '../commit/replica/ledger.ts';
import { invariant } from '../invariant.ts';
import type { Topology } from '../membership/topology.ts';
import { Kind } from '../store/records.ts';
import type { Store } from '../store/store.ts';

export interface ClosedTimestampsOptions {
  readonly topology: Pick<Topology, 'view'>;
  readonly store: Pick<Store, 'whenDurable' | 'past' | 'versions'> & {
    readonly admission: Pick<Store['admission'], 'refusal'>;
  };
  readonly ledger: Pick<Ledger, 'readWatermarks' | 'enter'>;
  readonly clock: Pick<HybridClock, 'observe' | 'last' | 'wall'>;
  readonly isReadOnly?: boolean | undefined;
  readonly during: (work: () => void) => void;
}

/** After a restart, versions are at most this far ahead of the wall clock. */
const ceilingLead = 500 * ticksPerMs;

export class ClosedTimestamps {
  readonly #options: ClosedTimestampsOptions;
  #durableCeiling: Version;
  #waiting: { readonly at: Version; readonly then: (isDurable: boolean) => void }[] = [];

  constructor(options: ClosedTimestampsOptions) {
    this.#options = options;
    this.#durableCeiling = options.ledger.readWatermarks.ceiling;
    options.clock.observe(this.#durableCeiling);
    const { topology, clock, store } = options;
    if (this.#isAlone) this.raise(0, topology.view.partitions, Math.max(clock.last, store.past.newest));
  }

  /** The latest timestamp at which a read of the newest data can be served. Finite only while a sole node's disk rejects writes. */
  get servableUpTo(): Version {
    const { store, clock, isReadOnly = false } = this.#options;
    if (!isReadOnly && (!this.#isAlone || store.admission.refusal === null)) return Number.POSITIVE_INFINITY;
    const stored = Math.max(this.#durableCeiling, store.past.newest, store.versions.tombstones.collectedMax);
    // The versions of a later writer exceed only what is stored, and the time of day.
    return isReadOnly ? Math.max(stored, store.past.history.horizon, clock.wall) : stored;
  }

  get #isAlone(): boolean {
    return this.#options.topology.view.members.length === 1;
  }

  /**
   * Closes `at` in the partitions from `first` (inclusive) to `end` (exclusive). Also advances the clock, which a
   * resyncing replica obtains from this one.
   */
  raise(first: number, end: number, at: Version): void {
    const { clock, ledger } = this.#options;
    clock.observe(at);
    ledger.readWatermarks.raiseBetween(first, end, at);
  }

  /**
   * Calls `then` once closed timestamps up to `at` would survive a crash, or once the disk is known to reject writes.
   */
  whenDurable(at: Version, then: (isDurable: boolean) => void): void {
    const { store, ledger, clock, during } = this.#options;
    if (this.#options.isReadOnly === true) return then(true);
    if (at + ceilingLead / 2 > ledger.readWatermarks.ceiling && store.admission.refusal === null) {
      const ceiling = Math.max(at, clock.last) + ceilingLead;
      ledger.enter([Kind.ceiling, ceiling]);
      store.whenDurable(() =>
        during(() => {
          invariant(ceiling >= this.#durableCeiling, 'the ceiling of closed timestamps falls', ceiling);
          this.#durableCeiling = ceiling;
          this.tick();
        }),
      );
    }
    if (at <= this.#durableCeiling) then(true);
    else if (store.admission.refusal !== null) then(this.#isAlone && at <= this.servableUpTo);
    else this.#waiting.push({ at, then });
  }

  tick(): void {
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const { at, then } of waiting) this.whenDurable(at, then);
  }
}
