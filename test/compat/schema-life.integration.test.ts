/** The model of schema changes, with clients of 0.6.0 beside current ones. `DTP_CLUSTER_LIVES=0-99` selects the seeds. */
import { expect, it } from 'vitest';
import { livesFor } from '../effort.ts';
import { mixtures } from '../sim/schemas/clients.ts';
import { liveThroughSchemaChanges } from '../sim/schemas/life.ts';
import { sixthRelease } from './released.ts';
import { simulatedClientOf } from './simulated-client.ts';

const former = await simulatedClientOf(sixthRelease);
const cases = livesFor('histories beside a release').map((seed) => ({
  seed,
  mixture: mixtures[seed % mixtures.length],
  inTenants: seed % 2 === 1,
}));

it.each(cases)('rows and lookups equal the model in %o', async ({ seed, mixture, inTenants }) => {
  const counts = await liveThroughSchemaChanges(seed, inTenants, { former, mixture });
  expect(counts[`calls of ${former.name}`]).toBeGreaterThan(3);
  expect(counts['calls of present']).toBeGreaterThan(3);
  expect(counts.lookup).toBeGreaterThan(3);
});
