import { expect, it } from 'vitest';
import { BypassedIndexes } from '../../../client/cli/data/bypassed-indexes.ts';
import { space } from '../../../client/index.ts';
import { opened } from '../embedded/helpers.ts';
import { scenario } from '../queues/helpers.ts';
import { apiOf, index } from '../tables/helpers.ts';
import { runInProcess } from './in-process.ts';
import { project } from './project.ts';

it('a command that lacks an index warns at level 6, and refuses at level 7', () =>
  scenario(
    async ({ db }) => {
      const user = space('user', { by: { mail: 'mail' } });
      await db.set(user(1), { mail: 'a' });
      const notes = [];
      const terminal = { note: (text) => notes.push(text) };
      const check = () => new BypassedIndexes([['user', 2]]).refuseUnknownIndexes(db, false, terminal);
      await check();
      await db.finishUpgrade();
      await expect(check()).rejects.toThrow('nothing was written. Add --definitions');
      expect(notes).toEqual([expect.stringMatching(/has indexes \(mail\).*dtp reindex/)]);
    },
    { upgradedFrom: 'sixth' },
  ));

const users = `export const user = space('user', z.object({ mail: z.string() }), { by: { mail: 'mail' }, unique: ['mail'] });`;

it.each(['jsonl', 'csv'])('an export as %s needs the definitions or a migration to get its indexes', async (format) => {
  const source = await project(users);
  await source.db.set(source.app.user(1), { mail: 'a' });
  const file = source.file(`all.${format}`);
  await source.dtp('export', file);
  const defined = await project(users);
  const plain = await project(users);
  expect(await defined.defined('import', file)).toMatchObject({ code: 0, stderr: '' });
  expect(await plain.dtp('import', file)).toMatchObject({ code: 0, stderr: '' });
  await expect(plain.db.set(plain.app.user(2), { mail: 'b' })).rejects.toMatchObject({ code: 'index-not-built' });
  expect(await plain.defined('migrate', 'user')).toMatchObject({ code: 0 });
  for (const { db, app } of [defined, plain]) {
    await expect(db.set(app.user(2), { mail: 'a' })).rejects.toMatchObject({ code: 'unique-violation' });
    await db.set(app.user(2), { mail: 'b' });
    expect(await db.reindex(app.user, { dryRun: true })).toEqual({ rows: 2, added: 0, removed: 0 });
  }
});

it('a restored table still refuses plain keys', async () => {
  const { db, dtp, file } = await project();
  await apiOf(db).create({ id: 'S', g: 'S' }, ['id'], { GlobalSecondaryIndexes: [index('byG', 'g')] });
  await expect.poll(async () => (await apiOf(db).call('DescribeTable')).Table.TableStatus).toBe('ACTIVE');
  await apiOf(db).put({ id: 'a', g: 'x' });
  expect(await dtp('set', '["things","b"]', '{}')).toMatchObject({ code: 5 });
  expect(await dtp('backup', file('backup'))).toMatchObject({ code: 0 });
  expect(await runInProcess(['restore-cluster', file('backup'), '--data', file('copy')])).toMatchObject({ code: 0 });
  const copy = await opened(file('copy'));
  await expect(copy.set(['things', 'b'], {})).rejects.toThrow('tableSpace');
  await apiOf(copy).put({ id: 'b', g: 'x' });
  expect(await apiOf(copy).pages('Scan', { IndexName: 'byG' })).toHaveLength(2);
});

it('an import with definitions names the migration that an unbuilt unique index needs', async () => {
  const { db, write, defined } = await project(users);
  await db.set(['user', 1], { mail: 'a' });
  const file = write('in.jsonl', '{"key":["user",2],"value":{"mail":"a"}}');
  expect(await defined('import', file)).toMatchObject({ code: 5, stderr: expect.stringContaining('migrate') });
  expect(await db.count(['user'])).toBe(1);
});
