/** The rows of a backup as a restore writes them. */
import { valueToRestore } from '../layers/queue/restored.ts';
import type { Row, Rows } from './rows.ts';

export interface RowToRestore extends Row {
  /** The row in the backup, if its value differs. */
  readonly original?: Row;
}

export async function* rowsToRestore(rows: Rows): AsyncGenerator<RowToRestore[]> {
  for await (const batch of rows) {
    yield batch.map((row) => {
      const value = valueToRestore(row.key, row.version, row.value);
      return value === row.value ? row : { ...row, value, original: row };
    });
  }
}
