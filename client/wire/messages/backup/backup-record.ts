/** Validates the record that a continuous backup sends with `backupTaken`. */
import { uint } from '../field-types.ts';
import type { BackupRecord } from '../survey.ts';

const lengthMax = 4_000;

/** Null if the text is not a record. */
export function parseRecord(text: unknown): BackupRecord | null {
  if (typeof text !== 'string' || text.length > lengthMax) return null;
  try {
    const record = JSON.parse(text) as BackupRecord;
    const { name, report, facts, refusal } = record;
    const numbers = [
      ...(report ? [report.lagMs, report.lagMsMax] : []),
      ...(report?.permit === undefined ? [] : [report.permit.forMs, report.permit.untilMs]),
      ...(facts ? [facts.epoch, facts.serial] : []),
      ...(refusal ? [refusal.epoch] : []),
    ];
    const texts = [name, ...(refusal ? [refusal.message] : [])];
    return texts.every((each) => typeof each === 'string') && numbers.every((each) => uint(each)) ? record : null;
  } catch {
    return null;
  }
}
