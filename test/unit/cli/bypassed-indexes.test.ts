import { expect, it } from 'vitest';
import { BypassedIndexes } from '../../../client/cli/data/bypassed-indexes.ts';
import { space } from '../../../client/index.ts';
import { scenario } from '../queues/helpers.ts';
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
  for (const hasDefinitions of [true, false]) {
    const { db, app, dtp, defined } = await project(users);
    expect(await (hasDefinitions ? defined : dtp)('import', file)).toMatchObject({ code: 0, stderr: '' });
    if (!hasDefinitions) {
      await expect(db.set(app.user(2), { mail: 'b' })).rejects.toMatchObject({ code: 'index-not-built' });
      expect(await defined('migrate', 'user')).toMatchObject({ code: 0 });
    }
    await expect(db.set(app.user(2), { mail: 'a' })).rejects.toMatchObject({ code: 'unique-violation' });
    await db.set(app.user(2), { mail: 'b' });
    expect(await db.reindex(app.user, { dryRun: true })).toEqual({ rows: 2, added: 0, removed: 0 });
  }
});
