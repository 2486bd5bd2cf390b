/** Continuous backups to a real S3 server, with killed processes and deleted disks. The benchmark measures the lag. */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import path from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { targetAt } from '../../../client/cli/backup/location.ts';
import { listBackups, open, queue, space, verifyBackups, type Database } from '../../../client/index.ts';
import { start, succeed } from '../embedded-programs.ts';
import { Dtp, eventually, useClusters } from '../harness.ts';
import { Machine, untilInPlace } from '../members/machines.ts';
import { startS3, type S3Server } from './seaweedfs.ts';

const makeCluster = useClusters();
const orders = space<{ item: string }>('order', { by: { item: (order) => order.item } });
let server: S3Server;

beforeAll(async () => {
  server = await startS3();
  Object.assign(process.env, server.variables);
});
afterAll(async () => {
  for (const name of Object.keys(server.variables)) delete process.env[name];
  await server.stop();
});

/** Commits each order with its job, and prints its version. */
const shop = (opening: string): string => `
  const { queue, space } = await import('${new URL('../../../dist/client/index.js', import.meta.url).href}');
  const orders = space('order', { by: { item: (order) => order.item } });
  ${opening}
  await db.reindex(orders);
  for (let id = 0; ; id++) {
    await db.transaction((tx) => (tx.set(orders(id), { item: 'tea' }), tx.enqueue(queue('mails'), id)));
    console.log((await db.list(['order'], { reverse: true, limit: 1 }).toArray())[0].version);
    await new Promise((resume) => setTimeout(resume, 100));
  }`;

async function opened(location: string | string[], options = {}): Promise<Database> {
  const db = await open(location, { timeoutMs: 60_000, ...options });
  onTestFinished(() => db.close());
  return db;
}

function untilStored(target: string): Promise<void> {
  const now = new Date().toISOString();
  return eventually(
    'the stream has the present',
    async () => (await listBackups(target)).at(-1)?.restorableUntil > now,
  );
}

/** The kill may have come between a commit and its line. */
async function expectOrders(db: Database, versions: string[], instant: number, least: number): Promise<void> {
  const ids = (await db.list(orders.by.item.equals('tea')).toArray()).map(({ key }) => key[1]);
  expect(ids.length).toBeGreaterThanOrEqual(least);
  expect(ids.slice(0, versions.length)).toEqual([...versions.filter((each) => Number(each) <= instant).keys()]);
  const mailed = [];
  const worker = db.work(queue('mails'), ({ message }) => void mailed.push(message));
  await eventually('the jobs run', () => mailed.length >= ids.length);
  await worker.stop();
  expect(mailed.sort((a, b) => a - b)).toEqual(ids);
}

it('one command brings back a killed application whose disk is gone, and it continues its series', async () => {
  const { directory: home } = await makeCluster({ nodes: 1 });
  const data = path.join(home, 'app');
  const target = 's3://backups/embedded';
  const opening = `const db = await open(directory, patient);
    await new Promise((onBackup) => db.backup('${target}', { continuous: true, onBackup }));`;
  const application = start(data, shop(opening));
  await application.prints(10);
  await untilStored(target);
  await application.prints(3);
  await application.kill();
  fs.rmSync(data, { recursive: true });

  const { instant } = JSON.parse(await succeed(home, `restore-cluster ${target} --data app --json`));
  const db = await opened(data);
  await expectOrders(db, application.lines(), instant, 10);
  const earlier = await opened(':memory:');
  await earlier.restore(target, { at: Number(application.lines()[8]) });
  expect(await earlier.count(orders.all())).toBe(9);
  for (const other of [earlier, await opened(':memory:')])
    await expect(other.backup(target, { continuous: true })).rejects.toMatchObject({ code: 'backup-refused' });

  // The lease of the killed writer would last for a minute.
  await (await targetAt(target, { timeout: 60_000 })).stored.remove('.owner');
  await db.backup(target, { continuous: true, onError: () => {} });
  await db.set('last', 1);
  await db.close();
  const newest = await opened(':memory:');
  const former = await opened(':memory:');
  await newest.restore(target);
  await former.restore(target, { at: instant });
  expect([await newest.get('last'), await former.get('last')]).toEqual([1, undefined]);
});

it('an application that restarts after a kill does not wait for its own lease', async () => {
  const data = path.join((await makeCluster({ nodes: 1 })).directory, 'app');
  const target = 's3://backups/restart';
  const opening = `const db = await open(directory, patient);
    await new Promise((onBackup) => db.backup('${target}', { continuous: true, onBackup }));`;
  const application = start(data, shop(opening));
  await application.prints(5);
  await application.kill();
  const db = await opened(data);
  const restored = await opened(':memory:');
  const messages = [] as unknown[];
  const onNote = (message: unknown): void => void messages.push(message);
  await db.set('last', 1);
  await (await db.backup(target, { continuous: true, onNote, onError: onNote })).stop();
  expect(messages.join()).not.toMatch(/lock|gap/);
  await restored.restore(target);
  expect(await restored.get('last')).toBe(1);
  expect(fs.readdirSync(data)).toEqual(['n1']);
});

it('the same holds for three nodes, through a join and the loss of a node', async () => {
  const cluster = await makeCluster({ nodes: 3, config: { partitions: 8 } });
  const target = 's3://backups/cluster';
  await cluster.start();
  const backup = new Dtp(['backup', target, '--continuous'], cluster.directory);
  await eventually('it runs', () => backup.stderr.includes('up to date'));
  const opening = `const db = await open(${JSON.stringify(cluster.urls)}, patient);`;
  const application = start(path.join(cluster.directory, 'app'), shop(opening));
  await application.prints(5);
  const fourth = await Machine.joining(cluster, 'n4', cluster.node('n1'));
  await fourth.start();
  const old = await opened(cluster.urls);
  await untilInPlace(old, ['n1', 'n2', 'n3', 'n4'], 3);
  await old.close();
  await fourth.kill();
  await application.prints(5);
  const least = application.lines().length;
  await untilStored(target);
  backup.child.kill('SIGKILL');
  await Promise.all([backup.ended, application.kill(), ...cluster.nodes.map((node) => node.kill())]);
  fs.rmSync(cluster.dataDirectory, { recursive: true });

  const empty = await makeCluster({ nodes: 3 });
  await empty.start();
  const { instant } = JSON.parse(await succeed(empty.directory, `restore-cluster ${target} --json`));
  await expectOrders(await opened(empty.urls), application.lines(), instant, least);
  expect(await succeed(empty.directory, `backup --verify ${target}`)).toMatch(/^.*verified\ncontinuous: .*$/);
  await empty.stop();
});

it('the command encrypts, stores the last change at SIGTERM, hands over, and follows a new key', async () => {
  const first = randomBytes(32).toString('hex');
  const second = randomBytes(32).toString('hex');
  const cluster = await makeCluster({ nodes: 1 });
  await cluster.start();
  const db = await opened(cluster.urls);
  const dtp = (line: string, key = second, former = {}): Dtp =>
    new Dtp(line.split(' '), cluster.directory, undefined, { DTP_ENCRYPTION_KEY: key, ...former });
  const both = { DTP_FORMER_ENCRYPTION_KEY: first };
  await db.set('b', 1);
  const one = dtp('backup series --continuous', first);
  await eventually('it runs', () => one.stderr.includes('up to date'));
  const other = dtp('backup series --continuous', second, both);
  await eventually('the other waits', () => other.stderr.includes('takes over'));
  // Random bytes are not compressed, so they would show in a plain file.
  const secret = randomBytes(4_000);
  const { version } = await db.set('a', secret);
  one.child.kill('SIGTERM');
  await eventually('the other runs', () => other.stderr.includes('up to date'));
  await db.set('a', 'last');
  other.child.kill('SIGTERM');
  expect(await Promise.all([one.ended, other.ended])).toMatchObject([{ code: 0 }, { code: 0 }]);
  expect(other.stderr).not.toContain('gap');
  const files = fs.readdirSync(path.join(cluster.directory, 'series'), { recursive: true, withFileTypes: true });
  const stored = files
    .filter((each) => each.isFile())
    .map((each) => fs.readFileSync(path.join(each.parentPath, each.name)));
  expect(Buffer.concat(stored).includes(secret.subarray(2_000, 2_016))).toBe(false);

  expect(await dtp('rekey --path series', second, both).ended).toMatchObject({ code: 0 });
  await dtp(`restore-keys series --prefix a --overwrite --at ${version}`).ended;
  expect(Buffer.from(await db.get('a'))).toEqual(secret);
  await dtp('restore-keys series --prefix a --overwrite').ended;
  expect(await db.get('a')).toBe('last');
  expect(await cluster.dtp('backup')).toMatchObject({ code: 64 });
  expect((await db.status())[0].backup).toHaveProperty('lagMs');
  await succeed(cluster.directory, 'backup --retire');
  expect((await db.status())[0].backup).not.toHaveProperty('lagMs');
});

it('a standby stores what it wrote after the writer closed, and an older copy of the directory needs a handover', async () => {
  const { directory: home } = await makeCluster({ nodes: 1 });
  const data = path.join(home, 'app');
  const older = path.join(home, 'older');
  const target = 's3://backups/standby';
  const errors: string[] = [];
  const protect = async (directory: string): Promise<Database> => {
    const db = await opened(directory);
    await db.backup(target, { continuous: true, onError: ({ message }) => errors.push(message) });
    return db;
  };
  const restoredKeys = async (options = {}) => {
    const db = await opened(':memory:');
    await db.restore(target, options);
    return (await db.list([]).toArray()).flatMap(({ key }) => key);
  };
  await (await protect(data)).close();
  fs.cpSync(data, older, { recursive: true });
  const writer = await protect(data);
  const standby = await protect(data);
  await writer.close();
  await standby.set('late', 1);
  await standby.close();
  expect(await restoredKeys()).toEqual(['late']);
  expect(errors.join()).not.toContain('gap');

  const reverted = await protect(older);
  await reverted.set('other', 1);
  await expect(reverted.close()).rejects.toMatchObject({ details: { reason: 'not-stored' } });
  expect(await restoredKeys()).toEqual(['late']);
  expect(errors.join()).toContain('--take-over');
  const { owner } = JSON.parse(await succeed(home, `backup ${target} --owner --json`));
  expect(await succeed(home, `backup ${target} --take-over --data older`)).toContain(`Run ${owner.run + 1} stopped`);
  expect(await restoredKeys()).toEqual(['other']);
  expect(await restoredKeys({ run: owner.run })).toEqual(['late']);
  await expect(open(data, { backup: { target } })).rejects.toMatchObject({ details: { reason: 'not-owner' } });
});

it('deployments without a volume, half of them overlapping, lose no acknowledged write', async () => {
  const { directory: home } = await makeCluster({ nodes: 1 });
  const target = 's3://backups/deployments';
  const encryption = { key: { value: randomBytes(32) } };
  const acknowledged: string[] = [];
  /** The callers go on until the database rejects them. */
  const order = async (db: Database, caller: string): Promise<void> => {
    for (let count = 0; ; count++) {
      await db.set(['order', `${caller}-${count}`], 'paid');
      acknowledged.push(`${caller}-${count}`);
      await new Promise((resume) => setTimeout(resume, 20));
    }
  };
  let stopOld = async (): Promise<void> => {};
  for (let release = 0; release <= 4; release++) {
    const data = path.join(home, `release-${release}`);
    const notes = [] as string[];
    if (release % 2 === 0) await stopOld();
    const opening = opened(data, {
      encryption,
      backup: { target, keep: 2, onNote: (note) => notes.push(note), onError() {} },
    });
    if (release % 2 === 1) await eventually('the new one waits', () => notes.join().includes('Waiting')).then(stopOld);
    const db = await opening;
    const found = new Set((await db.list(['order']).toArray()).map(({ key }) => key[1]));
    expect(acknowledged.filter((id) => !found.has(id))).toEqual([]);
    const callers = Promise.allSettled([1, 2, 3].map((caller) => order(db, `${release}-${caller}`)));
    await eventually('it takes orders', () => acknowledged.includes(`${release}-1-3`));
    stopOld = () => Promise.all([db.close(), callers]).then(() => fs.rmSync(data, { recursive: true }));
  }
  await stopOld();
  expect(await verifyBackups(target, { encryption })).toHaveLength(1);
});
