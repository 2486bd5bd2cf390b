/** Each end of a session decides alone when to rest, so the present release and an earlier one can be idle together. */
import { expect, it } from 'vitest';
import { presentCode, SimulatedCluster } from '../../bench/runner/simulated.ts';
import { nodeIds } from '../../node/testing/plan/shape.ts';
import { fifthRelease, fourthRelease, load, released, seventhRelease, sixthRelease } from './released.ts';
import { testedReleases } from './tested-releases.ts';

const mixtures = [
  { isClientOld: true, oldNodes: [] },
  { isClientOld: false, oldNodes: ['n1', 'n2', 'n3'] },
  { isClientOld: false, oldNodes: ['n2'] },
];

it.each(
  testedReleases(fourthRelease, fifthRelease, sixthRelease, seventhRelease).flatMap((commit) =>
    mixtures.map((each) => ({ commit, ...each })),
  ),
)(
  'an idle client keeps its sessions and watches, and fails over: %o',
  async ({ commit, isClientOld, oldNodes }) => {
    const directory = await released(commit);
    const files = ['client/index.js', 'node/config.js', 'node/node.js'];
    const old = Object.assign({}, ...(await Promise.all(files.map((file) => load(directory, file)))));
    const cluster = new SimulatedCluster(nodeIds(3), { seed: 'idle', settings: { cluster: 'idle', partitions: 64 } });
    const { world } = cluster;
    await cluster.start(3_000, (id) => (oldNodes.includes(id) ? old : presentCode));
    const connections = new Set();
    const db = await world.settle(cluster.connect('c1', {}, (isClientOld ? old : presentCode).connect));
    const numbers = [...Array(9).keys()];
    const batches = Promise.all(numbers.map((i) => db.watch(['quiet', i], { heartbeatMs: Infinity }).next()));
    await world.runFor(1_000);
    world.network.onSent = (host, _to, _frame, connection) => host === 'c1' && connections.add(connection);
    await world.runFor(40_000);
    expect(connections.size).toBe(3);

    world.host('n1').pause(10_000);
    const beganMs = world.nowMs;
    await world.settle(Promise.all(numbers.map((i) => db.set(['quiet', i, 'k'], i))));
    expect((await world.settle(batches)).map(({ value }) => value.changes[0].value)).toEqual(numbers);
    expect(world.nowMs - beganMs).toBeLessThan(1_270);
  },
  600_000,
);
