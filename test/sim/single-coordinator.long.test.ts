/** Single-coordinator mode ends on a saturated link, which a pause of the coordinator must not be taken for. */
import { expect, it } from 'vitest';
import { simulate, type Simulation } from '../../node/testing/index.ts';

/** The first node's mode before a fault under load, and two seconds after it. */
async function modesAround(callers: number, value: string, fault: (simulation: Simulation) => unknown) {
  const { result } = await simulate({ nodes: 7, gathering: true, seed: 1 }, async (simulation) => {
    const { db, cluster, sleep } = simulation;
    const mode = async () => (await db.status())[0].transactions.gathers;
    cluster.slow(cluster.nodes, 30);
    await sleep(3_000);
    let calls = 0;
    let isOver = false;
    const work = Array.from({ length: callers }, async () => {
      while (!isOver) await db.set([calls++], value, { timeoutMs: 30_000 });
    });
    const [before] = await Promise.all([sleep(1_200).then(mode), sleep(1_500)]);
    await fault(simulation);
    const after = await sleep(2_000).then(mode);
    isOver = true;
    await Promise.all(work);
    return [before, after];
  });
  return result;
}

// It depends on the moment whether the node reads the delayed answers before its late timers fire.
it.each([400, 700])('a pause of the coordinator after %i ms does not end the mode', async (ms) => {
  const modes = await modesAround(24, '', ({ cluster, sleep }) => sleep(ms).then(() => cluster.pause('n1', 400)));
  expect(modes).toEqual(['everything', 'everything']);
});

it('narrow links end the mode', async () => {
  const limits = { linkBytesPerSecond: 60_000 };
  const modes = await modesAround(64, 'x'.repeat(1_000), ({ cluster }) => cluster.limit(cluster.nodes, limits));
  expect(modes).toEqual(['everything', 'nothing']);
});
