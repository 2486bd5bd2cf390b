/** `deleteAll` of a lookup. */
import { encodeKey } from '../../keys/keys.ts';
import { lookupOf, type LookupDefinition } from '../../keys/space.ts';
import { deleteOptionsOf, deletionProgress, type DeleteAllOptions } from '../../ranges/delete-all.ts';
import { knownEntriesOf } from './entries.ts';
import { lookupPageRows } from './lookup.ts';
import type { Row } from '../../ranges/rows.ts';
import type { Selector } from '../../ranges/selector.ts';
import { inHalves } from '../../ranges/steps.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Handle } from '../handle.ts';
import { reportingProgress } from '../../partial-work.ts';
import { DtpError } from '../../wire/errors.ts';
import { limits } from '../../wire/limits.ts';

/** A row with more entries gets a transaction of its own, because they may leave no room for the keys that a lookup reads. */
const wideRowEntries = limits.transactionKeysMax / 4;

/** Each step repeats the lookup in its transaction, so that a row that no longer matches is not deleted. */
export async function deleteFound(db: Handle, lookup: Selector, options: DeleteAllOptions = {}): Promise<number> {
  const { dryRun, everything, onProgress, calls } = deleteOptionsOf(options);
  const { space, index, lacksBound } = lookupOf(lookup) as LookupDefinition;
  if (lacksBound && !everything) {
    const message =
      `deleteAll: a bound of the lookup in the ${index.label} has no value. Nothing was deleted. ` +
      'To delete without that bound, leave it out, or add { everything: true }. For the whole index, use .range().';
    throw new DtpError('invalid-argument', message, { argument: 'selector', space: index.space, index: index.name });
  }
  if (dryRun) return db.count(lookup, { timeoutMs: calls.timeoutMs, signal: calls.signal });
  let deleted = 0;
  let isDone = false;
  const count = (rows: number): void => {
    deleted += rows;
    if (rows > 0) onProgress?.(deleted);
  };
  const deletePage = async ({ length: limit }: readonly unknown[]): Promise<void> => {
    if (isDone) return;
    const { found, wide } = await db.transaction(async (tx) => {
      const rows = await tx.list(lookup, { limit }).toArray();
      const left: Row[] = [];
      for (const row of rows) {
        const { value } = await tx.committedValue(row.key);
        if (knownEntriesOf(space, encodeKey(row.key), value).size > wideRowEntries) left.push(row);
        else tx.delete(row.key);
      }
      return { found: rows.length, wide: left };
    }, calls);
    count(found - wide.length);
    for (const row of wide) count(await db.transaction((tx) => deleteUnchanged(tx, row), calls));
    isDone = found < limit && wide.length === 0;
  };
  const deletePages = async (): Promise<number> => {
    while (!isDone) await inHalves(Array.from({ length: lookupPageRows }), deletePage);
    return deleted;
  };
  return reportingProgress(deletePages, () => deletionProgress(deleted));
}

/** While the row is unchanged, it still matches the lookup. */
async function deleteUnchanged(tx: Transaction, { key, version }: Row): Promise<number> {
  if ((await tx.committedValue(key)).version !== version) return 0;
  tx.delete(key);
  return 1;
}
