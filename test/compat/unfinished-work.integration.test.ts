/** The current package takes over what a release has left: runs, held keys, a stream, tables and an evacuated member. */
import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import * as present from '../../client/index.ts';
import { sqlite } from '../../client/participants/sqlite.ts';
import { Dtp, eventually, untilWhole, useClusters } from '../cluster/harness.ts';
import { killForEvacuation } from '../cluster/members/kill-for-evacuation.ts';
import { untilView } from '../cluster/members/machines.ts';
import { requireLibrary } from '../libraries.ts';
import { newPath, opened } from '../unit/embedded/helpers.ts';
import { shopOf } from './767f5eee/programs/shop.mjs';
import {
  commandOf,
  fifthRelease,
  fourthRelease,
  released,
  seventhRelease,
  sixthRelease,
  spawnerOf,
} from './released.ts';
import { open } from './stage.ts';
import { testedReleases } from './tested-releases.ts';

const commits = testedReleases(fourthRelease, fifthRelease, sixthRelease, seventhRelease);
const makeCluster = useClusters();
const patient = { timeoutMs: 60_000 };
const newFolder = () => mkdirSync(newPath(), { recursive: true });

async function expectRunsToFinish(db, begun) {
  const steps = {};
  const { order, parcel } = shopOf(
    present,
    (name, { id, idempotencyKey }) => void (steps[name] = { id, idempotencyKey }),
  );
  const workers = [order, parcel].map((each) => db.runWorkflow(each));
  await db.transaction((tx) => tx.signal(order, 'signal', 'approval', true));
  await db.transaction((tx) => tx.cancelWorkflow(order, 'cancel'));
  for await (const { id } of db.workflows.list(parcel))
    await db.transaction((tx) => tx.signal(parcel, id, 'delivered', true));
  for (const id of ['step', 'signal', 'child'])
    expect(await db.workflowResult(order, id, patient)).toEqual({ status: 'completed', result: 7 });
  for (const id of ['cancel', 'undo'])
    expect(await db.workflowResult(order, id, patient)).toMatchObject({ status: 'compensated' });
  await Promise.all(workers.map((worker) => worker.stop()));
  expect(await db.get('reserved')).toBe(3);
  expect(steps).toEqual({
    'charge step': begun['charge step'],
    'refund undo': begun['refund undo'],
    'refund cancel': { id: begun['charge cancel'].id, idempotencyKey: expect.any(String) },
  });
}

it.each(commits)('runs, a held key and a stream of %s go on, and the runs also after a restore', async (commit) => {
  const release = await released(commit);
  const cwd = newFolder();
  const [data, series, books] = ['data', 'series', 'books.db'].map((name) => path.join(cwd, name));
  const program = path.join(import.meta.dirname, fourthRelease, 'programs', 'leave-unfinished.mjs');
  const args = [program, release.directory, requireLibrary.resolve('better-sqlite3')];
  const { signal, stdout, stderr } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8', timeout: 120_000 });
  expect({ signal, stderr }).toMatchObject({ signal: 'SIGKILL' });
  const restored = async () => {
    const copy = await opened(':memory:', patient);
    await copy.restore(series);
    return copy;
  };
  await expectRunsToFinish(await restored(), JSON.parse(stdout));

  const db = await opened(data, patient);
  const stream = await db.backup(series, { continuous: true, onError() {} });
  await expect(db.get('paid', { timeoutMs: 200 })).rejects.toThrow(present.DtpError);
  db.participants.add(sqlite(requireLibrary('better-sqlite3')(books), { name: 'books' }));
  await expectRunsToFinish(db, JSON.parse(stdout));
  expect(await db.get('paid')).toBe(450);
  await stream.stop();
  expect(await (await restored()).getMany(['paid', 'reserved'])).toEqual([450, 3]);
});

async function gatewayOf(program, folder) {
  const gateway = new Dtp(['gateway', '--data', 'data', '--port', '0'], folder, program);
  const stop = () => (gateway.child.kill('SIGTERM'), gateway.ended);
  onTestFinished(stop);
  const url = () => /http:\/\/127\.0\.0\.1:\d+/.exec(gateway.stdout + gateway.stderr)?.[0];
  await eventually('the gateway listens', () => url() !== undefined);
  const { DynamoDB } = requireLibrary('@aws-sdk/client-dynamodb');
  return {
    stop,
    api: new DynamoDB({
      endpoint: url(),
      region: 'local',
      credentials: { accessKeyId: 'dtp', secretAccessKey: 'dtp' },
    }),
  };
}

it.each(commits)('a table of %s keeps its items, its index and its receipts', async (commit) => {
  const release = await released(commit);
  const folder = newFolder();
  const TableName = 'order';
  const old = await gatewayOf(commandOf(release), folder);
  const keysOf = (...names) => names.map((AttributeName, i) => ({ AttributeName, KeyType: ['HASH', 'RANGE'][i] }));
  await old.api.createTable({
    TableName,
    BillingMode: 'PAY_PER_REQUEST',
    KeySchema: keysOf('customer', 'day'),
    AttributeDefinitions: ['customer', 'day', 'city'].map((AttributeName) => ({ AttributeName, AttributeType: 'S' })),
    GlobalSecondaryIndexes: [{ IndexName: 'byCity', KeySchema: keysOf('city'), Projection: { ProjectionType: 'ALL' } }],
  });
  await eventually(
    'the table is active',
    async () => (await old.api.describeTable({ TableName })).Table.TableStatus === 'ACTIVE',
  );
  const Key = { customer: { S: 'bob' }, day: { S: 'monday' } };
  const Item = { ...Key, city: { S: 'Oslo' }, exact: { N: '0.12345678901234567890123' }, tags: { SS: ['a'] } };
  const Update = { TableName, Key, UpdateExpression: 'ADD cents :n', ExpressionAttributeValues: { ':n': { N: '5' } } };
  const deposit = { ClientRequestToken: 'once', TransactItems: [{ Update }] };
  await old.api.putItem({ TableName, Item });
  await old.api.transactWriteItems(deposit);
  await old.stop();

  const { api } = await gatewayOf(undefined, folder);
  await api.transactWriteItems(deposit);
  const inOslo = {
    TableName,
    IndexName: 'byCity',
    KeyConditionExpression: 'city = :c',
    ExpressionAttributeValues: { ':c': Item.city },
  };
  expect((await api.query(inOslo)).Items).toEqual([{ ...Item, cents: { N: '5' } }]);
  const db = await opened(path.join(folder, 'data'), patient);
  await db.set((await present.tableSpace(db, TableName)).keyOf({ customer: 'bob', day: 'monday' }), { city: 'Rome' });
  expect((await api.query(inOslo)).Items).toEqual([]);
});

it.each(commits)('a member that %s evacuated gets its share back after the upgrade', async (commit) => {
  const release = await released(commit);
  const cluster = await makeCluster({ nodes: 4, config: { partitions: 8 } });
  const lost = cluster.node('n2');
  const current = cluster.node('n2').spawn;
  for (const node of cluster.nodes) node.spawn = await spawnerOf(release);
  await cluster.start();
  const db = await open(cluster.urls);
  await untilWhole(db);
  await killForEvacuation(cluster, db, ['n2'], { partitions: 8 });
  await untilView(db, 'n2 is evacuated', ({ members, change }) => members[1].out !== undefined && change === null);
  await db.setMany(Array.from({ length: 50 }, (_, i) => [['row', i], i]));
  const nodes = ['n1', 'n3', 'n4'];
  await db.maintenance({ nodes, forMs: 3_600_000 });
  for (const node of [...cluster.nodes.filter((each) => each !== lost), lost]) {
    if (node !== lost) await node.stop();
    node.spawn = current;
    await node.start();
    expect(await db.count(['row'])).toBe(50);
  }
  await untilWhole(db);
  await db.maintenance({ nodes, forMs: 0 });
  await untilView(db, 'n2 is back', ({ members, change }) => members[1].out === undefined && change === null);
  expect(await db.finishUpgrade()).toMatchObject({ level: 7 });
  expect(await db.count(['row'])).toBe(50);
});
