/** Calls with more keys than one commit can have. */
import { describe, expect, it } from 'vitest';
import { space } from '../../../client/index.ts';
import { run } from '../schemas/programs.ts';

const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i);

describe('getMany', () => {
  const stock = space('stock', { version: 2, migrations: { 2: (n) => n + 1 } });
  const keys = upTo(1_200).map((i) => stock(i));

  it('reads any number of keys at one timestamp', () =>
    run(
      async ({ db, cluster }) => {
        await db.setMany(keys.map((key) => [key, 0]));
        const other = await cluster.connect();
        let isDone = false;
        const transfers = (async () => {
          while (!isDone) await other.transaction((tx) => (tx.add(keys[0], -1), tx.add(keys.at(-1), 1)));
        })();
        const wanted = [...keys, stock('absent'), keys[0]];
        await using snapshot = await db.snapshot();
        const reads = [undefined, { staleMs: 1_000 }, { snapshot: true }].map((options) => db.getMany(wanted, options));
        for (const found of await Promise.all([...reads, snapshot.getMany(wanted)]))
          expect([found[0] + found[1_199], ...found.slice(1_200)]).toEqual([0, undefined, found[0]]);
        isDone = true;
        await transfers;
      },
      { nodes: 3 },
    ));

  it('leaves out expired keys', () =>
    run(async ({ db }) => {
      await db.setMany(upTo(1_200).map((i) => [keys[i], i, { expireAt: new Date(i % 2 ? 1 : 4e12) }]));
      expect(await db.getMany(keys)).toEqual(upTo(1_200).map((i) => (i % 2 ? undefined : i)));
    }));

  it('checks its options', () =>
    run(async ({ db }) => {
      for (const options of [{ timeout: 1 }, { timeoutMs: -1 }, { snapshot: 'yes' }])
        await expect(db.getMany(keys, options)).rejects.toMatchObject({ code: 'invalid-argument' });
      await expect(db.getMany(keys, { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'cancelled' });
    }));
});

describe('the error for too many keys', () => {
  const user = space('user', {
    version: 1,
    by: { mail: 'mail', name: 'name', city: 'city' },
    unique: ['mail', 'name'],
  });
  const write = (db, count) =>
    db.transaction((tx) => {
      for (const i of upTo(count)) tx.set(user(i), { mail: `m${i}`, name: `n${i}`, city: 'Oslo' });
    });

  it('says how many rows fit with their index entries', () =>
    run(async ({ db }) => {
      for (const own of [300, 900])
        await expect(write(db, own)).rejects.toMatchObject({
          code: 'transaction-too-large',
          message: expect.stringContaining('about 250 of its keys fit'),
          details: { actual: 4 * own, own },
        });
      await write(db, 250);
      expect(await db.count(user)).toBe(250);
    }));

  it('names the first key that a function cannot touch', () =>
    run(({ db }) => expect(write(db, 2_000)).rejects.toThrow("[ 'user', 1000 ] is the first that does not fit")));
});
