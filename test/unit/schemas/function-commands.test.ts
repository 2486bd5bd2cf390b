/** The commands keep the rows of two migration functions with one number apart. */
import { expect, it } from 'vitest';
import { project } from '../cli/project.ts';

const using = (result, define = 'space') =>
  project(`export const price = ${define}('price', { version: 2, migrations: { 2: (n) => ${result} } });`);
const [rounding, cutting] = ['Math.round(n * 100)', 'Math.floor(n * 100)'];
const refused = { code: expect.toSatisfy((code) => code > 0), stderr: expect.stringContaining('--accept-function 2-') };
const confirmation = ({ stderr }) => /--accept-function 2-\w+(\.\w+)*/.exec(stderr)[0].split(' ');

it.each([
  ['jsonl', 'space'],
  ['csv', 'space'],
  ['backup', 'space'],
  ['jsonl', "tenant('org').space"],
  ['backup', "tenant('org').space"],
])('the rows of another function in a %s of a %s need a confirmation', async (format, define) => {
  const [source, same, other] = [
    await using(rounding, define),
    await using(rounding, define),
    await using(cutting, define),
  ];
  const keyIn = ({ app }) => (define === 'space' ? app.price(1) : app.price.in('acme')(1));
  const file = source.file(`rows.${format}`);
  await source.db.set(keyIn(source), 29);
  await source.dtp(format === 'backup' ? 'backup' : 'export', file);
  const load = format === 'backup' ? ['restore-keys', file, '--prefix', '[]', '--other-cluster'] : ['import', file];
  expect(await same.defined(...load)).toMatchObject({ code: 0 });

  expect(await other.defined(...load, '--dry-run')).toMatchObject(refused);
  await other.defined('migrate');
  const outcome = await other.defined(...load);
  expect([outcome, await other.db.get(keyIn(other))]).toMatchObject([refused, undefined]);
  await other.defined('migrate', ...confirmation(outcome));
  await other.defined(...load);
  expect(await other.db.get(keyIn(other))).toBe(29);
});

it.each([[[]], [['--bulk']]])('an import without definitions records the functions of its rows (%j)', async (flags) => {
  const [source, target] = [await using(rounding), await using(cutting)];
  await source.db.set(source.app.price(1), 29);
  await source.dtp('export', source.file('rows.jsonl'));
  await target.dtp('import', source.file('rows.jsonl'), ...flags);
  expect(await target.defined('migrate')).toMatchObject(refused);
  expect(await target.defined('export')).toMatchObject(refused);
  expect(await target.db.get(source.app.price(1))).toBe(29);
  const listed = target.write('list.jsonl', (await source.dtp('list', 'price', '--json')).stdout);
  expect((await target.dtp('import', listed)).stderr).toContain('do not name their migration functions');
});

it('other code converts no old row after the migration, until it is confirmed', async () => {
  const [{ db, defined, write }, { app }] = [await using(cutting), await using(rounding)];
  const { version } = await db.set(['price', 1], 0.29);
  await db.migrate(app.price);
  expect(await defined('delete', '["price",1]')).toMatchObject({ code: 0 });
  const past = ['--space', 'price', '--at', String(version)];
  const load = ['import', write('old.jsonl', '{"key":["price",1],"value":0.29}'), '--schema-version', '1'];
  for (const command of [load, ['restore-keys', ...past], ['export', ...past]])
    expect(await defined(...command)).toMatchObject(refused);
  await defined('migrate', ...confirmation(await defined(...load)));
  await defined(...load);
  expect(await db.get(app.price(1))).toBe(28);
});

const importOldRow = ({ defined, write }) =>
  defined('import', write('old.jsonl', '{"key":["price",1],"value":0.29}'), '--schema-version', '1');

it('an import needs a confirmation to convert with a part that cannot be compared', async () => {
  const source = (revision) => `const times = ((a, b) => a * b).bind(null, 100);
    export const price = space('price', { version: 2, migrations: { 2: { convert: (n) => times(n), revision: '${revision}' } } });`;
  const [target, { app }] = [await project(source('b')), await project(source('a'))];
  await target.db.migrate(app.price);
  const outcome = await importOldRow(target);
  expect(outcome).toMatchObject(refused);
  await target.defined('migrate', ...confirmation(outcome));
  expect(await importOldRow(target)).toMatchObject({ code: 0 });
});

it('an import refuses an edited function that many others follow', async () => {
  const later = Array.from({ length: 20 }, (_, i) => `${i + 3}: (n) => n + 1`).join();
  const define = (result) =>
    project(`export const price = space('price', { version: 22, migrations: { 2: (n) => ${result}, ${later} } });`);
  const [target, source] = [await define(cutting), await define(rounding)];
  await source.db.set(source.app.price(1), 29);
  await source.dtp('export', source.file('rows.jsonl'));
  expect(await target.defined('import', source.file('rows.jsonl'))).toMatchObject(refused);
  await target.db.migrate(source.app.price);
  expect(await importOldRow(target)).toMatchObject(refused);
});

it.each(['jsonl', 'backup'])('refuses a foreign %s whose function has a hidden part', async (format) => {
  const capped = (limit) =>
    project(`const Capped = z.number().transform((n) => Math.min(n, ${limit}));
      export const price = space('price', { version: 2, migrations: { 2: (n) => Capped.parse(n) * 100 } });`);
  const [source, target] = [await capped(5_000), await capped(9_000)];
  const file = source.file(`rows.${format}`);
  await source.db.set(source.app.price(1), 29);
  await source.dtp(format === 'backup' ? 'backup' : 'export', file);
  await target.db.migrate(target.app.price);
  const restore = ['restore-keys', file, '--prefix', '[]'];
  expect(await source.defined(...(format === 'backup' ? restore : ['import', file]))).toMatchObject({ code: 0 });
  const load = format === 'backup' ? [...restore, '--other-cluster'] : ['import', file];
  const outcome = await target.defined(...load);
  expect(outcome).toMatchObject(refused);
  await target.defined('migrate', ...confirmation(outcome));
  expect(await target.defined(...load)).toMatchObject({ code: 0 });
});

it.each([
  ['jsonl', [], true],
  ['jsonl', ['--bulk'], true],
  ['backup', ['--prefix', '[]', '--other-cluster'], true],
  ['jsonl', [], false],
])('after loading a %s with %j, a write is refused if a part is hidden (%s)', async (format, flags, isHidden) => {
  const code = `const Price = z.number();
    export const price = space('price', { version: 2, migrations: { 2: (n) => ${isHidden ? 'Price.parse(n)' : 'n'} * 100 } });`;
  const [source, target] = [await project(code), await project(code)];
  const file = source.file(`rows.${format}`);
  await source.db.set(source.app.price(1), 29);
  await source.dtp(format === 'backup' ? 'backup' : 'export', file);
  expect(await target.dtp(format === 'backup' ? 'restore-keys' : 'import', file, ...flags)).toMatchObject({ code: 0 });
  const { code: refusal } = await target.db.set(target.app.price(2), 5).catch((error) => error);
  expect(refusal).toBe(isHidden ? 'space-outdated' : undefined);
});
