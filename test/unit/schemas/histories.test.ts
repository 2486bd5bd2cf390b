/** Deployments over time: many versions, a version number with two definitions, and restores. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { space } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { readRecord } from '../../../client/schemas/records.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { inCluster } from '../backup/scene.ts';
import { outdated, run, warningsOf } from './programs.ts';

const plain = (mail) => mail.trim();
const reworded = (mail) => mail.trimStart().trimEnd();
const withoutTag = (mail) => mail.trim().split('+')[0];
const user = (tidy, version = 1, migrations = {}) =>
  space('user', { version, migrations, by: { mail: (u) => tidy(u.mail) }, unique: ['mail'] });
const onOneNode = (test) => run(test, { nodes: 1 });

describe.each([
  [3, false],
  [20, true],
])('one statement lasts for %i versions (keepsIndexes: %s)', (last, keeps) => {
  const cached = (tidy, cache) => (mail) => (cache[mail] ??= tidy(mail));
  const unreadable =
    (tidy, bound = ((mail) => mail).bind(null)) =>
    (mail) =>
      tidy(bound(mail));

  it.each([
    ['plain functions', () => plain, () => reworded],
    ['caches', (process) => cached(plain, { process }), () => cached(reworded, {})],
    ['unreadable functions', () => unreadable(plain), () => unreadable(reworded)],
    ...(keeps ? [['an unreadable function in the script', () => plain, () => unreadable(reworded)]] : []),
  ])('if a script migrates in another build, with %s', (_, inApp, inScript) =>
    onOneNode(async ({ db }) => {
      for (const process of ['a', 'b']) await db.set(user(inApp(process))(1), { mail: 'ann' });
      await db.migrate(user(inScript()), { sameIndexes: true });
      for (let version = 2; version <= last; version++) {
        const migrations = keeps ? { [version]: { keepsIndexes: ['mail'] } } : {};
        await db.migrate(user(inScript(), version, migrations));
        await db.set(user(inApp(version), version, migrations)(1), { mail: 'ann' });
        expect([version, (await readRecord(routerOf(db), 'user')).turn]).toEqual([version, undefined]);
      }
    }),
  );
});

describe('a version number with two definitions', () => {
  const inCents = { 2: (euros) => 100 * euros };

  it.each([
    ['gains a function', {}, 2, inCents],
    ['gains a function in a later version', {}, 3, inCents],
    ['loses its function', inCents, 2, {}],
    ['loses its function in a later version', inCents, 3, {}],
  ])('has its rows refused if it %s', (_, before, version, migrations) =>
    onOneNode(async ({ db }) => {
      const price = space('price', { version, migrations });
      await db.set(space('price', { version: 1 })(1), 3);
      await db.set(space('price', { version: 2, migrations: before })(1), 5);
      for (const call of [
        () => db.get(price(1)),
        () => db.list(price).toArray(),
        () => db.add(price(1), 1),
        () => db.transaction((tx) => (tx.add(price(1), 1), tx.list(price).toArray())),
        () => db.migrate(price),
      ])
        await expect(call()).rejects.toThrow('function for version 2');
      await db.set(price(1), await db.get(['price', 1]));
      await db.migrate(price);
      expect(await db.get(price(1))).toBe(5);
    }),
  );
});

describe.each([1, 2])('a field of version 1 that a schema of version %i lacks', (version) => {
  const lacking = () => space('ticket', z.object({ subject: z.string() }), { version });

  it.each([
    ['a transaction', (db, key) => db.transaction(async (tx) => tx.set(key, await tx.get(key)))],
    ['a blind write', (db, key) => db.set(key, { subject: 'b' })],
    ['setMany', (db, key) => db.setMany([[key, { subject: 'b' }]])],
  ])('causes a warning when %s keeps it', (_, write) =>
    onOneNode(async ({ db, sleep }) => {
      const warnings = warningsOf(db);
      await db.set(space('ticket', { version: 1 })(1), { subject: 'a', assignee: 'bob' });
      await write(db, lacking()(1));
      await sleep(100);
      expect(warnings).toEqual([expect.stringMatching(/keeps stored fields .*: assignee\./)]);
    }),
  );
});

it('does not warn of a field that a migration has dropped', () =>
  onOneNode(async ({ db, sleep }) => {
    const [warnings, ticket] = [warningsOf(db), space('ticket', z.object({}), { version: 2 })];
    await db.set(space('ticket', { version: 1 })(1), { fax: '1' });
    await db.migrate(ticket, { dropFields: ['fax'] });
    await db.set(ticket(1), {});
    await sleep(100);
    expect(warnings).toEqual([]);
  }));

it('refuses an older program whose schema hides a field from an unchanged index function', () =>
  onOneNode(async ({ db }) => {
    const options = { by: { login: (u) => u.nick ?? u.name }, unique: ['login'] };
    const [v1, v2] = [{}, { nick: z.string().optional() }].map((more, i) =>
      space('user', z.object({ name: z.string(), ...more }), { ...options, version: i + 1 }),
    );
    await db.set(v1(1), { name: 'ann' });
    await db.set(v2(2), { name: 'robert', nick: 'bob' });
    await expect(db.set(v1(3), { name: 'bob' })).rejects.toMatchObject(outdated());
    await expect(db.count(v1.by.login.equals('robert'))).rejects.toMatchObject({ code: 'index-not-built' });
  }));

it('a restore brings back the turn of the build that has repaired the index', async () => {
  const backup = await inCluster(async ({ db, raw }) => {
    for (const tidy of [plain, reworded]) await db.set(user(tidy)(1), { mail: 'bob+shop' });
    await db.reindex(user(withoutTag));
    return takeBackup(raw, new MemoryDisk().folder('backup'));
  });
  await inCluster(async ({ db, raw }) => {
    await restoreCluster(raw, backup);
    await expect(db.count(user(plain).by.mail.range())).rejects.toMatchObject({ code: 'index-not-built' });
    await expect(db.set(user(plain)(2), { mail: 'bob+work' })).rejects.toMatchObject(outdated());
    await expect(db.set(user(withoutTag)(2), { mail: 'bob' })).rejects.toMatchObject({ code: 'unique-violation' });
    await db.set(user((mail) => withoutTag(reworded(mail)))(2), { mail: 'ann' });
    expect(await db.count(user(withoutTag).by.mail.range())).toBe(2);
  });
});
