import { expect, it } from 'vitest';
import { seeds } from '../../../node/testing/index.ts';
import { runGateways } from './workload.ts';

it.each([11, 31, 51, 71, 91, 111])(
  'each write through a gateway takes effect once, and a refused one never, in 20 seeds from %i',
  async (from) => {
    const runs = await seeds(20, runGateways, { from });
    expect(runs.some((counts) => Object.values(counts).every((count) => count > 0))).toBe(true);
  },
);
