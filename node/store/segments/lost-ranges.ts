/**
 * Where a damaged partition may have lost rows since it was last in sync. Elsewhere its history is still complete, so a
 * history transfer need not read the rest of a large leaf. Nothing is known after a restart.
 */
import type { Key, Version } from '../../../client/wire/messages/transaction.ts';
import { isBehind } from '../hash.ts';
import type { Suspect } from './segment-tally.ts';

const rangesPerLeafMax = 256;

export class LostRanges {
  /** What was collected before the damage. Until the resync, a key that was deleted up to there can come back. */
  readonly collected: Version;
  readonly #byLeaf: Map<number, Suspect[]>;

  /** Rows may be lost anywhere in the other leaves. */
  constructor(dividedLeaves: readonly number[], collected: Version) {
    this.#byLeaf = new Map(dividedLeaves.map((leaf) => [leaf, []]));
    this.collected = collected;
  }

  add(range: Suspect): void {
    if ((this.#byLeaf.get(range.leaf)?.push(range) ?? 0) > rangesPerLeafMax) this.#byLeaf.delete(range.leaf);
  }

  /** A repair has read all leaves whole, except these. */
  addAllLeavesExcept(leaves: ReadonlySet<number>): void {
    for (const leaf of this.#byLeaf.keys()) if (!leaves.has(leaf)) this.#byLeaf.delete(leaf);
  }

  /** The parts of the leaf's ranges that lie behind the key, in order and without overlap. Undefined if unknown. */
  behind(leaf: number, key: Key | null): Suspect[] | undefined {
    const ranges = this.#byLeaf.get(leaf)?.sort((a, b) => (isLaterStart(a.after, b.after) ? 1 : -1));
    if (ranges === undefined) return undefined;
    const parts: Suspect[] = [];
    let reached = key;
    for (const { after, until } of ranges) {
      if (until !== null && !isLaterStart(until, reached)) continue;
      parts.push({ leaf, after: isLaterStart(after, reached) ? after : reached, until });
      if (until === null) break;
      reached = until;
    }
    return parts;
  }
}

function isLaterStart(start: Key | null, other: Key | null): boolean {
  return start !== null && (other === null || isBehind(start, other));
}
