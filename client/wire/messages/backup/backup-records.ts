/** What clients and nodes conclude from the records of continuous backups. */
import type { BackupRecord, BackupStatus } from '../survey.ts';
import type { Version } from '../transaction.ts';

/** Stands before the `source` of a drill. */
export const drillPrefix = 'drill:';

/** `absent`: the database has no continuous backup. `displaced`: another database has taken its series over. */
export type FlushState = 'stored' | 'waiting' | 'absent' | 'drill' | 'displaced';

/** Why the database refuses writes, if it does. A new run has a higher epoch, and so ends the refusal. */
export function refusalIn(records: readonly BackupRecord[]): string | undefined {
  return records.find(({ refusal, facts }) => refusal && refusal.epoch >= (facts?.epoch ?? 0))?.refusal?.message;
}

/** The changes up to `at` count as stored when every running backup has them, and at least one backup does. */
export function flushStateOf(status: BackupStatus | undefined, at: Version): FlushState {
  const { records = [], source, lagMs } = status ?? {};
  if (source?.startsWith(drillPrefix) === true) return 'drill';
  if (refusalIn(records) !== undefined) return 'displaced';
  if (lagMs === undefined) return 'absent';
  const has = ({ facts }: BackupRecord): boolean => (facts?.stored ?? 0) >= at && facts?.hasGap !== true;
  // The report without a name has no position.
  const running = records.filter(({ name, report }) => name !== '' && report && report.isSilent !== true);
  return records.some(has) && running.every(has) ? 'stored' : 'waiting';
}
