/** Finds the copies that may still have a redacted value. */
import type { Database } from '../../index.ts';
import { routerOf } from '../../router-of.ts';
import { wallMsOf } from '../../wire/instants.ts';

export interface Copies {
  /** When the value was written. Null while versions are ahead of the clocks, because its version does not tell then. */
  readonly since: Date | null;
  readonly recoveryPoints: string[];
}

export async function copiesOf(db: Database, version: number): Promise<Copies> {
  // The client learns from a snapshot whether versions are ahead.
  await (await db.snapshot()).close();
  const since = routerOf(db).clockLeadMs > 0 ? null : new Date(wallMsOf(version));
  const recoveryPoints = (await db.recoveryPoints()).flatMap(({ id, points }) =>
    points.filter(({ takenAt }) => since === null || takenAt >= since).map(({ name }) => `${name} on ${id}`),
  );
  return { since, recoveryPoints };
}
