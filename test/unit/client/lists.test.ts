/** Lists, counts and snapshots through the client API, in a simulated cluster and embedded. */
import { describe, expect, expectTypeOf, it } from 'vitest';
import { z } from 'zod';
import { RawCluster } from '../../../client/backup/cluster.ts';
import {
  commitProtocols,
  space,
  type Database,
  type KeyPart,
  type Row,
  type Rows,
  type Transaction,
} from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';
import { everywhere } from './everywhere.ts';

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const valuesOf = async (rows: Rows<Row>): Promise<unknown[]> => (await rows.toArray()).map(({ value }) => value);

async function fill(db: Database, first: KeyPart, count: number): Promise<void> {
  for (let from = 0; from < count; from += 1_000) {
    await db.transaction((tx) =>
      upTo(Math.min(1_000, count - from)).forEach((i) => tx.set([first, from + i], from + i)),
    );
  }
}

describe.each<{ where: string; first: KeyPart; nodes: number }>([
  { where: 'in a family', first: ['order', 'bob'], nodes: 3 },
  { where: 'over five nodes', first: 'order', nodes: 5 },
])('$where', ({ first, nodes }) => {
  it('a list shows what each protocol has written, now and before', () =>
    everywhere({ nodes }, async ({ db }) => {
      const rows: Row[] = [];
      for (const [i, protocol] of commitProtocols.entries()) {
        rows.push({
          key: [first, i],
          value: protocol,
          version: (await db.set([first, i], protocol, { protocol })).version,
        });
      }
      await db.set('other', 1);
      const list = db.list([first]);
      expect(await list.toArray()).toEqual(rows);
      expect(await db.list([first], { reverse: true, limit: 3, pageSize: 2 }).toArray()).toEqual(
        rows.slice(1).reverse(),
      );
      expect(await db.list([first], { keysOnly: true }).toArray()).toEqual(
        rows.map((row) => ({ ...row, value: undefined })),
      );
      expect(await db.list({ start: [first, 1], end: [first, 3] }).toArray()).toEqual(rows.slice(1, 3));
      for (const [i, protocol] of commitProtocols.entries()) await db.delete([first, i], { protocol });
      expect([await db.count([first]), await db.count([first], { at: list.at }), await db.count([])]).toEqual([
        0, 4, 1,
      ]);
      expect(await db.list([first], { at: list.at }).toArray()).toEqual(rows);
    }));

  it.each([false, true])(
    'a cursor resumes in another client; reverse: %s',
    async (reverse) =>
      void (await simulate({ nodes }, async ({ db, cluster }) => {
        await fill(db, first, 7);
        const list = db.list([first], { reverse });
        for await (const { value } of list) if (value === 3) break;
        await db.transaction((tx) => [1, 5].forEach((i) => tx.delete([first, i])));
        const other = await cluster.connect();
        cluster.crash('n2');
        const rest = other.list([first], { reverse, cursor: list.cursor, pageSize: 1 });
        expect([await valuesOf(rest), rest.at, rest.cursor]).toEqual([
          reverse ? [2, 1, 0] : [4, 5, 6],
          list.at,
          undefined,
        ]);
        expect(await valuesOf(other.list([first], { reverse, cursor: list.cursor, at: 'now' }))).toEqual(
          reverse ? [2, 0] : [4, 6],
        );
      })),
  );

  it('a transaction lists its own writes and operations as it commits them', () =>
    everywhere({ nodes }, async ({ db }) => {
      await fill(db, first, 5);
      const expected = ['new', 'changed', 12, 7, -3, 4, 'last'];
      await db.transaction(async (tx) => {
        tx.set([first, -1], 'new');
        tx.delete([first, 0]);
        tx.set([first, 1], 'changed');
        tx.add([first, 2], 10);
        tx.add([first, 2.5], 5);
        tx.max([first, 2.5], 7);
        tx.min([first, 3], -3);
        tx.set([first, 9], 'last');
        tx.set('other', 1);
        for (const pageSize of [1, 2, 100]) {
          expect(await valuesOf(tx.list([first], { pageSize }))).toEqual(expected);
          expect(await valuesOf(tx.list([first], { pageSize, reverse: true, limit: 6 }))).toEqual(
            expected.slice(1).reverse(),
          );
        }
        expect(await tx.count([first])).toBe(7);
      });
      expect(await valuesOf(db.list([first]))).toEqual(expected);
    }));

  it('a transaction is retried for a change in what it has read, and for no other change', () =>
    everywhere({ nodes }, async ({ db }) => {
      await fill(db, first, 5);
      const runsWith = async (inserted: number, read: (tx: Transaction) => Promise<unknown>): Promise<number> => {
        let runs = 0;
        await db.transaction(async (tx) => {
          await read(tx);
          if (++runs === 1) await db.set([first, inserted], 0);
        });
        return runs;
      };
      expect(await runsWith(1.5, (tx) => tx.list([first], { limit: 2 }).toArray())).toBe(1);
      expect(await runsWith(1, (tx) => tx.list([first], { limit: 2 }).toArray())).toBe(2);
      expect(await runsWith(3.5, (tx) => tx.list([first], { reverse: true }).next())).toBe(1);
      expect(await runsWith(5, (tx) => tx.list([first], { reverse: true }).next())).toBe(2);
      expect(await runsWith(6, (tx) => tx.count([first]))).toBe(2);
      expect(await runsWith(7, (tx) => tx.count([first, 7]))).toBe(2);
    }));

  it('a transaction is retried if a restore happens between two pages', () =>
    everywhere({ nodes }, async ({ db }) => {
      await fill(db, first, 3);
      let runs = 0;
      const values = await db.transaction(async (tx) => {
        const rows = tx.list([first], { pageSize: 1 });
        await rows.next();
        if (++runs === 1) await new RawCluster(routerOf(db)).drawLine();
        return valuesOf(rows);
      });
      expect([runs, values]).toEqual([2, [1, 2]]);
    }));

  it('there are no phantoms', () =>
    simulate({ nodes }, async ({ db, cluster }) => {
      const clients = await Promise.all(commitProtocols.map((protocol) => cluster.connect({ protocol })));
      await Promise.all(
        clients.flatMap((client, c) =>
          upTo(4).map((i) =>
            client.transaction(async (tx) => {
              if ((await tx.count([first])) < 10) tx.set([first, c, i], i);
            }),
          ),
        ),
      );
      expect(await db.count([first])).toBe(10);
    }));

  it('clearing a range resumes after an interruption', () =>
    everywhere({ nodes }, async ({ db }) => {
      await fill(db, first, 1_100);
      await db.set('other', 1);
      expect(await db.deleteAll([first], { dryRun: true })).toBe(1_100);
      const stop = new AbortController();
      await expect(db.deleteAll([first], { signal: stop.signal, onProgress: (n) => stop.abort(n) })).rejects.toThrow(
        'AbortSignal',
      );
      expect(await db.deleteAll([first])).toBe(1_100 - (stop.signal.reason as number));
      await expect(db.deleteAll([])).rejects.toThrow('every key');
      expect(await db.deleteAll([], { everything: true })).toBe(1);
    }));
});

it('a snapshot outlives the window until it is closed', () =>
  simulate({ nodes: apiNodes, history: { windowMs: 2_000 } }, async ({ db, sleep, date }) => {
    await fill(db, 'a', 2);
    await sleep(10);
    const at = date();
    await sleep(10);
    await db.set(['a', 0], 'later');
    const past = await db.snapshot({ at });
    {
      await using open = past;
      await db.delete(['a', 1]);
      await db.set(['a', 2], 2);
      await sleep(30_000);
      expect(
        await open.getMany([
          ['a', 0],
          ['a', 1],
          ['a', 2],
        ]),
      ).toEqual([0, 1, undefined]);
      expect([await valuesOf(open.list(['a'])), await open.count([]), open.time]).toEqual([[0, 1], 2, at]);
    }
    await expect(past.get('a')).rejects.toMatchObject({ code: 'closed' });
    await sleep(30_000);
    await expect(db.snapshot({ at })).rejects.toMatchObject({
      code: 'history-gone',
      details: { oldest: expect.any(Number) },
    });
  }));

it('a transaction commits although its list takes longer than the window', () =>
  simulate({ nodes: apiNodes, history: { windowMs: 1_000 } }, async ({ db, sleep }) => {
    await fill(db, 'a', 3);
    let attempts = 0;
    await db.transaction(
      async (tx) => {
        attempts++;
        for await (const { key } of tx.list(['a'], { pageSize: 1 })) {
          tx.delete(key);
          await sleep(2_000);
        }
      },
      { timeoutMs: 60_000 },
    );
    expect([attempts, await db.count(['a'])]).toEqual([2, 0]);
  }));

it('rows of a space have its type, and pass its schema', () =>
  everywhere({ nodes: apiNodes }, async ({ db }) => {
    const order = space('order', z.object({ count: z.number().default(1) }));
    await db.set([['order', 'bob'], 1], {});
    await db.set([['order', 'eve'], 1], { count: 'many' });
    const rows = await db.list(order.family('bob')).toArray();
    expectTypeOf(rows.map(({ value }) => value)).toEqualTypeOf<{ count: number }[]>();
    expect(rows).toMatchObject([{ key: order.family('bob')(1), value: { count: 1 } }]);
    const all = db.list({ startsWith: order.family() });
    expectTypeOf(all.toArray).returns.resolves.toEqualTypeOf(rows);
    await expect(all.toArray()).rejects.toMatchObject({
      code: 'value-invalid',
      details: { key: [['order', 'eve'], 1] },
    });
    // The first row was not returned, so the cursor points before it.
    expect(await db.list({ startsWith: [['order']] }, { cursor: all.cursor }).toArray()).toHaveLength(2);
  }));

it('unusual input gives a result or a one-line error', () =>
  simulate({}, async ({ db, date, cluster }) => {
    await fill(db, 'a', 20);
    const none = db.list(['a'], { limit: 0 });
    expect(await none.toArray()).toEqual([]);
    expect(await valuesOf(db.list(['a'], { cursor: none.cursor }))).toEqual(upTo(20));
    expect(await db.count({ start: 'a', end: 'a' })).toBe(0);
    expect((await db.count([], { partitions: [0, 30] })) + (await db.count([], { partitions: [30, 64] }))).toBe(20);
    const longest = 'k'.repeat(1_022);
    await db.set(longest, 1);
    expect(await db.transaction((tx) => valuesOf(tx.list([longest], { limit: 1 })))).toEqual([1]);
    const refused = { code: 'invalid-argument', message: expect.stringMatching(/^.+$/) as string };
    const odd: object[] = [
      { limit: -1 },
      { limit: '5' },
      { pageSize: 0 },
      { reverse: 'yes' },
      { offset: 1 },
      { cursor: none.cursor },
      { cursor: ' ' },
      { at: -1 },
      { at: new Date(NaN) },
      { at: new Date(date().getTime() + 60_000) },
      { at: 2 ** 53 - 1 },
      { partitions: [0, 65] },
      { timeoutMs: 0 },
    ];
    for (const options of odd) await expect(async () => db.list([], options).toArray()).rejects.toMatchObject(refused);
    await expect(db.transaction((tx) => tx.count([]), { protocol: '2pc' })).rejects.toMatchObject(refused);
    await expect((await db.transaction((tx) => tx.list([]))).toArray()).rejects.toThrow('has ended');
    await expect(
      db.transaction((tx) =>
        upTo(101)
          .map(() => tx.count([]))
          .at(-1),
      ),
    ).rejects.toThrow('101 lists');
    cluster.crash('n1');
    cluster.crash('n2');
    await expect(db.count([], { timeoutMs: 5_000 })).rejects.toMatchObject({ code: 'unavailable' });
    await expect(db.transaction((tx) => tx.count([]), { timeoutMs: 5_000 })).rejects.toMatchObject({
      code: 'unavailable',
    });
  }));

it('a transaction lists at most 10,000 rows', () =>
  everywhere({ nodes: 1 }, async ({ db }) => {
    await fill(db, ['a'], 1_000);
    const count = (times: number): Promise<number[]> =>
      db.transaction((tx) => Promise.all(upTo(times).map(() => tx.count([['a']]))));
    expect(await count(10)).toHaveLength(10);
    await expect(count(11)).rejects.toMatchObject({ code: 'transaction-too-large' });
  }));
