/** Gives some runs an audit log. It is drawn from a stream of its own, so the rest of a seed's plan does not depend on it. */
import { Random } from '../../../node/testing/world/random.ts';
import type { ClusterShape } from '../../../node/testing/plan/shape.ts';

const auditChance = 0.25;
const KiB = 1_024;

export function withAudit<P extends { readonly seed: string; readonly shape: ClusterShape }>(
  plan: P,
  wanted: boolean | undefined,
): P {
  const random = new Random(plan.seed).fork('audit');
  const isDrawn = random.chance(auditChance);
  if (!(wanted ?? isDrawn)) return plan;
  // The small sizes are below what a configuration may ask for, so that files rotate within a run.
  const bytesMax = random.pick([64 * KiB, 256 * KiB, 4_096 * KiB]);
  return { ...plan, shape: { ...plan.shape, audit: { bytesMax, writes: random.chance(0.75) ? [''] : [] } } };
}
