/** The timeline ID in simulated clusters, and that clients cannot access system keys. */
import { expect, it } from 'vitest';
import { encodeBody } from '../../../client/wire/messages/codec.ts';
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import { Session, sessionDefaults } from '../../../client/wire/transport/session.ts';
import { lineKey } from '../../../node/reserved/cluster-timeline.ts';
import { rewrittenPut } from '../../../node/store/meta.ts';
import { withRows } from '../../../node/testing/faults/losses.ts';
import { SimCluster } from '../../../node/testing/cluster.ts';
import { goodDay } from '../../../node/testing/plan/conditions.ts';
import { urlOf } from '../../../node/testing/plan/shape.ts';
import { releases } from '../../../node/testing/plan/releases.ts';
import { World } from '../../../node/testing/world/world.ts';

function clusterOf(nodes: number, network = {}): { world: World; cluster: SimCluster; lines: () => unknown[] } {
  const world = new World({ seed: 'line', network });
  const shape = { nodes, replicationFactor: Math.min(3, nodes), partitions: 16, timing: {}, store: {} };
  const cluster = new SimCluster(world, shape, goodDay);
  for (const id of cluster.ids) cluster.start(id);
  return { world, cluster, lines: () => cluster.ids.map((id) => cluster.nodes.get(id)?.status['line'] ?? null) };
}

const isAgreed = (lines: readonly unknown[]): boolean => lines[0] !== null && new Set(lines).size === 1;

it.each([1, 5])(
  '%i nodes agree on one timeline ID, whichever nodes store it, and keep it across restarts',
  async (nodes) => {
    const { world, cluster, lines } = clusterOf(nodes);
    await world.until(() => isAgreed(lines()));
    const [line] = lines();
    expect(line).toMatch(/^[0-9a-f]{32}$/);
    for (const id of cluster.ids) cluster.crash(id, 100);
    await world.runFor(1_000);
    await world.until(() => isAgreed(lines()));
    expect([lines()[0], cluster.failures]).toEqual([line, []]);
  },
);

it('two replicas that were restored together do not abort each other’s new timeline ID forever', async () => {
  const network = { latency: { baseMs: 40, jitterMs: 0, tailChance: 0, tailMs: 0 } };
  const { world, cluster, lines } = clusterOf(2, network);
  await world.until(() => isAgreed(lines()));
  const [before] = lines();
  for (const id of cluster.ids) {
    cluster.crash(id, 100);
    const { disk } = world.host(id);
    disk.table = withRows(disk.table, [rewrittenPut()]);
  }
  await world.runFor(20_000);
  expect([isAgreed(lines()), lines().includes(before), cluster.failures]).toEqual([true, false, []]);
});

it('a cluster whose feature level has not risen has no timeline ID', async () => {
  const { world, cluster, lines } = clusterOf(3);
  world.host('n3').release = releases.first;
  cluster.crash('n3', 10);
  await world.runFor(20_000);
  expect(lines()).toEqual([null, null, null]);
});

it('clients can neither read nor write system keys', async () => {
  const { world, lines } = clusterOf(1);
  await world.until(() => isAgreed(lines()));
  const answers: Message[] = [];
  world.addHost('stranger').start((runtime) => {
    Session.dial(runtime, urlOf('n1'), [Tag.hello, 2, null, null, null, 0, 0, 0, 0, null, 2], sessionDefaults, {
      judge: () => null,
      opened: () => {},
      closed: () => {},
      received: (session, message) => {
        if (message[0] !== Tag.grant) return void answers.push(message);
        const [, number] = message;
        const body = encodeBody([[], [lineKey, Buffer.from('mine')]]);
        session.send([Tag.get, 1, 1_000, 1, [lineKey]]);
        session.send([Tag.read, 2, 1_000, 1, ['\x02a\0', lineKey]]);
        session.send([Tag.commit, 3, 1_000, number, 1, null, 0, false, body, null]);
        session.send([Tag.commit, 4, 1_000, number + 1, 1, null, 0, false, encodeBody([[lineKey, 5], []]), null]);
        const operations = [0, lineKey, Buffer.from([1]), null, null] as const;
        session.send([Tag.commit, 5, 1_000, number + 2, 1, null, 0, false, encodeBody([[], []]), [...operations]]);
      },
    });
  });
  const [line] = lines();
  await world.until(() => answers.length === 5);
  const refused = [1, 2, 3, 4, 5].map((request) => [Tag.failed, request, 'invalid-argument']);
  expect(answers.map((answer) => answer.slice(0, 3))).toEqual(refused);
  await world.runFor(1_000);
  expect(lines()).toEqual([line]);
});
