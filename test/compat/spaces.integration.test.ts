/** The spaces that a killed process of 0.7.0 has left, with and without a version: in its directory, a backup or an export. */
import { execFile } from 'node:child_process';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import * as present from '../../client/index.ts';
import { project } from '../unit/cli/project.ts';
import { newPath, opened, patient } from '../unit/embedded/helpers.ts';
import { customers, keysOf, orderCount, orderOf, ordersOf, unversionedOf } from './abefa2ed/programs/shop.mjs';
import { putFiles, readArchive } from './archive.ts';
import { presentPackage } from './installed.ts';
import { load, released, seventhRelease } from './released.ts';

const { files } = readArchive(path.join(import.meta.dirname, seventhRelease, 'migrations.data'));
const release = await released(seventhRelease);
const former = await load(release, 'client/index.js');
const ids = Array.from({ length: orderCount }, (_, id) => id);

/** One of `data`, `backup`, `all.jsonl` and `all.csv`. */
function recorded(name) {
  const folder = newPath();
  putFiles(files, folder);
  return path.join(folder, 'rewriting', name);
}

async function expectOrders(dtp, db) {
  const spaces = ordersOf(dtp, 2);
  const rows = ids.map((id) => ({ ...orderOf(id), price: 100 * id })).flatMap((row) => [row, row]);
  expect(await db.getMany(ids.flatMap((id) => keysOf(spaces, id)))).toEqual(rows);
  for (const space of Object.values(spaces)) {
    expect((await db.first(space.by.email.equals('u7@example.com'))).value.price).toBe(700);
    await db.migrate(space);
    expect(await db.reindex(space, { dryRun: true })).toEqual({ rows: orderCount, added: 0, removed: 0 });
    expect(await db.count(space.by.price.range({ start: 100 * (orderCount - 5) }))).toBe(5);
  }
  for (const key of keysOf(spaces, orderCount))
    await expect(db.set(key, orderOf(7))).rejects.toMatchObject({ code: 'unique-violation' });
}

/** Leaves the rows as it has found them. */
async function expectCustomers(dtp, db) {
  const { customer, member, note } = unversionedOf(dtp);
  for (const space of [customer, member.in('acme')]) {
    const idsOf = async (lookup) => (await db.list(lookup).toArray()).map(({ key }) => key.at(-1));
    expect(await db.getMany(customers.map((_, id) => space(id)))).toMatchObject(customers);
    expect(await idsOf(space.by.tag.equals('vip'))).toEqual([0, 1]);
    // The stored row has a field that the schema lacks.
    await db.set(space(0), { ...customers[0], rank: 0 });
    expect((await idsOf(space.by.rank.equals('north'))).filter((id) => id !== 2)).toEqual([0, 1]);
    await db.set(space(0), customers[0]);
    const taken = { ...customers[1], email: 'CY@example.com' };
    await expect(db.set(space(3), taken)).rejects.toMatchObject({ code: 'unique-violation' });
    await db.set(space(3), { ...customers[1], email: 'Bea@example.com' });
    expect(await idsOf(space.by.initial.equals('B'))).toEqual([1, 3]);
    await db.delete(space(3));
    expect(await db.count(space.by.tag.equals('vip'))).toBe(2);
  }
  const number = await db.transaction((tx) => tx.next('number'));
  expect([number > 1, await db.get(note(1))]).toEqual([true, 'the first note']);
  await db.set(note(number), 'another note');
}

const databases = {
  'the directory at level 6': () => opened(recorded('data')),
  'the directory at level 7': async () => {
    const db = await opened(recorded('data'));
    expect(await db.finishUpgrade()).toMatchObject({ level: 7 });
    return db;
  },
  'a restored backup': async () => {
    const db = await opened(':memory:');
    await db.restore(recorded('backup'));
    return db;
  },
};

describe.each(Object.keys(databases))('in %s', (name) => {
  it('a migration is resumed, and spaces without a version go on working', async () => {
    const db = await databases[name]();
    await expectCustomers(present, db);
    await expectOrders(present, db);
    const { customer, member } = unversionedOf(present);
    for (const space of [customer, member]) expect(await db.reindex(space)).toMatchObject({ rows: 3, removed: 0 });
    await expectCustomers(present, db);
  });
});

it.each(['all.jsonl', 'all.csv'])('%s is imported', async (name) => {
  const { db, defined } = await project(`
    import { ordersOf, unversionedOf } from '${new URL(`${seventhRelease}/programs/shop.mjs`, import.meta.url)}';
    export const { order, tenantOrder } = ordersOf({ space, tenant }, 2);
    export const { customer, member, note } = unversionedOf({ space, tenant });`);
  const imported = await defined('import', recorded(name), '--schema-version', '1');
  expect(imported).toMatchObject({ code: 0 });
  await expectCustomers(present, db);
  await expectOrders(present, db);
});

it('below level 7, a program is rolled back to 0.7.0 with exact indexes', async () => {
  const data = recorded('data');
  for (const dtp of [present, former, present, former]) {
    await using db = await dtp.open(data, patient);
    const { customer, member } = unversionedOf(dtp);
    for (const space of [customer, member])
      expect(await db.reindex(space, { dryRun: true })).toEqual({ rows: 3, added: 0, removed: 0 });
    await expectCustomers(dtp, db);
    await expectOrders(dtp, db);
    expect(dtp.upgradeIn(await db.status()).level).toBe(6);
  }
});

it('a directory that scripts open briefly reaches level 7 a day after its first use without 0.7.0', async () => {
  const data = recorded('data');
  const levelAt = async (hours, directory, options = {}) => {
    const program = `
      const { now } = Date;
      Date.now = () => now() + ${hours} * 3_600_000;
      const dtp = await import('${pathToFileURL(path.join(directory, 'dist/client/index.js'))}');
      await using db = await dtp.open(process.argv[1], ${JSON.stringify({ ...patient, ...options })});
      console.log(dtp.upgradeIn(await db.status()).level);`;
    return Number((await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program, data])).stdout);
  };
  expect(await levelAt(0, presentPackage)).toBe(6);
  expect(await levelAt(20, release.directory)).toBe(6);
  for (const hours of [30, 50]) expect(await levelAt(hours, presentPackage)).toBe(6);
  expect(await levelAt(55, presentPackage, { readOnly: true })).toBe(6);
  expect(await levelAt(55, presentPackage)).toBe(7);
  await expect(former.open(data, patient)).rejects.toMatchObject({ details: { reason: 'other-format' } });
});

it('a process of 0.7.0 that shares the directory holds the level back', async () => {
  const data = recorded('data');
  const db = await opened(data);
  expect(present.upgradeIn(await db.status()).olderClientsAt).toEqual([]);
  const program = `
    const dtp = await import('${pathToFileURL(path.join(release.directory, 'dist/client/index.js'))}');
    await using db = await dtp.open(process.argv[1], ${JSON.stringify(patient)});
    await db.set('visited', true);`;
  await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program, data]);
  expect(present.upgradeIn(await db.status())).toMatchObject({ level: 6, olderClientsAt: ['n1'] });
});
