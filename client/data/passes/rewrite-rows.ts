/** The pass of a migration over the rows. It writes those whose value changes, and the entries of new indexes. */
import type { IndexEntry } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import { entryValue } from '../indexes/entries.ts';
import { rowIn, stepsOf, type Job } from './repair.ts';
import { Claims, requireFree } from '../indexes/unique.ts';
import type { StoredRow } from '../spaces/scan.ts';
import { inHalves, inParallel } from '../../ranges/steps.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { MigrationPlan } from './row-plans.ts';

export interface RewriteJob extends Job {
  readonly plan: (row: StoredRow) => MigrationPlan;
  /** Whether to write this entry of the row. A wrong answer only costs time, because the indexes are compared afterwards. */
  readonly isNew: (plan: MigrationPlan, entry: IndexEntry) => boolean;
  /** Called once for each row that still exists, with what it holds after its step. */
  readonly afterRow: (plan: MigrationPlan) => void;
}

const newEntriesOf = (job: RewriteJob, plan: MigrationPlan): [EncodedKey, IndexEntry][] =>
  [...plan.entries].filter(([, entry]) => job.isNew(plan, entry));

const keysWritten = (job: RewriteJob, plan: MigrationPlan): number =>
  Number(plan.rewritten !== undefined) + newEntriesOf(job, plan).length;

export async function rewriteRows(job: RewriteJob, rows: readonly StoredRow[]): Promise<void> {
  await inParallel(stepsOf(job, rows), job.stepsAtOnce, async (plans) => {
    const due: MigrationPlan[] = [];
    for (const plan of plans) {
      if (keysWritten(job, plan) > 0) due.push(plan);
      else job.afterRow(plan);
    }
    await inHalves(due, async (some) => {
      for (const plan of await job.transaction((tx) => writeStep(job, tx, some))) {
        if (plan.rewritten !== undefined) job.counts.rewritten++;
        job.afterRow(plan);
      }
    });
    job.afterStep();
  });
}

/** Resolves to the plans that it has carried out. */
async function writeStep(
  job: RewriteJob,
  tx: Transaction,
  planned: readonly MigrationPlan[],
): Promise<readonly MigrationPlan[]> {
  // Conflicts are rare, so the first attempt reads nothing.
  const presumes = tx.attempt().number === 1;
  const plans = presumes ? planned : await currentPlans(job, tx, planned);
  const claims = new Claims();
  const checks: (() => Promise<void>)[] = [];
  for (const plan of plans) {
    const { row, rewritten } = plan;
    const key = decodeParts(row.key);
    if (presumes) tx.presumeVersion(key, row.version, rewritten === undefined ? row.value : undefined);
    // The layers would maintain the indexes a second time.
    if (rewritten !== undefined) tx.replaceChange(key, { kind: 'write', value: rewritten });
    for (const [encoded, entry] of newEntriesOf(job, plan)) {
      const write = (): void => tx.writeValue(entry.key, entryValue(row.key, row.value));
      if (entry.isUnique === true) claims.add(row.key, [encoded, entry]);
      if (entry.isUnique !== true || (presumes && tx.presumeAbsent(entry.key))) write();
      else checks.push(() => requireFree(tx, job.space, row.key, [encoded, entry]).then(write));
    }
  }
  await Promise.all(checks.map((check) => check()));
  return plans;
}

async function currentPlans(
  job: RewriteJob,
  tx: Transaction,
  planned: readonly MigrationPlan[],
): Promise<MigrationPlan[]> {
  const plans = planned.map(async (before) => {
    const row = await rowIn(tx, before.row.key);
    if (row === undefined) return [];
    return row.version === before.row.version ? before : job.plan(row);
  });
  return (await Promise.all(plans)).flat();
}
