/** Keys that are due and that the background sweep has not reached. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Router } from '../../../client/connection/routing.ts';
import { space, tenant } from '../../../client/index.ts';
import { encodeValue } from '../../../client/wire/values/values.ts';
import { ExpiryKind, withExpiry } from '../../../client/wire/values/expiry.ts';
import { freshValues } from '../../../node/commit/reads/answer-values.ts';
import { Sweeper } from '../../../node/expiry/sweeper.ts';
import { simulate } from '../../../node/testing/index.ts';

const hold = space<{ seat: number }>('hold', { version: 1, by: { seat: 'seat' } });
const ticket = tenant('venue').space<{ seat: number }>('ticket');
const note = space<{ seat: number }>('note');
const lengthOf = async (rows) => (await rows.toArray()).length;

function stopSweeper(): void {
  const spy = vi.spyOn(Sweeper.prototype, 'tick').mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
}

describe('a key that had expired when the call began', () => {
  const resumed = async (db, selector) => {
    const first = db.list(selector, { limit: 2 });
    return (await lengthOf(first)) + (await lengthOf(db.list(selector, { cursor: first.cursor })));
  };
  const calls = {
    list: (db, selector) => lengthOf(db.list(selector, { pageSize: 2 })),
    reverse: (db, selector) => lengthOf(db.list(selector, { pageSize: 2, reverse: true, keysOnly: true })),
    page: async (db, selector) => (await db.page(selector, { pageSize: 2, limit: 20 })).rows.length,
    count: (db, selector) => db.count(selector),
    resumed,
  };

  it.each([
    ['a space', note, (seat) => (seat < 5 ? note(seat) : note.family('a')(seat))],
    ['an index', hold.by.seat.range(), hold],
    ['all tenants', ticket.all, (seat) => ticket.in(seat >> 2)(seat)],
  ])('is in no later page of %s', (_name, selector, keyOf) => {
    stopSweeper();
    return simulate({ nodes: 3 }, async ({ db, sleep }) => {
      for (const [name, call] of Object.entries(calls)) {
        for (let seat = 0; seat < 10; seat++)
          await db.set(keyOf(seat), { seat }, seat >= 3 && seat < 7 ? { expireInMs: 500 } : {});
        await sleep(501);
        expect([name, await call(db, selector)]).toEqual([name, 6]);
      }
    });
  });

  it.each([false, true])('is in no later page of a count (nodes of 0.7.0: %s)', (isOlder) => {
    stopSweeper();
    const spy = vi.spyOn(Router.prototype, 'hasMemberBelow').mockImplementation((level) => isOlder && level > 6);
    onTestFinished(() => spy.mockRestore());
    return simulate({ nodes: 1 }, async ({ db, sleep }) => {
      await db.setMany(Array.from({ length: 1_200 }, (_, i) => [['n', i], i, i < 1_100 ? {} : { expireInMs: 500 }]));
      await sleep(501);
      expect(await db.count(['n'])).toBe(1_100);
    });
  });

  it('differs from one that expires, or is renewed, during a slow loop', () =>
    simulate({ nodes: 1 }, async ({ db, sleep }) => {
      await db.count([]); // The first list waits for the timeline.
      for (const i of [1, 2, 3]) await db.set(['n', i], i, { expireInMs: i === 2 ? 30 : 1_000 });
      const list = db.list(['n'], { pageSize: 1 });
      await list.next();
      await db.expire(['n', 2], null);
      await sleep(2_000);
      expect((await list.toArray()).map(({ value }) => value)).toEqual([2, 3]);
    }));
});

describe('an expired key', () => {
  it.each([false, true])('is in no page of a transaction (reverse: %s)', (reverse) =>
    simulate({ nodes: 1 }, async ({ db, date, sleep }) => {
      for (const i of [1, 2, 3, 5, 6, 7]) await db.set(['offer', i], i);
      await db.set('earlier', 1, { expireInMs: 10 });
      await sleep(1_000);
      const seen = new Set<unknown>();
      for (let round = 1; round <= 5; round++) {
        await db.set(['offer', 4], 'expired', { expireAt: new Date(date().getTime() - round * 60_000) });
        await db.transaction(async (tx) => {
          for await (const { value } of tx.list(['offer'], { pageSize: 2, reverse })) seen.add(value);
          tx.set('sale', round);
        });
      }
      expect([...seen].sort()).toEqual([1, 2, 3, 5, 6, 7]);
    }),
  );

  it('is not the first row of a list whose first page holds only tombstones', () =>
    simulate({ nodes: 1 }, async ({ db, date }) => {
      for (const first of [0, 600]) {
        await db.transaction((tx) => {
          for (let i = first; i < first + 600; i++) tx.delete(['offer', i]);
        });
      }
      await db.set(['offer', 9_000], 'open');
      for (let round = 1; round <= 3; round++) {
        await db.set(['offer', 5_000], 'expired', { expireAt: new Date(date().getTime() - round * 60_000) });
        expect(await db.list(['offer'], { limit: 1 }).toArray()).toMatchObject([{ value: 'open' }]);
      }
    }));

  it('is not among the values with which a transaction runs again', () => {
    const value = encodeValue(1);
    const entries = [withExpiry(value, ExpiryKind.at, 1), value].map((each) => ({ version: 5, value: each }));
    expect(freshValues(['a', 'b'], entries)).toEqual(['b', 5, value]);
  });
});
