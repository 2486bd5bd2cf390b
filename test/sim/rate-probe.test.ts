import { expect, it } from 'vitest';
import { simulate } from '../../node/testing/index.ts';
import { goodDay } from '../../node/testing/plan/conditions.ts';
import { RateProbe } from './rate-probe.ts';

it('the liveness check notices a cluster that serves single writes promptly, but stays throttled', () =>
  simulate({ seed: 1 }, async ({ db, cluster, sleep, now }) => {
    const plan = { conditions: goodDay, shape: { timing: { tickIntervalMs: 50 } }, injections: [{ fault: 'burst' }] };
    const probe = new RateProbe(plan, now);
    await probe.measure({ db, sleep });
    cluster.limit(cluster.nodes, { linkBytesPerSecond: 6_000 });
    expect(await probe.awaitReturn({ db, sleep }, 0)).toMatch(/^rate-lost: .* a burst takes/);
    cluster.heal();
    expect(await probe.awaitReturn({ db, sleep }, 0)).toBeNull();
  }));
