import { expect, it } from 'vitest';
import { seeds } from '../../../node/testing/index.ts';
import { runShop } from './workload.ts';

it.each(Array.from({ length: 15 }, (_, i) => 20 * i + 1))(
  'workflows keep their guarantees in 20 seeds from %i',
  async (from) => {
    const runs = await seeds(20, runShop, { from });
    expect(runs.some(({ killed, paused, faults }) => killed > 0 && paused > 0 && faults > 0)).toBe(true);
  },
);
