/** Counts the attempts that lost a conflict, by key and by space, in bounded memory. Clients and coordinators both use it. */
import { fieldsOf } from './messages/fields.ts';
import { AbortReason, type Aborted } from './messages/messages.ts';
import type { Key } from './messages/transaction.ts';
import { spacePrefixOf } from './placement/space-prefix.ts';

export type Counts = readonly (readonly [name: string, reruns: number])[];

/** As a node's status has it. Keys are encoded, and spaces are results of `spacePrefixOf`. */
export interface EncodedConflicts {
  readonly reruns: number;
  readonly keys: Counts;
  readonly spaces: Counts;
}

/** A node reports the conflicts of this period. */
export const conflictWindowMs = 300_000;

const countersMax = 200;

export class ConflictCounts {
  #reruns = 0;
  readonly #keys = new Map<Key, number>();
  readonly #spaces = new Map<Key, number>();

  /** `ranges`: those that the attempt has listed. */
  aborted(answer: Aborted, ranges: readonly { readonly from: Key }[]): void {
    const { reason, key } = fieldsOf(answer);
    if (reason !== AbortReason.stale && reason !== AbortReason.conflict) return;
    this.#reruns++;
    if (key !== null) count(this.#keys, key);
    // A replica that finds a range changed names no key.
    const space = key !== null ? spacePrefixOf(key) : reason === AbortReason.stale ? onlySpaceOf(ranges) : '';
    if (space !== '') count(this.#spaces, space);
  }

  get all(): EncodedConflicts {
    return { reruns: this.#reruns, keys: [...this.#keys], spaces: [...this.#spaces] };
  }
}

/** The frequent-items algorithm of Misra and Gries (1982). A count is never too high, and too low by at most the total / `countersMax`. */
function count(counters: Map<Key, number>, name: Key): void {
  const before = counters.get(name) ?? 0;
  if (before > 0 || counters.size < countersMax) return void counters.set(name, before + 1);
  for (const [other, times] of counters) {
    if (times === 1) counters.delete(other);
    else counters.set(other, times - 1);
  }
}

function onlySpaceOf(ranges: readonly { readonly from: Key }[]): Key {
  // The extra byte makes the start of a whole space look like one of its keys.
  const [first = '', ...others] = new Set(ranges.map(({ from }) => spacePrefixOf(`${from}\x01`)));
  return others.length === 0 ? first : '';
}

/** Adds up the counts of equal names, and returns the highest first. */
export function mostFrequent(counts: Counts, limit: number): Counts {
  const sums = new Map<string, number>();
  for (const [name, reruns] of counts) sums.set(name, (sums.get(name) ?? 0) + reruns);
  return [...sums].sort((a, b) => b[1] - a[1]).slice(0, limit);
}

export function joinConflicts(parts: readonly EncodedConflicts[]): EncodedConflicts {
  return {
    reruns: parts.reduce((sum, { reruns }) => sum + reruns, 0),
    keys: parts.flatMap(({ keys }) => keys),
    spaces: parts.flatMap(({ spaces }) => spaces),
  };
}
