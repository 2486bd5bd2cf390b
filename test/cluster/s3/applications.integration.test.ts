/** Applications that protect themselves, against a versioned bucket. */
import { randomBytes } from 'node:crypto';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { open, verifyBackups } from '../../../client/index.ts';
import { RawCluster } from '../../../client/backup/cluster.ts';
import { writeRecord } from '../../../client/backup/stream/records.ts';
import { routerOf } from '../../../client/router-of.ts';
import { newPath, opened } from '../../unit/embedded/helpers.ts';
import { start } from '../embedded-programs.ts';
import { useClusters } from '../harness.ts';
import { startMockStore } from './mock-store.ts';

beforeEach(() => void vi.stubEnv('DTP_BACKUP_CACHE', 'off'));
afterEach(() => vi.unstubAllEnvs());

const makeCluster = useClusters();
const target = 's3://bucket/shop';

it.each(['open', 'backup'])('callers that go on during close lose no acknowledged write (%s)', async (call) => {
  const { s3 } = await startMockStore();
  const encryption = { key: { value: randomBytes(32).toString('hex') } };
  const db = await open(':memory:', { encryption, ...(call === 'open' && { backup: { target, s3 } }) });
  await db.set('n', 0);
  if (call === 'backup') await db.backup(target, { s3, continuous: true });
  let acknowledged = 0;
  const write = async () => {
    for (; ; acknowledged++) await db.add('n', 1);
  };
  const writing = write().catch(({ code }) => code);
  await db.close();
  expect(['closed', 'outcome-unknown']).toContain(await writing);
  const next = await opened(':memory:', { encryption });
  await next.restore(target, { s3 });
  expect(await next.get('n')).toBeGreaterThanOrEqual(acknowledged);
});

it('a node that moves to another process still waits for the writer that has lost its lease', async () => {
  const directory = newPath();
  const holder = start(directory, `await open(directory, patient); console.log('open'); process.stdin.resume();`);
  await holder.prints();
  const db = await opened(directory);
  const record = (fields) => writeRecord(new RawCluster(routerOf(db), {}).calls, { name: 'shop', ...fields });
  const report = { lagMs: 0, lagMsMax: 1_000, sender: 'a', isWriting: false, permit: { forMs: 0, untilMs: 0 } };
  // A writer repeats its report. The node learns the last one only when it has recovered.
  await record({ report }).then(() => record({ report }));
  await holder.kill();
  await db.get('order');
  const written = db.set('order', 'paid').catch(({ code }) => code);
  await db.get('order');
  await record({ refusal: { epoch: 9, message: 'taken over' } });
  expect([await written, await db.get('order')]).toEqual(['backup-refused', undefined]);
});

it('a signal cancels only the opening', async () => {
  const { s3 } = await startMockStore();
  const limit = new AbortController();
  const backup = { target, s3, signal: limit.signal };
  const db = await open(':memory:', { backup });
  const waiting = open(':memory:', { backup: { ...backup, onNote: () => limit.abort() } });
  await expect(waiting).rejects.toMatchObject({ code: 'cancelled' });
  await db.set('a', 1);
  await db.close();
  await using next = await open(':memory:', { backup: { target, s3 } });
  expect(await next.get('a')).toBe(1);
});

it('a series that was deleted starts anew, although its folders are still listed', async () => {
  const { s3, objects } = await startMockStore();
  const start = async () => {
    await using db = await open(':memory:', { backup: { target, s3 } });
    await db.add('starts', 1);
    return await db.get('starts');
  };
  await start();
  objects.clear();
  expect(await start()).toBe(1);
  expect(await start()).toBe(2);
  expect(await verifyBackups(target, { s3 })).toHaveLength(1);
});

it('an increment lists the files of the whole series once', async () => {
  const { s3, requests } = await startMockStore();
  const db = await opened(':memory:');
  for (let count = 0; count < 4; count++) {
    requests.length = 0;
    await db.add('n', 1);
    await db.backup(target, { s3, keep: 9 });
  }
  expect(requests.filter(({ prefix }) => prefix === 'shop/0')).toHaveLength(1);
});

it('the key of open encrypts the backups and the stream of a cluster', async () => {
  const { s3, objects } = await startMockStore();
  vi.stubEnv('TEST_KEY', randomBytes(32).toString('hex'));
  onTestFinished(() => void vi.unstubAllEnvs());
  const encryption = { key: { environment: 'TEST_KEY' } };
  const cluster = await makeCluster({ nodes: 1, config: { encryption } });
  await cluster.start();
  const db = await opened(cluster.urls, { encryption, backup: { target, s3 } });
  await db.set('card', 'secret');
  expect(await db.backup('s3://bucket/single', { s3 })).toMatchObject({ encrypted: true });
  await db.close();
  const files = [...objects.keys()].filter(
    (key) => /\.(blocks|changes)$/.test(key) && !key.includes('/9000000000000000-0/'),
  );
  expect(files.join()).toContain('.changes');
  for (const file of files) expect(objects.has(file.replace(/[^/]+$/, 'keyring.json'))).toBe(true);
  await expect(open(':memory:', { backup: { target, s3 } })).rejects.toMatchObject({
    details: { reason: 'missing-key' },
  });
  await using next = await open(':memory:', { encryption, backup: { target, s3 } });
  expect(await next.get('card')).toBe('secret');
});
