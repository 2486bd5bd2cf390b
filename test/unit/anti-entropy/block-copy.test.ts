/** The refill of a wiped node by blocks, in the simulator. */
import { describe, expect, it } from 'vitest';
import type { Database } from '../../../client/index.ts';
import { SimCluster } from '../../../node/testing/cluster.ts';
import { goodDay } from '../../../node/testing/plan/conditions.ts';
import { allOf, type ReleaseName } from '../../../node/testing/plan/releases.ts';
import { Random } from '../../../node/testing/world/random.ts';
import { World } from '../../../node/testing/world/world.ts';

const keys = 720;
const rowsPerBlock = 4;
/** What both sources and the receiver's disk can have in flight, and so what an interruption may repeat. */
const blocksInFlight = 2 * 8 + 4;
const sizes = { digestDepth: 1, leavesPerQuestion: 256, rowsPerQuestion: 512, keysPerQuestion: 256, partsPerBatch: 64 };

interface Status {
  founded: boolean;
  doubtful: unknown;
  digest: string;
  lag: { keysPulled: number };
  messages: Record<string, number>;
}

/** A filled cluster whose n3 is about to start with an empty disk. */
async function wiped(release: ReleaseName = 'present', { valueBytes = 50, rowsPerAnswer = rowsPerBlock } = {}) {
  const world = new World({ seed: 'blocks', traceLength: 5_000 });
  const shape = {
    nodes: 3,
    replicationFactor: 3,
    partitions: 2,
    timing: { heartbeatIntervalMs: 1_000, recoveryDelayMs: 5_000 },
    store: { checkpointIntervalMs: 50 },
    history: { windowMs: 100 },
    sizes: { ...sizes, rowsPerAnswer },
    releases: allOf(release, 3),
  };
  const cluster = new SimCluster(world, shape, goodDay);
  for (const id of cluster.ids) cluster.start(id);
  let db: Database | undefined;
  cluster.addClient('client', { random: new Random('client'), hasty: false }, async (client) => {
    await client.db.transaction((tx) =>
      Array.from({ length: keys }, (_, i) => tx.set(`k${i}`, 'x'.repeat(valueBytes))),
    );
    db = client.db;
    await new Promise(() => {});
  });
  await world.until(() => db !== undefined);
  await world.runFor(500);
  const status = (id: string) => cluster.nodes.get(id)?.status as Status | undefined;
  const sent = (id: string, message: string): number => status(id)?.messages[message] ?? 0;
  const until = async (holds: () => boolean): Promise<void> => {
    for (let ms = 0; !holds(); ms += 5) {
      expect(ms).toBeLessThan(30_000);
      await world.runFor(5);
    }
  };
  const expectRefilled = async (): Promise<void> => {
    await until(() => status('n3')?.founded === true && status('n3')?.doubtful === null);
    expect([status('n3')?.digest, cluster.failures]).toEqual([status('n2')?.digest, []]);
    expect(cluster.tableFaults('n3', false)).toEqual([]);
  };
  // The peers reconnect at random times, and the first one could supply everything before the second has.
  world.onLog = (host, event) => {
    if (host === 'n3' && event === 'ready') world.after(0, () => world.host('n3').pause(600));
  };
  cluster.crash('n3', 10);
  cluster.wipe('n3');
  await until(() => status('n3') === undefined);
  return { world, cluster, status, sent, until, expectRefilled };
}

describe('a wiped node', () => {
  it('gets its rows in blocks from both replicas, and none by the exchange', async () => {
    const { sent, status, expectRefilled } = await wiped();
    await expectRefilled();
    expect(Math.min(sent('n1', 'fetched'), sent('n2', 'fetched'))).toBeGreaterThan(10);
    expect([sent('n3', 'list'), sent('n3', 'pull')]).toEqual([0, 0]);
    expect(status('n3')?.lag.keysPulled).toBeGreaterThanOrEqual(keys);
  });

  it('gets them over a link on which a full block would end the session', async () => {
    const { world, sent, expectRefilled } = await wiped('present', { valueBytes: 700, rowsPerAnswer: 512 });
    for (const id of ['n1', 'n2']) world.network.link(id, 'n3').bytesPerMs.change(20);
    await expectRefilled();
    expect(sent('n3', 'fetch')).toBe(sent('n1', 'fetched') + sent('n2', 'fetched'));
  });

  it('gets several blocks for each request', async () => {
    const { sent, expectRefilled } = await wiped();
    await expectRefilled();
    expect(sent('n3', 'fetch')).toBeLessThan((sent('n1', 'fetched') + sent('n2', 'fetched')) / 4);
  });

  it('gets them by the exchange below feature level 3', async () => {
    const { sent, expectRefilled } = await wiped('second');
    await expectRefilled();
    expect([sent('n3', 'fetch'), sent('n3', 'list') > 0]).toEqual([0, true]);
  });

  it('continues where it was after its own crash', async () => {
    const { cluster, sent, until, expectRefilled } = await wiped();
    const blocks = () => sent('n1', 'fetched') + sent('n2', 'fetched');
    await until(() => blocks() >= 60);
    expect(blocks()).toBeLessThan(120);
    cluster.crash('n3', 10);
    await expectRefilled();
    expect(blocks()).toBeLessThan(keys / rowsPerBlock + blocksInFlight);
    expect(sent('n3', 'list')).toBe(0);
  });

  it('continues with the other replica when a source crashes', async () => {
    const { cluster, sent, until, expectRefilled } = await wiped();
    await until(() => sent('n1', 'fetched') >= 10);
    cluster.crash('n1', 3_000);
    await expectRefilled();
    expect([sent('n1', 'fetched'), sent('n3', 'list')]).toEqual([0, 0]);
    expect(sent('n2', 'fetched')).toBeLessThan(keys / rowsPerBlock);
  });

  it.each([100, 900])('leaves nearly all to the fast source if the other takes %i ms', async (baseMs) => {
    const { world, sent, until, expectRefilled } = await wiped();
    await until(() => sent('n1', 'fetched') >= 1);
    const { latency } = world.network.link('n1', 'n3');
    latency.change({ ...latency.now, baseMs });
    const before = sent('n1', 'fetched');
    await expectRefilled();
    expect(sent('n1', 'fetched') - before).toBeLessThan(keys / rowsPerBlock / 8);
    expect(sent('n3', 'list')).toBe(0);
  });

  it('takes no damaged row', async () => {
    const { world, cluster, sent, expectRefilled } = await wiped();
    const { disk } = world.host('n1');
    // Several rows in each partition, so that n1 meets one whichever it is asked for.
    const firsts = [0, 1].map((partition) =>
      disk.table.rows.findIndex(({ key }) => key[0] === 0x64 && key[2] === partition),
    );
    for (const first of firsts) for (let row = 20; row < 60; row += 4) disk.flipTableBit(first + row, 20, 0);
    await expectRefilled();
    expect([sent('n3', 'list'), cluster.nodes.size]).toEqual([0, 3]);
    expect(world.story(5_000)).toContain('a peer sent a damaged block');
  });
});
