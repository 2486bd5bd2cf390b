import { describe, expect, it } from 'vitest';
import { simulate } from '../../node/testing/index.ts';

describe('limited resources in a simulation', () => {
  it.each([{ linkBytesPerSecond: 100_000 }, { diskBytesPerSecond: 100_000 }, { processorSpeed: 0.003 }])(
    '%o delays writes until it is healed',
    async (limits) => {
      await simulate({ seed: 1 }, async ({ db, cluster, now, sleep }) => {
        const burstMs = async () => {
          const began = now();
          await Promise.all([1, 2, 3].map((i) => db.set(['k', i], 'x'.repeat(10_000))));
          return now() - began;
        };
        cluster.limit(cluster.nodes, limits);
        expect(await burstMs()).toBeGreaterThan(200);
        cluster.heal();
        await sleep(2_000);
        expect(await burstMs()).toBeLessThan(50);
      });
    },
  );

  it('pauses a stuttering node in every period', async () => {
    await simulate({ seed: 1, nodes: 1 }, async ({ db, cluster, now, sleep }) => {
      const began = now();
      cluster.stutter('n1', 300, 400);
      await sleep(810);
      await db.set('k', 1);
      expect(now() - began).toBeGreaterThan(1_100);
    });
  });

  it('names a wrong argument', async () => {
    await simulate({ seed: 1, nodes: 1 }, ({ cluster }) => {
      expect(() => cluster.limit(['n1'], { processorSpeed: 0 })).toThrow('processorSpeed must be a number above 0');
      expect(() => cluster.limit(['n1'], { cpu: 1 } as object)).toThrow('there is no limit cpu');
      expect(() => cluster.stutter('n1', 700, 600)).toThrow('a longer period');
    });
  });
});
