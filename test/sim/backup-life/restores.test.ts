/** A directory that awaits a restore, with several processes, and machines that only visit a series. */
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { markOf } from '../../../client/backup/load/close.ts';
import { writeMark } from '../../../client/backup/load/marks.ts';
import { NodeCalls } from '../../../client/backup/node-calls.ts';
import { restoreFrom } from '../../../client/backup/restore/cluster.ts';
import { backUp } from '../../../client/backup/run.ts';
import { spansOf } from '../../../client/backup/stream/spans.ts';
import { queue } from '../../../client/jobs/queue/queue.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { Machine, newSite, useVirtualTime } from './machine.ts';
import { Process, useNoSettings } from './process.ts';

beforeAll(useVirtualTime);
beforeAll(useNoSettings);

/** Format 2 costs as much for one key as for thousands. */
const cheap = { format: 1 };

async function production(prepare?) {
  const site = newSite(1);
  const { settle } = site;
  const boot = (name: string) => new Machine(site, name).boot();
  const owner = await boot('owner');
  if (prepare) await settle(prepare(owner.db));
  await settle(owner.db.setMany(['a', 'b'].map((name) => [['k', name], 1])));
  await settle(owner.open(cheap));
  const start = (machine) => Process.start(site, machine);
  const openAll = async (machine, options, count = 2) => {
    const all = [];
    while (all.length < count) all.push(await start(machine));
    await settle(Promise.all(all.map((each) => each.open({ ...cheap, ...options }))));
    expect(all.map(({ outcome }) => outcome)).toEqual(all.map(() => 'open'));
    return all;
  };
  /** What a program without the option `backup` reads. */
  const seenBy = ({ db }) =>
    settle(
      db.getMany(
        ['a', 'b'].map((name) => ['k', name]),
        { timeoutMs: 200 },
      ),
    ).catch(({ code }) => code);
  return { ...site, owner, boot, start, openAll, seenBy };
}

/** Calls `end` after so many of the requests with which a restore changes the database. Resolves at that point. */
function afterSteps(count, end) {
  const { ask } = Object.getOwnPropertyDescriptors(NodeCalls.prototype);
  const spy = vi.spyOn(NodeCalls.prototype, 'ask');
  onTestFinished(() => spy.mockRestore());
  return new Promise((resolve) =>
    spy.mockImplementation(async function (node, compose, ...rest) {
      const answer = await ask.value.call(this, node, compose, ...rest);
      if (![Tag.setLoadMark, Tag.loadBlock, Tag.backupTaken].includes(compose(0, 0)[0]) || --count !== 0) return answer;
      spy.mockRestore();
      resolve(end());
      return new Promise(() => {});
    }),
  );
}

it.each([1, 2, 3, 4, 5, 6, 7, 8])('a restore that dies after step %i gets the newest state later', async (step) => {
  const { owner, boot, start, openAll, seenBy, settle } = await production((db) => db.ledger.add('k'));
  await owner.close();
  const fresh = await boot('fresh');
  const first = await start(fresh);
  const dying = afterSteps(step, () => {});
  void first.open(cheap);
  await settle(dying);
  first.kill();
  const isClosed = (await seenBy(fresh)) === 'unavailable';
  expect([isClosed, await seenBy(fresh)]).toEqual(step < 8 ? [true, 'unavailable'] : [false, [1, 1]]);
  if (isClosed) {
    // The platform goes back to the former machine for a while.
    await settle((await owner.boot()).open(cheap));
    await settle(owner.db.transaction((tx) => (tx.set(['k', 'a'], 2), tx.delete(['k', 'b']))));
    await owner.close();
  }
  await openAll(fresh);
  expect(await seenBy(fresh)).toEqual(isClosed ? [2, undefined] : [1, 1]);
  await settle(fresh.db.set(['k', 'c'], 1));
  expect(await settle(fresh.db.ledger.verify())).toMatchObject({ intact: true, problems: [] });
});

it.each([2, 3, 4, 5, 6, 7, 8])('a drill that dies after step %i stays a drill without the option', async (step) => {
  const { store, owner, boot, start, openAll, seenBy, settle } = await production();
  const staging = await boot('staging');
  await owner.close();
  const first = await start(staging);
  const dying = afterSteps(step, () => {});
  void first.open({ drill: true });
  await settle(dying);
  first.kill();
  expect(await seenBy(staging)).toEqual(step < 8 ? 'unavailable' : [1, 1]);
  store.requests.length = 0;
  await openAll(staging);
  expect(await seenBy(staging)).toEqual([1, 1]);
  expect(store.requests.filter(({ method }) => method === 'PUT')).toEqual([]);
});

it('open does not replace the moment that an interrupted db.restore has asked for', async () => {
  const { world, owner, boot, seenBy, settle } = await production();
  const at = (await settle(owner.db.set(['k', 'a'], 2))).version;
  await settle(owner.db.set(['k', 'a'], 'mistake'));
  await owner.close();
  const fresh = await boot('fresh');
  const dying = afterSteps(4, () => {});
  void restoreFrom(fresh.raw, fresh.job.target, { at });
  await settle(dying);
  await world.runFor(100);
  await expect(settle(fresh.open())).rejects.toThrow(`Resume that restore (--at ${at})`);
  await settle(restoreFrom(fresh.raw, fresh.job.target, { at }));
  expect(await seenBy(fresh)).toEqual([2, 1]);
});

it('an interrupted restore does not discard a write that came just before the database closed', async () => {
  const { owner, boot, start, settle } = await production();
  await owner.close();
  const fresh = await boot('fresh');
  const [emptyAt, { markVersion }] = await settle(Promise.all([fresh.raw.emptyAt(), markOf(fresh.raw)]));
  await settle(fresh.db.set('paid', 1));
  await settle(writeMark(fresh.raw.calls, markVersion, { phase: 'closing', emptyAt }));
  const first = await start(fresh);
  // It stores its plan, finds the write, and falls back to a restore by transactions.
  const dying = afterSteps(2, () => {});
  void first.open(cheap);
  await settle(dying);
  first.kill();
  expect((await settle(markOf(fresh.raw))).mark).toMatchObject({ phase: 'open', restoring: expect.any(String) });
  await expect(settle(fresh.open(cheap))).rejects.toMatchObject({ reason: 'not-empty' });
  expect(await settle(fresh.db.get('paid'))).toBe(1);
});

it.each([false, true])('a new directory is closed before the store is asked (drill: %s)', async (drill) => {
  const { world, store, boot, start, seenBy } = await production();
  const fresh = await boot('fresh');
  const opening = await start(fresh);
  void opening.open({ drill });
  while (!store.requests.some(({ machine }) => machine === opening.name)) await world.runFor(1);
  opening.kill();
  expect(await seenBy(fresh)).toBe('unavailable');
});

it('a directory that has stayed empty is closed while it waits for a series that another has filled', async () => {
  const site = newSite(1);
  const build = await new Machine(site, 'build').boot();
  const owner = await new Machine(site, 'owner').boot();
  await site.settle(build.open(cheap));
  expect(build.messages.join()).toContain('has no backup, so the database starts empty');
  await build.close();
  await site.settle(owner.db.set('a', 1));
  await site.settle(owner.open(cheap));
  const opening = (await build.boot()).open(cheap);
  await site.world.runFor(2_000);
  await expect(site.settle(build.db.get('a', { timeoutMs: 200 }))).rejects.toThrow('the cluster is closed');
  await owner.close();
  await site.settle(opening);
  expect(await site.settle(build.db.get('a'))).toBe(1);
});

it('processes that join a first start at any moment neither close the database nor end its timeline', async () => {
  const site = newSite(1);
  const machine = await new Machine(site, 'first').boot();
  const { line } = await site.settle(machine.raw.origin());
  const all = [];
  while (all.length < 8) all.push(await Process.start(site, machine));
  const openings = [];
  for (const each of all) {
    openings.push(each.open(cheap));
    await site.world.runFor(90);
  }
  await site.settle(Promise.all(openings));
  expect(new Set(all.map(({ outcome }) => outcome))).toEqual(new Set(['open']));
  expect(await site.settle(machine.raw.origin())).toMatchObject({ line });
});

it.each([true, false])('drills of a busy series agree on one moment (with a lock: %s)', async (hasLock) => {
  const { world, owner, boot, start, settle } = await production();
  const staging = await boot('staging');
  const all = [await start(staging), await start(staging), await start(staging), await start(staging)];
  const openings = [];
  for (const [index, each] of all.entries()) {
    openings.push(each.open({ drill: true, hasLock }).then(() => each.db.add('starts', 1)));
    await settle(owner.db.set(['k', 'a'], index));
    await world.runFor(130);
  }
  await settle(Promise.all(openings));
  expect(all.map(({ outcome }) => outcome)).toEqual(all.map(() => 'open'));
  expect(await settle(staging.db.get('starts'))).toBe(4);
  const restores = staging.messages.filter((note) => note.includes('Restored'));
  expect(restores.length === 1 || !hasLock).toBe(true);
});

it('waitMs does not limit the wait for the restore of another process', async () => {
  const { world, owner, boot, start, settle } = await production();
  await owner.close();
  const fresh = await boot('fresh');
  const slow = await start(fresh);
  const other = await start(fresh);
  const opening = slow.open(cheap);
  while ((await settle(fresh.db.status()))[0].loading?.phase !== 'loading') await world.runFor(2);
  slow.host.process.pause(4_000);
  await settle(Promise.all([opening, other.open({ ...cheap, waitMs: 1_000 })]));
  expect([slow.outcome, other.outcome]).toEqual(['open', 'open']);
});

it.each(['closes', 'is killed', 'sees a key expire'])('two machines take turns while each only %s', async (what) => {
  const { world, owner, boot, seenBy, settle } = await production();
  await settle(owner.db.set('session', 1, { expireInMs: what === 'sees a key expire' ? 6_000 : 9_000_000 }));
  await owner.close();
  const visitor = await boot('visitor');
  await settle(visitor.open(cheap));
  await world.runFor(9_000);
  await (what === 'is killed' ? visitor.host.crash() : visitor.close());
  for (const machine of [owner, visitor, owner]) {
    await settle((await machine.boot()).open(cheap));
    await machine.close();
  }
  await settle((await owner.boot()).open(cheap));
  await settle(owner.db.set(['k', 'a'], 2));
  await owner.close();
  await expect(settle((await visitor.boot()).open())).rejects.toMatchObject({ reason: 'not-owner' });
  const next = await boot('next');
  await settle(next.open());
  expect(await seenBy(next)).toEqual([2, 1]);
});

it.each([false, true])('a visitor dies between a backup and its heartbeat (with a write: %s)', async (writes) => {
  const { store, owner, boot, settle } = await production();
  await owner.close();
  const visitor = await boot('visitor');
  await settle(visitor.open({ ...cheap, intervalMs: 60_000 }));
  await settle(writes ? visitor.db.set('c', 1) : visitor.db.get('c'));
  await settle(visitor.continuous.stream.backUp());
  visitor.host.crash();
  const { files } = store.disk;
  for (const path of files.keys()) if (/\.owner\/|runs\/00000002.*(heartbeat|changes)/.test(path)) files.delete(path);
  const opening = settle((await owner.boot()).open(cheap));
  expect(await opening.catch(({ reason }) => reason)).toBe(writes ? 'not-owner' : undefined);
});

it('a visitor of a database with a ledger does not lock it out', async () => {
  const { world, owner, boot, settle } = await production((db) => db.ledger.add('k'));
  await world.runFor(5_000);
  await owner.close();
  const visitor = await boot('visitor');
  await settle(visitor.open(cheap));
  await world.runFor(5_000);
  await visitor.close();
  await expect(settle((await owner.boot()).open())).resolves.toBeUndefined();
});

it('nor does a visitor that begins with a backup, because a file was lost after its restore', async () => {
  const { world, store, owner, boot, settle } = await production();
  await owner.close();
  const visitor = await boot('visitor');
  await settle(restoreFrom(visitor.raw, visitor.job.target, {}));
  for (const path of store.disk.files.keys())
    if (/^shop\/000001-.*\/\d[^/]*$/.test(path)) store.disk.files.delete(path);
  await settle(visitor.open(cheap));
  expect(visitor.continuous.stream.writer.run.start.parent).toBeNull();
  await world.runFor(1_000);
  await visitor.close();
  await expect(settle((await owner.boot()).open(cheap))).resolves.toBeUndefined();
});

it.each([false, true])('a visitor runs a worker (with a job: %s)', async (hasJob) => {
  const mails = queue('mails');
  const { world, owner, boot, settle } = await production();
  const work = async ({ db }) => {
    const worker = db.work(mails, () => {});
    await world.runFor(3_000);
    await settle(worker.stop());
  };
  await work(owner);
  if (hasJob) await settle(owner.db.transaction((tx) => void tx.enqueue(mails, {})));
  await settle(owner.db.set('session', 1, { expireInMs: 2_000 }));
  await owner.close();
  const visitor = await boot('visitor');
  await settle(visitor.open(cheap));
  await work(visitor);
  await visitor.close();
  const opening = settle((await owner.boot()).open(cheap));
  expect(await opening.catch(({ reason }) => reason)).toBe(hasJob ? 'not-owner' : undefined);
});

it.each([false, true])('a former owner warns unless the visitor ended cleanly (killed: %s)', async (isKilled) => {
  const { owner, boot, settle } = await production();
  await owner.close();
  const visitor = await boot('visitor');
  await settle(visitor.open(cheap));
  await (isKilled ? visitor.host.crash() : visitor.close());
  await settle((await owner.boot()).open(cheap));
  expect(owner.messages.filter((each) => /warning: .*did not end cleanly/.test(each))).toHaveLength(+isKilled);
});

it.each([
  ['set', (db) => db.set('c', 1)],
  ['deleted', (db) => db.delete(['k', 'a'])],
  ['redacted', (db, version) => db.ledger.redact(['k', 'a'], version, { reason: 'asked for' })],
])('a machine that has %s a key locks the former owner out', async (_name, write) => {
  let version;
  const { owner, boot, settle } = await production(async (db) => {
    await db.ledger.add('k');
    ({ version } = await db.set(['k', 'a'], 'personal'));
  });
  await owner.close();
  const fresh = await boot('fresh');
  await settle(fresh.open(cheap));
  await settle(write(fresh.db, version));
  await fresh.close();
  await expect(settle((await owner.boot()).open())).rejects.toMatchObject({ reason: 'not-owner' });
});

it('a restored database that died while it created the folder of its first run is still the owner', async () => {
  const { store, owner, boot, settle } = await production();
  await owner.close();
  const fresh = await boot('fresh');
  await settle(fresh.open(cheap));
  fresh.host.crash();
  const { files } = store.disk;
  const start = [...files.keys()].findLast((path) => path.endsWith('start/run'));
  for (const path of files.keys()) if (path === start || path.includes('.owner/')) files.delete(path);
  files.set(start.replace(/run$/, '.temporary'), Buffer.alloc(0));
  await expect(settle((await fresh.boot()).open(cheap))).resolves.toBeUndefined();
});

it('a lost start of a run is reported, although a backup follows the run’s last change', async () => {
  const { store, owner, settle } = await production();
  await owner.close();
  await settle((await owner.boot()).open(cheap));
  await settle(owner.db.set('c', 1));
  await settle(owner.db.flushBackup());
  await settle(backUp(owner.job, { ...cheap, keep: 5 }));
  owner.host.crash();
  const { files } = store.disk;
  const start = [...files.keys()].findLast((path) => path.endsWith('start/run'));
  for (const path of files.keys()) if (path === start || path.includes('.owner/')) files.delete(path);
  const faults = (await spansOf(store.series)).flatMap(({ fault }) => fault ?? []);
  expect(faults).toEqual([expect.stringContaining('start/run is missing')]);
});

it('a listing that overtakes the first file of a run reports no gap', async () => {
  const { store, owner, settle } = await production();
  const { files } = store.disk;
  const first = [...files.keys()].find((path) => path.endsWith('start/run'));
  const start = files.get(first);
  const faults = async () => (await spansOf(store.series)).flatMap(({ fault }) => fault ?? []);
  // A folder exists before its file does.
  files.set(first.replace(/run$/, '.temporary'), start).delete(first);
  expect(await faults()).toEqual([]);
  await settle(owner.db.set('c', 1));
  await owner.close();
  expect(await faults()).toEqual([expect.stringContaining('start/run is missing')]);
  const get = files.get.bind(files);
  files.get = (path) => {
    const content = get(path);
    if (path === first) files.set(first, start);
    return content;
  };
  expect(await faults()).toEqual([]);
});
