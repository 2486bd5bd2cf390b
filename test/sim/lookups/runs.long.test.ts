import { expect, it } from 'vitest';
import { tryLookups } from './runs.ts';

it.each(Array.from({ length: 500 }, (_, i) => i + 1))('lookups are strictly serializable in seed %i', async (seed) => {
  expect(await tryLookups(seed)).toEqual([]);
});
