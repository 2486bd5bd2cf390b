/** The commands that take a space by its name, or with the application's definitions. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { project } from './project.ts';

const users = `
  const User = z.object({ mail: z.string(), seen: z.date().optional(), visits: z.number().default(0) });
  export const user = space('user', User, { by: { mail: (u) => u.mail }, unique: ['mail'] });`;
const says = (code, text) => ({ code, stderr: expect.stringContaining(text) });
const lines = (...records) => records.map((record) => JSON.stringify(record)).join('\n');
const clean = { added: 0, removed: 0 };

it('set and delete obey the schema and the indexes', async () => {
  const { db, app, dtp, defined } = await project(users);
  await db.set(app.user(1), { mail: 'a', seen: new Date(0) });
  const set = (value, key = '["user",2]') => defined('set', key, JSON.stringify(value));
  expect(await set({ mail: 'b', seen: '2030-01-31' })).toMatchObject(says(65, '{"$date":"2030-01-31"}'));
  expect(await set({ mail: 'b', vists: 1 })).toMatchObject(says(65, 'drop the field "vists"'));
  expect(await set({ mail: 'b' }, '["users",2]')).toMatchObject(says(65, 'belongs to no space'));
  expect((await set({ mail: 'a' })).stderr).toContain('already has');
  expect(await set({ mail: 'b' }, '[["user","acme"],2]')).toMatchObject({ code: 0, stderr: '' });
  expect((await db.first(app.user.by.mail.equals('b'))).value).toEqual({ mail: 'b', visits: 0 });

  expect(await defined('delete', '--starts-with', 'user')).toMatchObject(says(64, 'within one exported space'));
  expect(await defined('delete', '--space', 'user')).toMatchObject({ stdout: '2 keys deleted\n', stderr: '' });
  expect(await db.reindex(app.user, { dryRun: true })).toMatchObject(clean);

  await db.set(app.user(1), { mail: 'a', seen: new Date(0) });
  expect(await dtp('set', '["user",2]', '{"mail":"b"}')).toMatchObject(says(5, '--definitions'));
  await db.set(['visit', 1], { seen: new Date(0) });
  expect(await dtp('set', '["visit",2]', '{"seen":"2030-01-31"}')).toMatchObject(says(0, '{"$date":...}'));
});

it('import checks the whole file against the schema and the unique indexes before it writes', async () => {
  const { db, app, write, defined } = await project(users);
  const count = 1_100;
  await db.setMany(Array.from({ length: count }, (_, id) => [app.user(id), { mail: `m${id}` }]));
  const load = (...records) => {
    const file = write('in.jsonl', lines(...records.map(([id, value]) => ({ key: ['user', id], value }))));
    return defined('import', file, '--overwrite');
  };
  const fresh = [-1, { mail: 'new' }];
  expect(await load(fresh, [-2, { mail: 1 }])).toMatchObject(says(65, 'line 2'));
  expect(await load(fresh, [-2, { mail: 'new' }])).toMatchObject(says(5, 'line 2: line 1 has the same value'));
  expect(await load(fresh, [-2, { mail: 'm7' }])).toMatchObject(says(5, "already has 'm7'"));
  expect(await db.count(app.user)).toBe(count);

  // The first and the last row swap their values, across transactions.
  const mailOf = (id) => (id === 0 || id === count - 1 ? `m${count - 1 - id}` : `m${id}`);
  const all = Array.from({ length: count }, (_, id) => [id, { mail: mailOf(id), visits: 1, extra: true }]);
  expect(await load(fresh, ...all)).toMatchObject({ code: 0 });
  expect(await db.get(['user', 1])).toMatchObject({ extra: true });
  expect((await db.first(app.user.by.mail.equals('m0'))).key).toEqual(['user', count - 1]);
  expect(await db.reindex(app.user, { dryRun: true })).toEqual({ rows: count + 1, ...clean });
  expect((await load(fresh, ...all)).stdout).toContain(`0 keys added; ${count + 1} there already`);
});

it('--space selects plain keys and families, and a prefix that leaves some out says so', async () => {
  const { db, dtp } = await project('');
  const inSpace = [
    ['note', 1],
    [['note', 'acme'], 1],
    [['note', 'acme', 7], 1],
  ];
  const others = [
    ['notes', 1],
    ['zoo', 1],
    [['aaa'], 1],
    [['notes'], 1],
  ];
  await db.setMany([...inSpace, ...others].map((key) => [key, 0]));
  const { version } = await db.set('marker', 0);
  const exported = await dtp('export', '--space', 'note');
  expect(exported.stdout).toBe(`${lines(...inSpace.map((key) => ({ key, value: 0 })))}\n`);
  expect(await dtp('export', '--prefix', 'note')).toMatchObject(says(0, '--space note'));
  const tenant = await dtp('delete', '--prefix', '[["note","acme"]]', '--json');
  expect([tenant.stdout, JSON.parse(tenant.stderr).warning]).toEqual([
    '{"count":1,"deleted":true}\n',
    expect.stringContaining('--starts-with \'[["note","acme"]]\''),
  ]);
  expect((await dtp('delete', '--space', 'note')).stdout).toBe('2 keys deleted\n');
  expect(await db.count([])).toBe(others.length + 1);
  await db.delete(['zoo', 1]);
  expect((await dtp('restore-keys', '--space', 'note', '--at', String(version))).stdout).toContain('3 keys put back');
  expect((await dtp('count', '--space', 'note')).stdout).toBe('3\n');
  expect((await dtp('count', '--space', '')).code).toBe(64);
});

it('a module may print while it loads, and export a proxy', async () => {
  const { write, dtp, file } = await project(users);
  const source = `export * from './app.mjs';
    export const client = new Proxy({}, { get: () => () => ({}) });
    process.stdout.write('banner');`;
  write('noisy.mjs', source);
  const [out, errors] = [process.stdout, process.stderr].map((stream) =>
    vi.spyOn(stream, 'write').mockReturnValue(true),
  );
  onTestFinished(() => void vi.restoreAllMocks());
  expect(await dtp('list', 'user', '--definitions', file('noisy.mjs'))).toMatchObject({ code: 0, stdout: '' });
  expect([out, errors].map(({ mock }) => mock.calls.flat().includes('banner'))).toEqual([false, true]);
});
