/** The option `backup` of `open`, and failed restores, with real embedded databases. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer } from 'node:http';
import os from 'node:os';
import path from 'node:path';
import { afterAll, expect, it, onTestFinished, vi } from 'vitest';
import { DiskFolder } from '../../../client/backup/disk-folder.ts';
import { Catalog } from '../../../client/backup/stream/catalog.ts';
import { Stream } from '../../../client/backup/stream/stream.ts';
import { open, queue, space, type Database } from '../../../client/index.ts';

const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-test-'));
afterAll(() => fs.rmSync(directory, { recursive: true }));
const at = (name: string): string => path.join(directory, name);

async function opened(location = ':memory:', options = {}): Promise<Database> {
  const db = await open(location, options);
  onTestFinished(() => db.close());
  return db;
}

it('two handles share one restore, which brings the settings back, and a drill stores nothing', async () => {
  const backup = { target: at('series'), onError: vi.fn() };
  const first = await opened(at('first'), { backup, history: { windowMs: 77_000 } });
  await first.set('a', 1);
  await first.close();
  const drill = await opened(':memory:', { backup: { ...backup, drill: true } });
  await drill.add('a', 10);
  await drill.close();
  expect(backup.onError.mock.calls.join()).toContain('as a drill');
  for (const db of await Promise.all([1, 2].map(() => opened(at('second'), { backup })))) {
    await db.add('a', 1);
    await db.close();
  }
  expect(fs.readFileSync(at('second/n1/history.json'), 'utf8')).toContain('77000');
  expect(await (await opened(':memory:', { backup })).get('a')).toBe(3);
});

it.each(['open', 'db.backup'])('an outage of the store refuses no write, and close rejects, with %s', async (kind) => {
  const location = at(`outage-${kind}`);
  const store = at(`broken-${kind}`);
  const target = path.join(store, 'series');
  const options = { closeTimeoutMs: 200, onError() {} };
  await opened(location, { backup: { target } }).then((db) => db.set('a', 0).then(() => db.close()));
  const db = await open(location, { backup: kind === 'open' ? { target, ...options } : undefined });
  if (kind !== 'open') await db.backup(target, { continuous: true, ...options });
  fs.renameSync(store, `${store}-moved`);
  fs.writeFileSync(store, '');
  await db.set('a', 1);
  await expect(db.close()).rejects.toMatchObject({ code: 'backup-unavailable', details: { reason: 'not-stored' } });
  await expect(db.get('a')).rejects.toMatchObject({ code: 'closed' });
});

it('a missing key leaves no directory that awaits a restore', async () => {
  const options = { backup: { target: at('keyless-series') }, encryption: { key: { file: at('absent.key') } } };
  await expect(open(at('keyless'), options)).rejects.toMatchObject({ code: 'invalid-argument' });
  expect(fs.existsSync(at('keyless'))).toBe(false);
});

it('a wrong key leaves no database behind, and two handles then share one drill', async () => {
  const [right, wrong] = [1, 2].map(() => ({ key: { value: randomBytes(32) } }));
  const backup = { target: at('encrypted'), onError() {}, onNote: vi.fn() };
  const warn = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warn.mockRestore());
  const first = await opened(':memory:', { backup, encryption: right });
  expect(backup.onNote.mock.calls.join()).toContain('has no backup, so the database starts empty');
  expect(warn).not.toHaveBeenCalled();
  await first.set('a', 1);
  await first.close();
  await expect(open(at('staging'), { backup, encryption: wrong })).rejects.toMatchObject({ code: 'invalid-argument' });
  expect(fs.existsSync(at('staging/n1'))).toBe(false);
  const drills = [1, 2].map(() => opened(at('staging'), { backup: { ...backup, drill: true }, encryption: right }));
  for (const db of await Promise.all(drills)) expect(await db.get('a')).toBe(1);
  expect(backup.onNote.mock.calls.filter(([note]) => note.startsWith('Restored'))).toHaveLength(1);
  expect(fs.readdirSync(at('staging'))).toEqual(['n1']);
});

it('names the remedy if a process without the option has bound a wrong key', async () => {
  const [right, wrong] = [1, 2].map(() => ({ key: { value: randomBytes(32) } }));
  const backup = { target: at('bound-series'), onError() {} };
  const first = await opened(':memory:', { backup, encryption: right });
  await first.set('a', 1).then(() => first.close());
  await (await opened(at('bound'), { encryption: wrong })).close();
  await expect(open(at('bound'), { backup, encryption: wrong })).rejects.toMatchObject({ code: 'invalid-argument' });
  await expect(open(at('bound'), { backup, encryption: right })).rejects.toThrow('move it away');
  fs.renameSync(at('bound'), at('bound-before'));
  expect(await (await opened(at('bound'), { backup, encryption: right })).get('a')).toBe(1);
});

it('flushBackup works in a handle without the option, and a restore of a running source warns', async () => {
  const target = at('flushed-series');
  const onNote = vi.fn();
  await opened(at('flushed'), { backup: { target, intervalMs: 600_000 } });
  const worker = await opened(at('flushed'));
  const copy = await opened();
  await worker.set('paid', 1);
  await worker.flushBackup();
  await expect(copy.restore(target, { requireCleanEnd: true })).rejects.toMatchObject({ code: 'backup-refused' });
  expect((await copy.restore(target, { onNote, drill: true })).warning).toContain('not end cleanly');
  expect([await copy.get('paid'), onNote.mock.calls.join()]).toEqual([1, expect.stringContaining('not end cleanly')]);
  await expect(worker.flushBackup({ timeout: 1 } as never)).rejects.toMatchObject({ code: 'invalid-argument' });
});

it('a handle without the option that outlives the backup leaves the end clean', async () => {
  const target = at('outlived-series');
  const writer = await opened(at('outlived'), { backup: { target } });
  const worker = await opened(at('outlived'));
  await worker.set('a', 1);
  await writer.close();
  const copy = await opened();
  expect(await copy.restore(target, { requireCleanEnd: true })).not.toHaveProperty('warning');
  expect(await copy.get('a')).toBe(1);
});

const notRunning = { code: 'backup-refused', details: { reason: 'not-running' } };

/** A closed directory that has had the option `backup`. */
async function protectedDirectory(name: string) {
  const location = at(name);
  const backup = { target: at(`${name}-series`) };
  await opened(location, { backup }).then((db) => db.set('a', 1).then(() => db.close()));
  return { location, backup };
}

it('a protected directory takes writes only while its backup runs', async () => {
  const location = at('forgotten');
  const backup = { target: at('forgotten-series') };
  // This handle has started the node before the directory was protected.
  const db = await opened(location);
  await db.set('a', 1);
  await (await opened(location, { backup })).close();
  const item = space('item', { version: 1 });
  const writes = [
    () => db.set('a', 0),
    () => db.add('a', 1),
    () => db.deleteAll({ start: 'a', end: 'b' }),
    () => db.transaction(async (tx) => tx.set('b', await tx.get('a'))),
    () => db.enqueue(queue('mails'), 0),
    () => db.set(item(1), 0),
  ];
  for (const write of writes) await expect(write(), `${write}`).rejects.toMatchObject(notRunning);
  expect(await db.transaction((tx) => tx.getMany(['a', 'b']))).toEqual([1, undefined]);
  await db.backup(at('forgotten-once'));
  await expect(db.set('a', 0)).rejects.toMatchObject(notRunning);

  const writer = await opened(location, { backup });
  await db.set('a', 2).then(() => writer.close());
  await expect(db.set('a', 0)).rejects.toMatchObject(notRunning);
  const schedule = await (await opened(location)).backup(backup.target, { continuous: true });
  await db.add('a', 1).then(() => schedule.stop());
  await expect(db.set('a', 0)).rejects.toMatchObject(notRunning);
  expect(await (await opened(':memory:', { backup })).get('a')).toBe(3);
});

it.each(['open', 'db.backup'])(
  'no write is taken between the last upload and the end of a backup of %s',
  async (kind) => {
    const { location, backup } = await protectedDirectory(`closing-${kind}`);
    const worker = await opened(location);
    const running = await (kind === 'open'
      ? opened(location, { backup })
      : worker.backup(backup.target, { continuous: true }));
    let late: unknown;
    const { finish } = Stream.prototype;
    vi.spyOn(Stream.prototype, 'finish').mockImplementation(async function (this: Stream, ...args) {
      late = await worker.set('a', 2).catch((error: unknown) => error);
      return finish.apply(this, args);
    });
    onTestFinished(() => void vi.restoreAllMocks());
    await running[Symbol.asyncDispose]();
    expect([late, await worker.get('a')]).toMatchObject([notRunning, 1]);
  },
);

it('a protected directory takes no write while a handle waits for a series that was taken over', async () => {
  const { location, backup } = await protectedDirectory('displaced');
  await opened(at('successor'), { backup });
  const cancel = new AbortController();
  const onNote = vi.fn();
  const waiting = open(location, { backup: { ...backup, onNote, signal: cancel.signal } }).catch(({ code }) => code);
  await vi.waitUntil(() => onNote.mock.calls.length > 0, 10_000);
  await expect((await opened(location)).set('a', 2)).rejects.toMatchObject(notRunning);
  cancel.abort();
  expect(await waiting).toBe('cancelled');
});

it('a moved directory stays protected, and a copy or a drill is an ordinary database', async () => {
  const { location, backup } = await protectedDirectory('original');
  fs.cpSync(location, at('copy'), { recursive: true, preserveTimestamps: true });
  fs.renameSync(location, at('renamed'));
  await expect((await opened(at('renamed'))).set('a', 2)).rejects.toMatchObject(notRunning);
  for (const drill of [true, undefined])
    await (await opened(at('drilled'), { backup: { ...backup, drill, onError() {} } })).close();
  const warn = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warn.mockRestore());
  for (const name of ['copy', 'drilled']) expect((await (await opened(at(name))).add('a', 1)).value).toBe(2);
  expect(warn).not.toHaveBeenCalled();
});

it('a protected directory that has stayed empty gets what another machine has stored since', async () => {
  const backup = { target: at('blank-series') };
  await (await opened(at('blank'), { backup })).close();
  await opened(':memory:', { backup }).then((db) => db.set('a', 1).then(() => db.close()));
  await expect((await opened(at('blank'))).restore(backup.target)).rejects.toMatchObject(notRunning);
  expect(await (await opened(at('blank'), { backup })).get('a')).toBe(1);
});

it('a worker waits for the backup of its directory, and its job uses no attempt meanwhile', async () => {
  const { location, backup } = await protectedDirectory('working');
  const db = await opened(location);
  const writer = await opened(location, { backup });
  const mails = queue('mails');
  await db.enqueue(mails, 0);
  const refused = Promise.withResolvers<void>();
  const handler = async (): Promise<void> => {
    await writer.close();
    await db.set('sent', true).finally(refused.resolve);
  };
  const worker = db.work(mails, handler, { maxAttempts: 1, onError() {} });
  await refused.promise;
  await opened(location, { backup });
  await vi.waitUntil(() => db.get('sent'), 20_000);
  expect((await db.queues.status(mails)).deadLetters).toBe(0);
  await worker.stop();
});

it('a start with a wrong key while the store is down binds nothing, and the directory still awaits its drill', async () => {
  const [right, wrong] = [1, 2].map(() => ({ key: { value: randomBytes(32) } }));
  const backup = { target: at('locked'), onError: vi.fn() };
  const first = await opened(':memory:', { backup, encryption: right });
  await first.set('a', 1);
  await first.close();
  const server = createServer((_request, response) => response.writeHead(503).end()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const credentials = { accessKeyId: 'a', secretAccessKey: 'b' };
  const s3 = { endpoint: `http://127.0.0.1:${server.address().port}`, region: 'r', credentials, proxy: false };
  const down = { target: 's3://acme/shop', s3, timeoutMs: 50, drill: true };
  await expect(open(at('late'), { backup: down, encryption: wrong })).rejects.toMatchObject({
    code: 'backup-unavailable',
  });
  const visitor = await opened(at('late'));
  expect((await visitor.status())[0].loading).toMatchObject({ phase: 'closing' });
  await visitor.close();
  await expect(open(at('late'), { backup, encryption: wrong })).rejects.toMatchObject({ code: 'invalid-argument' });
  const db = await opened(at('late'), { backup, encryption: right });
  expect(await db.get('a')).toBe(1);
  await expect(db.flushBackup()).rejects.toMatchObject({ details: { reason: 'drill' } });
  await db.close();
  await expect(open(at('late'), { backup, encryption: wrong })).rejects.toMatchObject({ code: 'invalid-argument' });
});

it('the node notes the clock of a start without a backup, and the next run stores that', async () => {
  const backup = { target: at('noted-series'), onError() {} };
  const notes = () => JSON.parse(fs.readFileSync(at('noted/n1/clock.json'), 'utf8'));
  await opened(at('noted'), { backup }).then((db) => db.add('a', 1).then(() => db.close()));
  await (await opened(at('noted'))).close();
  const [note] = notes();
  await (await opened(at('noted'), { backup })).close();
  const { start } = await (await Catalog.of(new DiskFolder(backup.target))).head();
  expect([start.clockNotes[0], note.boot]).toEqual([note, start.clock.boot]);
});

it('a database stays closed after a failed restore, unless there is no backup', async () => {
  const db = await opened();
  const fresh = await opened();
  await expect(db.restore(at('single'))).rejects.toMatchObject({ code: 'backup-absent' });
  await db.set('a', 1);
  await db.backup(at('single'));
  fs.renameSync(at('single/000001.blocks'), at('blocks'));
  await expect(fresh.restore(at('single'))).rejects.toMatchObject({ code: 'backup-damaged' });
  expect((await fresh.status())[0].loading).toMatchObject({ phase: 'closing' });
  fs.renameSync(at('blocks'), at('single/000001.blocks'));
  await fresh.restore(at('single'));
  expect(await fresh.get('a')).toBe(1);
});

it('a clone does not finish a backup that its original has begun', async () => {
  const db = await opened();
  const onNote = vi.fn();
  await db.set('a', 1);
  // A list waits for the timeline ID, which the clone is to share.
  await db.count([]);
  const clone = await db.clone();
  onTestFinished(() => clone.close());
  const onProgress = (): never => {
    throw new Error('interrupted');
  };
  await expect(db.backup(at('draft'), { onProgress })).rejects.toThrow('interrupted');
  await clone.backup(at('draft'), { onNote });
  expect(onNote.mock.calls.join()).toContain('by a copy');
});

it.each([null, 'series', {}, { target: 'x', keepForMs: '7d' }, { target: 'x', at: 1 }])(
  'refuses %j at once',
  async (backup) => {
    await expect(open(at('none'), { backup } as never)).rejects.toMatchObject({ code: 'invalid-argument' });
    expect(fs.existsSync(at('none'))).toBe(false);
  },
);
