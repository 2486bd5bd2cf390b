/** Several builds of the index functions under one version. */
import { Session } from 'node:inspector';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { space, tenant } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { changeRecord, readRecord } from '../../../client/schemas/records.ts';
import { outdated, run, warningsOf } from './programs.ts';

const notBuilt = { code: 'index-not-built' };
const plain = (mail) => mail.trim();
const reworded = (mail) => mail.trimStart().trimEnd();
const withoutTag = (mail) => mail.trim().split('+')[0];
const onlyUntagged = (mail) => (mail.includes('+') ? undefined : mail.trim());
const optionsOf = (normalize, version = 1) => ({ version, by: { mail: (u) => normalize(u.mail) }, unique: ['mail'] });
const inTenants = (normalize, more = {}) => tenant('org').space('user', { ...optionsOf(normalize), ...more });
const currentOf = async (db, name) =>
  (await readRecord(routerOf(db), name)).builds.map(({ isCurrent }) => isCurrent === true);

describe.each([
  ['user', (...given) => space('user', optionsOf(...given)), (user) => user],
  ['org/user', (...given) => tenant('org').space('user', optionsOf(...given)), (user) => user.in('acme')],
])('in the space %s', (name, define, at) => {
  const set = (db, user, mail) => db.set(at(user)(mail), { mail });
  const count = (db, user, mail) => db.count(at(user).by.mail.equals(mail));

  it('refuses a changed helper that a row shows, and in a higher version any', () =>
    run(async ({ db }) => {
      await set(db, define(plain), 'ann');
      await expect(set(db, define(withoutTag, 2), 'bob')).rejects.toMatchObject(outdated());
      await set(db, define(plain), 'bob+shop');
      for (const changed of [define(withoutTag), define(onlyUntagged)]) {
        await expect(set(db, changed, 'bob')).rejects.toMatchObject(outdated({ index: 'mail' }));
        await expect(count(db, changed, 'bob')).rejects.toMatchObject(notBuilt);
        await expect(db.transaction((tx) => count(tx, changed, 'bob'))).rejects.toMatchObject(notBuilt);
        await expect(db.migrate(changed)).rejects.toMatchObject(outdated());
      }
      expect(await count(db, define(plain), 'bob+shop')).toBe(1);
    }));

  it('rolls out another build without a failed call, which then starts without reading a row', () =>
    run(async ({ db, cluster, sleep }) => {
      const [old, next, other] = [define(plain), define(reworded), await cluster.connect()];
      const states = [];
      for (let i = 0; i < 12; i++, await sleep(16_000)) {
        if (i < 5) await set(db, old, `old${i}`);
        await set(other, next, `new${i}`);
        expect([await count(other, next, 'old0'), await count(db, old, `new${i}`)]).toEqual([1, 1]);
        states.push((await currentOf(db, name)).sort());
      }
      expect(states[4]).toEqual([false, false]);
      expect(states.at(-1)).toEqual([false, true]);
      const [fresh, trim] = [await cluster.connect(), vi.spyOn(String.prototype, 'trimStart')];
      onTestFinished(() => trim.mockRestore());
      await fresh.migrate(next);
      await set(fresh, next, 'last');
      await sleep(100);
      expect(trim.mock.contexts.filter((text) => /^(old|new|last)/.test(text))).toEqual(['last']);
    }));

  it('finds a row on which two accepted builds differ, at a start and while running', () =>
    run(async ({ db, cluster, sleep }) => {
      const [old, next, other] = [define(plain), define(withoutTag), await cluster.connect()];
      const first = await cluster.connect();
      await set(first, old, 'ann');
      for (let i = 0; i < 2; i++, await sleep(61_000)) await other.migrate(next);
      expect(await currentOf(db, name)).toEqual([true, true]);
      // The first write after a pause is the last of its process.
      await set(first, old, 'bob+shop');
      await first.close();
      await expect(count(await cluster.connect(), next, 'bob')).rejects.toMatchObject(notBuilt);
      for (let i = 0; i < 2; i++, await sleep(100)) await count(other, next, 'ann').catch(() => {});
      await expect(set(other, next, 'bob')).rejects.toMatchObject(outdated());

      await other.reindex(next);
      expect(await count(other, next, 'bob')).toBe(1);
      await expect(count(await cluster.connect(), old, 'bob+shop')).rejects.toMatchObject(notBuilt);
    }));

  it.each([
    ['keeps', plain],
    ['rebuilds', (mail) => mail.toUpperCase()],
  ])('compares a build that starts during a migration that %s the index', (what, before) =>
    run(async ({ db, cluster }) => {
      await set(db, define(before), 'bob+shop');
      const onProgress = ({ phase }) => expect(phase).not.toBe('rewriting');
      await expect(db.migrate(define(plain, 2), { onProgress })).rejects.toThrow();
      const [other, changed] = [await cluster.connect(), define(withoutTag, 2)];
      await set(db, define(reworded, 2), 'ann');
      const { code } = await set(other, changed, 'cy').catch((error) => error);
      expect(code).toBe(what === 'keeps' ? 'space-outdated' : undefined);
      await db.migrate(define(plain, 2));
      await expect(count(other, changed, 'bob')).rejects.toMatchObject(notBuilt);
    }),
  );

  it('runs a higher version whose cache has other contents', () =>
    run(async ({ db }) => {
      const cache = {};
      const cached = (mail) => (cache[mail] ??= mail.trim());
      const [v1, v2] = [define(cached), define(cached, 2)];
      for (const [i, user] of [v1, v2, v1].entries()) await set(db, user, `ann${i}`);
      expect([await count(db, v1, 'ann1'), await count(db, v2, 'ann2')]).toEqual([1, 1]);
    }));

  it('compares the rows at each start in a runtime without an inspector', () => {
    const connect = vi.spyOn(Session.prototype, 'connect').mockImplementation(() => {
      throw new Error('Not implemented');
    });
    onTestFinished(() => connect.mockRestore());
    return run(async ({ db, cluster }) => {
      await set(db, define(plain), 'bob+shop');
      expect(await count(await cluster.connect(), define(plain), 'bob+shop')).toBe(1);
      for (const version of [1, 2])
        await expect(set(db, define(withoutTag, version), 'bob')).rejects.toMatchObject(outdated());
    });
  });
});

it('compares the rest of a large space in the background, so that no call times out', () =>
  run(async ({ db, cluster, sleep }) => {
    const [old, changed] = [plain, withoutTag].map((each) => space('user', optionsOf(each)));
    await db.setMany(Array.from({ length: 1_001 }, (_, i) => [old(i), { mail: i < 1_000 ? `u${i}` : 'bob+shop' }]));
    const other = await cluster.connect();
    const warnings = warningsOf(other);
    // Each row takes 3 ms.
    const [router, split] = [routerOf(other), vi.spyOn(String.prototype, 'split')];
    onTestFinished(() => split.mockRestore());
    const nowMs = router.nowMs.bind(router);
    router.nowMs = () => nowMs() + 3 * Math.min(1_000, split.mock.calls.length);
    expect(await other.count(changed.by.mail.equals('u1'))).toBe(1);
    expect(warnings).toEqual([expect.stringContaining('still being compared')]);
    await sleep(1_000);
    await expect(other.count(changed.by.mail.equals('u1'))).rejects.toMatchObject(notBuilt);
  }));

it('refuses lookups only in the indexes that differ', () =>
  run(async ({ db }) => {
    const [old, changed] = [plain, withoutTag].map((tidy) =>
      space('user', { version: 1, by: { a: (u) => tidy(u.mail), b: (u) => u.mail, c: (u) => tidy(u.mail) } }),
    );
    await db.set(old(1), { mail: 'bob+shop' });
    expect(await db.count(changed.by.b.equals('bob+shop'))).toBe(1);
    for (const name of ['a', 'c'])
      await expect(db.count(changed.by[name].equals('bob'))).rejects.toMatchObject(notBuilt);
  }));

it('finds a later row that the schema of the version in force indexes otherwise than an older one', () =>
  run(async ({ db, sleep }) => {
    const [v1, v2] = [z.string().toLowerCase(), z.string()].map((mail, i) =>
      space('user', z.object({ mail }), optionsOf(plain, i + 1)),
    );
    await db.set(v1(1), { mail: 'ann' });
    await db.migrate(v2);
    expect(await db.count(v1.by.mail.equals('ann'))).toBe(1);
    await db.set(v2(2), { mail: 'Bob' });
    await sleep(16_000);
    await db.count(v1.by.mail.equals('ann')).catch(() => {});
    await sleep(100);
    await expect(db.count(v1.by.mail.equals('bob'))).rejects.toMatchObject(notBuilt);
  }));

it.each([[[]], [['mail']]])('a tenant’s role reports its writes, and cannot record a build (global: %j)', (global) => {
  const rights = [tenant('org')('acme')];
  return run(
    async ({ db, cluster }) => {
      const [ann, next] = [await cluster.connect({ user: 'ann' }), inTenants(reworded, { global })];
      await db.set(inTenants(plain, { global }).in('bolt')(1), { mail: 'bob' });
      const first = await ann.set(next.in('acme')(1), { mail: 'ann' }).then(() => 'written', String);
      expect(first).toContain(global.length > 0 ? 'db.migrate(space) once in this build' : 'written');
      await db.migrate(next);
      await ann.set(next.in('acme')(1), { mail: 'ann' });
      expect(await ann.count(next.in('acme').by.mail.equals('ann'))).toBe(1);
      expect(await currentOf(db, 'org/user')).not.toContain(true);
      for (const change of [
        (record) => ({ ...record, builds: record.builds.map((build) => ({ ...build, isCurrent: true })) }),
        (record) => ({ ...record, builds: [] }),
        (record) => ({ ...record, version: 2 }),
      ])
        await expect(changeRecord(routerOf(ann), 'org/user', change)).rejects.toMatchObject({ code: 'not-allowed' });
    },
    { roles: { acme: { read: rights, write: rights } }, users: { ann: ['acme'] } },
  );
});
