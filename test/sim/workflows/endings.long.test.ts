import { expect, it } from 'vitest';
import { seeds } from '../../../node/testing/index.ts';
import { runEndings } from './endings.ts';

it.each(Array.from({ length: 10 }, (_, i) => 20 * i + 1))(
  'cancelled and terminated runs end correctly in 20 seeds from %i',
  async (from) => {
    await expect(seeds(20, runEndings, { from })).resolves.toBeDefined();
  },
);
