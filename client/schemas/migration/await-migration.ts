/** For a process that may not convert rows, but may use the space once another has migrated it. */
import { pause } from '../../connection/retry.ts';
import type { Handle } from '../../layers/handle.ts';
import { progressKeyOf } from '../../layers/versions/migration-progress.ts';
import type { OperationOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { oldestRowOf } from '../compatibility.ts';
import { readRecord } from '../records.ts';
import { pollEveryMs, stalledAfterMs } from './migration.ts';

/** Resolves to true when no row is older than `version`, and to false if no migration is making progress. */
export async function awaitMigration(
  db: Handle,
  space: string,
  version: number,
  calls: OperationOptions,
): Promise<boolean> {
  const router = routerOf(db);
  let [seen, changedMs] = [0, router.nowMs()];
  while (oldestRowOf(await readRecord(router, space, calls)) < version) {
    const progress = (await db.entry(progressKeyOf(space), calls))?.version ?? 0;
    if (progress !== seen) [seen, changedMs] = [progress, router.nowMs()];
    else if (router.nowMs() >= changedMs + stalledAfterMs) return false;
    await pause(router.environment, pollEveryMs);
  }
  return true;
}
