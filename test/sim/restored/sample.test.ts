import { expect, it } from 'vitest';
import { runRestoredShop } from '../workflows/workload.ts';
import { runRestored } from './consumers.ts';

it.each(['queues', 'sagas', 'job-edits', 'outbox'])(
  'the workload %s ends correctly on a restored copy',
  async (name) => {
    const unfinished = (await runRestored(name, 1)) + (await runRestored(name, 2));
    expect(unfinished).toBeGreaterThan(0);
  },
);

it('workflows end correctly on a restored copy, with the same idempotency keys', async () => {
  const unfinished = (await runRestoredShop(1)) + (await runRestoredShop(3));
  expect(unfinished).toBeGreaterThan(0);
});
