/** What each continuous backup has last reported, and the facts that it keeps in the database. */
import { refusalsIn } from '../../client/wire/messages/backup-records.ts';
import type { BackupRecord } from '../../client/wire/messages/survey.ts';

export interface StoredRecord extends BackupRecord {
  /** The time of its report. */
  readonly atMs: number;
}

const recordsMax = 16;

/** Whether the record is a delayed message, or one from a former writer. */
export function isOutdated(records: readonly BackupRecord[], { name, facts: given }: BackupRecord): boolean {
  const known = records.find((each) => each.name === name)?.facts;
  return known !== undefined && given !== undefined && (given.epoch - known.epoch || given.serial - known.serial) < 0;
}

/** Makes the record's permit and refusal stop only the writes of this user, or without one, those of all users. */
export function limitedTo(
  user: string | undefined,
  record: BackupRecord,
  records: readonly BackupRecord[],
): BackupRecord {
  const { name, report, refusal } = record;
  const [before] = refusalsIn(records.filter((each) => each.name === name));
  const others = before === undefined ? [] : before.users;
  const users = user === undefined || others === undefined ? undefined : [...new Set([...others, user])];
  return {
    ...record,
    ...(report?.permit && { report: { ...report, permit: { ...report.permit, user } } }),
    ...(refusal && { refusal: { ...refusal, users } }),
  };
}

/** A part that the record lacks is kept. An outdated record changes nothing. */
export function withRecord(records: readonly StoredRecord[], record: BackupRecord, nowMs: number): StoredRecord[] {
  const before = records.find(({ name }) => name === record.name);
  if (isOutdated(records, record)) return [...records];
  const atMs = record.report === undefined ? (before?.atMs ?? nowMs) : nowMs;
  return [...records.filter((each) => each !== before), { ...before, ...record, atMs }].slice(-recordsMax);
}
