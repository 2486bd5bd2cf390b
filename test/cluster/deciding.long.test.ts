/** PostgreSQL, SQLite and MongoDB decide for three real nodes and MariaDB, while each side gets SIGKILL at every step. */
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient, type ClientSession } from 'mongodb';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../bench/free-ports.ts';
import { mariadbPool, SqlServers } from '../../bench/participants/sql-servers.ts';
import { findProgram, Servers, untilServes } from '../../bench/targets/servers.ts';
import { spawnNode } from '../../client/cli/local/node-process.ts';
import { connect, open, type Database, type DtpError } from '../../client/index.ts';
import { mongodb } from '../../client/participants/mongodb.ts';
import { mysql } from '../../client/participants/mysql.ts';
import { participantConformance } from '../../node/testing/index.ts';
import { load, released, spawnerOf, thirdRelease } from '../compat/released.ts';
import {
  atStep,
  openBooks,
  steps,
  transfer,
  type Books,
  type Place,
  type Step,
} from '../../bench/participants/deciders.ts';
import { runDyingClient } from '../../bench/participants/dying-client.ts';
import { requireLibrary } from '../libraries.ts';
import { leaveUndecided, statesOf } from '../participants/lost-client.ts';
import { giveUps } from '../unit/queues/give-ups.ts';
import { eventually, useClusters, type TestCluster } from './harness.ts';

const makeCluster = useClusters();
const mongo = new Servers('mongodb');
const patiently = { timeoutMs: 60_000, connectTimeoutMs: 60_000 };
let sql: SqlServers;
let cluster: TestCluster;
let db: Database;
let places: Record<string, Place>;
let books: Record<string, Books>;

async function startMongo(): Promise<string> {
  const [port] = await freePorts(1);
  const program = findProgram('mongod');
  if (program === null) throw new Error('Put mongod on the PATH, such as that of conda-forge.');
  const args = [
    '--replSet',
    'test',
    '--bind_ip',
    '127.0.0.1',
    '--port',
    String(port),
    '--nounixsocket',
    '--dbpath',
    mongo.makeDirectory('mongodb'),
  ];
  await mongo.start([
    { id: 'mongodb', port, program, args: [...args, '--setParameter', 'shutdownTimeoutMillisForSignaledShutdown=0'] },
  ]);
  const client = new MongoClient(`mongodb://127.0.0.1:${port}/?directConnection=true`);
  await untilServes(() =>
    client.db('admin').command({ replSetInitiate: { _id: 'test', members: [{ _id: 0, host: `127.0.0.1:${port}` }] } }),
  );
  await client.close();
  return `mongodb://127.0.0.1:${port}/shop?replicaSet=test`;
}

beforeAll(async () => {
  sql = await SqlServers.start();
  cluster = await makeCluster({ config: { timing: { heartbeatIntervalMs: 330 } } });
  const program = path.join(import.meta.dirname, 'unoptimized-node.mjs');
  for (const node of cluster.nodes) node.spawn = (options, onLine) => spawnNode({ ...options, program }, onLine);
  await cluster.start();
  db = await connect({ nodes: cluster.urls, ...patiently });
  places = {
    postgres: { kind: 'postgres', ports: sql.ports },
    mariadb: { kind: 'mariadb', ports: sql.ports },
    sqlite: {
      kind: 'sqlite',
      driver: requireLibrary.resolve('better-sqlite3'),
      file: path.join(cluster.directory, 'shop.db'),
    },
    mongodb: { kind: 'mongodb', url: await startMongo() },
  };
  books = {};
  for (const [name, place] of Object.entries(places)) books[name] = await openBooks(place);
});

afterAll(async () => {
  await db?.close();
  for (const each of Object.values(books ?? {})) await each.close();
  await Promise.all([sql?.stop(), mongo.stop()]);
});

/** Recovers, compares all three sides, and resolves to the IDs. */
async function audit(name: string): Promise<string[]> {
  await eventually('all branches are finished', async () => {
    const { open, failures } = await db.participants.recover(books[name].participant, books.mariadb.participant);
    expect(open.filter(({ state }) => state === 'damaged' || state.startsWith('other'))).toEqual([]);
    return (
      (failures.length === 0 && open.every(({ state, prepared }) => state === 'running' && !prepared)) ||
      sleep(300, false)
    );
  });
  const ids = (await db.list([name]).toArray()).map(({ key }) => key[1] as string).sort();
  for (const side of [books[name], books.mariadb])
    expect((await side.ids()).filter((id) => id.startsWith(name)).sort()).toEqual(ids);
  expect((await db.get(['count', name])) ?? 0).toBe(ids.length);
  return ids;
}

const dieAt = (step: Step, name: string, id: string): Promise<unknown> =>
  runDyingClient({ cluster: cluster.urls, places: [places[name], places.mariadb], step, id });

describe.each(['postgres', 'sqlite', 'mongodb'])('%s decides', (name) => {
  it.each(steps)('the client is killed at "%s"', async (step) => {
    const id = `${name} client ${step}`;
    expect(await dieAt(step, name, id)).toBe('SIGKILL');
    const possible = step === 'commit sent' ? [true, false] : [steps.indexOf(step) >= steps.indexOf('committed')];
    expect(possible).toContain((await audit(name)).includes(id));
  });

  // The nodes do the same for every database, and SQLite dies with its client.
  const victims = { postgres: ['postgres', 'nodes'], sqlite: [], mongodb: ['mongodb'] }[name];
  it.each(victims.flatMap((victim) => steps.map((step) => [victim, step])))(
    '%s killed at "%s"',
    async (victim, step) => {
      const id = `${name} ${victim} ${step}`;
      const nodes =
        step.endsWith('sent') || step === 'committed' ? cluster.nodes : [cluster.nodes[steps.indexOf(step) % 3]];
      const [kill, restart] = {
        postgres: [() => sql.kill('postgres'), () => sql.restart('postgres')],
        mongodb: [() => mongo.kill('mongodb'), () => mongo.restart('mongodb')],
        nodes: [() => Promise.all(nodes.map((node) => node.kill())), () => cluster.start()],
      }[victim];
      let onKilled: () => void;
      const restarted = new Promise<void>((resolve) => (onKilled = resolve)).then(restart);
      const possible = await transfer(
        db,
        [atStep(books[name], step, () => kill().then(onKilled)), books.mariadb],
        id,
      ).then(
        () => [true],
        (error: DtpError) => (error.definite === false ? [true, false] : [false]),
      );
      await restarted;
      expect(possible).toContain((await audit(name)).includes(id));
    },
  );
});

it('MongoDB conforms, commits with a journaled majority, retries conflicts, and ends its session', async () => {
  const client = new MongoClient(places.mongodb.url, { w: 1, monitorCommands: true });
  onTestFinished(() => client.close());
  const concerns = new Set<string>();
  client.on(
    'commandStarted',
    ({ command }) => command.commitTransaction && concerns.add(JSON.stringify(command.writeConcern, ['w', 'j'])),
  );
  const rows = await client.db().createCollection('rows');
  const shop = mongodb(client, { name: 'mongodb' });
  const write = (session: ClientSession, _id = 'n'): Promise<unknown> =>
    rows.updateOne({ _id }, { $inc: { n: 1 } }, { session, upsert: true });
  const count = async (_id: string): Promise<number> => (await rows.findOne({ _id }))?.n ?? 0;
  await participantConformance({ create: () => shop, write, count });
  const run = (work: (session: ClientSession) => unknown): Promise<unknown> =>
    db.transaction((tx) => (tx.add('n', 1), tx.join(shop).then(work)));
  await Promise.all([1, 2, 3, 4].map(() => run(write)));
  await expect(run((session) => write(session).then(() => session.commitTransaction()))).rejects.toThrow(
    'would start or end',
  );
  const late = await run(
    async (session) => (await write(session), await rows.find({}, { session }).toArray(), session),
  );
  await expect(write(late)).rejects.toThrow(/expired|ended/);
  expect([await count('n'), await db.get('n'), [...concerns]]).toEqual([5, 5, ['{"w":"majority","j":true}']]);
  await db.participants.recover(shop);
});

it('MongoDB proves no rollback with a copy of its markers, and remembers commits', async () => {
  const client = new MongoClient(places.mongodb.url);
  onTestFinished(() => client.close());
  const [original, copy] = ['original', 'copy'].map((collection) => mongodb(client, { name: 'copied', collection }));
  await original.identity();
  const rows = await client.db().collection('original').find().toArray();
  await client
    .db()
    .collection('copy')
    .insertMany(rows, { writeConcern: { w: 'majority' } });
  await using own = await connect({ nodes: cluster.urls, ...patiently });
  const committed = await leaveUndecided(own, original, 'paid', 'commit');
  const aborted = await leaveUndecided(own, original, 'declined', 'rollback');
  expect(statesOf(await own.participants.recover(copy))).toEqual(['other-database', 'other-database']);
  expect(statesOf(await own.participants.recover(original))).toEqual([]);
  expect(await own.get('paid')).toBe(true);
  expect(await original.remembersCommit(committed)).toBe(true);
  expect(await original.remembersCommit(aborted)).toBe(false);
});

it('a copy of MariaDB does not report a committed branch as damaged', async () => {
  const second = await SqlServers.start();
  const pools = [sql, sql, second].map(({ ports }) => mariadbPool(ports));
  onTestFinished(() => Promise.all(pools.map((pool) => pool.end())).then(() => second.stop()));
  const [doomed, original, copy] = pools.map((pool) => mysql(pool, { name: 'moved', table: 'moved' }));
  for (const pool of pools.slice(1))
    await pool.query("CREATE TABLE moved (branch VARBINARY(64) PRIMARY KEY) SELECT 'identity:1' AS branch");
  const lost = (): Promise<never> => Promise.reject(new Error('lost'));
  const begin = async (...args) => Object.assign(await original.begin(...args), { finish: lost });
  await using own = await connect({ nodes: cluster.urls, ...patiently });
  await own.transaction((tx) => tx.join(Object.assign(doomed, { begin, commit: lost, pending: lost })));
  expect(statesOf(await own.participants.recover(copy))).toEqual(['other-database']);
  expect(await own.participants.recover(original)).toMatchObject({ open: [], finished: [{ decision: 'commit' }] });
});

it('the largest number of keys commits together with a list of all partitions', async () => {
  const keys = Array.from({ length: 999 }, (_, i) => ['many', i]);
  await db.transaction(async (tx) => {
    await tx.join(books.postgres.participant);
    await Promise.all([tx.list(['many']).toArray(), tx.getMany(keys)]);
    for (const key of keys) tx.set(key, 1);
  });
  expect(await db.count(['many'])).toBe(999);
});

it('a client of 0.3.0 cannot pass a hold, and a wrong decision by hand is reported', async () => {
  // This handle would recover the branch.
  await db.close();
  db = await connect({ nodes: cluster.urls, ...patiently });
  const old = await (
    await load(await released(thirdRelease), 'client/index.js')
  ).connect({ nodes: cluster.urls, timeoutMs: 3_000 });
  onTestFinished(() => old.close());
  await dieAt('committed', 'postgres', 'by hand');
  const key = ['postgres', 'by hand'];
  const calls = await Promise.allSettled([
    old.get(key),
    old.set(key, 1),
    old.list(['postgres']).toArray(),
    old.add(['count', 'postgres'], 1),
  ]);
  expect(calls.map(({ status }) => status)).not.toContain('fulfilled');
  await eventually(
    'the status shows it',
    async () => (await sleep(2_000), JSON.stringify(await cluster.dtp('status')).includes('held keys')),
  );
  const { branch } = (await db.participants.list()).open.find(({ state }) => state === 'deciding');
  expect(JSON.stringify(await cluster.dtp('participants', '--rollback', branch))).toContain(`Rolled back ${branch}`);
  expect(await old.get(key)).toBeUndefined();
  expect((await db.participants.recover(books.postgres.participant)).open).toMatchObject([
    { branch, state: 'damaged' },
  ]);
});

it('a cluster with a node of 0.3.0 refuses the transaction at either coordinator', async () => {
  for (const index of [0, 2]) {
    const mixed = await makeCluster({ config: { partitions: 16 } });
    mixed.nodes[index].spawn = await spawnerOf(await released(thirdRelease));
    await mixed.start();
    const client = await connect({ nodes: mixed.urls, ...patiently });
    await expect(transfer(client, [books.postgres], 'mixed')).rejects.toMatchObject({ code: 'not-supported' });
    expect([await client.count([]), (await books.postgres.ids()).includes('mixed')]).toEqual([0, false]);
    await client.close();
    await mixed.stop();
  }
});

it('MongoDB refuses an operation without the joined session', async () => {
  const client = new MongoClient(places.mongodb.url);
  const own = await open(':memory:', { timeoutMs: 60_000 });
  onTestFinished(() => own.close().then(() => client.close()));
  const shop = mongodb(client, { name: 'strict' });
  const notes = client.db().collection('notes');
  const run = (work) => own.transaction((tx) => tx.join(shop).then(work));
  await run((session) => notes.insertOne({ n: 1 }, { session }).then(() => notes.find({}, { session }).toArray()));
  await expect(run(() => notes.insertOne({ n: 2 }))).rejects.toThrow('also used the pool');
  expect(await notes.distinct('n')).toEqual([1]);
});

it('gives up the jobs that MongoDB rejects every time, also if the function catches the error', async () => {
  const client = new MongoClient(places.mongodb.url);
  onTestFinished(() => client.close());
  const shop = mongodb(client, { name: 'rejecting' });
  const spots = client.db().collection<object & { _id?: number }>('spots');
  await spots.createIndexes([{ key: { at: '2dsphere' } }, { key: { a: 1, b: 1 } }]);
  await spots.insertOne({ _id: 1 });
  const cases: [(session: ClientSession) => Promise<unknown>, object?][] = [
    [(session) => spots.insertOne({ at: { type: 'Point', coordinates: [500, 500] } }, { session })],
    [(session) => spots.insertMany([{ a: [1, 2], b: [1, 2] }], { session })],
    [(session) => spots.aggregate([{ $project: { n: { $nothing: 1 } } }], { session }).toArray()],
    [(session) => spots.aggregate([{ $out: 'copy' }], { session }).toArray()],
    [(session) => spots.insertOne({ _id: 1 }, { session }).catch(() => {}), { outageMs: 0 }],
  ];
  for (const [request, options] of cases) {
    await using own = await open(':memory:', { timeoutMs: 2_000 });
    const book = async (tx) => void (await request(await tx.join(shop)));
    expect(await giveUps.job(own, ['a'], book, { maxAttempts: 1, onError() {}, ...options })).toEqual(['a']);
  }
});
