/**
 * The digest of a partition at a timestamp: of what it held up to there, kept while later writes go on.
 *
 * Replicas of a busy partition are never equal at the times at which they are asked. But what was committed up to some timestamp ends to
 * change, soon after, at all of them. So from a moment before that timestamp on each keeps what later versions have changed in its digest,
 * and can say what it would be without them. For each key, the snapshot has the version that was there when it began or, if that was
 * installed since, the newest one up to the timestamp.
 */
import type { Digests } from './digests.ts';

interface Snapshot {
  readonly at: number;
  /** What later versions have added, to be taken away. */
  a: bigint;
  b: bigint;
}

export class DigestSnapshots {
  readonly #digests: Digests;
  readonly #snapshots = new Map<number, Snapshot>();

  constructor(digests: Digests) {
    this.#digests = digests;
  }

  get isAnyKept(): boolean {
    return this.#snapshots.size > 0;
  }

  begin(partition: number, at: number): void {
    this.#snapshots.set(partition, { at, a: 0n, b: 0n });
  }

  /** The timestamp of the partition's snapshot; 0 without one. */
  at(partition: number): number {
    return this.#snapshots.get(partition)?.at ?? 0;
  }

  end(partition: number): void {
    this.#snapshots.delete(partition);
  }

  /** The digest of the partition has changed by that much, for a version of this timestamp. */
  changed(partition: number, version: number, addedA: bigint, addedB: bigint): void {
    const snapshot = this.#snapshots.get(partition);
    if (snapshot === undefined || version <= snapshot.at) return;
    snapshot.a += addedA;
    snapshot.b += addedB;
  }

  /** 16 bytes, equal on replicas that held the same up to the timestamp. The partition must have a snapshot. */
  digest(partition: number): Buffer {
    const { a, b } = this.#snapshots.get(partition) as Snapshot;
    const sum = this.#digests.sum(partition);
    const bytes = Buffer.allocUnsafe(16);
    bytes.writeBigUInt64LE(BigInt.asUintN(64, sum.a - a), 0);
    bytes.writeBigUInt64LE(BigInt.asUintN(64, sum.b - b), 8);
    return bytes;
  }
}
