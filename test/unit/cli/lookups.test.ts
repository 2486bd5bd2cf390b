/** `dtp list --by` and `dtp count --by`. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { space } from '../../../client/index.ts';
import { project } from './project.ts';

const says = (code, text) => ({ code, stdout: '', stderr: expect.stringContaining(text) });
const idsOf = async (run) => {
  const { code, stdout, stderr } = await run;
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  return [...stdout.matchAll(/(\d+)\]$/gm)].map(([, id]) => Number(id));
};

it('looks up by declared indexes, and needs definitions only for a function', async () => {
  const { db, app, dtp, defined } = await project(`
    export const user = space('user', { version: 1, unique: ['mail'], by: {
      mail: { lowerCase: 'mail' }, zip: 'address.zip', recent: ['status', 'seen'], tag: { each: 'tags' }, size: (u) => u.tags.length,
    } });
    export const plain = space('plain', { by: { name: 'name' } });
    export const older = space('older', { by: { name: 'name' } });`);
  const row = (mail, zip, day, tags) => ({ mail, address: { zip }, status: 'open', seen: new Date(day), tags });
  await db.set(app.user(1), row('Ann@x', '80331', '2025-01-01', ['a', 7]));
  await db.set(app.user(2), row('bob@x', '80331', '2025-02-01', ['a', '7', 8n]));
  await db.set(app.user.family('f')(3), row('cy@x', '01067', '2025-03-01', []));
  await db.set(app.plain(1), { name: 'a' });
  const by = (...words) => dtp('list', '--keys-only', '--space', 'user', '--by', ...words);

  const warnings = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warnings.mockRestore());
  expect(await idsOf(by('recent', '--equals', 'open', '--start', '2030-01-01'))).toEqual([]);
  expect(await idsOf(by('mail', '--equals', 'ANN@X'))).toEqual([1]);
  expect(await idsOf(by('zip', '--equals', '80331'))).toEqual([1, 2]);
  expect(await idsOf(by('zip', '--equals', '99999'))).toEqual([]);
  expect(await idsOf(by('zip'))).toEqual([3, 1, 2]);
  expect(await idsOf(by('recent', '--equals', 'open', '--start', '2025-01-15', '--reverse'))).toEqual([3, 2]);
  expect(await idsOf(by('recent', '--equals', 'open', '--start', '2025-01-15', '--end', '2025-03-01'))).toEqual([2]);
  expect(await idsOf(by('recent', '--equals', '["open",{"$date":"2025-01-01T00:00:00Z"}]'))).toEqual([1]);
  expect(await idsOf(by('tag', '--equals', '8'))).toEqual([2]);
  expect(await by('tag', '--equals', '7')).toMatchObject(says(64, `'["7"]' or '[7]'`));
  expect(await idsOf(by('tag', '--equals', '[7]'))).toEqual([1]);
  expect((await dtp('count', '--space', 'user', '--by', 'tag', '--equals', 'a')).stdout).toBe('2\n');
  expect(await idsOf(by('tag'))).toEqual([2, 1]);
  expect((await dtp('count', '--space', 'user', '--by', 'tag')).stdout).toBe('2\n');
  expect(warnings).not.toHaveBeenCalled();

  expect(await by('size')).toMatchObject(says(5, 'is a function, which only your code has. Add --definitions'));
  expect(await idsOf(defined('list', '--keys-only', '--space', 'user', '--by', 'size', '--equals', '3'))).toEqual([2]);
  expect(await by('male')).toMatchObject(says(65, 'it has mail, zip'));
  expect(await idsOf(dtp('list', '--keys-only', '--space', 'plain', '--by', 'name'))).toEqual([1]);
  await db.set(['older', 1], { name: 'a' });
  const older = () => dtp('list', '--keys-only', '--space', 'older', '--by', 'name');
  expect(await older()).toMatchObject(says(5, '--definitions'));
  await db.set(app.older(2), { name: 'b' });
  expect(await older()).toMatchObject(says(5, 'could miss rows'));
  await defined('migrate', 'older');
  expect(await idsOf(older())).toEqual([1, 2]);
  expect(await dtp('list', '--space', 'user', '--equals', 'a')).toMatchObject(says(64, '--by INDEX'));
});

it('searches one tenant, or all in a global index', async () => {
  const { db, app, dtp, defined } = await project(`export const user = tenant('org').space('user', {
    by: { mail: 'mail', desk: 'desk' }, unique: ['mail'], global: ['mail'] });`);
  await db.set(app.user.in('acme')(1), { mail: 'a', desk: 1 });
  await db.set(app.user.in('bolt')(2), { mail: 'b', desk: 1 });
  for (const run of [dtp, defined]) {
    const list = (...words) => run('list', '--keys-only', '--space', ...words);
    for (const name of ['user', 'org/user'])
      expect(await idsOf(list(name, '--tenant', 'org:bolt', '--by', 'desk', '--equals', '1'))).toEqual([2]);
    expect(await idsOf(list('org/user', '--by', 'mail'))).toEqual([1, 2]);
    expect(await list('org/user', '--by', 'desk')).toMatchObject(says(64, 'choose a tenant'));
  }
});

it('gives converted rows as they are stored, and refuses while only the application can read them', async () => {
  const { db, dtp } = await project();
  const by = { city: 'city' };
  const list = () => dtp('list', '--space', 'user', '--by', 'city', '--equals', 'Oslo', '--json');
  await db.set(['user', 1], { town: 'Oslo' });
  const migrations = { 2: ({ town }) => ({ city: town }) };
  await db.set(space('user', { version: 1, by: { city: 'town' } })(2), { town: 'Oslo' });
  const second = space('user', { version: 2, by, migrations });
  const stop = new AbortController();
  const onProgress = ({ phase }) => phase !== 'checking' && stop.abort();
  await expect(db.migrate(second, { signal: stop.signal, onProgress })).rejects.toThrow();
  expect(await list()).toMatchObject(says(5, 'no migration has finished checking'));

  await db.migrate(second);
  expect((await list()).stdout).toBe((await dtp('list', '--space', 'user', '--json')).stdout);
  expect((await list()).stdout.match(/"city":"Oslo"/g)).toHaveLength(2);

  const step = { convert: ({ city }) => ({ place: city }), keepsIndexes: ['city'] };
  const third = space('user', { version: 3, by: { city: 'place' }, migrations: { ...migrations, 3: step } });
  await db.set(third(0), { place: 'Oslo' });
  expect(await list()).toMatchObject(says(5, '--definitions'));
});
