/** Plans in which a single node grows to three replicas and shrinks back, so that commits enter and leave the short path. */
import type { Injection } from '../../../node/testing/faults/fault.ts';
import { goodDay } from '../../../node/testing/plan/conditions.ts';
import { drawPlan, type Plan, type PlanOptions } from './plan.ts';

const orders: readonly Pick<Injection, 'moment' | 'amount' | 'on'>[] = [
  { moment: 'join', amount: 0.5, on: [] },
  { moment: 'replicas', amount: 3, on: [] },
  { moment: 'replicas', amount: 1, on: [] },
  { moment: 'drain', amount: 0, on: ['n3'] },
  { moment: 'drain', amount: 0, on: ['n1'] },
];
export const growthSteps = orders.length;
const durationMs = 8_000;

export function drawGrowth({ seed, workload, faults = [] }: PlanOptions): Plan {
  const fixed = { nodes: 1, protocols: ['dtp'], releases: 'present', heals: false } as const;
  const plan = drawPlan({ ...fixed, seed, workload, faults: [...faults, 'membership'] });
  const stretch = durationMs / plan.durationMs;
  const injections = [
    ...plan.injections
      .filter(({ fault }) => fault !== 'membership')
      .map((each) => ({ ...each, atMs: Math.round(each.atMs * stretch), lastsMs: Math.min(each.lastsMs, 300) })),
    ...orders.map((order, i) => ({ ...order, fault: 'membership', atMs: 700 * (i + 1), lastsMs: 0, against: [] })),
  ];
  const changes = { spares: Math.max(2, plan.shape.changes?.spares ?? 0), operators: 1, replicasMin: 1 };
  return {
    ...plan,
    durationMs,
    conditions: goodDay,
    shape: { ...plan.shape, partitions: Math.min(4, plan.shape.partitions), changes },
    clients: plan.clients.map((client) => ({ ...client, pauseMs: Math.ceil(client.pauseMs * stretch) })),
    injections: injections.sort((a, b) => a.atMs - b.atMs),
  };
}
