/**
 * Recomputes a branch's digests from its rows. For a large family that takes many event-loop iterations, while writes
 * continue.
 */
import type { Key } from '../../client/wire/messages/transaction.ts';
import type { Put } from '../runtime/runtime.ts';
import { fanout } from './digests.ts';

/** The result of reading a branch. */
export interface Finding {
  /** There is more to read; the other fields cover only a part of the branch. */
  readonly isPartial: boolean;
  readonly rows: number;
  readonly tombstones: number;
  /** The leaf digests computed from the rows, and whether they equal the stored ones. */
  readonly lanes: BigUint64Array;
  readonly isTrue: boolean;
  /** The table keys of rows that are corrupt or stored in the wrong place. */
  readonly damaged: readonly Buffer[];
  /** Rows that a scan returns but a lookup does not find, and rows that appear twice or out of order. */
  readonly astray: readonly Buffer[];
}

export interface RepairStep extends Finding {
  readonly puts: Put[];
  /** Reads the step's rows again. */
  readonly recheck: () => Finding;
}

export class BranchReading {
  /** The branch's index among all partitions. */
  readonly branch: number;
  /** The digests of the rows read so far, kept current with later writes. */
  readonly lanes = new BigUint64Array(2 * fanout);
  tombstones = 0;
  last: { readonly slot: number; readonly key: Key } | null = null;

  constructor(branch: number) {
    this.branch = branch;
  }

  /** A reader goes on in a copy, because it may be interrupted. */
  copy(): BranchReading {
    const copy = new BranchReading(this.branch);
    copy.lanes.set(this.lanes);
    copy.tombstones = this.tombstones;
    copy.last = this.last;
    return copy;
  }

  hasPassed(branch: number, slot: number, key: Key): boolean {
    return (
      branch === this.branch &&
      this.last !== null &&
      (slot === this.last.slot ? key <= this.last.key : slot < this.last.slot)
    );
  }

  add(leaf: number, a: bigint, b: bigint, tombstones: number): void {
    this.tombstones += tombstones;
    const lane = 2 * (leaf % fanout);
    this.lanes[lane] = (this.lanes[lane] as bigint) + a;
    this.lanes[lane + 1] = (this.lanes[lane + 1] as bigint) + b;
  }
}
