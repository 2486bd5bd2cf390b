/** Indexes and results of operations on nodes of 0.2.0, which know nothing of either. */
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { LocalCluster } from '../../bench/cluster.ts';
import { connect, space } from '../../client/index.ts';
import { untilWhole } from '../cluster/harness.ts';
import { released } from './released.ts';

it('indexes and everyday calls work on nodes of 0.2.0', async () => {
  const program = path.join((await released('16a9803')).directory, 'dist', 'node', 'main.js');
  const cluster = await LocalCluster.start({ program, settings: { partitions: 16 } });
  onTestFinished(() => cluster.stop());
  await using db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
  await untilWhole(db);

  const user = space('user', { by: { email: (u) => u.email }, unique: ['email'] });
  await db.set(user(1), { email: 'a' });
  await expect(db.set(user(2), { email: 'a' })).rejects.toMatchObject({ code: 'unique-violation' });
  expect(await db.list(user.by.email.equals('a')).toArray()).toMatchObject([{ key: ['user', 1] }]);
  expect(await db.first(user.by.email.equals('a'))).toMatchObject({ key: ['user', 1] });
  expect(await db.reindex(user)).toEqual({ rows: 1, added: 0, removed: 0 });

  await db.add('n', 2, { expireInMs: 3_600_000 });
  expect(await db.add('n', 3)).toMatchObject({ expiresAt: expect.any(Date) });
  expect(await db.expire('n', null)).toBe(true);
  expect(await db.entry('n')).toEqual({ value: 5, version: expect.any(Number) });
  const expireAt = new Date('2100-01-01');
  expect([await db.expire('n', { expireAt }), await db.expire('absent', { expireAt })]).toEqual([true, false]);
  const { version } = await db.set('n', 6, { keepExpiry: true });
  expect(await db.entry('n')).toEqual({ value: 6, version, expiresAt: expireAt });
  expect([await db.setIfAbsent('n', 1), await db.deleteIfVersion('n', version - 1)]).toEqual([undefined, false]);
  const stock = space('stock', z.int().min(0));
  expect(await db.add(stock(1), 1)).toMatchObject({ value: 1 });
  await expect(db.add(stock(1), -2)).rejects.toMatchObject({ code: 'value-invalid' });
  expect((await db.page(user, { limit: 1 })).rows).toHaveLength(1);
  const stale = { staleMs: 60_000 };
  expect([await db.get('n', stale), await db.getMany(['n', stock(1)], stale)]).toEqual([6, [6, 1]]);
  expect(await db.count(user.by.email.equals('a'), stale)).toBe(1);
  const follower = db.follow(user);
  expect((await follower.next()).value).toMatchObject({ type: 'rows', rows: [{ key: ['user', 1] }] });
  await follower.close();
  expect([await db.has('n'), await db.deleteIfPresent('n'), await db.has('n')]).toEqual([true, true, false]);
});
