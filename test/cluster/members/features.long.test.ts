/** The other features on rows that came in blocks: by a bulk import, a refill, a join and a restore. */
import { rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect, queue, space } from '../../../client/index.ts';
import { listRecords, recordKey } from '../../../client/joins/records.ts';
import { withScheme } from '../../../client/wire/transport/scheme.ts';
import { secondRelease, released, spawnerOf } from '../../compat/released.ts';
import { eventually, runDtp, untilWhole, useClusters } from '../harness.ts';
import { administer, asAdministrator, certify, certsFile, secure } from '../tls/secured.ts';

const makeCluster = useClusters();
const people = 500;
const person = space('person', { by: { email: (each) => each.email }, unique: ['email'] });
const stages = ['refill', 'join', 'restore'];
const success = { code: 0, stderr: '' };
/** A row counts as a decision only if the branch's name contains its participant. */
const branch = `dtp_billing_${'0'.repeat(12)}_${'0'.repeat(22)}`;
const importing = ['import', 'people.csv', '--key', 'id', '--prefix', 'person', '--encoding', 'latin1', '--bulk'];

function writePeople({ directory }) {
  const lines = Array.from({ length: people }, (_, id) => `${id};${id}@example.com;Zoë\r\n`);
  writeFileSync(path.join(directory, 'people.csv'), `id;email;name\r\n${lines.join('')}`, 'latin1');
}

/** Starts all nodes but those to be joined later. */
async function startWithLogins(nodes, spares, partitions) {
  const cluster = await makeCluster({ nodes: nodes + spares });
  await certify(cluster);
  const members = cluster.nodes.slice(0, nodes);
  const addresses = members.map(({ id, url }) => ({ id, url: withScheme(url, true) }));
  secure(cluster, 'required', { nodes: addresses, replicationFactor: nodes, partitions });
  await Promise.all(members.map((node) => node.start()));
  const db = await administer(cluster);
  onTestFinished(() => db.close());
  await untilWhole(db);
  return { cluster, db };
}

async function versionsOf(db) {
  return new Set((await db.list(['person']).toArray()).map(({ version }) => version));
}

/** Leaves a job and an outbox backlog for each stage, and the decision of a branch that is still in doubt. */
async function prepare(db) {
  expect(await db.reindex(person)).toMatchObject({ rows: people, added: people });
  await db.ledger.add('account');
  await db.set(['account', 1], 10);
  await db.set(recordKey('billing', branch), { state: 'committed' });
  for (const stage of stages) {
    await db.transaction((tx) => tx.enqueue(queue(`jobs ${stage}`), stage));
    for (let i = 0; i < 5; i++) await db.transaction((tx) => tx.enqueue(queue(`events ${stage}`), i));
  }
  return db.ledger.root();
}

async function expectFeatures({ cluster, db }, stage, { token, root }) {
  const snapshot = await db.snapshot();
  await db.set(['account', 2], stage);
  const watch = db.watch(['account'], { from: snapshot.at });
  expect((await watch.next()).value.changes).toMatchObject([{ key: ['account', 2], value: stage }]);
  expect(await snapshot.count(['person'])).toBe(people);
  await Promise.all([watch.close(), snapshot.close()]);

  expect(await db.first(person.by.email.equals('7@example.com'))).toMatchObject({ value: { id: 7, name: 'Zoë' } });
  expect(await db.reindex(person, { dryRun: true })).toMatchObject({ rows: people, added: 0, removed: 0 });
  await expect(db.set(person(-1), { email: '7@example.com' })).rejects.toMatchObject({ code: 'unique-violation' });

  const jobs = [];
  const events = [];
  const consumers = [
    db.work(queue(`jobs ${stage}`), ({ message }) => void jobs.push(message)),
    db.relay(queue(`events ${stage}`), (messages) => events.push(...messages.map(({ message }) => message))),
  ];
  await eventually('the job and the events are delivered', () => jobs.length + events.length >= 6);
  await Promise.all(consumers.map((consumer) => consumer.stop()));
  expect([jobs, events]).toEqual([[stage], [0, 1, 2, 3, 4]]);

  expect(await listRecords(db)).toMatchObject([{ branch, state: 'committed' }]);
  await db.ledger.seal();
  expect(await db.ledger.verify({ since: root })).toMatchObject({ intact: true });
  expect(await db.ledger.root()).not.toBe(root);

  const tls = { authority: certsFile(cluster, 'authority.pem') };
  await using clerk = await connect({ nodes: cluster.urls, token, tls, connectTimeoutMs: 60_000, timeoutMs: 60_000 });
  expect(await clerk.get(['person', 7])).toMatchObject({ id: 7 });
  await expect(clerk.get(['account', 1])).rejects.toMatchObject({ code: 'not-allowed' });
}

it('snapshots, watches, indexes, queues, decisions, the ledger and rights work after each bulk path', async () => {
  const first = await startWithLogins(3, 1, 16);
  const { cluster, db } = first;
  await db.access.setRole('clerk', { read: [['person']], write: [[]], operate: true });
  const { token: operator } = await db.access.addUser('operator', { roles: ['clerk'] });
  writePeople(cluster);
  const refused = await runDtp(importing, cluster.directory, undefined, { DTP_TOKEN: operator });
  expect([refused.code, await db.count([])]).toEqual([7, 0]);
  expect(await cluster.dtp(...importing, ...asAdministrator)).toMatchObject({ code: 0 });
  expect((await versionsOf(db)).size).toBe(1);

  await db.access.setRole('reader', { read: [['person']] });
  const { token } = await db.access.addUser('reader', { roles: ['reader'] });
  const known = { token, root: await prepare(db) };
  expect(await cluster.dtp('backup', 'all', ...asAdministrator)).toMatchObject(success);

  // These outlive every disk that had their history.
  const { version } = await db.set('note', 'old');
  const snapshot = await db.snapshot();
  await db.set('note', 'new');
  const expectHistory = async () => {
    const watch = db.watch({ start: 'note', end: 'notes' }, { from: version });
    expect([await snapshot.get('note'), (await watch.next()).value.changes[0].value]).toEqual(['old', 'new']);
    await watch.close();
  };
  for (const node of cluster.nodes.slice(0, 3)) {
    await node.kill();
    rmSync(path.join(cluster.dataDirectory, node.id), { recursive: true });
    await node.start();
    await untilWhole(db);
  }
  await expectHistory();
  await expectFeatures(first, 'refill', known);

  await db.changeMembers(await db.planChange({ join: [{ id: 'n4', url: withScheme(cluster.node('n4').url, true) }] }));
  await cluster.node('n4').start();
  await db.waitForChange();
  // Most majorities now need the new node.
  await cluster.node('n1').kill();
  await expectHistory();
  await expectFeatures(first, 'join', known);
  await snapshot.close();
  await cluster.stop();

  const second = await startWithLogins(2, 0, 8);
  const restoring = ['restore-cluster', path.join(cluster.directory, 'all'), '--access', ...asAdministrator];
  expect(await second.cluster.dtp(...restoring)).toMatchObject(success);
  expect((await versionsOf(second.db)).size).toBe(1);
  await expectFeatures(second, 'restore', known);
  await second.cluster.stop();
}, 600_000);

it('a cluster with a node of 0.2.0 imports, restores and refills without blocks', async () => {
  const cluster = await makeCluster({ config: { partitions: 8 } });
  cluster.node('n1').spawn = await spawnerOf(await released(secondRelease));
  await cluster.start();
  await using db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
  await untilWhole(db);
  writePeople(cluster);
  const byTransactions = { code: 0, stderr: expect.stringContaining('below feature level 3') };
  expect(await cluster.dtp(...importing)).toMatchObject(byTransactions);
  expect(JSON.parse((await cluster.dtp('backup', 'all', '--json')).stdout)).toMatchObject({ format: 1, keys: people });
  await db.deleteAll(['person']);
  expect(await cluster.dtp('restore-cluster', 'all')).toMatchObject(byTransactions);

  await cluster.node('n2').kill();
  rmSync(path.join(cluster.dataDirectory, 'n2'), { recursive: true });
  await cluster.start();
  await using later = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
  await untilWhole(later);
  await cluster.node('n3').kill();
  expect(await later.count(['person'])).toBe(people);
}, 300_000);
