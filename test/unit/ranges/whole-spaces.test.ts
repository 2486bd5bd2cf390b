/** A bare space selects its plain keys and its families. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { space } from '../../../client/index.ts';
import { Router } from '../../../client/connection/routing.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { AuthenticatedClient } from '../../../node/access/authenticated-client.ts';
import { withoutFamilyKey } from '../../../node/access/space-rights.ts';
import { Rights } from '../../../node/access/rights.ts';
import { ClientRanges } from '../../../node/ranges/client-ranges.ts';
import { outsideGap } from '../../../node/ranges/whole-spaces.ts';
import { packRows, unpackRows } from '../../../client/wire/messages/packed-rows.ts';
import { simulate } from '../../../node/testing/index.ts';
import { everywhere } from '../client/everywhere.ts';

const order = space<number>('order');
const bob = order.family('bob');
const plain = [order(1), order(2)];
const all = [...plain, bob(1), order.family('eve')(1)];
const others = [['account', 1], ['orders', 1], ['zoo'], [['a'], 1], [['orders'], 1]];
const fill = (db, keys) => db.transaction((tx) => keys.forEach((key) => tx.set(key, 0)));
const keysOf = async (rows) => (await rows.toArray()).map(({ key }) => key);
const changedKeys = async (watch) => (await watch.next()).value.changes.map(({ key }) => key);

const logins = {
  roles: {
    plain: { read: [['order']], write: [['order']] },
    both: { read: [['order'], [['order']]] },
    narrow: { read: [['order', 1]] },
  },
  users: { pat: ['plain'], bea: ['both'], nat: ['narrow'] },
};

function spyOn(prototype, method) {
  const spy = vi.spyOn(prototype, method);
  onTestFinished(() => spy.mockRestore());
  return spy;
}

async function expectSelected(db, expected) {
  expect(await keysOf(db.list(order))).toEqual(expected);
  expect(await keysOf(db.list({ prefix: order }, { reverse: true, pageSize: 1 }))).toEqual(expected.toReversed());
  expect([await db.count(order), await db.count(order, { staleMs: 1 })]).toEqual([expected.length, expected.length]);
  expect((await db.first(order)).key).toEqual(expected[0]);
  const paged = [];
  let cursor;
  do {
    const { rows, next } = await db.page(order, { limit: 1, cursor });
    paged.push(...rows.map(({ key }) => key));
    cursor = next;
  } while (cursor !== undefined);
  expect(paged).toEqual(expected);
  expect(await db.transaction((tx) => keysOf(tx.list(order)))).toEqual(expected);
  expect(await db.transaction((tx) => keysOf(tx.list(order, { reverse: true })))).toEqual(expected.toReversed());
  expect(await db.transaction((tx) => tx.count(order), { snapshot: true })).toBe(expected.length);
  await using snapshot = await db.snapshot();
  expect([await keysOf(snapshot.list(order)), await snapshot.count(order)]).toEqual([expected, expected.length]);
  await using follower = db.follow(order);
  expect((await follower.next()).value.rows.map(({ key }) => key)).toEqual(expected);
}

describe('a bare space', () => {
  it('has its families in every read', () =>
    everywhere({ nodes: 1 }, async ({ db }) => {
      await using watch = db.watch(order);
      await watch.ready;
      await fill(db, [...all, ...others]);
      expect(await changedKeys(watch)).toEqual(all);
      await expectSelected(db, all);
      expect(await keysOf(db.list({ prefix: order, after: order(2) }))).toEqual(all.slice(2));
      expect(await keysOf(db.list(order.prefix()))).toEqual(plain);
    }));

  it.each([{ nodes: 5 }, { nodes: 3, upgradedFrom: 'sixth' as const }])(
    'needs no right beyond the space: %o',
    (shape) =>
      simulate({ ...shape, ...logins }, async ({ db, cluster }) => {
        const bea = await cluster.connect({ user: 'bea' });
        await using watch = bea.watch(order);
        await watch.ready;
        await fill(db, [...all, ...others]);
        expect(await changedKeys(watch)).toEqual(all);
        await expectSelected(bea, all);
      }),
  );

  it('costs one request, and its watch is not woken by other spaces', () =>
    simulate({ nodes: 3 }, async ({ db, sleep }) => {
      await fill(db, [...plain, ...others]);
      await db.count([]); // The first list waits for the timeline.
      const ranges = spyOn(ClientRanges.prototype, 'onRange');
      for (const call of [() => keysOf(db.list(order)), () => db.count(order), () => db.deleteAll(order)]) {
        ranges.mockClear();
        await call();
        expect(ranges).toHaveBeenCalledOnce();
      }
      await using watch = db.watch(order);
      await watch.ready;
      const watches = spyOn(ClientRanges.prototype, 'onWatch');
      const changed = changedKeys(watch);
      for (let i = 0; i < 20; i++) await Promise.all([db.set(['zoo'], i), sleep(20)]);
      expect(watches.mock.calls.length).toBeLessThan(3);
      await db.set(bob(1), 1);
      expect(await changed).toEqual([bob(1)]);
    }));

  it('accepts the cursors of its plain keys, which are those of 0.7.0', () =>
    simulate({ nodes: 1 }, async ({ db }) => {
      const watch = db.watch(order.prefix());
      await watch.ready;
      await fill(db, all);
      const { next } = await db.page(order.prefix(), { limit: 1 });
      expect(await keysOf(db.list(order, { cursor: next }))).toEqual(all.slice(1));
      await using resumed = db.watch(order, { from: watch.cursor });
      expect(await changedKeys(resumed)).toEqual(all);
    }));

  it('is not deleted if it has a family', () =>
    everywhere({ nodes: 1 }, async ({ db }) => {
      await fill(db, [...all, ...others]);
      for (const selector of [order, { prefix: order }, { startsWith: order }, { prefix: order, end: bob(0) }])
        for (const options of [{}, { dryRun: true }, { everything: true }])
          await expect(db.deleteAll(selector, options)).rejects.toThrow(/has families.*\.all.*\.prefix\(\)/);
      expect(await db.deleteAll({ prefix: order, end: order(2) })).toBe(1);
      expect(await db.deleteAll(order.prefix())).toBe(1);
      expect(await db.deleteAll(order.all)).toBe(2);
      await fill(db, plain);
      expect([await db.deleteAll(order, { dryRun: true }), await db.deleteAll(order)]).toEqual([2, 2]);
      expect(await db.count([])).toBe(others.length);
    }));
});

describe('a role for the plain keys of a space', () => {
  it('uses the bare space while it has no family, also after families were deleted', () =>
    simulate({ nodes: 3, ...logins }, async ({ db, cluster }) => {
      const pat = await cluster.connect({ user: 'pat' });
      await fill(db, [...all, ...others]);
      await db.deleteAll({ startsWith: [['order']] });
      await using watch = pat.watch(order);
      await watch.ready;
      await expectSelected(pat, plain);
      await pat.transaction(async (tx) => {
        for (let i = 0; i < 100; i++) await tx.count(order);
        tx.set(order(3), 0);
      });
      expect(await changedKeys(watch)).toEqual([order(3)]);
      expect(await pat.deleteAll(order)).toBe(3);
      const nat = await cluster.connect({ user: 'nat' });
      await expect(nat.count(order)).rejects.toMatchObject({ code: 'not-allowed' });
    }));

  it('is refused once a family would be missing, and learns none of its keys', () =>
    simulate({ nodes: 3, ...logins }, async ({ db, cluster }) => {
      const pat = await cluster.connect({ user: 'pat' });
      const refused = { code: 'not-allowed', message: expect.stringMatching(/has families.*\.prefix\(\)/) };
      await fill(db, plain);
      const watch = pat.watch(order);
      await watch.ready;
      const sent = spyOn(AuthenticatedClient.prototype, 'send');
      const racing = pat.transaction(async (tx) => {
        tx.set(order(3), await tx.count(order));
        await db.set(bob(1), 0);
      });
      await expect(racing).rejects.toMatchObject(refused);
      expect(sent.mock.calls.some(([[tag]]) => tag === Tag.aborted)).toBe(true);
      const calls = [
        () => watch.next(),
        () => pat.count(order),
        () => pat.count(order, { staleMs: 1 }),
        () => pat.list(order, { pageSize: 1 }).toArray(),
        () => pat.list(order, { reverse: true, limit: 1 }).toArray(),
        () => pat.deleteAll(order),
      ];
      for (const call of calls) await expect(call()).rejects.toMatchObject(refused);
      const search = pat.count({ prefix: order, end: order.family('a')(1) });
      await expect(search).rejects.toMatchObject({ code: 'not-allowed' });
      const list = pat.list(order, { limit: 2 });
      expect(await keysOf(list)).toEqual(plain);
      expect(await pat.count(order.prefix())).toBe(2);
    }));

  it('is not told the key of a family that has aborted its commit', () => {
    const rights = new Rights([{ read: [encodeKey(['order'])], write: [], operate: false, admin: false }]);
    const [, , , key] = withoutFamilyKey([Tag.aborted, 1, 1, encodeKey(bob(1)), null, 0, null], rights);
    expect(key).toBe(encodeKey([['order']]));
  });

  it('keeps working while a node of 0.7.0 cannot tell it about families', () =>
    simulate({ nodes: 1, ...logins }, async ({ db, cluster }) => {
      const pat = await cluster.connect({ user: 'pat' });
      spyOn(Router.prototype, 'hasMemberBelow').mockImplementation((level) => level > 6);
      await fill(db, [...plain, ...others]);
      await expectSelected(pat, plain);
      await fill(db, all);
      await expectSelected(db, all);
    }));
});

it('the page of an older replica loses the keys between the parts of a space', () => {
  const range = { from: 'a', to: 'z', first: 0, end: 1, gap: { from: 'c', to: 'x' } };
  const page = { rows: packRows(['b', 1, 0, 'd', 1, 0]), upTo: 1, next: 'e' };
  const { rows, next } = outsideGap(page, { range, since: null, isReverse: false }, 6);
  expect([unpackRows(rows), next]).toEqual([['b', 1, 0], 'x']);
  expect(outsideGap(page, { range, since: null, isReverse: true }, 6).next).toBe('c');
  expect(outsideGap(page, { range, since: 0, isReverse: false }, 6).next).toBe('e');
});

it.each([1, 2])('rows that move between plain keys and families are seen once, under faults (seed %i)', (seed) =>
  simulate({ seed, nodes: 4 }, async ({ db, cluster, random }) => {
    await fill(db, [...[0, 1, 2, 3].map((id) => order(id)), ...others]);
    await using watch = db.watch(order);
    await watch.ready;
    cluster.chaos('light');
    const move = async (tx) => {
      const rows = await tx.list(order).toArray();
      const { key } = random.pick(rows);
      tx.delete(key);
      tx.set((key[0] === 'order' ? order.family(random.below(3)) : order)(key[1]), 0);
      tx.set(['zoo'], 1);
    };
    const lengthOf = async (options) => (await keysOf(db.list(order, options))).length;
    for (let round = 0; round < 10; round++) {
      const reads = [db.count(order), lengthOf({ pageSize: 1 }), lengthOf({ pageSize: 3, reverse: true })];
      const [, , ...counts] = await Promise.allSettled([db.transaction(move), db.transaction(move), ...reads]);
      expect(counts.filter((count) => count.status === 'fulfilled' && count.value !== 4)).toEqual([]);
    }
    await cluster.calm();
    await db.set(order(9), 0);
    for await (const { changes } of watch) {
      if (changes[0]?.key[1] === 9) break;
      if (changes.length === 0) continue;
      expect(changes.map(({ deleted }) => deleted).sort()).toEqual([false, true]);
    }
  }),
);
