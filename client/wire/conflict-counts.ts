/** Counts the attempts that lost a conflict, by key and by space, in bounded memory. Clients and coordinators both use it. */
import { tenantSpaceIdOf } from '../formats/tenant-keys.ts';
import { fieldsOf } from './messages/fields.ts';
import { AbortReason, type Aborted } from './messages/messages.ts';
import type { Key } from './messages/transaction.ts';
import { familyOf } from './placement/families.ts';
import { spacePrefixOf } from './placement/space-prefix.ts';

export type Counts = readonly (readonly [name: string, reruns: number])[];

/** As a node's status has it. Keys are encoded, and spaces are results of `spacePrefixOf` or `spaceInTenants`. */
export interface EncodedConflicts {
  readonly reruns: number;
  readonly keys: Counts;
  readonly spaces: Counts;
  /** By family. A status omits it if there are none. */
  readonly tenants?: Counts;
}

/** A node reports the conflicts of this period. */
export const conflictWindowMs = 300_000;

const countersMax = 200;

export class ConflictCounts {
  #reruns = 0;
  readonly #keys = new Map<Key, number>();
  readonly #spaces = new Map<Key, number>();
  readonly #tenants = new Map<Key, number>();

  /** `ranges`: those that the attempt has listed. */
  aborted(
    answer: Aborted,
    ranges: readonly { readonly from: Key }[],
    isInTenant: (key: Key) => boolean = () => false,
  ): void {
    const { reason, key } = fieldsOf(answer);
    if (reason !== AbortReason.stale && reason !== AbortReason.conflict) return;
    this.#reruns++;
    if (key !== null) count(this.#keys, key);
    // A replica that finds a range changed names no key. The extra byte makes the start of a whole space look like one of its keys.
    const keys = key !== null ? [key] : reason === AbortReason.stale ? ranges.map(({ from }) => `${from}\x01`) : [];
    const space = onlyOne(keys.map((each) => (isInTenant(each) ? spaceInTenants(each) : spacePrefixOf(each))));
    const tenant = onlyOne(keys.map((each) => (isInTenant(each) ? (familyOf(each) ?? '') : '')));
    if (space !== '') count(this.#spaces, space);
    if (tenant !== '') count(this.#tenants, tenant);
  }

  get all(): EncodedConflicts {
    return { reruns: this.#reruns, keys: [...this.#keys], spaces: [...this.#spaces], tenants: [...this.#tenants] };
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

/** The prefix of all the tenants, and then `/ticket`. Only a reader of all of them may read that. */
function spaceInTenants(key: Key): Key {
  const id = tenantSpaceIdOf(key);
  return id === undefined || id.endsWith('/') ? '' : spacePrefixOf(key) + id.slice(id.indexOf('/'));
}

function onlyOne(names: readonly Key[]): Key {
  const [first = '', ...others] = new Set(names);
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
    tenants: parts.flatMap(({ tenants = [] }) => tenants),
  };
}
