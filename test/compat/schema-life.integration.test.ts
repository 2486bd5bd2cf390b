/** The model of schema changes, with clients of 0.7.0 beside current ones. `DTP_CLUSTER_LIVES=0-99` selects the seeds. */
import { expect, it } from 'vitest';
import { livesFor } from '../effort.ts';
import { mixtures } from '../sim/schemas/clients.ts';
import { liveThroughSchemaChanges } from '../sim/schemas/life.ts';
import { seventhRelease } from './released.ts';
import { simulatedClientOf } from './simulated-client.ts';

const former = await simulatedClientOf(seventhRelease);
const cases = livesFor('histories beside a release').map((seed) => ({
  seed,
  mixture: mixtures[seed % mixtures.length],
  inTenants: seed % 2 === 1,
  level: seed % 4 < 2 ? 6 : 7,
}));

it.each(cases)('rows and lookups equal the model in %o', async ({ seed, mixture, inTenants, level }) => {
  const counts = await liveThroughSchemaChanges(seed, inTenants, { former, mixture, level });
  expect(counts[`calls of ${former.name}`]).toBeGreaterThan(3);
  expect(counts['calls of present']).toBeGreaterThan(3);
  expect(counts.lookup).toBeGreaterThan(3);
});
