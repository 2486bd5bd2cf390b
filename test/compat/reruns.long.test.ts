/** Clients of both versions contend through lists, lookups and inserts, on nodes of either version. */
import { expect, it } from 'vitest';
import { conflictsIn } from '../../client/admin/status.ts';
import * as present from '../../client/index.ts';
import { untilWhole, useClusters } from '../cluster/harness.ts';
import { fourthRelease, load, released, spawnerOf } from './released.ts';

const makeCluster = useClusters();
const callsPerHandle = 15;

it.each(['0.4.0', 'this version'])('orders get numbers without gaps on a node of %s', async (version) => {
  const release = await released(fourthRelease);
  const cluster = await makeCluster({ nodes: 1 });
  if (version === '0.4.0') cluster.nodes[0].spawn = await spawnerOf(release);
  await cluster.start();
  const programs = await Promise.all(
    [present, await load(release, 'client/index.js')].map(async ({ connect, space }) => ({
      db: await connect({ nodes: cluster.urls, timeoutMs: 30_000 }),
      order: space('order', { by: { shop: (o) => o.shop, number: (o) => o.number }, unique: ['number'] }),
    })),
  );
  const place = ({ db, order }) =>
    db.transaction(async (tx) => {
      const [[total = 0], [price], number] = await Promise.all([
        tx.getMany(['total', 'tax']),
        tx.list(['price']).toArray(),
        tx.count(order.by.shop.equals('main')),
      ]);
      tx.set(order(number), { shop: 'main', number });
      tx.set('total', total + price.value);
    });
  try {
    const [{ db, order }] = programs;
    await untilWhole(db);
    await db.set(['price', 1], 3);
    await db.set(order(-1), {});
    await Promise.all(Array.from({ length: callsPerHandle }, () => programs.map(place)).flat());
    expect(await db.get('total')).toBe(3 * 2 * callsPerHandle);
    expect(await db.reindex(order, { dryRun: true })).toEqual({ rows: 2 * callsPerHandle + 1, added: 0, removed: 0 });
    expect(db.stats.conflicts.reruns).toBeGreaterThan(0);
    expect(conflictsIn(await db.status(), String).reruns > 0).toBe(version !== '0.4.0');
  } finally {
    await Promise.all(programs.map(({ db }) => db.close()));
  }
});
