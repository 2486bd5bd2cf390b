/** `db.backup` and `db.restore` with real nodes and processes. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { renameSync } from 'node:fs';
import path from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect, open, verifyBackups, type Database } from '../../client/index.ts';
import { start as startProgram } from './embedded-programs.ts';
import { runDtp, useClusters, type TestCluster } from './harness.ts';

const makeCluster = useClusters();

async function logIn({ urls }: TestCluster, token: string): Promise<Database> {
  const db = await connect({ nodes: urls, token, timeoutMs: 60_000, connectTimeoutMs: 60_000 });
  onTestFinished(() => db.close());
  return db;
}

it('an encrypted cluster with logins needs a key and rights, and its users are restored', async () => {
  vi.stubEnv('TEST_KEY', randomBytes(32).toString('hex'));
  onTestFinished(() => void vi.unstubAllEnvs());
  const encryption = { key: { environment: 'TEST_KEY' } };
  const start = async (): Promise<[TestCluster, Database]> => {
    const cluster = await makeCluster({ nodes: 1, config: { login: 'required', encryption } });
    await cluster.start();
    return [cluster, await logIn(cluster, (await cluster.dtp('user', 'rescue', '--node', 'n1')).stdout.trim())];
  };
  const [cluster, rescuer] = await start();
  const series = path.join(cluster.directory, 'series');
  const admin = await logIn(cluster, (await rescuer.access.addUser('root', { roles: ['admin'] })).token);
  await admin.set('a', 1);
  const tokenOf = async (name: string, operate: boolean): Promise<string> => {
    await admin.access.setRole(name, { read: [[]], operate });
    await admin.access.addUser(name, { roles: [name] });
    return (await admin.access.addToken(name)).token;
  };
  const reader = await tokenOf('shop', false);
  const operator = await tokenOf('backups', true);
  const options = { keep: 2, encryption };
  await expect((await logIn(cluster, reader)).backup(series, { keep: 2 })).rejects.toMatchObject({
    code: 'not-allowed',
  });
  await expect((await logIn(cluster, reader)).backup(series, { ...options, everyMs: 1_000 })).rejects.toMatchObject({
    code: 'not-allowed',
  });
  const db = await logIn(cluster, operator);
  await expect(db.backup(series, { keep: 2 })).rejects.toThrow('Pass the option encryption');
  for (const kind of [{}, { everyMs: 1_000 }, { continuous: true }])
    await expect(db.backup(series, { ...options, ...kind })).rejects.toMatchObject({ details: { reason: 'access' } });
  const withoutUsers = await db.backup(series, { ...options, withoutAccess: true });
  expect(withoutUsers).toMatchObject({ encrypted: true, access: 'not-allowed' });
  await admin.backup(series, options);
  const [other, empty] = await start();
  await empty.restore(series, { encryption, access: true });
  expect(await (await logIn(other, reader)).get('a')).toBe(1);
});

it('a second process continues a schedule whose writer was killed, prints nothing, and exits after close', async () => {
  const { directory } = await makeCluster({ nodes: 1 });
  const program = `
    const db = await (await import('dtp-cluster')).open(process.argv[1] + '/embedded', { connectTimeoutMs: 60000 });
    await db.add('starts', 1);
    const onProgress = () => process.argv[2] === 'dies' && process.kill(process.pid, 'SIGKILL');
    const onBackup = () => db.close();
    await db.backup(process.argv[1] + '/series', { everyMs: 3600000, onProgress, onBackup, onError: console.error });
    console.log(process.eventNames().filter((name) => String(name).startsWith('SIG')).length);`;
  const run = async (role: string): Promise<unknown[]> => {
    const child = spawn(process.execPath, ['--input-type=module', '-e', program, directory, role]);
    onTestFinished(() => void child.kill('SIGKILL'));
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
    return [...(await once(child, 'close')), output];
  };
  expect(await run('dies')).toEqual([null, 'SIGKILL', '0\n']);
  expect(await run('lives')).toEqual([0, null, '0\n']);
  expect(await verifyBackups(path.join(directory, 'series'))).toMatchObject([{ keys: 1 }]);
});

it('other processes write to a protected directory only beside its backup, until that is retired', async () => {
  const { directory } = await makeCluster({ nodes: 1 });
  const data = path.join(directory, 'embedded');
  const target = path.join(directory, 'series');
  const program = `const db = await open(directory, patient); await db.add('a', 1).catch((e) => console.log(e.details.reason))`;
  const write = () => startProgram(data, program).ended;
  const dtp = (...words: string[]) => runDtp([...words, '--data', data], directory);
  const withBackup = () => open(data, { backup: { target }, connectTimeoutMs: 60_000 });
  await using first = await withBackup();
  expect(await write()).toBe('0');
  await first.close();
  expect(await write()).toContain('not-running');
  expect((await dtp('set', 'b', '1')).stderr).toContain('--backup');
  expect((await dtp('set', 'b', '1', '--backup', 'seires')).stderr).toContain(`is backed up to ${target}`);
  const elsewhere = await runDtp(['set', 'b', '1', '--data', 'typo', '--backup', target], directory);
  expect(elsewhere.stderr).toContain('has no continuous backup');
  expect(await dtp('restore-cluster', target, '--drill', '--backup', target)).toMatchObject({ code: 64 });
  expect(await dtp('set', 'b', '2', '--backup', 'series')).toMatchObject({ code: 0, stderr: '' });
  await using copy = await open(':memory:');
  await copy.restore(target, { requireCleanEnd: true });
  expect(await copy.getMany(['a', 'b'])).toEqual([1, 2]);

  // The node runs here, and the backup in another process.
  await using holder = await open(data);
  await expect(holder.set('c', 1)).rejects.toMatchObject({ details: { reason: 'not-running' } });
  expect(await dtp('set', 'c', '2', '--backup', target)).toMatchObject({ code: 0 });
  await expect(holder.set('c', 1)).rejects.toMatchObject({ details: { reason: 'not-running' } });
  const other = await holder.backup(path.join(directory, 'other'), { continuous: true });
  await expect(holder.set('c', 1)).rejects.toMatchObject({ details: { reason: 'not-running' } });
  await other.stop();
  expect(await dtp('backup', '--retire')).toMatchObject({ code: 0 });
  await holder.set('c', 3);
  await (await withBackup()).close();
  expect(await write()).toContain('not-running');
});

it('a command finds the series of a project that has moved, and begins none at the old place', async () => {
  const { directory } = await makeCluster({ nodes: 1 });
  const [before, after] = ['before', 'after'].map((name) => path.join(directory, name));
  const backup = { target: path.join(before, 'series') };
  await using db = await open(path.join(before, 'data'), { backup, connectTimeoutMs: 60_000 });
  await db.set('a', 1).then(() => db.close());
  renameSync(before, after);
  const set = (series: string) => runDtp(['set', 'b', '2', '--data', 'data', '--backup', series], after);
  expect((await set(backup.target)).stderr).toContain('does not exist');
  expect(await set('series/')).toMatchObject({ code: 0 });
  await using copy = await open(':memory:');
  await copy.restore(path.join(after, 'series'));
  expect(await copy.getMany(['a', 'b'])).toEqual([1, 2]);
});
