/** What commands say after a mistake in their arguments. */
import { expect, it } from 'vitest';
import { project } from './project.ts';

it('names the tuple for several absent words, the name of a workflow, and each advice once', async () => {
  const { db, app, dtp } = await project("export const user = space('user', { version: 1 });");
  await db.set(app.user(3), { name: 'Ann' });
  await db.set('motd', 'hello');
  expect((await dtp('get', 'user', '3')).stderr).toContain(`'["user",3]'`);
  expect((await dtp('get', 'motd', '3')).stderr).toBe('3 is absent\n');
  expect((await dtp('workflow', 'show', 'chekout', '17')).stderr).toContain('workflow named chekout. The name or');
  expect((await dtp('delete', '--prefix', 'user')).stderr.match(/--definitions/g)).toHaveLength(1);
});
