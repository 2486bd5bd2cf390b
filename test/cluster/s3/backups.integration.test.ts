/** Backups on a real S3 server, with the faults that S3 documents. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import type { Target } from '../../../client/backup/target.ts';
import { targetAt } from '../../../client/cli/backup/location.ts';
import { listBackups, open, verifyBackups, type Database, type S3Options } from '../../../client/index.ts';
import { entriesOf, fill } from '../../unit/backup/scene.ts';
import { failure, startProxy, type Exchange, type Reply, type S3Proxy } from './proxy.ts';
import { credentials, startS3, type S3Server } from './seaweedfs.ts';

const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-test-'));
const opened: { close(): unknown }[] = [];
const patiently = { timeout: 60_000 };
let server: S3Server;

beforeAll(async () => {
  server = await startS3();
  Object.assign(process.env, server.variables);
});
afterEach(async () => {
  for (const each of opened.splice(0)) await each.close();
});
afterAll(async () => {
  for (const name of Object.keys(server.variables)) delete process.env[name];
  await server.stop();
  fs.rmSync(directory, { recursive: true });
});

async function seeded(rows: number, bytes = 10): Promise<Database> {
  const db = await open(':memory:', { timeoutMs: 60_000 });
  opened.push(db);
  await fill(db, rows, () => randomBytes(bytes).toString('hex'));
  return db;
}

async function through(handle?: S3Proxy['handle']): Promise<{ s3: S3Options; proxy: S3Proxy }> {
  const proxy = await startProxy(server.s3.endpoint);
  opened.push(proxy);
  proxy.handle = handle ?? proxy.handle;
  return { s3: { ...server.s3, endpoint: proxy.endpoint }, proxy };
}

async function expectRestores(url: string, db: Database, options = {}): Promise<void> {
  const restored = await seeded(0);
  await restored.restore(url, options);
  expect(await entriesOf(restored)).toEqual(await entriesOf(db));
}

const at = (url: string, endpoint = server.s3.endpoint): Promise<Target> =>
  targetAt(url, { timeout: 60_000, endpoint });

async function keysAt(url: string): Promise<string[]> {
  const { remote, signal } = await at(url);
  return (await remote!.bucket.list(remote!.prefix, signal, { isRecursive: true })).map(({ name }) => name);
}

/** As a sync tool does. */
async function copy(from: string, to: string, files: string[]): Promise<void> {
  const source = (await at(from)).stored;
  const target = (await at(to)).stored;
  for (const file of files)
    await target.folder(path.dirname(file)).write(path.basename(file), (await source.read(file))!);
}

/** The store's clock has advanced, so all leases have expired. */
const later = async (exchange: Exchange): Promise<Reply> => ({
  ...(await exchange.forward()),
  headers: { date: new Date(Date.now() + 60_000).toUTCString() },
});

function gate(): { opened: Promise<void>; open: () => void } {
  let release!: () => void;
  return { opened: new Promise((resolve) => (release = resolve)), open: release };
}

it('a series under an odd prefix is pruned, and continues after a copy to a disk and back', async () => {
  const db = await seeded(20);
  const url = "s3://backups/007/ a+b&c=%41 (ü)'#?*<";
  for (let round = 0; round < 5; round++) {
    await db.set('round', round);
    await db.backup(url, { keep: 2 });
  }
  expect((await verifyBackups(`${url}/`)).map(({ since }) => since === null)).toEqual([true, false, true]);
  expect(await keysAt(url)).toHaveLength(6);
  expect((await (await at(url)).stored.names()).filter((name) => name !== '.writers')).toHaveLength(3);
  const local = path.join(directory, 'copy');
  await copy(url, local, await keysAt(url));
  await db.delete('round');
  expect(await db.backup(local, { keep: 9 })).toMatchObject({ written: { values: 0, deletions: 1 } });
  const files = fs.readdirSync(local, { recursive: true, encoding: 'utf8' }).filter((name) => name.includes('.'));
  await copy(local, 's3://backups/again', files);
  expect(await db.backup('s3://backups/again', { keep: 9 })).toMatchObject({ written: { values: 0 } });
  await expectRestores('s3://backups/again', db);
});

it('survives throttling, errors, lost and broken responses, stalls and short pages', async () => {
  const faults: S3Proxy['handle'][] = [
    () => failure(503, 'SlowDown'),
    (exchange) => exchange.forward().then(() => failure(500, 'InternalError')),
    () => failure(400, 'RequestTimeout'),
    () => failure(409, 'ConditionalRequestConflict'),
    ({ line }) => failure(/^GET [^?]*$/.test(line) ? 502 : 200, 'InternalError'),
    async (exchange) => ({ ...(await exchange.forward()), breaks: 'reset' }),
    ({ url }) => ({ status: url.search === '' ? 429 : 200, body: '<ListBucketResult><Name>backups</Name>' }),
  ];
  const failing = new Set<string>();
  let count = 0;
  let stalls = 0;
  const { s3, proxy } = await through(async (exchange) => {
    const { url, line } = exchange;
    if (url.search !== '') url.searchParams.set('max-keys', '1');
    if (failing.delete(line)) return exchange.forward();
    failing.add(line);
    if (/^GET .*blocks/.test(line) && stalls++ === 0) return { ...(await exchange.forward()), breaks: 'stall' };
    return faults[/^PUT .*manifest/.test(line) ? 1 : count++ % faults.length]!(exchange);
  });
  const db = await seeded(50);
  const url = 's3://backups/faults';
  const options = { s3, timeoutMs: 12_000 };
  await db.backup(url, { ...options, keep: 2 });
  await db.delete(['k', 1]);
  await db.backup(url, { ...options, keep: 2 });
  await expectRestores(url, db, options);
  expect(await verifyBackups(url)).toHaveLength(2);
  expect(proxy.requests.join()).toContain('continuation-token');
});

it('adapts to the region, the clock, expired credentials, and a store that rejects conditions', async () => {
  const date = new Date('2040-01-01').toUTCString();
  const { s3 } = await through(async (exchange) => {
    const { authorization = '', 'x-amz-security-token': token, 'if-none-match': condition } = exchange.headers;
    if (!authorization.includes('/eu-north-1/'))
      return failure(301, 'PermanentRedirect', { 'x-amz-bucket-region': 'eu-north-1' });
    if (!authorization.includes('/20400101/')) return failure(403, 'RequestTimeTooSkewed', { date });
    if (exchange.line.startsWith('PUT') && Number(token) < 3) return failure(400, 'ExpiredToken', { date });
    return condition ? failure(501, 'NotImplemented', { date }) : { ...(await exchange.forward()), headers: { date } };
  });
  let tokens = 0;
  const db = await seeded(3);
  await db.backup('s3://backups/adapts', {
    s3: { ...s3, credentials: () => ({ ...credentials, sessionToken: `${++tokens}` }) },
  });
  await expectRestores('s3://backups/adapts', db);
});

it('does not take a wrong secret, bucket or endpoint for an absent backup', async () => {
  const db = await seeded(0);
  const wrong = { credentials: { ...credentials, secretAccessKey: 'wrong' } };
  await expect(db.backup('s3://backups/x', { s3: wrong, everyMs: 1_000 })).rejects.toThrow('SignatureDoesNotMatch');
  await expect(listBackups('s3://missing/x')).rejects.toThrow('NoSuchBucket');
  const { s3 } = await through(() => ({ status: 200, body: '<html>a console</html>' }));
  await expect(listBackups('s3://backups/x', { s3 })).rejects.toThrow('not a response of S3');
  await expect(db.restore('s3://backups/x')).rejects.toMatchObject({ code: 'backup-absent' });
  await expect(db.backup('s3://backups/x', { since: directory })).rejects.toThrow('in one bucket');
});

it.each([/^DELETE/, /^GET [^?]*$/, /list-type/])(
  'a continuous backup is refused without the right to %s',
  async (kind) => {
    const { s3 } = await through((each) => (kind.test(each.line) ? failure(403, 'AccessDenied') : each.forward()));
    const db = await seeded(0);
    await expect(db.backup('s3://backups/rights', { s3, continuous: true })).rejects.toThrow('AccessDenied');
  },
);

it('a missing or truncated file of the base causes a full backup', async () => {
  const db = await seeded(20);
  const url = 's3://backups/base';
  const name = '000001.blocks';
  const full = async (): Promise<Target['stored']> => {
    const { backup, since } = await db.backup(url, { keep: 9 });
    expect(since).toBeNull();
    return (await at(backup)).stored;
  };
  await (await full()).remove(name);
  const second = await full();
  await second.write(name, (await second.read(name))!.subarray(0, -1));
  await full();
});

it('a lease ends when its object can have no more versions', async () => {
  const { proxy } = await through();
  const target = await at('s3://backups/versions', proxy.endpoint);
  const holding = target.hold(async ({ stored }) => {
    proxy.handle = (each) => (/^PUT .*writers/.test(each.line) ? failure(400, 'MaxVersionsExceeded') : later(each));
    for (const name of ['a', 'b']) await stored.write(name, Buffer.from(name));
  });
  await expect(holding).rejects.toThrow('another dtp is writing');
});

it('a restored database that waits for the lease says that its changes are not stored', async () => {
  const db = await seeded(1);
  const restored = await seeded(0);
  const url = 's3://backups/waiting';
  const onError = vi.fn();
  await (await db.backup(url, { continuous: true, onError: () => {} })).stop();
  await restored.restore(url);
  const target = await at(url);
  await target.hold(
    async () => {
      await restored.backup(url, { continuous: true, onError });
      await vi.waitUntil(() => onError.mock.calls.join().includes('is waiting'), patiently);
      await restored.set('unstored', 1);
      await expect(restored.close()).rejects.toMatchObject({ details: { reason: 'not-stored' } });
    },
    { lock: 'stream' },
  );
  expect(String(onError.mock.lastCall)).toContain('stopped without its last changes');
});

it('uploads in parallel, resumes only after the files that have arrived, and reads with few requests', async () => {
  const db = await seeded(4_000, 2_000);
  const url = 's3://backups/large';
  const third = gate();
  const draft = gate();
  let hasFirst = false;
  const { s3, proxy } = await through(async (exchange) => {
    const { line } = exchange;
    if (line.endsWith('2.blocks'))
      return Promise.all([third.opened, draft.opened]).then(() => failure(403, 'AccessDenied'));
    const recordsFirst = hasFirst && /^PUT .*unfinished\.json$/.test(line);
    const reply = await exchange.forward();
    hasFirst ||= line.endsWith('1.blocks');
    if (line.endsWith('3.blocks')) third.open();
    if (recordsFirst) draft.open();
    return reply;
  });
  await expect(db.backup(url, { s3 })).rejects.toThrow('AccessDenied');
  await expect(verifyBackups(url)).rejects.toThrow('is an unfinished backup');
  proxy.handle = (exchange) => exchange.forward();
  const onNote = vi.fn();
  const { written } = await db.backup(url, { onNote });
  expect(onNote.mock.calls).toEqual([[expect.stringMatching(/resumes after 10\d\d keys/)]]);
  proxy.requests.length = 0;
  expect(await verifyBackups(url, { s3 })).toMatchObject([{ keys: 4_000 }]);
  expect(proxy.requests.length).toBeLessThan(10 + 2 * written.files);
});

it.each(['000001.blocks', 'manifest.json'])(
  'a paused writer’s late %s does no damage, even if the store ignores conditions',
  async (file) => {
    const db = await seeded(5);
    const url = `s3://backups/paused-${file}`;
    await db.backup(url, { keep: 9 });
    const paused = gate();
    const woken = gate();
    const held: Promise<Reply>[] = [];
    const hold = (exchange: Exchange): Promise<Reply> => {
      delete exchange.headers['if-none-match'];
      const reply = woken.opened.then(() => later(exchange));
      held.push(reply);
      return reply;
    };
    const first = await through(async (exchange) => {
      delete exchange.headers['if-none-match'];
      if (!exchange.line.startsWith('PUT') || !exchange.line.endsWith(file)) return exchange.forward();
      first.proxy.handle = hold;
      paused.open();
      return hold(exchange);
    });
    const outcome = db.backup(url, { s3: first.s3, keep: 1 }).catch((error: unknown) => error);
    await paused.opened;
    await copy(url, path.join(directory, file), await keysAt(url));
    for (const each of [url, path.join(directory, file)]) expect(await listBackups(each)).toHaveLength(1);
    await db.set('later', 1);
    const { s3 } = await through(later);
    await db.backup(url, { s3, keep: 9 });
    woken.open();
    expect(await outcome).toMatchObject({ code: 'backup-refused' });
    // The writer repeats a silent upload, and ends without waiting for the second answer.
    await Promise.allSettled(held);
    expect((await verifyBackups(url)).map(({ keys }) => keys)).toEqual([5, 6]);
    await db.backup(url, { s3, keep: 1 });
    expect((await keysAt(url)).filter((key) => /^00000[123].*\//.test(key))).toEqual([]);
    await expectRestores(url, db);
  },
);

it('a lease has one holder, outlasts a pause without a rival, and expires after a kill', async () => {
  const url = 's3://backups/lease';
  const rivals = await Promise.all([1, 2, 3, 4].map(() => at(url)));
  let holders = 0;
  const work = async (): Promise<number> => {
    const count = ++holders;
    await sleep(200);
    holders--;
    return count;
  };
  expect(await Promise.all(rivals.map((each) => each.hold(work)))).toEqual([1, 1, 1, 1]);
  const { proxy } = await through();
  await (
    await at(url, proxy.endpoint)
  ).hold(async ({ stored }) => {
    await expect(rivals[0]!.hold(work)).rejects.toThrow('another dtp is writing');
    proxy.handle = later;
    for (const name of ['a', 'b']) await stored.write(name, Buffer.from(name));
    proxy.handle = () => failure(503, 'ServiceUnavailable');
  });
  expect(await keysAt(url)).toContain('.writers/holder');
  await rivals[0]!.hold(work);
  expect(await keysAt(url)).toEqual(['a', 'b']);
});

it('schedules share a series, report an outage, and end with their database', async () => {
  const db = await seeded(3);
  const url = 's3://backups/schedule';
  const { s3, proxy } = await through();
  const onBackup = vi.fn();
  const onError = vi.fn();
  const schedules = await Promise.all([1, 2, 3].map(() => db.backup(url, { s3, everyMs: 2_000, onBackup, onError })));
  await vi.waitUntil(() => onBackup.mock.calls.length >= 3, patiently);
  expect(onError).not.toHaveBeenCalled();
  const seconds = (await listBackups(url)).map(({ time }) => time.slice(0, 19));
  expect(seconds).toEqual([...new Set(seconds)]);
  for (const schedule of schedules.slice(1)) await schedule.stop();
  proxy.handle = () => failure(403, 'AccessDenied');
  await vi.waitUntil(() => schedules[0]!.error, patiently);
  proxy.handle = (exchange) => exchange.forward();
  await vi.waitUntil(() => schedules[0]!.error === undefined, patiently);
  const stalled = gate();
  proxy.handle = () => new Promise(() => stalled.open());
  await stalled.opened;
  await db.close();
  expect(onError.mock.lastCall).toMatchObject([{ code: 'backup-refused' }]);
});

it('the commands back up, change the key, verify and restore', async () => {
  const [old, current] = [1, 2].map(() => randomBytes(32).toString('hex'));
  const dtp = (words: string, key = current, more = {}): Promise<string> =>
    new Promise((resolve) => {
      const options = { cwd: directory, env: { ...process.env, DTP_ENCRYPTION_KEY: key, ...more } };
      execFile(
        process.execPath,
        [path.resolve('dist/client/cli/main.js'), ...words.split(' ')],
        options,
        (error, out, notes) => resolve(`${error?.code ?? 0} ${out}${notes}`),
      );
    });
  const db = await open(path.join(directory, 'data'), { encryption: { key: { value: old! } } });
  opened.push(db);
  await db.set('a', 1);
  await db.backup('s3://backups/cli/one');
  await db.backup('s3://backups/cli/series', { keep: 1 });
  await db.set('b', 2);
  expect(await dtp('backup s3://backups/cli/two --since s3://backups/cli/one --data data', old)).toMatch(
    /^0 .*incremental.*encrypted/,
  );
  await db.delete('a');
  expect(await dtp('restore-keys s3://backups/cli/series --prefix a --data data', old)).toMatch(/^0 .*1 key put back/);
  expect(await dtp('rekey --path s3://backups/cli', current, { DTP_FORMER_ENCRYPTION_KEY: old })).toMatch(/^0 /);
  const { proxy } = await through();
  expect(await dtp(`backup --verify s3://backups/cli/series --endpoint ${proxy.endpoint}`)).toMatch(/^0 .*verified/);
  expect(proxy.requests).not.toEqual([]);
  expect(await dtp('restore-access s3://backups/cli/two --data data')).toMatch(/^5 .*has no users/);
  expect(await dtp('restore-cluster s3://backups/cli/two --data new')).toMatch(/^0 The cluster has the 2 keys/);
});
