/** Commands that write old values must not lower the key of a sequence. */
import { expect, it } from 'vitest';
import { project } from './project.ts';

const source = `
  export const org = tenant('org');
  export const counter = org.space('counter', z.number());`;
const exactly = ['--tenant', 'org:acme', '--overwrite', '--delete-new'];
const keepsSequences = { code: 0, stderr: expect.stringContaining('Sequences are not lowered') };
const next = (db, key, after?: number) => db.transaction((tx) => tx.next(key, { after }));

it.for(['a backup', 'the history'])('a restore from %s keeps sequences, and restores other numbers', async (from) => {
  const { db, app, dtp, defined, file } = await project(source);
  const key = app.counter.in('acme');
  await db.set(key('older'), 5);
  await next(db, key('older'));
  await next(db, key('released'));
  await next(db, key('deleted'), 40);
  const { version } = await db.set(key('plain'), 1);
  if (from === 'a backup') await dtp('backup', file('night'));
  await next(db, key('older'), 100);
  await next(db, key('newer'), 200);
  // This is how a client of 0.6.0 takes a block.
  await db.set(key('released'), 300);
  await db.delete(key('deleted'));
  await db.set(key('plain'), 2);
  await db.set(key('added'), -(2 ** 40));
  const values = async () => Object.fromEntries((await db.list(key()).toArray()).map((row) => [row.key[2], row.value]));
  const { older, newer } = await values();

  const moment = from === 'a backup' ? [file('night')] : ['--at', String(version)];
  expect(await defined('restore-keys', ...moment, ...exactly)).toMatchObject(keepsSequences);
  expect(await values()).toEqual({ older, newer, released: 300, deleted: 42, plain: 1 });
  expect(await db.count(app.org('acme'))).toBe(5);
});

it('the mark survives a migration, and a write by an older version', async () => {
  const { db, app, dtp, write } = await project(source);
  const key = app.counter.in('acme');
  const { version } = await db.set(key('plain'), 1);
  await next(db, key('migrated'));
  const text = `export * from './app.mjs'; import { org } from './app.mjs';
    export const counter = org.space('counter', { version: 2 });`;
  const module = write('app2.mjs', text);
  const { counter } = await import(module);
  await db.set(counter.in('acme')('shared'), 7);
  await next(db, key('shared'));
  await db.migrate(counter);
  expect(await db.migrate(counter, { dryRun: true })).toMatchObject({ rewritten: 0 });
  await dtp('restore-keys', '--at', String(version), ...exactly, '--definitions', module);
  expect(await db.getMany([counter.in('acme')('migrated'), counter.in('acme')('shared')])).toEqual([2, 8]);
});

it('an import finds its own export unchanged, and only raises a sequence', async () => {
  const { db, dtp, write } = await project();
  await next(db, 'id');
  const { stdout } = await dtp('export');
  expect(stdout).toBe('{"key":"id","value":2}\n');
  const old = write('old.jsonl', stdout);
  expect(await dtp('import', old)).toMatchObject({ code: 0, stderr: '' });
  await dtp('import', write('high.jsonl', '{"key":"id","value":900}'), '--overwrite');
  expect(await dtp('import', old, '--overwrite')).toMatchObject(keepsSequences);
  expect(await db.add('id', 1)).toMatchObject({ value: 901 });
});

it('erase says that it found nothing', async () => {
  const { db, app, dtp } = await project(source);
  await next(db, app.counter.in('acme')('id'));
  const erase = (id, ...words) => dtp('erase', '--tenant', `org:${id}`, '--yes', ...words);
  const stderr = expect.stringContaining('No rows of org:acm');
  expect(await erase('acm')).toEqual({ code: 0, stdout: expect.stringContaining('nothing was deleted'), stderr });
  expect(await erase('acme')).toEqual({ code: 0, stdout: 'org:acme is erased: 1 row deleted\n', stderr: '' });
  const stdout = '{"tenant":["org","acme"],"count":0,"erased":true}\n';
  expect(await erase('acme', '--json')).toEqual({ code: 0, stdout, stderr });
});
