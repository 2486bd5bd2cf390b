/** An upper bound on the versions in each digest leaf, so that a search for recent rows can skip leaves unread. */
import type { Version } from '../../../client/wire/messages/transaction.ts';
import type { Digests } from '../digests.ts';

export class LeafVersions {
  readonly #leavesPerPartition: number;
  readonly #newest: Float64Array;

  /** Nothing is known about the leaves that have rows already, until `boundAll` is called. */
  constructor(digests: Digests, partitions: number) {
    const count = digests.leavesPerPartition;
    this.#leavesPerPartition = count;
    this.#newest = new Float64Array(partitions * count);
    for (let at = 0; at < this.#newest.length; at++)
      if (!digests.isLeafEmpty(Math.floor(at / count), at % count)) this.#newest[at] = Number.POSITIVE_INFINITY;
  }

  /** No row has a version above this one. */
  boundAll(version: Version): void {
    for (let at = 0; at < this.#newest.length; at++) this.#newest[at] = Math.min(version, this.#newest[at] as number);
  }

  raise(partition: number, leaf: number, version: Version): void {
    const at = partition * this.#leavesPerPartition + leaf;
    if (version > (this.#newest[at] as number)) this.#newest[at] = version;
  }

  inLeaf(partition: number, leaf: number): Version {
    return this.#newest[partition * this.#leavesPerPartition + leaf] as number;
  }
}
