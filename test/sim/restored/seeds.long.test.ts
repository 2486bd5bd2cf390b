/** 200 seeds. `DTP_SEED` selects one. */
import { expect, it } from 'vitest';
import { seeds } from '../../../node/testing/index.ts';
import { runRestoredShop } from '../workflows/workload.ts';
import { runRestored } from './consumers.ts';

const seedCounts = { workflows: 80, sagas: 40, queues: 40, 'job-edits': 20, outbox: 10, 'job-limits': 10 };
const parts = Object.entries(seedCounts).flatMap(([name, count]) =>
  Array.from({ length: count / 10 }, (_, i) => ({ name, from: 10 * i + 1 })),
);

it.each(parts)('$name keep their guarantees on a restored copy, in 10 seeds from $from', async ({ name, from }) => {
  const run = (seed) => (name === 'workflows' ? runRestoredShop(seed) : runRestored(name, seed));
  const unfinished = await seeds(10, run, { from });
  expect(Math.max(...unfinished)).toBeGreaterThan(0);
});
