/** Single promises of continuous backups on S3, in virtual time. */
import { beforeAll, expect, it } from 'vitest';
import { restoreFrom } from '../../../client/backup/restore/cluster.ts';
import { backUp } from '../../../client/backup/run.ts';
import { namesInSeries } from '../../../client/backup/series.ts';
import { Continuous } from '../../../client/backup/stream/continuous.ts';
import { ownerOf, takeOver } from '../../../client/backup/stream/handover.ts';
import { pickMoment } from '../../../client/backup/stream/pick.ts';
import { queue } from '../../../client/index.ts';
import { effort } from '../../effort.ts';
import { linesOf, stateOf } from '../../unit/backup/stream-scene.ts';
import { Machine, newSite, useVirtualTime } from './machine.ts';
import { production } from './production.ts';

beforeAll(useVirtualTime);

it('an idle hour takes at most 120 requests, and 60 for a standby, which then takes over at once', async () => {
  const { world, store, owner, settle, values } = await production({ keep: 48 });
  const standby = new Continuous(owner.jobOf('standby'), { onAlert() {}, onError() {}, onBackup() {}, onHealthy() {} });
  void standby.keep();
  await world.runFor(20_000);
  store.requests.length = 0;
  const minutes = effort('idle minutes of a backup');
  await world.runFor(minutes * 60_000);
  const requestsOf = (name: string): number => store.requests.filter(({ machine }) => machine === name).length;
  expect(requestsOf('owner')).toBeLessThanOrEqual(2 * minutes);
  expect(requestsOf('standby')).toBeLessThanOrEqual(minutes);
  expect(owner.messages.filter((each) => !each.includes('takes over'))).toEqual([]);
  await owner.stop();
  await settle(owner.db.set('a', 2));
  await world.runFor(5_000);
  expect(await values()).toEqual([2]);
});

it('a dead owner is replaced within 65 s, and its idle time stays restorable, but not the time of its lost writes', async () => {
  const { world, store, owner, boot, settle, values } = await production();
  await world.runFor(20_000);
  const idle = new Date(store.nowMs);
  await world.runFor(21_000);
  await settle(owner.db.set('a', 2));
  owner.host.crash();
  const killed = new Date(store.nowMs);
  await settle((await boot('fresh')).open());
  expect(store.nowMs - +killed).toBeLessThan(65_000);
  expect(await values(idle)).toEqual([1]);
  await expect(values(killed)).rejects.toThrow('nearest restorable moments');
});

it('neither a start, a handover nor the end of an outage displaces a live owner', async () => {
  const { world, store, owner, boot, settle, values, isBehind } = await production();
  const fresh = await boot('fresh');
  const rival = await boot('rival');
  await expect(settle(fresh.open({ waitMs: 3_000 }))).rejects.toMatchObject({ reason: 'owner-running' });
  await expect(settle(fresh.db.get('a'))).rejects.toThrow('the cluster is closed');
  fresh.host.crash();
  await settle(restoreFrom(rival.raw, rival.job.target, {}));
  rival.protect();
  await expect(settle(takeOver(rival.job))).rejects.toMatchObject({ reason: 'owner-running' });
  await settle(rival.db.set('a', 'rival'));
  store.downFor.add('all').add('owner');
  await world.runFor(70_000);
  store.downFor.delete('all');
  await world.runFor(5_000);
  store.downFor.clear();
  await world.runFor(10_000);
  expect(await values()).toEqual([1]);
  expect(await isBehind(owner)).toBe(false);
  expect((await settle(rival.raw.backupStatus()))[0].lagMs / 10_000).toBeCloseTo(8.5, 0);
});

it('a copy that lacks stored changes does not continue the series of its closed original', async () => {
  const site = await production();
  const { world, owner, settle, values } = site;
  await world.runFor(2_000);
  const copy = new Machine(site, 'copy');
  copy.host.disk.restore(owner.host.disk.image());
  await settle(owner.db.set('a', 2));
  await owner.close();
  await expect(settle((await copy.boot()).open())).rejects.toMatchObject({ reason: 'not-owner' });
  await world.runFor(5_000);
  expect(await values()).toEqual([2]);
});

it('only the own directory opens while the store is down', async () => {
  const { world, store, owner, boot, settle, values, isBehind } = await production();
  await owner.close();
  store.downFor.add('all');
  await expect(settle((await boot('fresh')).open())).rejects.toThrow('the store is down');
  await settle((await owner.boot()).open());
  await settle(owner.db.set('a', 2));
  await world.runFor(20_000);
  expect(owner.messages.join()).toContain('not being backed up');
  expect(await isBehind(owner)).toBe(true);
  store.downFor.clear();
  await world.runFor(6_000);
  expect(await values()).toEqual([2]);
  expect(owner.messages.join()).not.toContain('gap');
});

it('a running database without keys leaves the series to one that has some', async () => {
  const site = newSite(1);
  const build = await new Machine(site, 'build').boot();
  const real = await new Machine(site, 'real').boot();
  build.protect();
  await site.world.runFor(2_000);
  expect(await site.settle(ownerOf(real.job.target))).toBeNull();
  await site.settle(real.db.set('a', 1));
  await site.settle(real.open());
  expect(await site.settle(ownerOf(real.job.target))).toMatchObject({ run: 2 });
});

it.each([true, false])(
  'a database that has released its empty series ends cleanly only by a close: %s',
  async (isClosed) => {
    const site = newSite(1);
    const machine = await new Machine(site, 'new').boot();
    machine.protect();
    await site.world.runFor(6_000);
    expect(machine.continuous.stream).toBeUndefined();
    if (isClosed) await machine.close();
    else await site.settle(machine.db.set('a', 1)).then(() => machine.host.crash());
    const { manifest, warning } = await site.settle(pickMoment(site.store.series));
    expect([manifest.sums.keys, warning?.includes('not end cleanly')]).toEqual([0, isClosed ? undefined : true]);
  },
);

it('links repeat what restores did to jobs, expired keys and the ledger, without a new backup', async () => {
  const { world, store, owner, boot, settle } = await production();
  await settle(owner.db.ledger.add('k'));
  let machine = owner;
  for (const name of ['second', 'third', 'fourth']) {
    await settle(machine.db.enqueue(queue('jobs'), name));
    await settle(machine.db.set(['k', name], 1, { expireInMs: 4_000 }));
    await machine.close();
    await world.runFor(5_000);
    await settle((machine = await boot(name)).open());
    const { at, lines } = await settle(stateOf(machine.raw));
    await settle(machine.db.set('a', name));
    await world.runFor(1_500);
    expect(await linesOf((await pickMoment(store.series, at)).rows())).toEqual(lines);
    expect(await settle(machine.db.ledger.verify())).toMatchObject({ intact: true, problems: [] });
  }
  expect(await namesInSeries(store.series)).toHaveLength(1);
});

it.each(['000001.blocks', 'manifest.json'])('an extra backup removes nothing, and can lose its %s', async (file) => {
  const { store, owner, settle, values } = await production();
  await settle(owner.db.set('a', 2));
  const { backup } = await settle(backUp(owner.job, { keep: 1 }));
  await settle(owner.db.set('b', 3));
  await owner.close();
  expect(store.disk.files.delete(`${backup.folder.path.replace('s3://acme/', '')}/${file}`)).toBe(true);
  expect(await values()).toEqual([2, 3]);
});

it('a backup beside a run that has lost its only file does not hide the later changes', async () => {
  const { world, store, owner, settle, values } = await production();
  const { files } = store.disk;
  const inRuns = (): string[] => [...files.keys()].filter((path) => /\/runs\/\d/.test(path));
  for (const path of inRuns()) files.delete(path);
  await settle(backUp(owner.job, { keep: 1 }));
  await settle(owner.db.set('a', 2));
  await world.runFor(2_000);
  expect(await values()).toEqual([2]);
});

it('a longer interval makes fewer uploads, and a healthy stream does not hide another that is behind', async () => {
  const { world, store, owner, settle, isBehind } = await production({ intervalMs: 10_000 });
  void new Continuous(owner.jobOf('second', 'other/'), {
    onAlert() {},
    onError() {},
    onBackup() {},
    onHealthy() {},
  }).keep();
  await world.runFor(3_000);
  store.requests.length = 0;
  for (let second = 0; second < 25; second++) {
    if (second === 15) store.downFor.add('second');
    await settle(owner.db.set('a', second));
    expect(second === 16 || second === 17 || (await isBehind(owner))).toBe(second > 15);
    await world.runFor(1_000);
  }
  expect(store.requests.filter(({ machine }) => machine === 'owner').length).toBeLessThanOrEqual(3);
});

it('a moved directory opens without an alert as soon as the lease of its dead writer has ended', async () => {
  const site = await production();
  const moved = new Machine(site, 'moved');
  site.owner.host.crash();
  moved.host.disk.restore(site.owner.host.disk.image());
  const beganMs = site.world.nowMs;
  await site.settle((await moved.boot()).open());
  expect(site.world.nowMs - beganMs).toBeLessThan(65_000);
  expect(moved.messages).toEqual([expect.stringContaining('takes over')]);
});

it('the loss of a handover’s first file does not bring back the displaced database', async () => {
  const { store, owner, boot, settle, values } = await production();
  await owner.close();
  const fresh = await boot('fresh');
  await settle(fresh.open());
  await settle(fresh.db.set('a', 2));
  await fresh.close();
  await settle(takeOver((await owner.boot()).job));
  expect(await values()).toEqual([1]);
  store.disk.files.delete([...store.disk.files.keys()].findLast((path) => path.endsWith('start/run')));
  await expect(values()).rejects.toMatchObject({ kind: 'damaged' });
});

it('a restore warns of missing writes if the last writer has left a backup, but no run', async () => {
  const { store, owner, settle } = await production();
  await settle(owner.db.set('a', 2));
  owner.host.crash();
  for (const path of store.disk.files.keys()) if (/\/runs\/|\.owner/.test(path)) store.disk.files.delete(path);
  expect((await pickMoment(store.series)).warning).toContain('did not end cleanly');
  await expect(pickMoment(store.series, undefined, { requireCleanEnd: true })).rejects.toThrow('did not end cleanly');
});
