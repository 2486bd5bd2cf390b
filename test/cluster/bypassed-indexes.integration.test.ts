/** Commands that change the rows of an indexed space do not leave out its indexes. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { open } from '../../client/index.ts';
import { featureFamily } from '../../client/keys/feature-keys.ts';
import { stateKeyOf } from '../../client/keys/indexes.ts';
import { apiOf, index, item } from '../unit/tables/helpers.ts';

const main = path.resolve(import.meta.dirname, '../../dist/client/cli/main.js');

it(
  'set, delete, import and restore-keys refuse to bypass an index that no node protects yet',
  { timeout: 120_000 },
  async () => {
    const root = mkdtempSync(path.join(tmpdir(), 'dtp-indexes-'));
    onTestFinished(() => rmSync(root, { recursive: true, force: true }));
    const data = path.join(root, 'data');
    const file = path.join(root, 'rows.json');
    const db = await open(data, { timeoutMs: 60_000 });
    onTestFinished(() => db.close());
    // As 0.7.0 leaves a space without a version.
    await db.set(stateKeyOf('user', 'email'), false);
    await db.set(['user', 1], { email: 'a' });
    await db.set(['a', 1], 0);
    const { version } = await db.set(['user', 3], { email: 'c' });
    await db.delete(['a', 1]);
    await db.delete(['user', 3]);
    writeFileSync(file, '[{"id":2,"email":"b"}]');
    const dtp = (...words) => promisify(execFile)(process.execPath, [main, ...words, '--data', data]);
    await dtp('set', '["users",1]', '1');
    const before = await db.list([]).toArray();
    for (const words of [
      ['set', '[["user","eu"],1]', '{}'],
      ['import', file, '--key', 'id', '--prefix', 'user'],
      ['delete', '["user",1]'],
      ['delete', '--prefix', 'user'],
      ['delete', '--space', 'user'],
      ['delete', '--starts-with', 'us'],
      ['delete', '--start', 't', '--end', 'v'],
      ['delete', '--prefix', '[]', '--everything'],
      ['restore-keys', '--prefix', '[]', '--at', String(version)],
    ])
      await expect(dtp(...words)).rejects.toMatchObject({
        code: 5,
        stderr: expect.stringMatching(/has indexes \(email\).*nothing was written. Add --definitions/),
      });
    expect(await db.list([]).toArray()).toEqual(before);
    expect((await dtp('delete', '--start', 'users', '--end', 'v')).stdout).toBe('1 key deleted\n');
  },
);

it(
  'restore-keys needs the space of a table with an index, and reindex repairs that index',
  { timeout: 120_000 },
  async () => {
    const data = mkdtempSync(path.join(tmpdir(), 'dtp-indexes-'));
    onTestFinished(() => rmSync(data, { recursive: true, force: true }));
    const db = await open(data, { timeoutMs: 60_000 });
    onTestFinished(() => db.close());
    const dtp = async (...words) =>
      (await promisify(execFile)(process.execPath, [main, ...words, '--data', data])).stdout;
    const api = apiOf(db);
    await api.create({ id: 'S', n: 'N', g: 'S' }, ['id', 'n'], { GlobalSecondaryIndexes: [index('byG', 'g')] });
    await expect
      .poll(async () => (await api.call('DescribeTable')).Table.TableStatus, { timeout: 60_000 })
      .toBe('ACTIVE');
    await api.put({ id: 'a', n: 1, g: 'x' });
    const { version } = await db.entry([['things', 'a'], 1]);
    await api.call('DeleteItem', { Key: item({ id: 'a', n: 1 }) });
    const restore = ['restore-keys', '--prefix', 'things', '--at', String(version)];
    await expect(dtp(...restore)).rejects.toThrow(/tableSpace.*nothing was written. Add --definitions/);
    const module = `${data}.mjs`;
    onTestFinished(() => rmSync(module));
    const client = new URL('../../dist/client/index.js', import.meta.url).href;
    writeFileSync(module, `import { space } from '${client}'; export const things = space('things');`);
    expect(await dtp(...restore, '--definitions', module)).toContain('1 key put back');
    expect(await api.pages('Scan', { IndexName: 'byG' })).toHaveLength(1);
    await db.deleteAll({ startsWith: [featureFamily('index', 'things', 'byG')] });
    expect(await dtp('reindex', 'things')).toBe('Rows checked: 1. Entries added: 1. Entries removed: 0.\n');
    expect(await api.pages('Scan', { IndexName: 'byG' })).toHaveLength(1);
    await expect(dtp('reindex', 'thing')).rejects.toThrow('There is no table thing');
  },
);
