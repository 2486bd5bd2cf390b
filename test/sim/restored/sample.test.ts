import { expect, it } from 'vitest';
import { runRestoredShop } from '../workflows/workload.ts';
import { runRestored } from './consumers.ts';

// Even seeds have three nodes and faults. seeds.long.test.ts runs those for all workloads.
it.each([
  ['queues', 1],
  ['sagas', 1],
  ['sagas', 2],
  ['job-edits', 1],
  ['outbox', 1],
])('the workload %s ends correctly on a restored copy in seed %i', async (name, seed) => {
  expect(await runRestored(name, seed)).toBeGreaterThan(0);
});

it('workflows end correctly on a restored copy, with the same idempotency keys', async () => {
  expect(await runRestoredShop(1)).toBeGreaterThan(0);
});
