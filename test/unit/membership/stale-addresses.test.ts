/** Restarts in a simulated cluster whose nodes cannot dial each other for a while, as with a DNS cache. */
import { expect, it } from 'vitest';
import { Node } from '../../../node/node.ts';
import { SimCluster } from '../../../node/testing/cluster.ts';
import { goodDay } from '../../../node/testing/plan/conditions.ts';
import { Random } from '../../../node/testing/world/random.ts';
import { World } from '../../../node/testing/world/world.ts';

async function started(more = {}) {
  const pages = new Map();
  const shape = { nodes: 3, replicationFactor: 3, partitions: 16, timing: {}, store: {}, ...more };
  const world = new World({ seed: 'stale' });
  const cluster = new SimCluster(world, shape, goodDay, (runtime, config, id) => {
    const listen = runtime.listen.bind(runtime);
    runtime.listen = (url, accept, done, web) => {
      pages.set(id, web.answer);
      return listen(url, accept, done);
    };
    return new Node(runtime, config, id);
  });
  const readyAfter = async (ms: number, query = 'majority') => {
    await world.runFor(ms);
    expect(cluster.failures).toEqual([]);
    const isReady = (id: string) => pages.get(id)({ method: 'GET', path: '/readyz', query }).status === 200;
    return [...cluster.nodes.keys()].filter(isReady).sort().join();
  };
  for (const id of cluster.ids) cluster.start(id);
  await world.runFor(4_000);
  /** The node returns at an address that nobody knows until the fault is healed. */
  const move = (id: string) => {
    cluster.stopNode(id, 500);
    return world.network.refuse(id);
  };
  return { cluster, readyAfter, move };
}

it.each(['n1', 'n2', 'n3'])('%s connects by itself, and then stands in for the next node that stops', async (id) => {
  const { cluster, readyAfter, move } = await started();
  move(id);
  expect(await readyAfter(4_000)).toBe('n1,n2,n3');
  cluster.stopNode(id === 'n2' ? 'n1' : 'n2', 60_000);
  const options = { random: new Random(id), hasty: false, cacheBytes: 0 };
  cluster.addClient('c1', options, async ({ db }) => void (await db.set('a', 1, { timeoutMs: 2_000 })));
  await readyAfter(3_000);
  expect(cluster.clientsDone).toBe(true);
});

it('with certificates, a node waits for a running peer while both addresses are stale', async () => {
  const { readyAfter, move } = await started({ login: 'required' });
  move('n3');
  expect(await readyAfter(4_000)).toBe('n1,n2,n3');
  const stale = move('n2');
  expect(await readyAfter(20_000)).toBe('n1,n3');
  stale.heal();
  expect(await readyAfter(4_000)).toBe('n1,n2,n3');
});

it('a node with a new disk and a new address refills', async () => {
  const { cluster, readyAfter } = await started();
  cluster.crash('n3', 500);
  cluster.wipe('n3');
  cluster.world.network.refuse('n3');
  expect(await readyAfter(15_000)).toBe('n1,n2,n3');
});

it('a running node stays ready alone, and a stopped cluster becomes ready with a majority', async () => {
  const { cluster, readyAfter } = await started();
  for (const id of ['n1', 'n2']) cluster.switchOff(id);
  expect(await readyAfter(3_000)).toBe('n3');
  cluster.crash('n3', 0);
  // Without the query, a script can wait for each node before it starts the next.
  expect(await readyAfter(2_000, '')).toBe('');
  expect(await readyAfter(2_000, '')).toBe('n3');
  expect(await readyAfter(90_000)).toBe('');
  cluster.switchOn('n2');
  expect(await readyAfter(4_000)).toBe('n2,n3');
});
