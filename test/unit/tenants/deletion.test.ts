import { describe, expect, it } from 'vitest';
import { tenantMark } from '../../../client/formats/tenant-keys.ts';
import { tenant } from '../../../client/index.ts';
import { run } from '../schemas/programs.ts';
import { globalEntries, open, org, tally, ticket, upTo, user } from './desk.ts';

const erased = { code: 'tenant-erased', details: { tenant: ['org', 'a'] } };
const fill = (db, id, count) =>
  db.setMany(upTo(count).map((n) => [user.in(id)(n), { email: `${id}${n}`, city: 'Oslo' }]));
const stop = () => {
  throw new Error('stopped');
};

describe('the deletion of a tenant', () => {
  it('needs no definitions, frees its global values, and leaves it writable', () =>
    run(async ({ db }) => {
      await fill(db, 'a', 510);
      await fill(db, 'b', 1);
      expect(await db.deleteAll(org('a'), { dryRun: true })).toBe(510);
      let recreated: Promise<unknown> | undefined;
      const onProgress = () => void (recreated ??= db.set(user.in('a')(0), { email: 'a1' }));
      expect(await db.deleteAll(tenant('org')('a'), { onProgress })).toBe(510);
      await recreated;
      expect([await db.count([['org', 'a']]), await globalEntries(db)]).toEqual([2, 3]);
      expect(await db.reindex(user, { dryRun: true })).toEqual({ rows: 2, added: 0, removed: 0 });
      await db.set(user.in('b')(1), { email: 'a0' });
    }));

  it('by erase refuses every later write until the mark is lifted', () =>
    run(async ({ db }) => {
      await fill(db, 'a', 2);
      expect(await db.erase(org('a'))).toBe(2);
      const writes = [
        () => db.set(tally.in('a')(1), 1),
        () => db.add(tally.in('a')(1), 1),
        () => fill(db, 'a', 1),
        () => db.transaction((tx) => void (tx.set(ticket.in('b')(1), open), tx.set(ticket.in('a')(1), open))),
      ];
      await db.deleteAll(org('a'));
      for (const write of writes) await expect(write()).rejects.toMatchObject(erased);
      expect([await db.count(ticket.all), await globalEntries(db), await db.erase(org('a'))]).toEqual([0, 0, 0]);
      await db.delete([['org', 'a'], tenantMark]);
      for (const write of writes) await write();
    }));

  it('by erase gets past busy writers on all coordinators', () =>
    run(
      async ({ db, sleep }) => {
        await Promise.all([db.migrate(tally), db.migrate(ticket)]);
        const kinds = [
          (n) => db.add(tally.in('a')(n), 1),
          (n) => db.set(ticket.in('a')(n), open),
          (n) => db.transaction((tx) => void (tx.set(['plain', n], 1), tx.set(tally.in('a')(n), 1))),
        ];
        const writers = upTo(24).map(async (n) => {
          for (let i = 0; i < 200; i++) await kinds[n % 3]?.(n);
        });
        const ends = Promise.allSettled(writers);
        await sleep(20);
        await db.erase(org('a'));
        expect(await ends).toMatchObject(writers.map(() => ({ reason: erased })));
        expect(await db.count([['org', 'a']])).toBe(1);
      },
      { nodes: 7 },
    ));

  it('by erase is finished by a migration that must write its rows', () =>
    run(async ({ db }) => {
      await db.setMany(upTo(510).map((n) => [tally.in('a')(n), n]));
      await expect(db.erase(org('a'), { onProgress: stop })).rejects.toThrow('stopped');
      await db.migrate(tenant('org').space('tally', { version: 2, migrations: { 2: (n) => n } }));
      expect(await db.count(org('a'))).toBe(0);
    }));
});
