/** Removes the data of partitions that moved away and of members that left, once no view that names them is needed. */
import type { Key } from '../../client/wire/messages/transaction.ts';
import type { Pacer } from '../anti-entropy/pacer.ts';
import type { Ledger } from '../commit/replica/ledger.ts';
import type { Topology } from '../membership/topology.ts';
import { Kind } from '../store/records.ts';
import type { Store } from '../store/store.ts';
import { waiting, type PeriodicRead } from '../store/reading/cold-reads.ts';

export interface LeftoversOptions {
  readonly topology: Topology;
  readonly store: Pick<Store, 'tree' | 'versions' | 'full' | 'syncState' | 'cold' | 'blocks'>;
  readonly ledger: Pick<Ledger, 'histories' | 'enterDurably'>;
  readonly pacer: Pick<Pacer, 'hasForegroundWork' | 'whenFree' | 'spent'>;
  readonly after: (delayMs: number, action: () => void) => unknown;
}

/** A few milliseconds of work; under load about one, because all nodes that gave up partitions start at once. */
const rowsPerStep = 500;
const rowsPerStepBesideOthers = 100;
/** Rows go in table order, but each also rewrites a part of a page of the key index. */
const pacedBytesPerRow = 1_024;
const everyIncarnation = Number.MAX_SAFE_INTEGER;

export class Leftovers {
  readonly #options: LeftoversOptions;
  /** The partitions whose rows are being deleted, each with the key after which to continue. */
  #toDelete = new Map<number, Key | null>();
  #isDue = false;
  readonly #read: PeriodicRead;

  constructor(options: LeftoversOptions) {
    this.#options = options;
    this.#read = options.store.cold.periodic(() => this.tick());
    this.viewChanged();
  }

  get partitionCount(): number {
    return this.#toDelete.size;
  }

  viewChanged(): void {
    const {
      topology,
      store: { tree },
      ledger,
    } = this.#options;
    const { full } = topology;
    if (full === null) return;
    const left = topology.partitionsWhere(
      (each) => !topology.keeps(each) && !topology.takesIn(each) && !tree.isEmpty(each),
    );
    this.#toDelete = new Map(left.map((partition) => [partition, this.#toDelete.get(partition) ?? null]));
    // No member holds an undecided transaction from before that epoch, and none has voted for the node since.
    const closed = full.gone.filter(
      ({ id, epoch }) => epoch <= full.needed && ledger.histories.closedBelow(id) < everyIncarnation,
    );
    for (const { id } of closed) ledger.enterDurably([Kind.closed, id, everyIncarnation]);
  }

  tick(): void {
    const { store, pacer } = this.#options;
    if (this.#isDue || this.#toDelete.size === 0 || store.full) return;
    this.#isDue = true;
    if (!pacer.whenFree(() => this.#step())) this.#isDue = false;
  }

  #step(): void {
    const { store, pacer, after } = this.#options;
    const rowsMax = pacer.hasForegroundWork ? rowsPerStepBesideOthers : rowsPerStep;
    let rows = 0;
    this.#isDue = false;
    for (const [partition, last] of this.#toDelete) {
      if (rows >= rowsMax || store.full) break;
      if (store.syncState.damaged.has(partition)) continue;
      if (!store.blocks.isIndexed(partition)) {
        // Nothing would remove index rows that are written after their data is gone.
        store.blocks.flushIndex();
        continue;
      }
      const keys = this.#read(() => store.versions.discard(partition, last, rowsMax - rows));
      if (keys === waiting) break;
      rows += Math.max(1, keys.length);
      if (keys.length === 0) this.#toDelete.delete(partition);
      else this.#toDelete.set(partition, keys.at(-1) ?? null);
    }
    pacer.spent(pacedBytesPerRow * rows);
    if (rows >= rowsMax) after(0, () => this.tick());
  }
}
