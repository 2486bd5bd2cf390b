/** What each continuous backup has last reported, and the facts that it keeps in the database. */
import { uint } from '../../client/wire/messages/field-types.ts';
import type { BackupRecord } from '../../client/wire/messages/survey.ts';

export interface StoredRecord extends BackupRecord {
  /** The time of its report. */
  readonly atMs: number;
}

const recordsMax = 16;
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

/** Whether the record is a delayed message, or one from a former writer. */
export function isOutdated(records: readonly BackupRecord[], { name, facts: given }: BackupRecord): boolean {
  const known = records.find((each) => each.name === name)?.facts;
  return known !== undefined && given !== undefined && (given.epoch - known.epoch || given.serial - known.serial) < 0;
}

/** A part that the record lacks is kept. An outdated record changes nothing. */
export function withRecord(records: readonly StoredRecord[], record: BackupRecord, nowMs: number): StoredRecord[] {
  const before = records.find(({ name }) => name === record.name);
  if (isOutdated(records, record)) return [...records];
  const atMs = record.report === undefined ? (before?.atMs ?? nowMs) : nowMs;
  return [...records.filter((each) => each !== before), { ...before, ...record, atMs }].slice(-recordsMax);
}
