/** Reads with `staleMs` in a simulated cluster. A client that reaches no majority shows that an answer was local. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { open, space, type Database } from '../../../client/index.ts';
import { Scans } from '../../../node/ranges/scans.ts';
import { simulate } from '../../../node/testing/index.ts';

type Simulation = Parameters<Parameters<typeof simulate>[1]>[0];

const stale = { staleMs: 3_000, timeoutMs: 300 };
const noMajority = { code: expect.stringMatching(/^(deadline-exceeded|unavailable)$/) as string };

/** A client that reaches only n3. */
async function besideN3({ cluster, sleep }: Simulation): Promise<Database> {
  const near = await cluster.connect();
  cluster.partition(['c2'], ['n1', 'n2']);
  await sleep(4_000);
  return near;
}

async function warmUp(db: Database, { sleep }: Simulation): Promise<void> {
  await db.get('any', { staleMs: 400 });
  await sleep(500);
}

it('every kind of read is answered by a replica that is cut off, until the bound has passed', () =>
  simulate({}, async (simulation) => {
    const { db, cluster, sleep } = simulation;
    const user = space<{ mail: string }>('user', { by: { mail: ({ mail }) => mail }, unique: ['mail'] });
    await db.set(user(1), { mail: 'a' });
    await db.set(user.family('f')(2), { mail: 'b' });
    const near = await besideN3(simulation);
    await warmUp(near, simulation);
    cluster.partition(['n3'], ['n1', 'n2']);
    expect(await near.get(user(1), stale)).toEqual({ mail: 'a' });
    expect(await near.entry(user(1), stale)).toMatchObject({ value: { mail: 'a' } });
    expect(await near.getMany([user(1), 'none', user(1)], stale)).toEqual([{ mail: 'a' }, undefined, { mail: 'a' }]);
    expect([await near.has(user(1), stale), await near.count(user.all, stale)]).toEqual([true, 2]);
    expect(await near.list(user.all, { ...stale, pageSize: 1, reverse: true }).toArray()).toHaveLength(2);
    const { next: cursor } = await near.page(user.all, { ...stale, limit: 1 });
    expect((await near.page(user.all, { ...stale, limit: 1, cursor })).rows).toMatchObject([{ value: { mail: 'b' } }]);
    expect(await near.first(user.by.mail.equals('b'), stale)).toMatchObject({ value: { mail: 'b' } });
    expect(await near.first(user.by.mail.equals('c'), stale)).toBeUndefined();
    await expect(near.get(user(1), { ...stale, staleMs: 0 })).rejects.toMatchObject(noMajority);
    cluster.shiftClock('n3', -10_000);
    await sleep(stale.staleMs);
    await expect(near.get(user(1), stale)).rejects.toMatchObject(noMajority);
    await expect(near.count(user, stale)).rejects.toMatchObject(noMajority);
    expect(await near.get(user(1), { ...stale, staleMs: 60_000 })).toEqual({ mail: 'a' });
    // As after a suspension, during which the monotonic clock stood still.
    cluster.shiftClock('n3', 70_000);
    await expect(near.get(user(1), { ...stale, staleMs: 60_000 })).rejects.toMatchObject(noMajority);
  }));

it.each(['before', 'after'])('a replica does not hide a write that it missed %s its first local read', (when) =>
  simulate({}, async (simulation) => {
    const { db, cluster, sleep } = simulation;
    cluster.partition(['n3'], ['n1', 'c1']);
    cluster.partition(['c1'], ['n2']);
    const near = await besideN3(simulation);
    await db.set('key', 'old');
    if (when === 'after') await warmUp(near, simulation);
    await db.set('key', 'new');
    await sleep(500);
    await warmUp(near, simulation);
    if (when === 'after') cluster.partition(['n3'], ['n2']);
    expect(await near.get('key', { staleMs: 400 })).toBe('new');
  }),
);

it('a replica that misses every commit keeps the bound between its repairs', () =>
  simulate({}, async (simulation) => {
    const { db, cluster, sleep } = simulation;
    cluster.partition(['n3'], ['n1', 'c1']);
    cluster.partition(['c1'], ['n2']);
    const near = await besideN3(simulation);
    await warmUp(near, simulation);
    for (let n = 0; n < 20; n++) {
      await db.set('key', n);
      await sleep(210);
      expect(await near.get('key', { staleMs: 200 })).toBe(n);
    }
  }));

it('an answer that was delayed on its way is as old as its request', () =>
  simulate({}, async (simulation) => {
    const { db, cluster, sleep, now } = simulation;
    cluster.partition(['c1'], ['n3']);
    const near = await besideN3(simulation);
    await warmUp(near, simulation);
    cluster.slow(['n1', 'n2'], 60);
    for (let i = 0; i < 4; i++) {
      await sleep(200);
      cluster.pause('n3', 700);
      const resumesAtMs = now() + 700;
      await db.set('key', i);
      const acknowledgedAtMs = now();
      await sleep(Math.max(0, resumesAtMs - now()) + 5);
      expect(await near.get('key', { staleMs: Math.floor(now() - acknowledgedAtMs) })).toBe(i);
    }
  }));

it('seven nodes give one timestamp across their groups, also to an index lookup', () =>
  simulate({ nodes: 7 }, async ({ db, sleep }) => {
    const row = space<number>('row', { by: { sign: (value) => Math.sign(value) } });
    const keys = Array.from({ length: 8 }, (_, i) => row(i));
    const older = [0, 0, 0];
    for (let round = 1; round <= 16; round++) {
      await db.transaction((tx) => keys.forEach((key) => tx.set(key, round)));
      const options = { staleMs: 1_000 };
      const lists = [db.list(row, { ...options, pageSize: 5 }), db.list(row.by.sign.equals(1), options)];
      const listed = lists.map(async (list) => (await list.toArray()).map(({ value }) => value));
      (await Promise.all([db.getMany(keys, options), ...listed])).forEach((values, i) => {
        expect(values).toEqual(keys.map(() => values[0]));
        older[i] += Number(values[0] !== round);
      });
      await sleep(60);
    }
    expect(Math.min(...older)).toBeGreaterThan(8);
  }));

it('expired keys, new indexes, large results and transactions use a majority', () =>
  simulate({}, async (simulation) => {
    const { sleep } = simulation;
    const db = await besideN3(simulation);
    const options = { staleMs: 60_000 };
    await db.set(['plain', 1], 7);
    await db.set('large', Buffer.alloc(500_000));
    await db.set('session', 1, { expireInMs: 1_250 });
    await db.get('session', options);
    await sleep(1_260);
    expect(await db.get('session', options)).toBeUndefined();
    const plain = space<number>('plain', { by: { value: (value) => value } });
    await db.reindex(plain);
    expect(await db.count(plain.by.value.equals(7), options)).toBe(1);
    await db.set('key', 'new');
    expect(await db.get('key', options)).toBeUndefined();
    const seen: unknown[] = [];
    await db.transaction(async (tx) => seen.push(await tx.get('key')));
    expect(seen).toEqual(['new']);
    expect(await db.getMany(Array<string>(20).fill('large'), options)).toHaveLength(20);
  }));

it('a node scans only while it has readers, and never reads unchanged rows', () =>
  simulate({}, async ({ db, sleep }) => {
    const read = vi.spyOn(Scans.prototype, 'read');
    onTestFinished(() => read.mockRestore());
    const scansWithin = async (ms: number) => {
      read.mockClear();
      await sleep(ms);
      return read.mock.calls.map(([scan]) => scan).filter(({ ownPartitions }) => ownPartitions !== undefined);
    };
    const { version } = await db.set('key', 1);
    expect(await scansWithin(1_000)).toEqual([]);
    await db.get('key', { staleMs: 10_000 });
    const scans = await scansWithin(61_000);
    expect(scans.length / 60).toBeCloseTo(2, 0);
    expect(scans.filter(({ since, withValues }) => withValues || (since ?? 0) < version)).toEqual([]);
    expect(await scansWithin(1_000)).toEqual([]);
  }));

it('permissions apply', () =>
  simulate({ roles: { shop: { read: [['shop']] } }, users: { till: ['shop'] } }, async ({ db, cluster, sleep }) => {
    await db.set(['shop', 1], 1);
    const till = await cluster.connect({ user: 'till' });
    await till.get(['shop', 1], stale);
    await sleep(1_000);
    expect(await till.get(['shop', 1], stale)).toBe(1);
    await expect(till.getMany([['shop', 1], 'other'], stale)).rejects.toMatchObject({ code: 'not-allowed' });
    await expect(till.count([], stale)).rejects.toMatchObject({ code: 'not-allowed' });
  }));

it('an embedded database gives current data, and invalid uses are refused', async () => {
  const db = await open(':memory:');
  try {
    const { version: at } = await db.set('key', 1);
    const options = { staleMs: 1_000 };
    expect([
      await db.get('key', { staleMs: undefined }),
      await db.getMany(['key'], options),
      await db.count([], options),
    ]).toEqual([1, [1], 1]);
    const refused = { code: 'invalid-argument', message: expect.stringContaining('staleMs') as string };
    for (const staleMs of [-1, 0.5, NaN, Infinity, '5s', null] as number[]) {
      await expect(db.get('key', { staleMs })).rejects.toMatchObject(refused);
      await expect(db.count([], { staleMs })).rejects.toMatchObject(refused);
    }
    await expect(db.get('key', { stale: 5 } as never)).rejects.toMatchObject(refused);
    await expect(db.has('key', { maxStaleness: 5 } as never)).rejects.toMatchObject(refused);
    await expect(db.count([], { ...options, at })).rejects.toMatchObject(refused);
    await expect(db.transaction(() => {}, options as never)).rejects.toMatchObject(refused);
    await expect(db.transaction((tx) => tx.list([], options as never).toArray())).rejects.toMatchObject(refused);
  } finally {
    await db.close();
  }
});
