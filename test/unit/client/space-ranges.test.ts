/** Ranges that are given by keys of a space stay in that space. */
import { describe, expect, it, vi } from 'vitest';
import { queue, space } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';
import { everywhere } from './everywhere.ts';

const [account, log, login, order] = ['account', 'log', 'login', 'order'].map((name) => space(name));
const bob = order.family('bob');
const carol = order.family('carol');
const keys = [account(1), log(1), log(9), login(1), order(1), ['zoo'], [['a'], 1], bob(1), bob(2), carol(1), [['z']]];
const fill = (db) => db.transaction((tx) => keys.forEach((key) => tx.set(key, 0)));
const keysOf = async (rows) => (await rows.toArray()).map(({ key }) => key);

describe('a selector with typed keys', () => {
  it.each([
    ['an end', { end: log(5) }, [log(1)]],
    ['a start', { start: log(5) }, [log(9)]],
    ['a start and a plain end', { start: log(5), end: 'zz' }, [log(9)]],
    ['startsWith', { startsWith: log }, [log(1), log(9)]],
    ['a start in a family', { start: bob(2) }, [bob(2)]],
    ['an end in a family', { end: carol(5) }, [carol(1)]],
    ['bounds in two families', { start: bob(2), end: carol(5) }, [bob(2), carol(1)]],
    ['all families from a start', { startsWith: [['order']], start: bob(2) }, [bob(2), carol(1)]],
    ['the whole space', order.all, [order(1), bob(1), bob(2), carol(1)]],
    ['the whole space from a start', { prefix: order.all, start: order(2) }, [bob(1), bob(2), carol(1)]],
    ['the whole space up to an end', { prefix: order.all, end: bob(2) }, [order(1), bob(1)]],
    ['the plain keys', order.prefix(), [order(1)]],
    ['no typed key', { end: ['log', 5] }, [account(1), log(1)]],
  ])('selects the same keys in every call: %s', async (_name, selector, expected) => {
    await everywhere({ nodes: 1 }, async ({ db }) => {
      const watch = db.watch(selector);
      await watch.ready;
      await fill(db);
      expect((await watch.next()).value.changes.map(({ key }) => key)).toEqual(expected);
      expect(await keysOf(db.list(selector))).toEqual(expected);
      expect(await keysOf(db.list(selector, { reverse: true, pageSize: 1 }))).toEqual(expected.toReversed());
      const paged = [];
      let cursor;
      do {
        const page = db.list(selector, { limit: 1, cursor });
        paged.push(...(await keysOf(page)));
        ({ cursor } = page);
      } while (cursor !== undefined);
      expect(paged).toEqual(expected);
      const rewrite = (tx) => {
        for (const key of keys) tx.set(key, 1);
        return keysOf(tx.list(selector));
      };
      expect(await db.transaction(rewrite)).toEqual(expected);
      const snapshot = await db.snapshot();
      expect(await db.deleteAll(selector)).toBe(expected.length);
      expect(await db.count([])).toBe(keys.length - expected.length);
      expect(await snapshot.count(selector)).toBe(expected.length);
    });
  });

  it('stays in the space when the bound is the key of a listed row', async () => {
    await everywhere({ nodes: 1 }, async ({ db }) => {
      await fill(db);
      const [, last] = await keysOf(db.list(log));
      expect(await keysOf(db.list({ start: last }))).toEqual([log(9)]);
    });
  });

  it('is refused if it would span other spaces', async () => {
    await everywhere({ nodes: 1 }, async ({ db }) => {
      for (const start of [account(1), order(1)])
        await expect(db.deleteAll({ start, end: bob(9) })).rejects.toThrow('are not in one space');
    });
  });

  it('needs only the rights of the space to list all of it', async () => {
    const rights = [['order'], [['order']]];
    await simulate(
      { nodes: apiNodes, roles: { shop: { read: rights } }, users: { ann: ['shop'] } },
      async ({ db, cluster }) => {
        await fill(db);
        const ann = await cluster.connect({ user: 'ann' });
        expect([await ann.count(order.all), await ann.transaction((tx) => tx.count(order.all))]).toEqual([4, 4]);
      },
    );
  });
});

it('a space selects its families, and a family leaves out longer families, without a warning', async () => {
  await simulate({ nodes: 1 }, async ({ db }) => {
    const warn = vi.spyOn(routerOf(db).environment, 'warn');
    await db.set(order.family('acme', 1)(1), 0);
    expect([await db.count(order), await db.count(order.all)]).toEqual([1, 1]);
    expect([await db.count(order.family('acme')), await db.count({ startsWith: order.family('acme') })]).toEqual([
      0, 1,
    ]);
    expect(warn).not.toHaveBeenCalled();
  });
});

describe('a cursor', () => {
  const ticket = space('ticket', { by: { updated: (row) => [row.tenant, row.at] } });
  it.each([
    ['a lookup', (tenant, start) => ticket.by.updated.range(tenant, { start })],
    ['plain keys', (tenant, start) => ({ prefix: ['ticket', tenant], start: ['ticket', tenant, start] })],
    ['a family', (tenant, start) => ({ start: log.family(tenant)(start) })],
  ])('continues in %s whose bound has moved, but not for other first parts', async (_name, since) => {
    await simulate({ nodes: 1 }, async ({ db }) => {
      for (const at of [1, 2, 3, 4, 5, 6])
        for (const key of [ticket('acme', at), log.family('acme')(at)]) await db.set(key, { tenant: 'acme', at });
      const page = (selector, cursor, more = {}) => db.page(selector, { limit: 3, reverse: true, cursor, ...more });
      const times = async (rows) => (await rows).rows.map(({ value }) => value.at);
      const { next } = await page(since('acme', 1));
      expect(await times(page(since('acme', 2), next, { at: 'now' }))).toEqual([3, 2]);
      expect(await times(page(since('acme', 5), next))).toEqual([]);
      const { previous } = await page(since('acme', 2), next);
      expect(await times(page(since('acme', 0), previous))).toEqual([6, 5, 4]);
      await expect(page(since('other', 1), next)).rejects.toThrow('another range');
      await expect(page(since('acme', 2), next, { partitions: [0, 1] })).rejects.toThrow('another range');
    });
  });
});

it('space.from gives a plain key its schema and indexes back', async () => {
  await simulate({ nodes: 1 }, async ({ db }) => {
    const user = space('user', { by: { city: (row) => row.city } });
    const plain = structuredClone([user(1), user.family('acme')(2)]);
    for (const key of plain) await db.set(user.from(key), { city: 'Oslo' });
    expect(await keysOf(db.list(user.by.city.equals('Oslo')))).toEqual(plain);
    for (const key of [log(1), [['log'], 1], [], undefined]) expect(() => user.from(key)).toThrow("space 'user'");
  });
});

it('a plain key from a message is refused until it has its space again', async () => {
  await simulate({ nodes: 1 }, async ({ db, cluster }) => {
    const user = space('user', { by: { city: (row) => row.city } });
    const moves = queue('moves');
    await db.set(user(1), { city: 'Oslo' });
    await db.enqueue(moves, [...user(1)]);
    const other = await cluster.connect();
    let refusal;
    const worker = other.work(moves, async (job) => {
      refusal = await other.set(job.message, { city: 'Bern' }).catch((error) => error);
      await job.done((tx) => tx.set(user.from(job.message), { city: 'Rome' }));
    });
    await worker.idle();
    await worker.stop();
    expect(refusal).toMatchObject({ code: 'space-outdated', message: expect.stringContaining('plain key') });
    expect(await keysOf(db.list(user.by.city.equals('Rome')))).toEqual([user(1)]);
  });
});
