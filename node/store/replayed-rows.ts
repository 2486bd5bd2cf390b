/** Finds the rows that a replay of the journal will look up. Only the speed of a start depends on the result. */
import { familyOf } from '../../client/wire/placement/families.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import type { Table } from '../runtime/runtime.ts';
import { slotOf } from './hash.ts';
import { surveyFor } from './identity/next-identity.ts';
import { replayJournal } from './journal/survey.ts';
import { readFacts } from './meta.ts';
import type { OpeningOptions } from './opening.ts';
import type { JournalRecord } from './records.ts';
import { dataKey, indexKey } from './rows.ts';

export type WrittenKeys = (record: JournalRecord) => readonly Key[];

export function replayedRows(
  table: Table,
  { runtime, label, partitionOf }: OpeningOptions,
  writtenBy: WrittenKeys,
): Buffer[] {
  const keys = new Set<Key>();
  try {
    const survey = surveyFor(runtime.disk, readFacts(table, label, runtime, true));
    replayJournal(runtime.disk, survey, (record) => writtenBy(record).forEach((key) => keys.add(key)));
  } catch {
    // Opening the store reads all this again, and reports what is wrong.
    return [];
  }
  // The index confirms the absence of a new key.
  const indexed = new Set([...keys].map((key) => familyOf(key) ?? key));
  return [...[...keys].map((key) => dataKey(partitionOf(key), slotOf(key), key)), ...[...indexed].map(indexKey)];
}
