/** For a lookup that a writer can make wrong without touching the listed entries. It conflicts with every write of the space. */
import type { Router } from '../../connection/routing.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import type { LookupDefinition } from '../../keys/space.ts';
import { rowsOfSpace, selectionOf } from '../../ranges/scan.ts';
import type { Listed } from '../../transaction/footprint.ts';
import type { Transaction } from '../../transaction/transaction.ts';

/** By attempt, which may have only so many ranges. */
const validatedRanges = new WeakMap<object, Map<EncodedKey, Listed>>();

/** `at` is the timestamp at which the rows agreed with the index. */
export function validateAllRows(
  router: Router,
  tx: Transaction,
  { space, family }: LookupDefinition,
  at: number,
): void {
  const ranges = validatedRanges.get(tx.attempt()) ?? new Map<EncodedKey, Listed>();
  validatedRanges.set(tx.attempt(), ranges);
  for (const rows of rowsOfSpace(space, family)) {
    const { range } = selectionOf(rows, router.view.partitions);
    const listed = ranges.get(range.from) ?? Object.assign(tx.footprint.list(range), { to: range.to, at });
    listed.at = Math.min(listed.at, at);
    ranges.set(range.from, listed);
  }
}
