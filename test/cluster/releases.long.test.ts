/** The upgrade commands `dtp restart` and `dtp upgrade`, with real nodes run by `dtp up`. */
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { connect, type Database } from '../../client/index.ts';
import { putFiles, readArchive } from '../compat/archive.ts';
import { Dtp, eventually, untilWhole, useClusters, type TestCluster } from './harness.ts';

const makeCluster = useClusters();
const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

interface Stage {
  readonly cluster: TestCluster;
  readonly db: Database;
}

/** The cluster as `dtp up` runs it. */
async function up(cluster: TestCluster): Promise<Stage> {
  const dtp = new Dtp(['up', '--json'], cluster.directory);
  cleanUps.push(async () => {
    dtp.child.kill('SIGTERM');
    await dtp.ended;
  });
  await eventually('the cluster is up', () => dtp.stdout.includes('"event":"up"'));
  const db = await connect({ nodes: cluster.urls, timeoutMs: 30_000 });
  cleanUps.push(() => db.close());
  await untilWhole(db);
  return { cluster, db };
}

const lines = (text: string): Record<string, unknown>[] =>
  text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as Record<string, unknown>);

const incarnationsOf = async (db: Database): Promise<number[]> =>
  (await db.status()).map((node) => Number(node['incarnation']));

/** Writes continuously. `stop` resolves to the number of writes, and rejects if one failed. */
function writing(db: Database): { stop: () => Promise<number> } {
  let isStopped = false;
  const work = Promise.all(
    Array.from({ length: 4 }, async (_, caller) => {
      let count = 0;
      for (; !isStopped; count++) await db.set(['caller', caller], count);
      return count;
    }),
  );
  work.catch(() => {});
  return {
    stop: async () => {
      isStopped = true;
      return (await work).reduce((sum, count) => sum + count, 0);
    },
  };
}

describe('dtp restart --rolling', () => {
  it('restarts one node at a time under load, and explains how to resume if interrupted', async () => {
    const { cluster, db } = await up(await makeCluster());
    const before = await incarnationsOf(db);
    const order = db.restartOrder().nodes;
    const load = writing(db);
    const first = new Dtp(['restart', '--rolling', '--json'], cluster.directory);
    await eventually('the first is restarted', () => first.stdout.includes('"restarted":true'));
    first.child.kill('SIGINT');
    const interrupted = await first.ended;
    expect(interrupted).toMatchObject({ code: 130 });
    expect(lines(interrupted.stdout)).toMatchObject([{ node: order[0], restarted: true }]);
    const [told] = lines(interrupted.stderr).filter((line) => 'interrupted' in line) as [{ interrupted: string }];
    expect(told.interrupted).toMatch(/^Interrupted\. /);
    const again = /^To resume: dtp (.*)$/m.exec(told.interrupted)?.[1]?.split(' ') ?? [];
    expect(again.slice(0, 3)).toEqual(['restart', '--rolling', '--since']);

    // The second node may already have received its restart request, in which case it restarts by itself.
    const asked = /^Interrupted\. (\w+) was asked/.exec(told.interrupted)?.[1];
    await eventually(`${asked} has restarted`, async () => {
      const nodes = await db.status();
      return nodes.every(({ id, incarnation }, i) => id !== asked || Number(incarnation) > Number(before[i]));
    });
    await untilWhole(db);
    const rest = await cluster.dtp(...again);
    expect(rest).toMatchObject({ code: 0 });
    expect(rest.stdout).toMatch(new RegExp(`^${order[2]} has been restarted, and was in sync again after .* s$`, 'm'));
    expect(rest.stdout).not.toContain(`${order[0]} has`);
    expect((await incarnationsOf(db)).map((incarnation, i) => incarnation - (before[i] ?? 0))).toEqual([1, 1, 1]);
    expect(await load.stop()).toBeGreaterThan(0);
    expect((await cluster.dtp(...again)).stderr).toContain('nothing is left to do');
  });

  it('stops at the first node that fails to restart, and leaves the others alone', async () => {
    const { cluster, db } = await up(await makeCluster());
    const before = await incarnationsOf(db);
    const [first, ...others] = db.restartOrder().nodes;
    const config = path.join(cluster.directory, 'elsewhere.json');
    cluster.writeConfig();
    writeFileSync(
      config,
      JSON.stringify({ cluster: 'test', nodes: cluster.nodes.map(({ id, url }) => ({ id, url })) }),
    );
    // The check before a restart does not read the journal, so only the start fails.
    mkdirSync(path.join(cluster.dataDirectory, first, 'journal', 'journal-00000099.log'));
    const { code, stdout, stderr } = await cluster.dtp('restart', '--rolling', '--wait', '4', '--config', config);
    expect([code, stdout]).toEqual([4, '']);
    expect(stderr).toContain(`Node ${first} was asked to restart, and 4 s later ${first} does not answer`);
    expect(stderr).toContain(`Not restarted: ${others.join(', ')}.\nTo resume: dtp restart --rolling --since `);
    const after = await incarnationsOf(db);
    expect(after.filter((incarnation, i) => incarnation === before[i]).length).toBe(2);

    const next = await cluster.dtp('restart', String(others[0]), '--config', config, '--json');
    expect(next).toMatchObject({ code: 3, stdout: '' });
    const message: unknown = expect.stringContaining(`${first} does not answer`);
    expect(lines(next.stderr).at(-1)).toMatchObject({ error: { code: 'unavailable', message } });
  });

  it.each([1, 2])('of %i nodes warns that calls will wait, and asks for confirmation', async (nodes) => {
    const { cluster, db } = await up(await makeCluster({ nodes }));
    const before = await incarnationsOf(db);
    const refused = await cluster.dtp('restart', '--rolling');
    expect(refused).toMatchObject({ code: 64, stdout: '' });
    expect(refused.stderr).toMatch(/calls have to wait for some seconds[^]*pass --yes/);
    expect(await incarnationsOf(db)).toEqual(before);
    const { code, stderr } = await cluster.dtp('restart', 'n1', '--yes');
    expect([code, stderr]).toEqual([0, expect.stringContaining('calls have to wait')]);
    expect((await incarnationsOf(db))[0]).toBe((before[0] ?? 0) + 1);
  });

  it('rejects invalid arguments', async () => {
    const cluster = await makeCluster({ nodes: 1 });
    const wrong = [
      [],
      ['n1', '--rolling'],
      ['n1', '--since', '2025-01-31'],
      ['--rolling', '--since', 'yesterday'],
      ['--rolling', '--since', '2025-01-31T12:00'],
      ['--rolling', '--since', '2999-01-01'],
      ['n1', '--wait', '0'],
      ['n1', '--wait', '5s'],
    ];
    const codes = await Promise.all(wrong.map(async (words) => (await cluster.dtp('restart', ...words)).code));
    expect(codes).toEqual(wrong.map(() => 64));
    await up(cluster);
    const unknown = await cluster.dtp('restart', 'n9', '--yes');
    expect([unknown.code, unknown.stderr]).toEqual([65, expect.stringContaining('there are n1')]);
  });
});

describe('dtp upgrade', () => {
  it('of a cluster created by release 0.1.0 stays open for a day, or until it is finished', async () => {
    const { config, files } = readArchive(path.join(import.meta.dirname, '../compat/73634b6/closed.data'));
    const made = await makeCluster({ nodes: config.nodes.length });
    made.writeConfig({ ...config, nodes: config.nodes.map((node, i) => ({ ...node, url: made.urls[i] })) });
    putFiles(files, made.dataDirectory);
    const { cluster } = await up(made);
    const status = await cluster.dtp('status');
    expect(status.stdout).toMatch(
      /^The cluster is at level 1, and could be at level 7: the level rises automatically in 2[34] h/m,
    );
    const [open] = lines((await cluster.dtp('upgrade', '--json')).stdout);
    const nodes = config.nodes.map(({ id }) => ({ id, version: '0.8.0', level: 7 }));
    expect(open).toEqual({
      nodes,
      level: 1,
      levelMax: 7,
      heldBackBy: [],
      olderClientsAt: [],
      risesInMs: expect.any(Number) as number,
    });

    const finished = await cluster.dtp('upgrade', '--finish');
    expect(finished).toMatchObject({ code: 0, stderr: '' });
    expect(finished.stdout).toContain('The cluster is at level 7');
    await eventually(
      'all nodes have the new level',
      async () => !(await cluster.dtp('status')).stdout.includes('level 1'),
    );
    const [closed] = lines((await cluster.dtp('upgrade', '--json')).stdout);
    expect(closed).toEqual({ nodes, level: 7, levelMax: 7, heldBackBy: [], olderClientsAt: [], risesInMs: null });
  });

  it('names a node that is missing', async () => {
    const cluster = await makeCluster();
    await cluster.start();
    const db = await connect({ nodes: cluster.urls });
    cleanUps.push(() => db.close());
    await untilWhole(db);
    await cluster.node('n3').kill();
    const { code, stdout } = await cluster.dtp('upgrade');
    expect([code, stdout]).toEqual([1, expect.stringMatching(/^n3 +does not answer$/m)]);
  });
});
