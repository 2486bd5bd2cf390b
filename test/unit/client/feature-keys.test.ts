/** The key range of queues, indexes and participants. */
import { describe, expect, it } from 'vitest';
import { RawCluster } from '../../../client/backup/cluster.ts';
import { allKeys } from '../../../client/backup/rows.ts';
import { featurePrefix } from '../../../client/index.ts';
import { featureFamily } from '../../../client/keys/feature-keys.ts';
import { decodeKey, encodeKey } from '../../../client/keys/keys.ts';
import { routerOf } from '../../../client/router-of.ts';
import { simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';
import { everywhere } from './everywhere.ts';

const mails = featureFamily('queue', 'mails', 0);
const userKeys = [['a'], [['a'], 1], [['\ud7ff'], 1], [['\ue000'], 1], [[7], 1], [7]];
const keysOf = async (rows) => (await rows.toArray()).map(({ key }) => key);

function fill(db) {
  return db.transaction((tx) => {
    for (const key of userKeys) tx.set(key, 'user');
    for (let i = 0; i < 5; i++) tx.set([mails, i], 'feature');
  });
}

describe('feature keys', () => {
  it('have a mark that is valid only as the first part of a family', () => {
    expect(decodeKey(encodeKey([mails, 1]))).toEqual([mails, 1]);
    for (const key of [mails[0], [['a', mails[0]]], [[`${mails[0]}x`]]])
      expect(() => encodeKey(key)).toThrow(expect.objectContaining({ code: 'key-unsupported' }));
  });

  it('work in lists, watches, expiry and deleteAll when they are selected', async () => {
    await simulate({ nodes: apiNodes }, async ({ db, sleep }) => {
      await fill(db);
      const watch = db.watch({ startsWith: featurePrefix('queue', 'mails') });
      await watch.ready;
      await db.set([mails, 9], 'short', { expireInMs: 1_000 });
      expect(await keysOf(db.list([mails], { reverse: true, limit: 2 }))).toEqual([
        [mails, 9],
        [mails, 4],
      ]);
      await sleep(5_000);
      expect((await watch.next()).value.changes).toMatchObject([{ key: [mails, 9], value: 'short' }]);
      expect((await watch.next()).value.changes).toMatchObject([{ key: [mails, 9], expired: true }]);
      expect(await db.deleteAll({ startsWith: featurePrefix('queue') })).toBe(5);
      expect(await db.count([])).toBe(userKeys.length);
    });
  });

  it('are left out of ranges of the application, but not of backups', async () => {
    await everywhere({ nodes: apiNodes }, async ({ db }) => {
      const watch = db.watch([]);
      await watch.ready;
      await db.set([mails, 0], 'alone');
      await fill(db);
      expect((await watch.next()).value.changes.map(({ key }) => key)).toEqual(userKeys);
      for (const selector of [[], { start: 'a' }, { end: [8] }]) {
        for (const pageSize of [1, 2, 3, 4, 100]) {
          expect(await keysOf(db.list(selector, { pageSize }))).toEqual(userKeys);
          expect(await keysOf(db.list(selector, { pageSize, reverse: true }))).toEqual(userKeys.toReversed());
        }
        expect(await db.count(selector)).toBe(userKeys.length);
      }
      expect(await db.deleteAll([], { everything: true })).toBe(userKeys.length);
      const backedUp = await new RawCluster(routerOf(db)).during({ isBackup: true }, async (instant) => {
        const keys = [];
        for await (const rows of instant.rows(allKeys)) keys.push(...rows.map(({ key }) => decodeKey(key)));
        return keys;
      });
      expect(backedUp).toEqual([0, 1, 2, 3, 4].map((i) => [mails, i]));
    });
  });

  it('neither appear in tx.list([]) nor conflict with it', async () => {
    await everywhere({ nodes: apiNodes }, async ({ db }) => {
      await fill(db);
      const listAll = async (tx) => {
        tx.set([mails, 7], 'own');
        const keys = await keysOf(tx.list([], { pageSize: 2 }));
        await db.set([mails, 8], 'concurrent');
        return keys;
      };
      expect(await db.transaction(listAll, { maxAttempts: 1 })).toEqual(userKeys);
    });
  });

  it('are granted by feature and name', async () => {
    const prefix = featurePrefix('queue', 'mails');
    const roles = { mailer: { read: [prefix], write: [prefix] } };
    await simulate({ nodes: apiNodes, roles, users: { ann: ['mailer'] } }, async ({ db, cluster }) => {
      const ann = await cluster.connect({ user: 'ann' });
      await ann.set([mails, 1], 'hello');
      expect(await ann.count({ startsWith: prefix })).toBe(1);
      for (const family of [featureFamily('queue', 'mails2', 0), featureFamily('index', 'mails')])
        await expect(ann.set([family, 1], 'no')).rejects.toMatchObject({ code: 'not-allowed' });
      expect(await db.access.roles()).toContainEqual(expect.objectContaining({ name: 'mailer', read: [prefix] }));
    });
    expect(() => featurePrefix('queues')).toThrow('one of index');
  });
});
