/** A transaction that reads 25 rows and writes 25, half of them new. The rows that it reads are only in the table. */
import type { Database } from '../../client/database.ts';
import { upTo, type Inputs } from '../order-entry/inputs.ts';

/** It needs rows of its own, so it runs only when it is named. */
export const manyRowsCounts = { manyRows: 200 } as const;
const rowsPerCall = 25;
/** Enough for the warm-up and the count, so that no row is read twice. */
const storedRows = 30_000;
/** A prime, so the reads jump through all rows. */
const stride = 7_919;

/** Another handle stores the rows, or the reader would find them in its cache. */
export async function loadManyRows(
  [db, loader]: readonly Database[],
  inputs: Inputs,
  names: readonly string[],
): Promise<Record<keyof typeof manyRowsCounts, (index: number) => () => Promise<unknown>>> {
  const value = Buffer.from(inputs.text(100));
  if (names.includes('manyRows')) await loader!.setMany(upTo(storedRows).map((id) => [['row', id], value]));
  let reads = 0;
  let lastId = storedRows;
  return {
    manyRows(index) {
      const read = upTo(rowsPerCall).map(() => ['row', 1 + ((stride * reads++) % storedRows)]);
      const updated = read.slice(0, Math.floor((rowsPerCall + (index % 2)) / 2));
      const written = [...updated, ...upTo(rowsPerCall - updated.length).map(() => ['row', ++lastId])];
      return () =>
        db!.transaction(async (tx) => {
          await tx.getMany(read);
          for (const key of written) tx.set(key, value);
        });
    },
  };
}
