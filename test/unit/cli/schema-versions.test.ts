/** The commands keep or convert the schema version of each row, so that a migration function applies exactly once. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { space, tableSpace } from '../../../client/index.ts';
import { apiOf, index } from '../tables/helpers.ts';
import { project } from './project.ts';

const inCents = `
  export const price = space('price', z.object({ amount: z.number() }), {
    version: 2,
    migrations: { 2: ({ amount }) => ({ amount: 100 * amount }) },
  });`;
const inEuros = space('price', z.object({ amount: z.number() }));
const amounts = async ({ db, app }) => (await db.list(app.price.all).toArray()).map(({ value }) => value.amount);
const says = (code, text) => ({ code, stderr: expect.stringContaining(text) });

/** One row of each version, and no version in force. */
async function mixed() {
  const shop = await project(inCents);
  const { version: before } = await shop.db.set(['price', 1], { amount: 3 });
  await shop.db.set(shop.app.price(2), { amount: 450 });
  return { ...shop, before };
}

it('get, list and watch show the stored version, or convert with the definitions', async () => {
  const { dtp, defined, before } = await mixed();
  expect(await dtp('get', '["price",1]')).toMatchObject(says(0, 'schema version 1 of 2'));
  expect(JSON.parse((await dtp('get', '["price",2]', '--json')).stdout)).toMatchObject({ schemaVersion: 2 });
  expect((await dtp('list', '--space', 'price')).stdout).toMatch(/amount: 3 }\n.*450 } {2}\(schema version 2\)\n/);
  expect((await dtp('watch', 'price', '--from', String(before), '--limit', '1')).stdout).toContain('schema version 2');
  expect((await defined('get', '["price",1]')).stdout).toContain('300');
  expect((await defined('list', 'price')).stdout).toMatch(/300 }\n.*450 }\n/);
});

it.each(['jsonl', 'csv'])('an export as %s is imported with each row converted once', async (format) => {
  const source = await mixed();
  const stored = source.file(`stored.${format}`);
  const converted = source.file(`converted.${format}`);
  await source.dtp('export', stored, '--space', 'price');
  await source.defined('export', converted, '--space', 'price');

  const copy = await project(inCents);
  await copy.dtp('import', stored);
  expect(await amounts(copy)).toEqual([300, 450]);
  expect((await copy.defined('import', converted)).stdout).toContain('0 keys added; 2 there already');

  const current = await project(inCents);
  expect(await current.defined('import', stored)).toMatchObject(says(65, '--schema-version 1'));
  await current.defined('import', stored, '--schema-version', '1');
  expect(await amounts(current)).toEqual([300, 450]);
  await current.db.delete(current.app.price(1));
  expect(await current.dtp('import', stored)).toMatchObject(says(5, 'nothing was written. Add --definitions'));
  expect(await current.dtp('set', '["price",1]', '{"amount":3}')).toMatchObject(says(5, '--definitions'));
});

it('--schema-version says that a record has been through the functions up to it', async () => {
  const shop = await project(inCents);
  await shop.defined(
    'import',
    shop.write('new.jsonl', '{"key":["price",1],"value":{"amount":450}}'),
    '--schema-version',
    '2',
  );
  expect(await amounts(shop)).toEqual([450]);
});

it('restore-keys keeps the version of a row, and needs the definitions once a version is in force', async () => {
  const shop = await mixed();
  const { db, app, dtp, defined, before } = shop;
  const restore = ['restore-keys', '--space', 'price', '--overwrite', '--at', String(before)];
  await db.set(app.price(1), { amount: 1 });
  await dtp(...restore);
  expect(await amounts(shop)).toEqual([300, 450]);

  await db.migrate(app.price);
  expect((await defined(...restore)).stdout).toContain('1 unchanged');
  await db.set(app.price(1), { amount: 1 });
  expect(await dtp(...restore)).toMatchObject(says(5, 'nothing was written. Add --definitions'));
  await defined(...restore, '--delete-new');
  expect([await amounts(shop), await db.get(['price', 1])]).toEqual([[300], { amount: 300 }]);
});

it('the JSON of dtp list is imported with the versions of its values', async () => {
  const source = await mixed();
  for (const list of [source.dtp, source.defined]) {
    const copy = await project(inCents);
    await copy.dtp('import', copy.write('rows.jsonl', (await list('list', 'price', '--json')).stdout));
    expect(await amounts(copy)).toEqual([300, 450]);
    await expect(copy.db.get(inEuros(2))).rejects.toMatchObject({ code: 'space-outdated' });
  }
});

it('a value without a version causes a warning beside rows that have one', async () => {
  const { dtp, write } = await mixed();
  const warning = says(0, 'a value gets version 1');
  expect(await dtp('set', '["price",3]', '{"amount":450}')).toMatchObject(warning);
  const file = write('new.csv', 'id,amount\n4,450\n');
  expect(await dtp('import', file, '--key', 'id', '--prefix', 'price')).toMatchObject(warning);
});

it('import takes a key whose first part is too long for the name of a versioned space', async () => {
  const { dtp, write } = await project();
  const file = write('long.jsonl', JSON.stringify({ key: ['x'.repeat(1_013), 1], value: 0 }));
  expect(await dtp('import', file)).toMatchObject({ code: 0, stderr: '' });
});

it('definitions that lack a function or are out of date are refused before the first write', async () => {
  const shop = await mixed();
  const { db, app, dtp, write, file, before } = shop;
  await dtp('export', file('old.jsonl'), '--space', 'price');
  await db.migrate(app.price);
  await db.delete(app.price(1));
  const using = async (version) => {
    const other = await project(`export const price = space('price', { version: ${version} });`);
    return ['--definitions', other.file('app.mjs')];
  };
  const without = await using(2);
  const outdated = await using(1);
  const refusal = says(65, 'needs the function for version 2');
  const past = ['--space', 'price', '--at', String(before)];
  expect(await dtp('restore-keys', ...past, ...without)).toMatchObject(refusal);
  expect(await dtp('export', ...past, ...without)).toMatchObject(refusal);
  expect(await dtp('import', file('old.jsonl'), ...without)).toMatchObject(says(65, 'with a function for version 2'));
  const first = write('first.jsonl', '{"key":["price",1],"value":{"amount":3}}');
  expect(await dtp('import', first, ...without)).toMatchObject(refusal);
  const rows = write('new.jsonl', '{"key":["a",1],"value":0}\n{"key":["price",7],"value":{}}');
  expect(await dtp('import', rows, '--dry-run', ...outdated)).toMatchObject(says(5, 'version 2 is in force'));
  expect((await shop.defined('restore-keys', ...past, '--dry-run')).stdout).toContain('{"amount":300}');
  expect(await amounts(shop)).toEqual([450]);
});

it('restore-keys stores the defaults of the current version, and keeps the fields that it lacks', async () => {
  const { db, app, defined } = await project(`
    const Link = z.object({ token: z.string().default(() => crypto.randomUUID()) });
    export const link = space('link', Link, { version: 2, by: { token: (each) => each.token } });`);
  const { version } = await db.set(['link', 1], { note: 'old' }, { expireInMs: 3_600_000 });
  const { expiresAt } = await db.entry(['link', 1]);
  await db.delete(['link', 1]);
  await db.migrate(app.link);
  await defined('restore-keys', '--space', 'link', '--at', String(version));
  const { token } = await db.get(app.link(1));
  expect(await db.entry(['link', 1])).toMatchObject({ value: { token, note: 'old' }, expiresAt });
  expect(await db.count(app.link.by.token.equals(token))).toBe(1);
});

it('the commands update the indexes of a table of the gateway', async () => {
  const { db, app, defined, write } = await project(`export const things = space('things', { version: 1 });`);
  await apiOf(db, app.things).create({ id: 'S', kind: 'S' }, ['id'], {
    GlobalSecondaryIndexes: [index('byKind', 'kind')],
  });
  const table = await tableSpace(db, app.things);
  const { version } = await db.set(table('a'), { kind: 'old' });
  const file = write('things.csv', 'id,kind\nc,imported\n');
  for (const [rows, ...words] of [
    [2, 'set', '["things","b"]', '{"kind":"set"}'],
    [3, 'import', file, '--key', 'id', '--prefix', 'things'],
    [2, 'delete', '["things","a"]'],
    [3, 'restore-keys', '--space', 'things', '--at', String(version)],
    [0, 'delete', '--space', 'things'],
  ]) {
    expect(await defined(...words)).toMatchObject({ code: 0, stderr: expect.not.stringContaining('has indexes') });
    expect(await db.reindex(table, { dryRun: true })).toEqual({ rows, added: 0, removed: 0 });
  }
});

it('restore-keys replaces a row that no function can convert', async () => {
  const { db, app, defined } = await project(`
    const migrations = { 2: ({ assignee }) => ({ owner: assignee.trim() }) };
    export const ticket = space('ticket', z.object({ owner: z.string() }), { version: 2, migrations });`);
  const { version } = await db.set(['ticket', 1], { assignee: 'ann' });
  await db.set(['ticket', 1], { assignee: 7 });
  const restore = ['restore-keys', '--space', 'ticket', '--overwrite', '--at', String(version)];
  expect(await defined(...restore)).toMatchObject({ code: 0 });
  expect(await db.get(app.ticket(1))).toEqual({ owner: 'ann' });
});
