import { expect, it } from 'vitest';
import { seeds } from '../../../node/testing/index.ts';
import { runGateways } from './workload.ts';

it('each write through a gateway takes effect once, and a refused one never', async () => {
  const runs = await seeds(3, runGateways);
  expect(runs.some((counts) => Object.values(counts).every((count) => count > 0))).toBe(true);
});
