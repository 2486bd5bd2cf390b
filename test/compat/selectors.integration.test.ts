/** Bare spaces, cursors and the secret of sealed cursors, beside the nodes and the client of 0.7.0. */
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import * as dtp from '../../client/index.ts';
import type { routerOf } from '../../client/router-of.ts';
import * as testing from '../../node/testing/index.ts';
import { urlOf } from '../../node/testing/plan/shape.ts';
import { temporaryDirectory } from '../unit/runtime/bench.ts';
import { load, released, seventhRelease } from './released.ts';
import { simulatedClientOf } from './simulated-client.ts';

const order = dtp.space<number>('order');
const plain = [order(1), order(2)];
const all = [...plain, order.family('bob')(1)];
const fill = (db: dtp.Database, keys: readonly dtp.Key[]) =>
  db.transaction((tx) => [...keys, ['zoo']].forEach((key) => tx.set(key, 0)));
const keysOf = (rows: readonly { key: unknown }[]) => rows.map(({ key }) => key);
const changedKeys = async (watch: dtp.Watch) => keysOf((await watch.next()).value!.changes);

it('a bare space works on nodes of 0.7.0, also with a role for its plain keys', async () => {
  const release = await released(seventhRelease);
  const { simulate } = await load<typeof testing>(release, 'node/testing/index.js');
  const old = await load<{ routerOf: typeof routerOf }>(release, 'client/router-of.js');
  const roles = { plain: { read: [['order']], write: [['order']] }, both: { read: [['order'], [['order']]] } };
  await simulate({ roles, users: { pat: ['plain'], bea: ['both'] } }, async ({ cluster }) => {
    const connect = async (user?: string): Promise<dtp.Database> => {
      const placeholder = await cluster.connect({ user });
      const settings = { nodes: cluster.nodes.map(urlOf), environment: old.routerOf(placeholder).environment };
      return dtp.connect(settings);
    };
    await using db = await connect();
    await using pat = await connect('pat');
    await using bea = await connect('bea');
    await using own = pat.watch(order);
    await own.ready;
    await fill(db, plain);
    expect(await changedKeys(own)).toEqual(plain);
    expect(keysOf(await pat.list(order, { reverse: true }).toArray())).toEqual(plain.toReversed());
    await pat.transaction(async (tx) => tx.set(order(1), await tx.count(order)));
    expect([await pat.count(order), await pat.deleteAll(order)]).toEqual([2, 2]);

    await using whole = db.watch(order);
    await whole.ready;
    await fill(db, all);
    expect(await changedKeys(whole)).toEqual(all);
    expect([await bea.count(order), keysOf((await bea.page(order, { limit: 5 })).rows)]).toEqual([3, all]);
    await expect(bea.watch(order).next()).rejects.toMatchObject({ code: 'not-allowed' });
    await expect(db.deleteAll(order)).rejects.toThrow(/has families/);
  });
});

it('the two releases continue from each other’s cursors of a bare space', async () => {
  const former = await simulatedClientOf(seventhRelease);
  await testing.simulate({ nodes: 1, upgradedFrom: 'sixth' }, async ({ db, cluster }) => {
    const old = await former.connect(cluster);
    const oldOrder = former.space<number>('order');
    await using watch = old.watch(oldOrder);
    await watch.ready;
    await fill(db, all);
    await using resumed = db.watch(order, { from: watch.cursor });
    expect(await changedKeys(resumed)).toEqual(all);

    const { next } = await old.page(oldOrder, { limit: 1 });
    expect(keysOf((await db.page(order, { limit: 5, cursor: next })).rows)).toEqual(all.slice(1));
    const moving = await old.page({ prefix: oldOrder, start: oldOrder(0) }, { limit: 1 });
    expect((await db.page({ prefix: order, start: order(1) }, { limit: 1, cursor: moving.next })).rows).toHaveLength(1);
    const cursor = (await db.page(order, { limit: 1 })).next;
    expect(keysOf((await old.page(oldOrder, { limit: 5, cursor })).rows)).toEqual([order(2)]);
  });
});

it('the secret of sealed cursors survives a rollback, and hinders no backup or restore', async () => {
  const old = await load<typeof dtp>(await released(seventhRelease), 'client/index.js');
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const data = path.join(directory.path, 'data');
  const backup = path.join(directory.path, 'backup');
  const run = async <R>(library: typeof dtp, fn: (db: dtp.Database) => Promise<R>): Promise<R> => {
    await using db = await library.open(data, { timeoutMs: 60_000 });
    return await fn(db);
  };
  const options = { limit: 1, where: (value: unknown) => value === 10_049 };
  await run(old, (db) => db.setMany(Array.from({ length: 10_050 }, (_, i) => [['n', i], i] as const)));
  const { next: cursor } = await run(dtp, (db) => db.page(['n'], options));
  await run(old, async (db) => {
    await expect(db.page(['n'], { ...options, cursor })).rejects.toMatchObject({ code: 'invalid-argument' });
    expect(await db.count([])).toBe(10_050);
  });
  await run(dtp, async (db) => {
    expect(keysOf((await db.page(['n'], { ...options, cursor })).rows)).toEqual([['n', 10_049]]);
    await db.backup(backup);
  });

  await using restored = await dtp.open(':memory:', { timeoutMs: 60_000 });
  const refused = { code: 'history-gone' };
  // This creates a secret, and the database still counts as empty.
  await expect(restored.page(['n'], { ...options, cursor })).rejects.toMatchObject(refused);
  await restored.restore(backup);
  await expect(restored.page(['n'], { ...options, cursor })).rejects.toMatchObject(refused);
  const { next } = await restored.page(['n'], options);
  expect((await restored.page(['n'], { ...options, cursor: next })).rows).toHaveLength(1);
});
