import { expect, it } from 'vitest';
import { seedsFor } from '../../effort.ts';
import { runLookups } from './runs.ts';
import { tenantRaces } from './tenant-races.ts';

it.each(Object.entries(tenantRaces))('%s', async (_name, race) => {
  expect(await race()).toEqual([]);
});

it.each(seedsFor('lookups in tenants'))('tenants are strictly serializable in seed %i', async (seed) => {
  const { failures, observations } = await runLookups(seed, true);
  expect(failures).toEqual([]);
  expect(observations).toBeGreaterThan(20);
});
