/** Backups of a database whose feature level is later than that of this release, in virtual time. */
import { beforeAll, expect, it } from 'vitest';
import { backUp } from '../../../client/backup/run.ts';
import { pickMoment } from '../../../client/backup/stream/pick.ts';
import { presentRelease } from '../../../client/wire/release.ts';
import { Machine, newSite, useVirtualTime } from './machine.ts';
import { production } from './production.ts';

beforeAll(useVirtualTime);

const later = presentRelease.level + 1;
const refusal = { kind: 'refused', message: expect.stringContaining(`feature level ${later}`) };

it.each([
  [6, { level: 6, format: 2 }],
  [7, { level: 7, format: 3, fileFormat: 2 }],
])('a series of level %i has manifests with %j, also for incremental backups', async (level, fields) => {
  const site = newSite(1);
  const machine = await Object.assign(new Machine(site, 'owner'), { level }).boot();
  for (const value of [1, 2])
    await site.settle(machine.db.set('a', value).then(() => backUp(machine.job, { keep: 2 })));
  const manifests = [...site.store.disk.files].filter(([name]) => name.endsWith('/manifest.json'));
  expect(manifests.map(([, bytes]) => JSON.parse(String(bytes)))).toMatchObject([
    { ...fields, since: null },
    { ...fields, since: { id: expect.any(String) } },
  ]);
});

it('open refuses a series of a later level', async () => {
  const site = newSite(1);
  const owner = await Object.assign(new Machine(site, 'owner'), { level: later }).boot();
  await site.settle(owner.db.set('a', 1).then(() => owner.open()));
  await owner.close();
  const older = await new Machine(site, 'older').boot();
  await expect(site.settle(older.open())).rejects.toMatchObject(refusal);
});

it('the changes after a rise of the level are refused, and the moments before it stay restorable', async () => {
  const { world, store, owner, settle, values } = await production();
  await owner.close();
  owner.level = later;
  await settle((await owner.boot()).open());
  await settle(owner.db.set('a', 2).then(() => owner.db.flushBackup()));
  const { at: before } = await settle(owner.raw.origin());
  expect(await values()).toEqual([2]);
  await settle(owner.db.set('a', 3).then(() => owner.db.flushBackup()));
  await settle(owner.db.finishUpgrade());
  await world.runFor(1_000);
  await settle(owner.db.set('a', 4).then(() => owner.db.flushBackup()));
  await expect(pickMoment(store.series)).rejects.toMatchObject(refusal);
  expect((await pickMoment(store.series, before)).manifest.instant).toBe(before);
});
