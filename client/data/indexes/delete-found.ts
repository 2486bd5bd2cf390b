/** `deleteAll` of a lookup. */
import { lookupOf, type LookupDefinition } from '../../keys/space.ts';
import { deleteOptionsOf, deletionProgress, type DeleteAllOptions } from '../../ranges/delete-all.ts';
import { lookupPageRows } from './lookup.ts';
import type { Row } from '../../ranges/rows.ts';
import type { Selector } from '../../ranges/selector.ts';
import { inHalves } from '../../ranges/steps.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Handle } from '../handle.ts';
import { reportingProgress } from '../../partial-work.ts';
import { DtpError } from '../../wire/errors.ts';

/** Each step repeats the lookup in its transaction, so that a row that no longer matches is not deleted. */
export async function deleteFound(db: Handle, lookup: Selector, options: DeleteAllOptions = {}): Promise<number> {
  const { dryRun, everything, onProgress, calls } = deleteOptionsOf(options);
  const { index, lacksBound } = lookupOf(lookup) as LookupDefinition;
  if (lacksBound && !everything) {
    const message =
      `deleteAll: a bound of the lookup in the ${index.label} has no value. Nothing was deleted. ` +
      'To delete without that bound, leave it out, or add { everything: true }. For the whole index, use .range().';
    throw new DtpError('invalid-argument', message, { argument: 'selector', space: index.space, index: index.name });
  }
  if (dryRun) return db.count(lookup, { timeoutMs: calls.timeoutMs, signal: calls.signal });
  let deleted = 0;
  let isDone = false;
  const deletePage = async ({ length: limit }: readonly unknown[]): Promise<void> => {
    if (isDone) return;
    let rows: Row[] = [];
    const deleteRows = async (tx: Transaction): Promise<number> => {
      rows = await tx.list(lookup, { limit }).toArray();
      for (const { key } of rows) tx.delete(key);
      return rows.length;
    };
    const count = await db.transaction(deleteRows, calls).catch((error: unknown) => {
      const [row] = rows;
      const isTooLarge = error instanceof DtpError && error.code === 'transaction-too-large';
      if (!isTooLarge || limit > 1 || row === undefined) throw error;
      return db.transaction((tx) => deleteUnchanged(tx, row), calls);
    });
    isDone = rows.length < limit;
    deleted += count;
    if (count > 0) onProgress?.(deleted);
  };
  const deletePages = async (): Promise<number> => {
    while (!isDone) await inHalves(Array.from({ length: lookupPageRows }), deletePage);
    return deleted;
  };
  return reportingProgress(deletePages, () => deletionProgress(deleted));
}

/** The entries of the widest row leave no room for the keys that a lookup reads. While the row is unchanged, it still matches. */
async function deleteUnchanged(tx: Transaction, { key, version }: Row): Promise<number> {
  if ((await tx.committedValue(key)).version !== version) return 0;
  tx.delete(key);
  return 1;
}
