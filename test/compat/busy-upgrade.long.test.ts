/** Five nodes of a release are upgraded while clients, workers and a continuous backup of both releases use them. */
import assert from 'node:assert/strict';
import path from 'node:path';
import { expect, it, onTestFailed, onTestFinished } from 'vitest';
import * as present from '../../client/index.ts';
import { untilCaughtUp } from '../cluster/caught-up.ts';
import { Dtp, eventually, untilWhole, useClusters } from '../cluster/harness.ts';
import { Machine, untilInPlace } from '../cluster/members/machines.ts';
import { Load } from './load.ts';
import { Orders } from './orders.ts';
import {
  commandOf,
  fifthRelease,
  fourthRelease,
  load,
  released,
  seventhRelease,
  sixthRelease,
  spawnerOf,
} from './released.ts';

const makeCluster = useClusters();

const contentOf = async (reader) => (await reader.list([]).toArray()).map(({ key, value }) => ({ key, value }));

/** Resolves to a function that stops the command. */
async function startStream(cluster, program) {
  const command = new Dtp(['backup', 'series', '--continuous'], cluster.directory, program);
  onTestFailed(() => console.error(command.stdout, command.stderr));
  await eventually('the stream is up to date', () => command.stderr.includes('up to date'));
  return async () => {
    command.child.kill('SIGTERM');
    expect(await command.ended).toMatchObject({ code: 0, stderr: expect.not.stringMatching(/\bgap\b/i) });
  };
}

/** The rows of queues and workflows are hidden from lists, so they are compared with the orders that lack an effect. */
async function expectUnfinishedWork(copy) {
  const { depth } = await copy.queues.status('receipts');
  expect(depth).toBe((await copy.count(['placed'])) - (await copy.count(['mailed'])));
  const accountedFor = new Set();
  for await (const { id } of copy.workflows.list('fulfil')) accountedFor.add(Number(id));
  for (const end of ['shipped', 'released']) for await (const { key } of copy.list([end])) accountedFor.add(key[1]);
  expect(accountedFor.size).toBe(await copy.count(['placed']));
}

it.each([
  ['0.4.0', fourthRelease],
  ['0.5.0', fifthRelease],
  ['0.6.0', sixthRelease],
  ['0.7.0', seventhRelease],
])(
  'from %s, no call fails, each job and run takes effect once, and the stream restores every stage',
  async (oldVersion, commit) => {
    const release = await released(commit);
    const former = await load(release, 'client/index.js');
    const cluster = await makeCluster({ nodes: 5 });
    const spawners = { old: await spawnerOf(release), present: cluster.node('n1').spawn };
    for (const node of cluster.nodes) node.spawn = spawners.old;
    await cluster.start();
    const options = { nodes: cluster.urls, connectTimeoutMs: 60_000, timeoutMs: 60_000 };
    const [db, oldDb] = await Promise.all([present.connect(options), former.connect(options)]);
    onTestFinished(() => Promise.all([db.close(), oldDb.close()]));
    await untilWhole(db);
    expect(await db.status()).toMatchObject(cluster.nodes.map(() => ({ version: oldVersion })));
    const transfers = await Load.begin({ present: db, old: oldDb }, ['dtp'], 50);
    const stopOldStream = await startStream(cluster, commandOf(release));
    const orders = new Orders({
      old: { library: former, db: oldDb, claimsNewerRuns: commit === fourthRelease },
      present: { library: present, db },
    });
    onTestFinished(() => orders.stop());

    const stages = [];
    const reached = async (stage) => {
      await Promise.all([transfers.progress(), orders.progress()]);
      await using snapshot = await db.snapshot();
      stages.push({ stage, at: snapshot.at, content: await contentOf(snapshot) });
      console.info(`${snapshot.time.toISOString()} ${stage}; longest transfer: ${Math.round(transfers.longestMs)} ms`);
    };
    const replace = async (id, version, how = 'stop') => {
      const node = cluster.node(id);
      await node[how]();
      node.spawn = spawners[version];
      await node.start();
      await untilWhole(db);
      await reached(`${id} runs the ${version} release`);
    };

    await reached('all nodes are old');
    await replace('n1', 'present');
    await replace('n2', 'present', 'kill');
    await replace('n3', 'present');
    await replace('n2', 'old');
    await replace('n4', 'present');
    await replace('n5', 'present', 'kill');
    await replace('n2', 'present');
    expect(JSON.parse((await cluster.dtp('upgrade', '--finish', '--json')).stdout)).toMatchObject({ level: 7 });
    await reached('the level has risen');
    await (await Machine.joining(cluster, 'n6', cluster.node('n3'))).start();
    await untilInPlace(db, ['n1', 'n2', 'n3', 'n4', 'n5', 'n6'], 3);
    await reached('n6 has joined');
    await stopOldStream();
    await reached('no backup service runs');
    const stopStream = await startStream(cluster);
    await replace('n4', 'present', 'kill');

    expect(await transfers.end(db)).toEqual([]);
    expect(transfers.failedCalls).toBe(0);
    console.info(`${await orders.finish(db)} orders have ended`);
    stages.push({ stage: 'the end', content: await contentOf(db) });
    await stopStream();
    await untilCaughtUp(db, oldDb);
    for (const each of [db, oldDb]) expect(await each.verify()).toMatchObject({ identical: true });
    await cluster.stop();

    const series = path.join(cluster.directory, 'series');
    const backups = await present.verifyBackups(series);
    expect(backups[0].restorableUntil).toBe(backups.at(-1).restorableUntil);
    for (const { stage, at, content } of stages) {
      await using copy = await present.open(':memory:', { timeoutMs: 60_000 });
      await copy.restore(series, { at, drill: true, pauseWork: false });
      assert.deepStrictEqual({ stage, content: await contentOf(copy) }, { stage, content });
      await expectUnfinishedWork(copy);
    }
  },
);
