/** The requests that transactions save, and the conditions under which that is safe. Each condition has a planted bug. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Peer } from '../../../client/connection/peer.ts';
import { featurePrefix, space } from '../../../client/index.ts';
import { stateKeyOf } from '../../../client/keys/indexes.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { ListPages } from '../../../client/ranges/list-pages.ts';
import { Cache, StaleShares } from '../../../client/transaction/cache.ts';
import { nothingCarried, offeredBy } from '../../../client/transaction/carried.ts';
import { Footprint } from '../../../client/transaction/footprint.ts';
import { accessKey } from '../../../client/wire/auth/access-record.ts';
import { noPackedRows, packRows } from '../../../client/wire/messages/packed-rows.ts';
import { encodeValue } from '../../../client/wire/values/values.ts';
import { AdmittedReads } from '../../../node/admission/admitted-reads.ts';
import { rowKeysIn, rowsBehind } from '../../../node/ranges/index-rows.ts';
import { simulate } from '../../../node/testing/index.ts';
import { strand } from '../../sim/planted/held-keys.ts';
import { FakeCluster } from './fake-cluster.ts';

const upTo = (count) => Array.from({ length: count }, (_, i) => i);
const values = async (rows) => (await rows.toArray()).map(({ value }) => value);
const run = (fn, options = {}) =>
  simulate({ nodes: 1, ...options }, async (scene) => {
    // A new cluster refuses lists for a moment, and the repeated requests would be counted.
    await scene.sleep(200);
    await fn({ ...scene, other: await scene.cluster.connect() });
  });

afterEach(() => vi.restoreAllMocks());

/** Runs a transaction whose function also gets the number of its run, and counts its requests. */
async function counted(db, fn, options) {
  const spy = vi.spyOn(Peer.prototype, 'ask');
  let runs = 0;
  const result = await db.transaction((tx) => fn(tx, ++runs), options);
  const questions = spy.mock.calls.map(([, question]) => question);
  const { call } = questions.findLast(({ kind }) => kind === 'commit');
  const count = (kind) => questions.filter((each) => each.call === call && each.kind === kind).length;
  spy.mockRestore();
  return { result, runs, reads: count('read'), pages: count('question') };
}

describe('the cache', () => {
  async function handles() {
    const cluster = new FakeCluster();
    const raise = (db) => (keys) =>
      cluster.world.settle(
        counted(db, async (tx) => (await tx.getMany(keys)).forEach((n = 0, i) => tx.set(keys[i], n + 1))),
      );
    return [raise(await cluster.connect()), raise(await cluster.connect())];
  }

  it.each([
    ['tuples', (i) => ['stock', i]],
    ['families', (i) => [['stock', i], 1]],
    ['strings', (i) => `stock:${i}`],
    ['words', (i) => String.fromCharCode(97 + (i % 26), 97 + Math.floor(i / 26))],
  ])('soon avoids %s that another handle changes, and serves other spaces', async (_, keyOf) => {
    const [mine, theirs] = await handles();
    const keys = upTo(100).map(keyOf);
    await mine([...keys, 'own:1']);
    await theirs(keys);
    let reruns = 0;
    for (let i = 0; i < 100; i += 5) reruns += (await mine(keys.slice(i, i + 5))).runs - 1;
    expect(reruns).toBeLessThanOrEqual(2);
    expect(await mine(['own:1'])).toMatchObject({ runs: 1, reads: 0 });
    for (let i = 0; i < 7; i++) await mine(keys);
    expect(await mine(keys.slice(0, 2)), 'after the other handle has stopped').toMatchObject({ runs: 1, reads: 0 });
  });

  it('has a row validated that it serves despite a risk', () =>
    run(async ({ db, other }) => {
      for (const i of [1, 2]) await db.set(['n', i], 'old').then(() => other.set(['n', i], 'new'));
      for (const i of [1, 2])
        expect(await counted(db, (tx) => tx.get(['n', i]))).toMatchObject({ result: 'new', runs: 2 });
    }));

  it('keeps a bounded number of estimates, and learns about further spaces together', () => {
    const shares = new StaleShares();
    for (const i of upTo(1_000)) shares.sample(encodeKey([`tenant${i}`, 1]), true);
    expect(shares.size).toBeLessThan(200);
    expect(shares.of(encodeKey(['unseen', 1]))).toBeGreaterThan(0.9);
  });
});

describe('a rerun', () => {
  /** `interfere` runs after the reads of each attempt. */
  const report = (db, interfere, writes = true) =>
    counted(db, async (tx, nth) => {
      const [[hot, calm], a, b] = await Promise.all([
        tx.getMany(['hot', 'calm']),
        values(tx.list(['a'], { pageSize: 2 })),
        values(tx.list(['b'])),
      ]);
      if (writes) tx.set('result', 1);
      await interfere(nth, a);
      return { hot, calm, a, b };
    });

  it.each([true, false])('asks again only for the list that has changed (writes: %s)', (writes) =>
    run(
      async ({ db, other }) => {
        await other.setMany([['calm', 1], ...upTo(3).map((i) => [['a', i], Uint8Array.of(i)])]);
        const interfere = (nth, a) =>
          nth === 1 &&
          a[0].fill(9) &&
          other.setMany([
            ['hot', 2],
            [['b', 0], 3],
          ]);
        expect(await report(db, interfere, writes)).toEqual({
          result: { hot: 2, calm: 1, a: upTo(3).map((i) => Uint8Array.of(i)), b: [3] },
          runs: 2,
          reads: 1,
          pages: 4,
        });
      },
      { nodes: 3 },
    ),
  );

  it('keeps no page in its last attempt, where a write that was being committed would fail the call', () =>
    run(
      async ({ db, other }) => {
        const count = async (tx, nth) => {
          const [hot, rows] = await Promise.all([tx.get('hot'), tx.count(['a'])]);
          tx.set('result', hot);
          if (nth > 1) return rows;
          await other.set('hot', 1);
          void db.set(['a', 1], 1);
        };
        await db.set('hot', 0);
        expect(await counted(db, count, { maxAttempts: 2 })).toMatchObject({ result: 1, runs: 2 });
      },
      { nodes: 3 },
    ));

  it('has its kept reads validated', () =>
    run(async ({ db, other }) => {
      const interfere = (nth) => nth <= 2 && other.set(nth === 1 ? 'hot' : 'calm', nth);
      expect(await report(db, interfere)).toMatchObject({ result: { calm: 2 }, runs: 3 });
    }));

  it('has a kept page validated from its original timestamp, also where the first attempt did not look', () =>
    run(async ({ db, other, sleep }) => {
      await other.setMany([1, 3].map((i) => [['a', i], i]));
      const outcome = await counted(db, async (tx, nth) => {
        tx.set('result', await tx.get('hot'));
        if (nth > 1) return values(tx.list(['a']));
        await tx.list(['a']).next();
        await other.setMany([
          ['hot', 1],
          [['a', 2], 2],
        ]);
        return sleep(200);
      });
      expect(outcome).toMatchObject({ result: [1, 2, 3], runs: 3, pages: 2 });
    }));

  it('never continues a new page with a kept one', async () => {
    const list = async (pages, at, names) => {
      const ask = pages.asking({ from: 'a', to: 'b' }, async () => ({ at, rows: noPackedRows }));
      const timestamps = [];
      for (const name of names) timestamps.push((await ask({ compose: () => [name] })).at);
      return timestamps;
    };
    const lost = new ListPages(new Map());
    await list(lost, 1, ['x', 'y', 'z']);
    expect(await list(new ListPages(lost.outside([])), 2, ['x', 'other', 'z'])).toEqual([1, 2, 2]);
    expect(await list(new ListPages(lost.outside([])), 2, ['other', 'x'])).toEqual([2, 2]);
  });

  it('keeps no row with an expiry', () =>
    run(async ({ db, other }) => {
      for (const key of ['calm', ['a', 1]]) await other.set(key, 1, { expireInMs: 60_000 });
      expect(await report(db, (nth) => nth === 1 && other.set('hot', 1))).toMatchObject({
        runs: 2,
        reads: 2,
        pages: 3,
      });
    }));

  it('keeps no read whose new value the coordinator could not send', () =>
    run(async ({ db, other }) => {
      const interfere = (nth) => nth === 1 && other.set('hot', 1, { expireInMs: 60_000 });
      expect(await report(db, interfere)).toMatchObject({ result: { hot: 1 }, runs: 2 });
    }));

  it('keeps nothing after two losses', () =>
    run(async ({ db, other }) => {
      expect(await report(db, (nth) => nth <= 3 && other.set('hot', nth))).toMatchObject({ runs: 4, pages: 4 });
    }));

  it('keeps no value that a layer did not read', () =>
    run(async ({ db, other }) => {
      const { version } = await other.set('job', 'stored');
      const { result } = await counted(db, async (tx, nth) => {
        await tx.getMany(['hot', 'x', 'y']);
        if (nth > 1) return tx.get('job');
        tx.deleteVersion('job', version);
        return other.set('hot', 1);
      });
      expect(result).toBe('stored');
    }));

  it('gets all values unless it has asked for the changes, as with a client of 0.4.0', () =>
    run(async ({ db, other }) => {
      const outcome = await counted(db, async (tx, nth) => {
        if (nth > 1) return tx.get('written');
        tx.set('written', await tx.get('hot'));
        return other.set('hot', 1);
      });
      expect(outcome).toMatchObject({ runs: 2, reads: 1 });
    }));

  it('keeps nothing that its coordinator has no copy of', () =>
    run(
      async ({ db, other }) => {
        for (const round of upTo(4)) {
          const keys = upTo(9).map((i) => ['k', round, i]);
          const outcome = await counted(db, async (tx, nth) => {
            await Promise.all([tx.getMany(keys), tx.count(['a'])]);
            tx.set(keys[0], 0);
            if (nth === 1) await other.setMany([...keys, ['a', round]].map((key) => [key, 1]));
          });
          expect(outcome).toMatchObject({ runs: 2, pages: 2 });
        }
      },
      { nodes: 3, replicationFactor: 1 },
    ));
});

const user = space('user', { by: { city: (u) => u.city, mail: (u) => u.mail }, unique: ['mail'] });

describe('an insert into an indexed space', () => {
  const put = (db, id, value, options) => counted(db, (tx) => tx.set(user(id), value), options);
  /** `db` has inserted a row, and knows nothing of user 1. */
  const inserting = (fn, expiry) =>
    run(async (scene) => {
      await scene.other.set(user(1), { city: 'Oslo', mail: 'ann' }, expiry);
      await scene.db.set(user(2), {});
      await fn(scene);
    });

  it('reads neither the row nor its unique values', () =>
    inserting(async ({ db }) => {
      expect(await put(db, 3, { city: 'Rome', mail: 'bob' })).toMatchObject({ runs: 1, reads: 0 });
    }));

  it.each([undefined, { expireInMs: 60_000 }])(
    'removes the old entries if the row exists, and then stops presuming (%j)',
    (expiry) =>
      inserting(async ({ db }) => {
        expect(await put(db, 1, { city: 'Rome' })).toMatchObject({ runs: 2 });
        expect(await db.reindex(user, { dryRun: true })).toMatchObject({ added: 0, removed: 0 });
        for (const id of [3, 4]) expect(await put(db, id, {})).toMatchObject({ runs: 1, reads: 1 });
      }, expiry),
  );

  it('presumes wrongly only once on a snapshot', () =>
    inserting(async ({ db }) => {
      const outcome = await counted(db, (tx) => [1, 3].forEach((id) => tx.set(user(id), { city: 'Rome' })), {
        snapshot: true,
      });
      expect(outcome).toMatchObject({ runs: 2 });
    }));

  it('cannot take a unique value', () =>
    inserting(({ db }) =>
      expect(db.set(user(3), { mail: 'ann' })).rejects.toMatchObject({ code: 'unique-violation' }),
    ));

  it('keeps the expiry of a row that exists', () =>
    inserting(
      async ({ db }) => {
        await db.set(user(1), {}, { keepExpiry: true });
        expect((await db.entry(user(1))).expiresAt).toBeInstanceOf(Date);
      },
      { expireInMs: 60_000 },
    ));

  it('does not show its presumption to the next run of the function', () =>
    inserting(
      async ({ db }) => {
        const seen = [];
        await counted(db, async (tx, nth) => (nth === 1 ? tx.set(user(1), {}) : seen.push(await tx.has(user(1)))));
        expect(seen).toEqual([true]);
      },
      { expireInMs: 60_000 },
    ));

  it('does not spend the only attempt on a presumption', () =>
    inserting(async ({ db }) => {
      expect(await put(db, 1, {}, { maxAttempts: 1 })).toMatchObject({ runs: 1 });
    }));
});

describe('a lookup', () => {
  const inOslo = (tx) => values(tx.list(user.by.city.equals('Oslo')));

  it('gets its rows with the entries, and has them validated', () =>
    run(async ({ db, other, cluster }) => {
      await other.set(user(1), { city: 'Oslo' });
      const writer = await cluster.connect();
      const outcome = await counted(db, async (tx, nth) => {
        const found = await inOslo(tx);
        // This leaves the entries unchanged, so only the row shows the conflict.
        if (nth === 1) await writer.set(user(1), { city: 'Oslo', age: 7 });
        return found;
      });
      expect(outcome).toEqual({ result: [{ city: 'Oslo', age: 7 }], runs: 2, reads: 0, pages: 1 });
    }));

  it('gets no row that its user may not read', () =>
    run(
      async ({ db, cluster }) => {
        await db.set(user.family('eu')(1), { city: 'Oslo' });
        await db.set(user.family('us')(1), { city: 'Oslo' });
        const offer = vi.spyOn(Footprint.prototype, 'offer');
        const ann = await cluster.connect({ user: 'ann' });
        await expect(ann.transaction(inOslo)).rejects.toMatchObject({ code: 'not-allowed' });
        await expect(inOslo(ann)).rejects.toMatchObject({ code: 'not-allowed' });
        const named = space('user', { version: 2, by: { name: (row) => row.name }, unique: ['name'] });
        await db.migrate(named);
        await db.set(named.family('us')(2), { name: 'Bob' });
        await expect(ann.first(named.by.name.equals('Bob'))).rejects.toMatchObject({ code: 'not-allowed' });
        const offered = offer.mock.calls.flat(2).filter((field) => typeof field === 'string');
        expect(new Set(offered)).toEqual(
          new Set([stateKeyOf('user', 'city'), user.family('eu')(1)].map((key) => encodeKey(key))),
        );
      },
      { roles: { eu: { read: [[['user', 'eu']], featurePrefix('index', 'user')] } }, users: { ann: ['eu'] } },
    ));

  it('uses no read capacity while it waits for the held row of a unique value', () =>
    run(async ({ db, other }) => {
      const named = space('named', { by: { name: (row) => row.name }, unique: ['name'] });
      await db.set(named(1), { name: 'Bob' });
      const stranded = await strand(other, (tx) => tx.set(named(1), { name: 'Bob', age: 7 }));
      const release = vi.spyOn(AdmittedReads.prototype, 'releaseCapacity');
      await expect(db.first(named.by.name.equals('Bob'), { timeoutMs: 300 })).rejects.toThrow(/held/);
      expect(release).toHaveBeenCalled();
      await stranded.report('commit');
    }));

  it('prefers the row of its reservation to an older one from a replica that lags', () => {
    const key = encodeKey(user(1));
    const value = encodeValue({});
    const footprint = new Footprint(() => 0, new Cache(0, () => 0), {
      ...nothingCarried,
      rows: offeredBy([key, 9, value]),
    });
    footprint.offer([key, 5, value]);
    expect(footprint.reach(user(1)).version).toBe(9);
  });

  it('gets no system key, nothing for a malformed entry, and a bounded number of bytes', () => {
    const replica = {
      topology: { partitionOf: () => 0, isMine: () => true },
      store: {
        syncState: { isInSync: () => true },
        entry: () => ({ version: 1, value: Buffer.alloc(200_000) }),
        cold: { read: (read) => read() },
      },
      missedWrites: { isBehind: () => false },
    };
    const keys = upTo(5).map((i) => encodeKey(user(i)));
    const cells = [
      Uint8Array.of(0xc5),
      encodeValue(7),
      ...[accessKey, ...keys].map((key) => encodeValue(Buffer.from(key, 'latin1'))),
    ];
    const rows = rowsBehind(
      rowKeysIn(packRows(cells.flatMap((cell, i) => [`e${i}`, 1, cell])), 'user'),
      { mayRead: () => true },
      replica,
    );
    expect(rows.filter((_, i) => i % 3 === 0)).toEqual(keys.slice(0, 2));
  });
});
