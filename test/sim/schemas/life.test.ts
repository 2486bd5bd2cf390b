/** `DTP_CLUSTER_LIVES=0-299` selects the seeds. */
import { expect, it } from 'vitest';
import { livesFor } from '../../effort.ts';
import { liveThroughSchemaChanges } from './life.ts';

it.each(livesFor('histories of a schema'))('rows and lookups equal the model in history %i', async (seed) => {
  const counts = await liveThroughSchemaChanges(seed);
  expect(counts.set + counts.update).toBeGreaterThan(10);
  expect(counts.lookup).toBeGreaterThan(3);
});

it.each(livesFor('histories of tenants'))('tenants equal the model in history %i', async (seed) => {
  const counts = await liveThroughSchemaChanges(seed, true);
  expect(counts.set + counts.update).toBeGreaterThan(10);
  expect(counts.lookup).toBeGreaterThan(3);
});
