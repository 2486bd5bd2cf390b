/** Marks the record of a table's space, so that nodes refuse the writes that would bypass the table's indexes or its time to live. */
import { perRouter } from '../../connection/per-router.ts';
import type { Router } from '../../connection/routing.ts';
import { isGuardedTable, levelOfDefaultVersions, type SpaceRecord } from '../../formats/space-record.ts';
import { decodeOf } from '../../keys/stored.ts';
import type { OperationOptions } from '../../options.ts';
import { GetCall } from '../../transaction/single.ts';
import { DtpError } from '../../wire/errors.ts';
import { changeRecord, meansNoRecord, readRecord } from '../spaces/records.ts';
import { definitionKey, isMaintained, type TableDefinition } from '../spaces/table-definition.ts';
import { setsExpiry } from './rows.ts';

interface Check {
  /** What it has checked. A restore can bring another record, and disconnects the handle. */
  readonly subject: string;
  repeatAtMs: number;
  /** Undefined once it has ended. */
  running?: Promise<void> | undefined;
}

/** A write does not need the mark, so it waits only this long for each request. */
const checkMs = 1_000;
const repeatMs = 10_000;

/** By the name of the table. */
const checksOf = perRouter(() => new Map<string, Check>());

/** `level` is the cluster's feature level. */
export function needsMark(table: TableDefinition | undefined, level: number): boolean {
  if (table === undefined || table.status === 'DELETING') return false;
  return table.indexes.some(isMaintained) || (level >= levelOfDefaultVersions && setsExpiry(table));
}

/** Whether a repetition would fail too: the user may not change the record, or the space can have none. */
export const cannotMark = (error: unknown): boolean =>
  meansNoRecord(error) || (error instanceof DtpError && ['not-allowed', 'change-refused'].includes(error.code));

/** Call it after a change of the table. It always writes the record, so that a slower call with an older definition must read again. */
export async function markTableIndexes(router: Router, name: string, calls: OperationOptions = {}): Promise<void> {
  const marked = async (record: SpaceRecord): Promise<SpaceRecord> => {
    const stored = await new GetCall(router, definitionKey(name), calls, (_version, value) => value).begin();
    const table = stored === null ? undefined : (decodeOf(name, stored) as TableDefinition);
    const hasTableIndexes = needsMark(table, router.level);
    // Under a version, nodes enforce the mark anyway, and another `writerLevel` would change the claim.
    if (record.version > 0 || router.level < levelOfDefaultVersions) return { ...record, hasTableIndexes };
    return { ...record, hasTableIndexes, writerLevel: hasTableIndexes ? levelOfDefaultVersions : undefined };
  };
  await changeRecord(router, name, marked, calls);
}

/** Corrects the mark of a table that was changed below feature level 7, or by 0.7.0. Undefined if there is nothing to wait for. */
export function checkMark(router: Router, table: TableDefinition): Promise<void> | undefined {
  if (router.level < levelOfDefaultVersions) return undefined;
  const { name, id, revision } = table;
  const subject = `${id} ${revision} ${router.disconnections}`;
  const last = checksOf(router).get(name);
  if (last?.subject === subject && router.nowMs() < last.repeatAtMs) return last.running;
  const check: Check = { subject, repeatAtMs: Infinity };
  const correct = async (): Promise<void> => {
    const calls = { timeoutMs: checkMs };
    try {
      const record = await readRecord(router, name, calls);
      if (isGuardedTable(record) !== needsMark(table, router.level)) await markTableIndexes(router, name, calls);
    } catch (error) {
      if (!cannotMark(error)) check.repeatAtMs = router.nowMs() + repeatMs;
      if (!(error instanceof DtpError)) throw error;
    } finally {
      check.running = undefined;
    }
  };
  checksOf(router).set(name, check);
  return (check.running = correct());
}
