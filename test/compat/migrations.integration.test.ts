/** The current package finishes what a killed process of 0.6.0 has left: in its directory, a backup or an export. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import * as present from '../../client/index.ts';
import { routerOf } from '../../client/router-of.ts';
import { readRecord } from '../../client/data/spaces/records.ts';
import { runInProcess } from '../unit/cli/in-process.ts';
import { project } from '../unit/cli/project.ts';
import { newPath, opened } from '../unit/embedded/helpers.ts';
import { keysOf, orderCount, orderOf, spacesOf } from './1c2e69b1/programs/shop.mjs';
import { putFiles, readArchive } from './archive.ts';

const { files } = readArchive(path.join(import.meta.dirname, '1c2e69b1', 'migrations.data'));
const ids = Array.from({ length: orderCount }, (_, id) => id);
const recordsOf = (db) => Promise.all(['order', 'org/order'].map((name) => readRecord(routerOf(db), name)));

/** Returns a folder with `data`, `backup`, `all.jsonl` and `all.csv`. */
function killedAt(moment) {
  const folder = newPath();
  const own = Object.entries(files).filter(([name]) => name.startsWith(`${moment}/`));
  putFiles(Object.fromEntries(own), folder);
  return path.join(folder, moment);
}

/** The killed directory, and a database that is restored from a backup of it. */
async function databasesKilledAt(moment) {
  const folder = killedAt(moment);
  const restored = await opened(':memory:');
  await restored.restore(path.join(folder, 'backup'));
  return [await opened(path.join(folder, 'data')), restored];
}

async function expectRows(db, version) {
  const spaces = spacesOf(present, version);
  const rowOf = (id) => ({ ...orderOf(id), price: version === 1 ? id : 100 * id });
  expect(await db.getMany(ids.flatMap((id) => keysOf(spaces, id)))).toEqual(
    ids.flatMap((id) => [rowOf(id), rowOf(id)]),
  );
}

async function expectIndexes(db, version) {
  const spaces = spacesOf(present, version);
  for (const space of Object.values(spaces)) {
    expect(await db.reindex(space, { dryRun: true })).toEqual({ rows: orderCount, added: 0, removed: 0 });
    expect((await db.first(space.by.price.equals(version === 1 ? 7 : 700))).value.email).toBe('U7@example.com');
  }
  for (const key of keysOf(spaces, orderCount)) {
    await expect(db.set(key, orderOf(7))).rejects.toMatchObject({ code: 'unique-violation' });
    await db.set(key, orderOf(orderCount));
    await db.delete(key);
  }
}

it('resumes a migration that has rewritten a part of the rows', async () => {
  for (const db of await databasesKilledAt('rewriting')) {
    const unfinished = { version: 2, migration: { phase: 'rewriting rows' } };
    expect(await recordsOf(db)).toMatchObject([unfinished, unfinished]);
    await expectRows(db, 2);
    for (const space of Object.values(spacesOf(present, 2))) {
      const { rewritten } = await db.migrate(space);
      expect(rewritten).toBeLessThan(orderCount);
      expect(rewritten).toBeGreaterThan(0);
    }
    await expectRows(db, 2);
    await expectIndexes(db, 2);
  }
});

it('writes, looks up and migrates in a turn that is half changed', async () => {
  for (const db of await databasesKilledAt('turn')) {
    const changing = { turn: 2, isChangingTurn: true };
    expect(await recordsOf(db)).toMatchObject([changing, changing]);
    await expectRows(db, 1);
    await expectIndexes(db, 1);
    await Promise.all(Object.values(spacesOf(present, 2)).map((space) => db.migrate(space)));
    await expectRows(db, 2);
    await expectIndexes(db, 2);
  }
});

const definitions = `
  import { spacesOf } from '${new URL('1c2e69b1/programs/shop.mjs', import.meta.url)}';
  export const { order, tenantOrder } = spacesOf({ space, tenant }, 2);`;

it.each([
  ['all.jsonl', '"functions":'],
  ['all.csv', '$dtpFunctions'],
])('imports %s, which names the functions that have converted some of its rows', async (name, field) => {
  const file = path.join(killedAt('rewriting'), name);
  expect(readFileSync(file, 'utf8')).toContain(field);
  const { db, defined } = await project(definitions);
  expect(await defined('import', file, '--schema-version', '1')).toMatchObject({ code: 0 });
  await expectRows(db, 2);
  await expectIndexes(db, 2);
});

it('dtp migrate finishes the migration, and prints the same fields', async () => {
  const data = path.join(killedAt('rewriting'), 'data');
  const db = await opened(data);
  const module = (await project(definitions)).file('app.mjs');
  const { code, stdout } = await runInProcess(['migrate', '--data', data, '--definitions', module, '--json']);
  expect(code).toBe(0);
  const lists = { built: expect.any(Array), dropped: [] };
  const migrated = { dryRun: false, version: 2, rows: orderCount, rewritten: expect.any(Number), ...lists };
  expect(stdout.match(/.+/g).map((line) => JSON.parse(line))).toMatchObject([
    { space: 'order', ...migrated },
    { space: 'org/order', ...migrated },
  ]);
  await expectRows(db, 2);
});
