/** `DTP_CLUSTER_LIVES=1-1000` selects the seeds. */
import { beforeAll, expect, it } from 'vitest';
import { seedsFor } from '../../effort.ts';
import { Life } from './life.ts';
import { useVirtualTime } from './machine.ts';
import { useNoSettings } from './process.ts';

beforeAll(useVirtualTime);
beforeAll(useNoSettings);

const chosen = process.env.DTP_CLUSTER_LIVES?.split(',').flatMap((range) => {
  const [first, last = first] = range.split('-').map(Number);
  return Array.from({ length: last - first + 1 }, (_, i) => first + i);
});

it.each(chosen ?? seedsFor('lives of a backup series'))('a series keeps its promises: seed %i', async (seed) => {
  await expect(new Life(seed).run()).resolves.toBeUndefined();
});
