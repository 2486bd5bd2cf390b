/**
 * Caches this node's recent commits to keys that it does not replicate.
 *
 * A transaction that waited for a conflicting one is stale when it reaches the head of the queue. A replica sees that
 * at once and has the fresh values. This cache lets any coordinator do the same, which saves a futile vote and a read.
 * Other coordinators may have written since, so the replicas still validate every read.
 */
import { LRUCache } from 'lru-cache';
import type { Key, Value, Version } from '../../../../client/wire/messages/transaction.ts';
import type { Topology } from '../../../membership/topology.ts';
import type { ParsedBody } from '../../body.ts';
import type { ReadEntry } from '../../reads/quorum-reads.ts';

const bytesMax = 8 * 1_024 * 1_024;
const valueBytesMax = 4_096;
const entryOverheadBytes = 200;

export class RecentWrites {
  readonly #topology: Pick<Topology, 'present'>;
  readonly #entries = new LRUCache<Key, { version: Version; readonly value: Uint8Array }>({
    maxSize: bytesMax,
    sizeCalculation: ({ value }, key) => entryOverheadBytes + key.length + value.length,
  });

  constructor(topology: Pick<Topology, 'present'>) {
    this.#topology = topology;
  }

  /** `isLast`: no later transaction of the same batch overwrote these values. */
  committed(
    { readKeys, writeKeys, writeValues, writePartitions }: ParsedBody,
    version: Version,
    isLast: boolean,
  ): void {
    for (let i = 0; i < writeKeys.length; i++) {
      if (this.#topology.present.isMine(writePartitions[i] as number)) continue;
      const key = writeKeys[i] as Key;
      const value = writeValues[i] as Value;
      // Keys that are written without a read are seldom read by transactions.
      if (!isLast || readKeys.length === 0 || value === null || value.length > valueBytesMax) this.#entries.delete(key);
      else this.#keep(key, version, value);
    }
  }

  /** A read that found the key absent may be current: the key may have been deleted since through another node. */
  isNewerThan(key: Key, seen: Version): boolean {
    return seen > 0 && (this.#entries.peek(key)?.version ?? 0) > seen;
  }

  /** Drops entries that the replicas have contradicted. */
  forget(keys: readonly Key[]): void {
    for (const key of keys) this.#entries.delete(key);
  }

  entryOf(key: Key): ReadEntry | undefined {
    const entry = this.#entries.peek(key);
    return entry && { version: entry.version, value: Buffer.from(entry.value) };
  }

  /**
   * Copies the data, because decoded values retain their whole frame. Overwrites in place if possible, to avoid
   * garbage.
   */
  #keep(key: Key, version: Version, value: Uint8Array): void {
    const known = this.#entries.get(key);
    if (known?.value.length !== value.length) {
      return void this.#entries.set(Buffer.from(key, 'latin1').toString('latin1'), {
        version,
        value: new Uint8Array(value),
      });
    }
    known.version = version;
    known.value.set(value);
  }
}
