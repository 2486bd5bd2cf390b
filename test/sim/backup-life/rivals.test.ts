/** What an owner does between the first sign of a rival and the stored refusal, in virtual time. */
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { LastBackup } from '../../../node/backup/last-backup.ts';
import { useVirtualTime, type Machine } from './machine.ts';
import { Process, useNoSettings } from './process.ts';
import { production } from './production.ts';

beforeAll(useVirtualTime);
beforeAll(useNoSettings);

type Scene = Awaited<ReturnType<typeof production>>;

const write = ({ settle }: Scene, { db }: Machine, timeoutMs = 2_000): Promise<string> =>
  settle(db.set('a', 2, { timeoutMs })).then(
    () => 'acknowledged',
    ({ code }) => code,
  );

async function until({ world }: Scene, isReached: () => boolean): Promise<void> {
  for (const endMs = world.nowMs + 90_000; !isReached(); await world.runFor(50))
    expect(world.nowMs).toBeLessThan(endMs);
}

/** A new machine gets the lock, and its restore hangs. */
async function startRival(scene: Scene): Promise<void> {
  let isRestoring = false;
  scene.store.delayMs = ({ machine, key }) => {
    if (machine !== 'rival' || !key.endsWith('.blocks')) return 0;
    isRestoring = true;
    return Infinity;
  };
  (await scene.boot('rival')).open().catch(() => {});
  await until(scene, () => isRestoring);
}

async function join(scene: Scene, machine: Machine): Promise<Process> {
  const process = await Process.start(scene, machine);
  await scene.settle(process.open());
  expect(process.outcome).toBe('open');
  return process;
}

/** Opens a writer and a standby. The writer has the lock, and is paused before it has created its run. */
async function pauseBeforeRun(scene: Scene, machine: Machine, pauseMs: number): Promise<Process> {
  const writer = await Process.start(scene, machine);
  const { onTaken } = LastBackup.prototype;
  let isPaused = false;
  const spy = vi.spyOn(LastBackup.prototype, 'onTaken').mockImplementation(function (client, message) {
    if (!isPaused && JSON.stringify(message).includes('lease')) {
      isPaused = true;
      writer.host.process.pause(pauseMs);
    }
    onTaken.call(this, client, message);
  });
  void writer.open();
  await until(scene, () => isPaused).finally(() => spy.mockRestore());
  return join(scene, machine);
}

it('an owner that has opened during an outage stops when it finds a rival restoring', async () => {
  const scene = await production();
  const { world, store, owner, settle } = scene;
  await owner.close();
  store.downFor.add('owner');
  await settle((await owner.boot()).open());
  await startRival(scene);
  store.downFor.clear();
  await until(scene, () => owner.messages.join().includes('Another process has the lock'));
  await world.runFor(600);
  expect(await write(scene, owner)).toBe('unavailable');
});

it('a standby does not bring back the permit that the writer has revoked', async () => {
  const scene = await production();
  const { world, store, owner } = scene;
  store.downFor.add((await join(scene, owner)).name).add('owner');
  await startRival(scene);
  store.downFor.clear();
  await until(scene, () => owner.continuous.stream === undefined);
  await world.runFor(100);
  expect(await write(scene, owner, 12_000)).toBe('unavailable');
});

it('an owner that has opened an empty directory stops before it has released its lost lease', async () => {
  const scene = await production();
  const { world, store, owner, boot, settle } = scene;
  await owner.close();
  const second = await boot('second');
  await settle(second.open());
  store.downFor.add('second');
  await startRival(scene);
  const { delayMs } = store;
  store.delayMs = (request) => (request.method === 'DELETE' ? Infinity : delayMs(request));
  store.downFor.clear();
  await until(scene, () => second.continuous.stream === undefined);
  await world.runFor(100);
  expect(await write(scene, second)).toBe('unavailable');
});

it('a restored database that is displaced before its first run refuses writes', async () => {
  const scene = await production();
  const { world, store, owner, boot, settle } = scene;
  await owner.close();
  const [second, third] = [await boot('second'), await boot('third')];
  store.downFor.add((await pauseBeforeRun(scene, second, 100_000)).name);
  await settle(third.open());
  await settle(third.db.set('a', 'third').then(() => third.db.flushBackup()));
  store.downFor.clear();
  await world.runFor(5_000);
  expect(await write(scene, second)).toBe('backup-refused');
});

it('a refusal that the database could not store is repeated', async () => {
  const scene = await production();
  const { world, store, owner, boot, settle } = scene;
  await owner.close();
  const fresh = await boot('fresh');
  await settle(fresh.open().then(() => fresh.db.set('a', 'fresh')));
  await fresh.close();
  store.downFor.add('owner');
  await settle((await owner.boot()).open());
  const { onTaken } = LastBackup.prototype;
  const spy = vi.spyOn(LastBackup.prototype, 'onTaken').mockImplementation(function (client, message) {
    if (JSON.stringify(message).includes('refusal')) client.send([Tag.failed, message[1], 'unavailable', 'No space.']);
    else onTaken.call(this, client, message);
  });
  onTestFinished(() => spy.mockRestore());
  store.downFor.clear();
  await world.runFor(10_000);
  spy.mockRestore();
  await world.runFor(5_000);
  expect(await write(scene, owner)).toBe('backup-refused');
});

it('a standby does not take a former visitor for a successor while the writer is paused', async () => {
  const scene = await production();
  const { world, owner, boot, settle } = scene;
  await owner.close();
  const visitor = await boot('visitor');
  await settle(visitor.open());
  await visitor.close();
  await pauseBeforeRun(scene, await owner.boot(), 20_000);
  await world.runFor(15_000);
  expect(await write(scene, owner)).toBe('acknowledged');
});

it('no write waits while two standbys compete for the lock', async () => {
  const scene = await production();
  const { world, store, owner } = scene;
  const standbys = [await join(scene, owner), await join(scene, owner)];
  store.delayMs = ({ key, machine }) => (key.includes('.owner/') || machine === 'owner' ? 0 : 300);
  await owner.stop();
  for (let count = 0; count < 60; count++, await world.runFor(200))
    expect(await write(scene, owner, 100)).toBe('acknowledged');
  expect(standbys.some(({ isWriter }) => isWriter)).toBe(true);
});
