/** The rows of a backup as a restore writes them. */
import { recordToRestore } from '../layers/join/restored.ts';
import { valueToRestore } from '../layers/queue/restored.ts';
import { isHoldKey } from '../wire/placement/hold-range.ts';
import type { Row, Rows } from './rows.ts';

export interface RowToRestore extends Row {
  /** The row in the backup, if its value differs. */
  readonly original?: Row;
}

/** Omits holds: their transactions had not committed at the backup's timestamp, and nothing would decide them. */
export async function* rowsToRestore(rows: Rows, onOmitted?: (row: Row) => void): AsyncGenerator<RowToRestore[]> {
  for await (const batch of rows) {
    for (const row of batch) if (isHoldKey(row.key)) onOmitted?.(row);
    const kept = batch.filter(({ key }) => !isHoldKey(key));
    if (kept.length === 0) continue;
    yield kept.map((row) => {
      const value = valueToRestore(row.key, row.version, recordToRestore(row.key, row.value));
      return value === row.value ? row : { ...row, value, original: row };
    });
  }
}
