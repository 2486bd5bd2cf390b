/** What an owner does between the first sign of a rival and the stored refusal, in virtual time. */
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Lease } from '../../../client/backup/s3/lease.ts';
import { retireContinuous } from '../../../client/backup/stream/continuous.ts';
import { takeOver } from '../../../client/backup/stream/handover.ts';
import { queue } from '../../../client/index.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { LastBackup } from '../../../node/backup/last-backup.ts';
import { Machine, newSite, useVirtualTime } from './machine.ts';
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
async function startRival(scene: Scene): Promise<Machine> {
  let isRestoring = false;
  scene.store.delayMs = ({ machine, key }) => {
    if (machine !== 'rival' || !key.endsWith('.blocks')) return 0;
    isRestoring = true;
    return Infinity;
  };
  const rival = await scene.boot('rival');
  rival.open().catch(() => {});
  await until(scene, () => isRestoring);
  return rival;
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

/** A process of the owner has opened during an outage, and has just found a rival restoring. */
async function contested() {
  const scene = await production();
  const { store, owner, settle } = scene;
  await owner.close();
  const writer = await Process.start(scene, await owner.boot());
  store.downFor.add(writer.name);
  await settle(writer.open());
  const rival = await startRival(scene);
  store.downFor.clear();
  await until(scene, () => owner.messages.join().includes('Another process has the lock'));
  return { ...scene, writer, rival };
}

/** Saves the wait for the expiry of its lease. */
function giveUp({ store: { disk } }: Scene, rival: Machine): void {
  rival.host.crash();
  for (const id of rival.claims) disk.files.delete(`shop/.owner/${id}`);
}

it('an owner stops as soon as it finds a rival restoring, and goes on if that one gives up', async () => {
  const scene = await contested();
  expect(await write(scene, scene.owner)).toBe('unavailable');
  giveUp(scene, scene.rival);
  expect(await write(scene, scene.owner, 4_000)).toBe('acknowledged');
});

it('handles without a backup write nothing after the process that found the rival has gone', async () => {
  const scene = await contested();
  const { world, owner, writer } = scene;
  await world.runFor(600);
  writer.kill();
  expect(await write(scene, owner, 8_000)).toBe('unavailable');
});

it.each<[string, (owner: Machine) => Promise<void>]>([
  ['opened with its backup', (owner) => owner.open()],
  ['retired', ({ raw }) => retireContinuous(raw)],
  ['handed the series', ({ job }) => takeOver(job)],
  ['given another target', (owner) => Object.assign(owner, { job: owner.jobOf('owner', 'other/') }).open()],
])('a directory remembers a rival until it is %s', async (_how, end) => {
  const scene = await contested();
  const { store, owner, writer, rival, settle } = scene;
  writer.kill();
  owner.host.crash();
  giveUp(scene, rival);
  store.delayMs = () => 0;
  expect(await write(scene, await owner.boot())).toBe('unavailable');
  await settle(end(owner));
  expect(await write(scene, owner)).toBe('acknowledged');
});

it('a standby that finds a rival does not use up the permit of its writer', async () => {
  const scene = await production();
  const { world, store, owner } = scene;
  store.downFor.add((await join(scene, owner)).name);
  await world.runFor(1_500);
  await owner.stop();
  await startRival(scene);
  store.downFor.clear();
  owner.messages.length = 0;
  await until(scene, () => owner.messages.join().includes('Another process has the lock'));
  await world.runFor(600);
  expect(await write(scene, owner)).toBe('unavailable');
});

it.each(['has the lock', 'has a run'])(
  'an empty database is restored after it has found a rival that %s',
  async (how) => {
    const scene = await production();
    const { world, store, boot, settle } = scene;
    await scene.owner.close();
    store.disk.files.clear();
    const empty = await boot('empty');
    const rival = await boot('rival');
    await settle(empty.open());
    store.downFor.add('empty');
    if (how === 'has the lock')
      store.delayMs = ({ machine, method, key }) =>
        machine === 'rival' && method === 'PUT' && key.includes('/runs/') && !key.includes('heartbeat') ? Infinity : 0;
    const opening = rival.open();
    await world.runFor(65_000);
    store.downFor.clear();
    await world.runFor(3_000);
    expect(await write(scene, empty)).toBe(how === 'has a run' ? 'backup-refused' : 'unavailable');
    empty.host.crash();
    store.delayMs = () => 0;
    await settle(opening.then(() => rival.db.set('a', 'rival')));
    // Pausing it takes a commit.
    await settle(rival.db.enqueue(queue('mails'), 1));
    await rival.close();
    await settle((await empty.boot()).open({ pauseWork: true }));
    expect(await settle(empty.db.get('a'))).toBe('rival');
    expect(await write(scene, empty)).toBe('acknowledged');
  },
);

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
  const second = await boot('second');
  const third = await boot('third');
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

it('a directory does not remember a sibling that has released its lease during a listing', async () => {
  const scene = await production();
  const { world, store, owner } = scene;
  const first = await join(scene, owner);
  const last = await join(scene, owner);
  let hasClaimed = false;
  store.delayMs = ({ method, key }) => {
    if (method !== 'PUT' || !key.endsWith('/holder')) return 0;
    hasClaimed = true;
    return Infinity;
  };
  store.downFor.add(last.name);
  await owner.stop();
  await until(scene, () => hasClaimed);
  const { take } = Lease.prototype;
  let answer: (() => void) | undefined;
  const spy = vi.spyOn(Lease.prototype, 'take').mockImplementationOnce(async function (waits) {
    const isTaken = await take.call(this, waits);
    await new Promise<void>((resolve) => (answer = resolve));
    return isTaken;
  });
  onTestFinished(() => spy.mockRestore());
  store.downFor.clear();
  await until(scene, () => answer !== undefined);
  await first.close();
  answer();
  await world.runFor(300);
  await last.close();
  owner.host.crash();
  expect(await write(scene, await owner.boot())).toBe('acknowledged');
});

it('an empty database leaves the series to a new machine, and then reports that its own writes are not stored', async () => {
  const site = newSite(1);
  const { world, settle } = site;
  const empty = await new Machine(site, 'empty').boot();
  empty.protect();
  await world.runFor(2_000);
  expect(empty.continuous.stream).toBeDefined();
  const next = await new Machine(site, 'next').boot();
  await settle(next.open());
  await settle(next.db.set('b', 1));

  await settle(empty.db.set('a', 1));
  await world.runFor(10_000);
  expect(empty.messages.join('\n')).toMatch(/does not store this database’s changes|are not being backed up/);
  expect(await empty.close()).toBe(false);
  await empty.boot();
  expect(await settle(empty.db.get('a'))).toBe(1);
  expect(await next.close()).toBe(true);
});

/** The first write comes while the store delays the last heartbeat of an empty database's run. */
async function writeAsRunEnds() {
  const site = newSite(1);
  let isEnding = false;
  site.store.delayMs = ({ method, key }) => {
    if (isEnding || method !== 'PUT' || !key.endsWith('heartbeat.json')) return 0;
    isEnding = true;
    return 900;
  };
  const owner = await new Machine(site, 'owner').boot();
  owner.protect();
  await until(site, () => isEnding);
  await site.settle(owner.db.set('a', 1));
  return { site, owner };
}

it('a close is recorded although the run of an empty database was ending', async () => {
  const { site, owner } = await writeAsRunEnds();
  await site.settle(owner.continuous.flush(() => true));
  const [, heartbeat] = [...site.store.disk.files].findLast(([path]) => path.endsWith('heartbeat.json'));
  expect(JSON.parse(String(heartbeat))).toMatchObject({ isFinal: true, isClosed: true });
});

it('an empty database keeps the series if its first write comes while it ends its run', async () => {
  const { site, owner } = await writeAsRunEnds();
  const { world, store, settle } = site;
  await world.runFor(5_000);
  expect(store.requests.filter(({ method, key }) => method === 'DELETE' && key.endsWith('.owner/holder'))).toEqual([]);
  expect(owner.continuous.stream).toBeDefined();
  expect(await owner.close()).toBe(true);

  const next = await new Machine(site, 'next').boot();
  await settle(next.open());
  expect(await settle(next.db.get('a'))).toBe(1);
  expect(next.messages.join('\n')).not.toContain('warning');
});
