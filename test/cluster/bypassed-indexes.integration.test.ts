/** Commands that change the rows of an indexed space say that they do not update its indexes. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { open, space } from '../../client/index.ts';

const main = path.resolve(import.meta.dirname, '../../dist/client/cli/main.js');

it(
  'set, delete, import and restore-keys warn of the indexes of the keys that they change',
  { timeout: 120_000 },
  async () => {
    const root = mkdtempSync(path.join(tmpdir(), 'dtp-indexes-'));
    onTestFinished(() => rmSync(root, { recursive: true, force: true }));
    const [data, file] = [path.join(root, 'data'), path.join(root, 'rows.json')];
    const db = await open(data);
    const { version } = await db.set(space('user', { by: { email: (u) => u.email } })(1), { email: 'a' });
    await db.close();
    writeFileSync(file, '[{"id":2,"email":"b"}]');
    const warns = (...words) => {
      const { status, stderr } = spawnSync(process.execPath, [main, ...words, '--data', data], { encoding: 'utf8' });
      expect({ status, stderr }).toMatchObject({ status: 0 });
      return /has indexes \(email\).*db\.reindex/.test(stderr);
    };
    expect([
      warns('set', '["users",1]', '1'),
      warns('set', '[["user","eu"],1]', '{}', '--json'),
      warns('import', file, '--key', 'id', '--prefix', 'user'),
      warns('import', file, '--key', 'id', '--prefix', 'user'),
      warns('delete', '["user",2]'),
      warns('delete', '--prefix', 'user'),
      warns('restore-keys', '--prefix', 'user', '--at', String(version)),
    ]).toEqual([false, true, true, false, true, true, true]);
  },
);
