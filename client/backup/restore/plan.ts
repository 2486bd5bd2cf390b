/** What a closed database is waiting for. It keeps that in a system key, so that any process can continue the restore. */
import type { Version } from '../../wire/messages/transaction.ts';
import type { RawCluster } from '../cluster.ts';
import { loadStateOf } from '../load/close.ts';
import type { Picked } from '../stream/pick.ts';
import { readRecords, writeRecord, type Facts } from '../stream/records.ts';
import { runPattern } from '../stream/runs.ts';

export interface RestorePlan {
  readonly isDrill: boolean;
  /** `open` has begun it, so nobody has asked for this particular moment. */
  readonly isOfOpen?: boolean;
  /** Both are set once the moment is picked. */
  readonly run?: string | undefined;
  readonly at?: Version | undefined;
  /** See `Picked.isLastState`. */
  readonly isLastState?: boolean;
  /** All rows are loaded, and only the ledger is not in force yet. */
  readonly awaitsLedger?: boolean;
}

const name = 'restore plan';

export const placeOf = ({ cut, manifest }: Picked): Pick<RestorePlan, 'run' | 'at'> => ({
  run: runPattern.exec(cut?.branch ?? '')?.[0],
  at: manifest.instant,
});

/** Unlike other facts, a plan holds in every timeline, because the restore starts a new one. */
export async function readPlan(cluster: RawCluster): Promise<RestorePlan | undefined> {
  const { all } = await readRecords(cluster, '');
  return (all.find((each) => each.name === name)?.facts as { plan?: RestorePlan } | undefined)?.plan;
}

/** Undefined removes the plan. */
export async function writePlan(cluster: RawCluster, plan: RestorePlan | undefined): Promise<void> {
  const { isKept, nextEpoch: epoch } = await readRecords(cluster, '');
  const facts: Facts & { plan: typeof plan } = { epoch, serial: 0, line: '', plan };
  if (isKept) await writeRecord(cluster.calls, { name, facts });
}

/** Once rows have arrived, the plan that describes them stays. */
export async function planIfClosing(cluster: RawCluster, plan: RestorePlan | undefined): Promise<void> {
  if ((await loadStateOf(cluster)).phase === 'closing') await writePlan(cluster, plan);
}

/** The series may go on while a restore is interrupted. Its remaining rows must be marked like those that have arrived. */
export async function planLastState(cluster: RawCluster, { isLastState = false }: Picked): Promise<boolean> {
  const plan = await readPlan(cluster);
  if (plan === undefined) return isLastState;
  if ((await loadStateOf(cluster)).phase !== 'closing') return plan.isLastState === true;
  if (isLastState !== (plan.isLastState === true)) await writePlan(cluster, { ...plan, isLastState });
  return isLastState;
}
