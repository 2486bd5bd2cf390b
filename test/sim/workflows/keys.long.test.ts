import { expect, it } from 'vitest';
import { seeds } from '../../../node/testing/index.ts';
import { runKeys } from './keys.ts';

it.each(Array.from({ length: 10 }, (_, i) => 20 * i + 1))(
  'each effect has one idempotency key of its own in 20 seeds from %i',
  async (from) => {
    expect(Math.max(...(await seeds(20, runKeys, { from })))).toBeGreaterThan(0);
  },
);
