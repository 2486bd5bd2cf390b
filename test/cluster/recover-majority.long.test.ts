/** `dtp recover-majority` with real processes, and the behaviour of the former cluster's nodes when they return. */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../client/index.ts';
import { RealDisk } from '../../node/runtime/real-disk.ts';
import { markLost } from '../../node/store/meta.ts';
import { untilCaughtUp } from './caught-up.ts';
import { eventually, untilWhole, useClusters } from './harness.ts';
import { killForEvacuation } from './members/kill-for-evacuation.ts';
import { untilView } from './members/machines.ts';

const makeCluster = useClusters();
const config = { partitions: 16, store: { journalSegmentBytes: 9 * 1_024 * 1_024 } };

async function open(cluster) {
  const db = await connect({ nodes: cluster.urls, timeoutMs: 60_000, connectTimeoutMs: 60_000, cacheBytes: 0 });
  onTestFinished(() => db.close());
  return db;
}

async function start(nodes = 3) {
  const cluster = await makeCluster({ nodes, config });
  await cluster.start();
  const db = await open(cluster);
  await untilWhole(db);
  await db.count([]);
  return { cluster, db, at: (...names) => path.join(cluster.dataDirectory, ...names) };
}

const reportOf = ({ stdout }) => JSON.parse(stdout.split('\n')[0]);
const identities = async (db) =>
  (await db.status()).filter((node) => node.reachable).map((node) => node.clusterIdentity);

it('recovers from one killed node of three, and the former nodes do no harm', async () => {
  const { cluster, db, at } = await start();
  await db.set('gone', 1);
  await db.delete('gone');
  expect(await cluster.dtp('checkpoint', 'early', '--all')).toMatchObject({ code: 0 });
  for (const key of ['kept', 'kept too']) await db.set(key, 1);
  const rows = db.list([], { limit: 1 });
  await rows.toArray();
  const { cursor } = rows;
  const [before] = await identities(db);
  expect(await cluster.dtp('recover-majority', '--accept-loss')).toMatchObject({
    code: 5,
    stderr: expect.stringContaining('in use'),
  });
  // While n3 is down, n1 votes on every write.
  await cluster.node('n3').kill();
  for (let i = 0; i < 30; i++) await db.transaction((tx) => [tx.set(['a', i], i), tx.set(['b', i], -i - 1)].length);
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  expect(await cluster.dtp('recover-majority')).toMatchObject({
    code: 5,
    stderr: expect.stringContaining('no recovery is needed'),
  });
  for (const id of ['n2', 'n3']) renameSync(at(id), path.join(cluster.directory, `old-${id}`));

  const table = readFileSync(at('n1', 'data', 'data.mdb'));
  const report = await cluster.dtp('recover-majority', '--json');
  expect([report.code, reportOf(report)]).toMatchObject([64, { missing: ['n2', 'n3'], partitions: { minority: 16 } }]);
  expect(readdirSync(cluster.dataDirectory)).toEqual(['n1']);
  const done = await cluster.dtp('recover-majority', '--accept-loss');
  expect(done).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/What may be lost:[^]*Runs and sagas[^]*Recovered: n1, n2, n3/),
  });
  const kept = readdirSync(at('n1')).find((name) => name.startsWith('replaced-'));
  expect(readFileSync(at('n1', kept, 'data', 'data.mdb')).equals(table)).toBe(true);

  // The machine of n3 comes back with its old disk.
  rmSync(at('n3'), { recursive: true });
  renameSync(path.join(cluster.directory, 'old-n3'), at('n3'));
  await cluster.start();
  await eventually('n3 is refused', () =>
    cluster.node('n3').lines.some((line) => line.includes('another cluster named test')),
  );
  const after = await open(cluster);
  expect([await after.count(['a']), await after.count(['b']), await after.get('gone')]).toEqual([30, 30, undefined]);
  await expect(after.list([], { cursor }).toArray()).rejects.toMatchObject({ code: 'history-gone' });
  await db.set('later', 1);
  expect(await after.get('later')).toBe(1);
  expect(await identities(after)).not.toContain(before);
  expect(cluster.nodes.flatMap((node) => node.lines).filter((line) => line.includes('begins anew'))).toEqual([]);

  await cluster.node('n3').stop();
  const restored = await cluster.dtp('restore', '--node', 'n3', '--from', 'early');
  expect(restored).toMatchObject({ code: 73, stderr: expect.stringContaining('another cluster named test') });
  rmSync(at('n3'), { recursive: true });
  await cluster.start();
  await untilCaughtUp(after);
  expect(await cluster.dtp('verify')).toMatchObject({ code: 0 });
});

it('merges replicas that are all out of sync, and finishes an interrupted switch', async () => {
  const { cluster, db, at } = await start();
  await db.set('deleted', 1);
  await cluster.node('n1').stop();
  await db.set('without n1', 1);
  await db.delete('deleted');
  await cluster.stop();
  for (const id of ['n2', 'n3'])
    await new Promise((done) => markLost(new RealDisk(at(id)), { above: 0, why: 'a test' }, done));
  const elsewhere = path.join(cluster.directory, 'elsewhere');
  renameSync(at('n2'), elsewhere);
  rmSync(at('n3'), { recursive: true });
  const done = await cluster.dtp('recover-majority', '--accept-loss', '--from', elsewhere, '--json');
  expect([
    done.code,
    reportOf(done)
      .survivors.map((each) => each.partitionsInSync)
      .sort(),
  ]).toEqual([0, [0, 16]]);

  // The state of a crash after the old table of n1 was moved aside, and before anything else.
  const kept = readdirSync(at('n1')).find((name) => name.startsWith('replaced-'));
  for (const id of ['n1', 'n2', 'n3']) {
    mkdirSync(at(id, '.recovering'));
    for (const part of ['data', 'journal']) renameSync(at(id, part), at(id, '.recovering', part));
  }
  renameSync(at('n1', kept, 'journal'), at('n1', 'journal'));
  const plan = { stamp: kept.slice('replaced-'.length), members: ['n1', 'n2', 'n3'], created: [] };
  writeFileSync(at('recover-majority.json'), JSON.stringify(plan));
  expect(await cluster.node('n2').launch()).toMatchObject({ code: 73 });
  expect(await cluster.dtp('recover-majority', '--accept-loss')).toMatchObject({ code: 0 });
  expect([readdirSync(at('n1', kept)).sort(), existsSync(at('recover-majority.json'))]).toEqual([
    ['data', 'journal'],
    false,
  ]);

  cpSync(elsewhere, at('stray'), { recursive: true });
  expect(await cluster.dtp('recover-majority')).toMatchObject({
    code: 5,
    stderr: expect.stringContaining('different clusters'),
  });
  await cluster.start();
  expect([await db.get('without n1'), await db.get('deleted')]).toEqual([1, undefined]);
});

it('five nodes get new deciders from a recovery during an evacuation, and change their view after a restore', async () => {
  const { cluster, db, at } = await start(5);
  await db.set('kept', 1);
  await untilCaughtUp(db);
  await eventually('deciders have taken over', async () =>
    (await db.status()).every(({ membership }) => membership.deciders),
  );
  await killForEvacuation(cluster, db, ['n1', 'n2'], config);
  await untilView(db, 'an evacuation has begun', ({ deciders }) => deciders?.length < 5);
  await cluster.stop();
  for (const id of ['n1', 'n2']) rmSync(at(id), { recursive: true });
  expect(await cluster.dtp('recover-majority', '--accept-loss')).toMatchObject({ code: 0 });
  cluster.writeConfig({ ...config, healing: { replaceAfterMs: 0 } });
  await cluster.start();
  const after = await open(cluster);
  await untilWhole(after);
  expect((await after.members()).view.deciders).toHaveLength(5);

  const reweigh = async (weight) => {
    const { view } = await after.changeMembers({ weights: { n1: weight } });
    await untilView(after, 'the change is done', ({ epoch, change }) => epoch > view.epoch && change === null);
  };
  expect(await cluster.dtp('checkpoint', 'early', '--all')).toMatchObject({ code: 0 });
  await reweigh(2);
  await cluster.node('n3').kill();
  expect(await cluster.dtp('restore', '--node', 'n3', '--from', 'early')).toMatchObject({ code: 0 });
  await cluster.start();
  await untilCaughtUp(after);
  await reweigh(1);
  expect(await after.get('kept')).toBe(1);
});
