/** Warms up running targets for one workload, and measures them in turns. */
import { alternate } from '../runner/rounds.ts';
import { WarmUps } from '../runner/warm-up.ts';
import type { WorkloadName } from '../workloads/registry.ts';
import type { Measurement, Stand } from './measure.ts';

export interface Series {
  readonly workload: WorkloadName;
  readonly loads: readonly { readonly callers: number; readonly perSecond?: number }[];
}

/** Time for all callers to start before a measurement begins. */
const leadInMs = 250;
const warmSliceMs = 300;
/** Enough callers to keep a target busy. An open loop at a low rate would take hours to warm it up. */
export const warmCallers = 64;

/**
 * Applies each load until clients and servers together have used `warmMs` of processor time on it. Every
 * load needs its own warm-up, because the batches of many callers hardly run the code that one caller depends on. With a
 * wall-clock warm-up, a target that waits for its disk or for a busy machine would be measured before its code is
 * compiled. Wall time is used only where processor time is unavailable.
 */
export async function warmUp(
  stand: Pick<Stand, 'target' | 'measure' | 'usedMs'>,
  { workload, loads }: Series,
  warmMs: number,
  warmUps = new WarmUps(),
): Promise<void> {
  const usedMs = Number.isNaN(stand.usedMs()) ? () => performance.now() : () => stand.usedMs();
  for (const { callers, perSecond } of loads) {
    const fromMs = usedMs();
    const run = { callers: perSecond === undefined ? callers : warmCallers, warmUpMs: 0, measureMs: warmSliceMs };
    await warmUps.run(
      `${stand.target} (${workload}, ${run.callers} at once)`,
      async () => (await stand.measure(workload, 0, run)).result,
      () => usedMs() - fromMs < warmMs,
    );
  }
}

/** Measurements that are compared run consecutively. */
export async function takeTurns(
  stands: readonly Pick<Stand, 'measure'>[],
  { workload, loads }: Series,
  { rounds, seconds }: { readonly rounds: number; readonly seconds: number },
  onMeasured: (measurement: Measurement) => void,
): Promise<void> {
  const contenders = loads.flatMap((load) => stands.map((stand) => ({ load, stand })));
  await alternate(contenders, { rounds }, ({ load, stand }, round) =>
    stand.measure(workload, round, { ...load, warmUpMs: leadInMs, measureMs: seconds * 1_000 }).then(onMeasured),
  );
}
