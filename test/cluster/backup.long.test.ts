/** Backups, restores and imports with real processes, under kills, with full disks and with many rows. */
import { execFile } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { appendFileSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { Backup } from '../../client/backup/backup.ts';
import { DiskFolder } from '../../client/backup/disk-folder.ts';
import { connect, type Database, type DtpError } from '../../client/index.ts';
import { entriesIn, entriesOf, fill, totalOf, transfer } from '../unit/backup/scene.ts';
import {
  Dtp,
  eventually,
  untilWhole,
  useClusters,
  type ClusterOptions,
  type Finished,
  type TestCluster,
} from './harness.ts';
import { runProgram } from './program.ts';
import { administer, asAdministrator, certify, secure } from './tls/secured.ts';

const makeCluster = useClusters();
const running: TestCluster[] = [];
afterEach(() => Promise.all(running.splice(0).map((cluster) => cluster.stop())));

async function start(
  options: ClusterOptions,
): Promise<{ cluster: TestCluster; db: Database; at: (name: string) => string }> {
  const cluster = await makeCluster(options);
  running.push(cluster);
  await cluster.start();
  const db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
  onTestFinished(() => db.close());
  await untilWhole(db);
  return { cluster, db, at: (name) => path.join(cluster.directory, name) };
}

/** Runs a shell command and then `dtp` in the same shell. */
function after(command: string, { directory }: TestCluster, ...words: string[]): Promise<Finished> {
  const program = fileURLToPath(new URL('../../dist/client/cli/main.js', import.meta.url));
  return new Promise((resolve) => {
    const args = ['-c', `${command}; exec "$@"`, 'sh', process.execPath, program, ...words];
    const child = execFile('sh', args, { cwd: directory }, (_error, stdout, stderr) =>
      resolve({ code: child.exitCode, stdout, stderr }),
    );
  });
}

async function killWhen(
  cluster: TestCluster,
  words: string[],
  isFarEnough: () => boolean | Promise<boolean>,
): Promise<void> {
  const dtp = new Dtp(words, cluster.directory);
  await eventually(`dtp ${words[0]} is in progress`, async () => dtp.child.exitCode !== null || isFarEnough());
  dtp.child.kill('SIGKILL');
  expect(await dtp.ended).toMatchObject({ code: null, stderr: '' });
}

const done = (words = ''): object => ({ code: 0, stderr: '', stdout: expect.stringContaining(words) });
const oneLine = (code: number, words: string): object => ({
  code,
  stderr: expect.stringMatching(new RegExp(`^.*${words}.*\n$`)),
});

it('a backup taken during transfers and kills has the exact sum, and restores into a cluster of another shape', async () => {
  const { cluster, db, at } = await start({});
  // Accounts, with filler rows between them.
  await fill(db, 20_000, (index) => (index % 100 === 0 ? 100 : randomBytes(1_200).toString('base64')));
  let isBusy = true;
  const transfers = [1, 2].map(async () => {
    while (isBusy) await transfer(db, 100 * randomInt(200), 100 * randomInt(200), randomInt(150));
  });
  await killWhen(cluster, ['backup', 'full'], () => existsSync(at('full/000002.blocks')));
  await cluster.node('n1').kill();
  await cluster.start();
  const resumed = cluster.dtp('backup', 'full');
  await eventually('it goes on', () => existsSync(at('full/000004.blocks')));
  await cluster.node('n2').kill();
  expect(await resumed).toMatchObject(oneLine(0, 'resumes after [1-9]'));
  await cluster.start();
  const increment = cluster.dtp('backup', 'next', '--since', 'full');
  await eventually('it has begun', () => existsSync(at('next/unfinished.json')));
  await cluster.node('n3').kill();
  expect(await increment).toMatchObject(done('increment'));
  isBusy = false;
  await Promise.all(transfers);
  await cluster.stop();
  expect(await cluster.dtp('backup', '--verify', 'next')).toMatchObject(done('verified'));
  expect(totalOf(await entriesIn((await Backup.open(new DiskFolder(at('full')))).rows()))).toBe(20_000);

  const other = await start({ nodes: 4, config: { cluster: 'other', partitions: 128 } });
  const restore = ['restore-cluster', at('next'), '--timeout', '30000'];
  const isClosed = async () => (await other.db.status()).some((node) => Boolean(node['loading']));
  const hasRows = (bytes: number) => async () =>
    (await other.db.status()).some(({ dataBytes = 0 }) => dataBytes > bytes);
  // An application that was started too early finds all accounts or none.
  const accounts = Array.from({ length: 200 }, (_, index) => ['k', 100 * index]);
  const sums = new Set<number>();
  isBusy = true;
  const useBank = async (): Promise<void> => {
    const sum = (await other.db.getMany<number | undefined>(accounts)).reduce((all, each = 0) => all + each, 0);
    sums.add(sum);
    await (sum === 0 ? delay(100) : transfer(other.db, 100 * randomInt(200), 100 * randomInt(200), randomInt(150)));
  };
  const early = (async () => {
    while (isBusy)
      await useBank().catch((error: DtpError) =>
        error.retryable || !error.definite ? undefined : Promise.reject(error),
      );
  })();
  await killWhen(other.cluster, restore, isClosed);
  await killWhen(other.cluster, restore, hasRows(2e6));
  for (const id of ['n1', 'n2', 'n3', 'n4']) await other.cluster.node(id).kill();
  await other.cluster.start();
  await eventually('the cluster is still closed', isClosed);
  expect((await other.cluster.dtp('status')).stdout).toContain('closed to clients');
  const last = other.cluster.dtp(...restore);
  await eventually('more rows arrive', hasRows(15e6));
  await other.cluster.node('n2').kill();
  expect(await last).toMatchObject(done('of them were already present'));
  await eventually('the application sees the accounts', () => sums.has(20_000));
  await other.cluster.start();
  isBusy = false;
  await early;
  expect([...sums].filter((sum) => sum !== 0)).toEqual([20_000]);
  expect(totalOf(await entriesOf(other.db))).toBe(20_000);
  await eventually('the replicas are identical', async () => (await other.db.verify()).identical);
}, 600_000);

it('a bulk import that is killed keeps the cluster closed, and resumes only with the same rows', async () => {
  const { cluster, db, at } = await start({ nodes: 1 });
  const lines = Array.from({ length: 30_000 }, (_, index) => `${index},${'x'.repeat(400)}\n`);
  writeFileSync(at('a.csv'), `id,name\n${lines.join('')}`);
  writeFileSync(at('b.csv'), `id,name\n${lines[0]}`);
  const importing = (file: string): string[] => ['import', file, '--key', 'id', '--bulk'];
  const isLoading = async () =>
    (await db.status()).some((node) => (node['loading'] as { phase: string } | null)?.phase === 'loading');
  await killWhen(cluster, importing('a.csv'), isLoading);
  expect(await cluster.dtp(...importing('b.csv'))).toMatchObject(oneLine(5, 'with other rows'));
  expect(await cluster.dtp(...importing('a.csv'))).toMatchObject(done('added'));
  expect(await db.count([])).toBe(30_000);
  expect(await cluster.dtp(...importing('a.csv'))).toMatchObject(oneLine(5, 'needs an empty cluster'));
}, 300_000);

it.each([32, 64, 128])('watches fail when their cluster is replaced by one with %i partitions', async (partitions) => {
  const { cluster, db } = await start({ nodes: 1, config: { partitions: 64 } });
  const watch = db.watch(['k']);
  await watch.ready;
  const watchResult = watch[Symbol.asyncIterator]()
    .next()
    .catch((error: unknown) => error);
  const from = watch.cursor;
  await cluster.stop();
  rmSync(cluster.dataDirectory, { recursive: true });
  cluster.writeConfig({ partitions });
  await cluster.start();
  expect(await watchResult).toMatchObject({ code: 'history-gone' });
  expect(await db.count([]).catch(({ code }: DtpError) => code)).toBe(partitions === 64 ? 0 : 'history-gone');
  const newClient = await connect({ nodes: cluster.urls });
  onTestFinished(() => newClient.close());
  await expect(async () => newClient.watch(['k'], { from })[Symbol.asyncIterator]().next()).rejects.toMatchObject({
    code: 'history-gone',
  });
});

it('a full disk, a damaged file, an invalid file and a different cluster each give a one-line error', async () => {
  const { cluster, db, at } = await start({ nodes: 1 });
  await fill(db, 500, () => randomBytes(300).toString('hex'));
  for (const words of [
    ['backup', 'b'],
    ['export', 'all.jsonl'],
  ]) {
    expect(await after('ulimit -f 16', cluster, ...words)).toMatchObject(oneLine(74, 'run the command again'));
    expect(await cluster.dtp(...words)).toMatchObject({ code: 0 });
  }
  await cluster.stop();
  rmSync(cluster.dataDirectory, { recursive: true });
  await cluster.start();

  expect(await cluster.dtp('restore-keys', 'b', '--prefix', 'k')).toMatchObject(oneLine(5, 'another cluster'));
  appendFileSync(at('all.jsonl'), '{"key":["k",3],"value":1}\n');
  expect(await cluster.dtp('import', 'all.jsonl')).toMatchObject(oneLine(65, 'line 501.*line 4'));
  expect(await db.count([])).toBe(0);
  const sound = readFileSync(at('b/000001.blocks'));
  writeFileSync(at('b/000001.blocks'), sound.with(999, sound[999]! ^ 4));
  expect(await cluster.dtp('restore-cluster', 'b')).toMatchObject(oneLine(74, '000001.blocks is damaged'));
  rmSync(at('b/000001.blocks'));
  expect(await cluster.dtp('backup', '--verify', 'b')).toMatchObject(oneLine(74, '000001.blocks is missing'));
  writeFileSync(at('b/000001.blocks'), sound);
  await expect(db.get('k', { timeoutMs: 3_000 })).rejects.toThrow('the cluster is closed');
  expect(await cluster.dtp('restore-cluster', 'b')).toMatchObject(done('500 keys'));

  writeFileSync(at('few.csv'), 'id;x\n3;a\n499;b\n777;c\n');
  const few = ['import', 'few.csv', '--key', 'id', '--prefix', 'k'];
  expect(await cluster.dtp(...few)).toMatchObject(oneLine(5, 'and 1 more.*--overwrite'));
  expect(await cluster.dtp(...few, '--keep-existing')).toMatchObject(done('1 key added'));
  expect(await cluster.dtp(...few, '--overwrite')).toMatchObject(done('2 overwritten; 1 there already'));
  expect(await db.get(['k', 3])).toEqual({ id: 3, x: 'a' });
});

it("--access restores users, and only an administrator's backup contains them", async () => {
  const cluster = await makeCluster({ nodes: 1 });
  running.push(cluster);
  await certify(cluster);
  secure(cluster, 'required');
  await cluster.start();
  const db = await administer(cluster);
  await db.set('k', 'secret');
  await db.access.setRole('keeper', { read: [[]], operate: true });
  const { token } = await db.access.addUser('keeper', { roles: ['keeper'] });
  await db.close();
  const asKeeper = (...words: string[]): Promise<Finished> => after(`export DTP_TOKEN='${token}'`, cluster, ...words);
  expect(await asKeeper('backup', 'keys')).toMatchObject(oneLine(5, '--without-access'));
  expect(await asKeeper('backup', 'keys', '--without-access')).toMatchObject({ code: 0 });
  expect(await cluster.dtp('backup', 'all', ...asAdministrator)).toMatchObject(done('and the users'));
  await cluster.stop();
  rmSync(cluster.dataDirectory, { recursive: true });
  await cluster.start();
  expect(await cluster.dtp('restore-cluster', 'keys', '--access', ...asAdministrator)).toMatchObject(
    oneLine(5, 'has no users'),
  );
  expect(await cluster.dtp('restore-cluster', 'all', ...asAdministrator)).toMatchObject(done('again with --access'));
  expect(await asKeeper('get', 'k')).toMatchObject({ code: 7 });
  expect(await cluster.dtp('restore-cluster', 'all', '--access', ...asAdministrator)).toMatchObject(done());
  expect(await asKeeper('get', 'k')).toMatchObject(done('secret'));
});

it('a backup service maintains a series, survives a cluster outage, and exits on SIGTERM', async () => {
  const { cluster, db, at } = await start({ nodes: 1 });
  // Another cluster may take a series that has no keys.
  await db.set('kept', 1);
  const service = new Dtp(['backup', 'row', '--every', '1s', '--keep', '2'], cluster.directory);
  await eventually('old ones are removed', () => service.stdout.includes('removed: 000002'));
  expect(await cluster.dtp('backup', 'row', '--keep', '2')).toMatchObject(oneLine(5, 'another dtp'));
  service.stdout = '';
  await eventually('it rests', () => service.stdout !== '');
  await cluster.stop();
  await eventually('the service reports the cluster as unreachable', () =>
    service.stderr.includes('No backup was taken'),
  );
  service.stdout = '';
  await cluster.start();
  await eventually('it goes on', () => service.stdout.includes(': 1 key '));
  service.child.kill('SIGTERM');
  expect(await service.ended).toMatchObject({ code: 0 });
  expect(readdirSync(at('row')).filter((name) => /^\d/.test(name)).length).toBeLessThanOrEqual(3);
  expect(await cluster.dtp('backup', '--verify', 'row')).toMatchObject(done('verified'));
  const other = await start({ nodes: 1 });
  expect(await other.cluster.dtp('backup', at('row'), '--every', '1h')).toMatchObject(oneLine(5, 'of another cluster'));
});

it('restoring a majority from recovery points is refused, and a cluster without a majority is not reported as up', async () => {
  const { cluster, db, at } = await start({});
  await db.set('orders', 'precious');
  await cluster.dtp('checkpoint', 'night', '--all');
  await cluster.stop();
  const restore = (id: string, ...more: string[]): Promise<Finished> =>
    cluster.dtp('restore', '--node', id, '--from', at(`data/${id}/recovery-points/night`), ...more);
  const results = await Promise.all(['n1', 'n2'].map((id) => restore(id)));
  const [first, second] = results[0]?.code === 0 ? ['n1', 'n2'] : ['n2', 'n1'];
  expect(results.filter(({ code }) => code !== 0)).toMatchObject([
    oneLine(73, `${first} is out of sync.*restore-cluster`),
  ]);

  // Simulates another machine, where the other nodes' directories are not available.
  await cluster.node(first).start();
  expect(await restore(second, '--data-directory', 'elsewhere')).toMatchObject(oneLine(73, `${first} is out of sync`));
  await cluster.stop();
  expect(await restore(second, '--data-directory', 'elsewhere')).toMatchObject(done(`make sure that ${first}, n3`));

  rmSync(at(`data/${second}`), { recursive: true });
  const up = new Dtp(['up'], cluster.directory);
  await eventually('dtp up reports the problem', () => /restore-cluster|is up/.test(up.stdout));
  up.child.kill('SIGTERM');
  expect((await up.ended).stdout).not.toContain('is up');
});

it('the backup benchmark reports all its figures', async () => {
  const { directory } = await makeCluster();
  const briefly = ['--keys', '20000', '--pairs', '1', '--window-seconds', '1', '--out', directory];
  const { code, output, errors } = await runProgram('bench/main.js', ['backup', ...briefly]);
  expect({ code, errors }).toEqual({ code: 0, errors: '' });
  expect(output).toMatch(/\nincrement, 1 % +\d[^]*\nrestore +\d[^]*during \/ without: \d/);
});

it('two million rows are imported, backed up, exported and restored with a heap too small to hold them', async () => {
  const { cluster, db, at } = await start({ nodes: 1 });
  const rows = 2_000_000;
  const rowOf = (index: number): string => `${(index * 7_919) % rows};name ${index}\n`;
  writeFileSync(at('many.csv'), `id;name\n${Array.from({ length: rows }, (_, index) => rowOf(index)).join('')}`);
  const small = 'export NODE_OPTIONS=--max-old-space-size=96';
  for (const words of [
    ['import', 'many.csv', '--key', 'id'],
    ['backup', 'b'],
    ['export', 'out.jsonl'],
  ]) {
    expect(await after(small, cluster, ...words)).toMatchObject(done(`${rows} keys`));
  }
  expect(await db.get([7_919])).toEqual({ id: 7_919, name: 'name 1' });
  const other = await start({ nodes: 1 });
  expect(await after(small, other.cluster, 'restore-cluster', at('b'))).toMatchObject(done(`${rows} keys`));
}, 1_200_000);
