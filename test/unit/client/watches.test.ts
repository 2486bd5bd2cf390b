/** Watches and expiry through the client API, in a simulated cluster and embedded. */
import { describe, expect, it, vi } from 'vitest';
import { commitProtocols, limits, type ChangeBatch, type Watch } from '../../../client/index.ts';
import { PageCall } from '../../../client/ranges/page-call.ts';
import { simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';
import { everywhere } from './everywhere.ts';

const nextOf = async (watch: Watch): Promise<ChangeBatch> => (await watch.next()).value as ChangeBatch;

it.each(commitProtocols)(
  '%s: watch and expiry',
  async (protocol) =>
    void (await simulate({ nodes: 3 }, async ({ cluster, sleep, date }) => {
      const db = await cluster.connect({ protocol });
      await db.set(['a', 0], 'before');
      const watch = db.watch(['a']);
      await watch.ready;
      const dueMs = date().getTime() + 2_000;
      await db.transaction((tx) => {
        tx.set(['a', 1], 'brief', { expireInMs: 2_000 });
        tx.delete(['a', 0]);
        tx.set('b', 1);
      });
      const { version, expiresAt } = (await db.entry(['a', 1])) ?? {};
      expect(Math.abs(Number(expiresAt) - dueMs)).toBeLessThan(50);
      expect(await db.list(['a'], { keysOnly: true }).toArray()).toEqual([{ key: ['a', 1], version, expiresAt }]);
      expect((await nextOf(watch)).changes).toEqual([
        { key: ['a', 0], version, deleted: true, expired: false },
        { key: ['a', 1], value: 'brief', version, expiresAt, deleted: false, expired: false },
      ]);
      await sleep(1_800);
      expect(await db.get(['a', 1])).toBe('brief');
      expect((await nextOf(watch)).changes).toMatchObject([{ key: ['a', 1], deleted: true, expired: true }]);
      expect([await db.get(['a', 1]), await db.count(['a'], { at: version })]).toEqual([undefined, 1]);
    })),
);

describe('a watch', () => {
  it('delivers a version of several pages as one event, and gives each partition range its share', () =>
    everywhere({ nodes: apiNodes }, async ({ db }) => {
      const { at: from } = await db.snapshot();
      const keys = [0, 1, 2, 3, 4, 5, 6, 7].map((i) => ['a', i]);
      await db.transaction((tx) => keys.forEach((key) => tx.set(key, new Uint8Array(150_000))));
      expect((await nextOf(db.watch([], { from }))).changes.map(({ key }) => key)).toEqual(keys);
      const half = (await db.members()).view.partitions / 2;
      const shares = await Promise.all(
        [0, half].map((i) => nextOf(db.watch([], { from, keysOnly: true, partitions: [i, i + half] }))),
      );
      expect(shares.flatMap(({ changes }) => changes.map(({ key }) => key)).sort()).toEqual(keys);
    }));

  it('survives an outage of all nodes, and resumes in another client', () =>
    simulate({}, async ({ db, cluster, sleep }) => {
      const watch = db.watch([['a']], { heartbeatMs: Infinity });
      await watch.ready;
      const first = nextOf(watch);
      for (const node of cluster.nodes) cluster.crash(node);
      await expect(db.watch([], { timeoutMs: 100 }).next()).rejects.toMatchObject({ code: 'unreachable' });
      await sleep(70_000);
      await cluster.calm();
      for (const value of [1, 2]) await db.set([['a']], value);
      const { changes, cursor } = await first;
      expect(changes).toMatchObject([{ value: 1 }]);
      expect((await nextOf((await cluster.connect()).watch([['a']], { from: cursor }))).changes).toMatchObject([
        { value: 2 },
      ]);
    }));

  it('advances its cursor while it is idle', () =>
    simulate({ nodes: apiNodes, history: { windowMs: 5_000 } }, async ({ db }) => {
      const watch = db.watch(['a']);
      await watch.ready;
      const old = watch.cursor;
      for (const value of [1, 2]) await db.set('b', value);
      const { changes, cursor } = await nextOf(watch);
      expect(changes).toEqual([]);
      await db.set('a', 1);
      expect((await nextOf(db.watch(['a'], { from: cursor }))).changes).toMatchObject([{ key: ['a'], value: 1 }]);
      await expect(db.watch(['a'], { from: old }).next()).rejects.toMatchObject({ code: 'history-gone' });
    }));

  it('ends when it or its database is closed, or when it is cancelled; many watches block no list', () =>
    simulate({ nodes: apiNodes }, async ({ db, sleep, now }) => {
      const stop = new AbortController();
      const watches = Array.from({ length: 100 }, (_, i) =>
        db.watch([['a']], { signal: i === 1 ? stop.signal : undefined }),
      );
      const ends = Promise.allSettled(watches.map((watch) => watch.next()));
      await sleep(200);
      const startedMs = now();
      await db.count([['a']]);
      expect(now() - startedMs).toBeLessThan(100);
      await watches[0]?.close();
      stop.abort();
      await db.close();
      expect((await ends).slice(0, 3)).toMatchObject([
        { value: { done: true } },
        { reason: { code: 'cancelled' } },
        { reason: { code: 'closed' } },
      ]);
    }));

  it.each([1, 2, 3])(
    'shares requests with watches that are ahead, behind or closing: seed %i',
    async (seed) =>
      void (await simulate({ nodes: apiNodes, seed }, async (stage) => {
        const { db, sleep } = stage;
        const { at: from } = await db.snapshot();
        const follow = async (pauseMs: number, watch = db.watch(['a'], { from })): Promise<unknown[]> => {
          const received: unknown[] = [];
          for await (const { changes } of watch) {
            // A consumer's changes to its value must not be visible to the others.
            if (received.push(...changes.map(({ value }) => (value as number[]).pop())) >= 160) break;
            if (pauseMs > 0) await sleep(pauseMs);
          }
          return received;
        };
        const leaving = db.watch(['a'], { from });
        const followed = Promise.all([
          follow(0, leaving),
          ...[0, 0, 1, 3, 7, 20, 100].map((pauseMs) => follow(pauseMs)),
        ]);
        for (let i = 0; i < 160; i += 4) {
          const filling = new Uint8Array(i % 40 === 20 ? 300_000 : 1);
          await db.transaction((tx) => [0, 1, 2, 3].forEach((part) => tx.set(['a', part], [filling, i + part])));
          if (i === 80) await sleep(200).then(() => leaving.close());
        }
        const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i);
        expect(await followed).toEqual([84, 160, 160, 160, 160, 160, 160, 160].map(upTo));
      })),
  );

  it('skips the changes that it has already seen in a shared reply, and can end independently', () =>
    everywhere({ nodes: apiNodes }, async ({ db }) => {
      const ahead = db.watch(['a']);
      await ahead.ready;
      const from = ahead.cursor;
      await db.set(['a', 1], 1);
      await nextOf(ahead);
      await db.set(['a', 2], 2);
      const asked = vi.spyOn(PageCall.prototype, 'begin');
      const stop = new AbortController();
      const watches = [
        db.watch(['a'], { from }),
        ahead,
        db.watch(['a'], { from, signal: stop.signal }),
        db.watch(['a'], { from }),
      ];
      const ends = Promise.allSettled(watches.map(async (watch) => (await watch.next()).value?.changes[0]?.value));
      stop.abort();
      await watches[3]?.close();
      expect(await ends).toMatchObject([
        { value: 1 },
        { value: 2 },
        { reason: { code: 'cancelled' } },
        { value: undefined },
      ]);
      expect(asked).toHaveBeenCalledOnce();
      asked.mockRestore();
    }));

  it('has no open request at any node while its consumer is busy', () =>
    simulate({ nodes: apiNodes }, async ({ db, sleep }) => {
      const open = async (): Promise<number> =>
        (await db.status()).reduce((sum, { history }) => sum + (history?.watches ?? NaN), 0);
      const watch = db.watch(['a']);
      await watch.ready;
      const first = nextOf(watch);
      await sleep(100);
      expect(await open()).toBe(1);
      for (let i = 0; i < 50; i++) await db.set(['a', i], i);
      expect(await open()).toBe(0);
      const batches = [await first];
      while (batches.length < 50) batches.push(await nextOf(watch));
      expect(batches.map(({ changes }) => changes[0]?.value)).toEqual([...batches.keys()]);
    }));

  it('refuses invalid options', () =>
    everywhere({ nodes: apiNodes }, async ({ db }) => {
      const odd: object[] = [
        { from: 'x' },
        { from: 2 ** 53 - 1 },
        { partitions: [3, 3] },
        { heartbeatMs: 0 },
        { signal: 1 },
        { at: 1 },
      ];
      for (const options of odd)
        await expect(async () => db.watch([], options).next()).rejects.toMatchObject({ code: 'invalid-argument' });
    }));
});

describe('an expiry', () => {
  it('is removed by a set, and kept by atomic operations', () =>
    simulate({ nodes: apiNodes }, async ({ db, sleep }) => {
      const hit = (): Promise<void> => db.transaction((tx) => tx.add('hits', 1, { max: 2, expireInMs: 1_000 }));
      await db.set('kept', 1, { expireInMs: 1_000 });
      await db.set('kept', 2);
      await hit();
      const { expiresAt } = (await db.entry('hits')) ?? {};
      await sleep(500);
      await hit();
      await expect(hit()).rejects.toMatchObject({ code: 'bound-crossed', details: { value: 2 } });
      expect(await db.entry('hits')).toMatchObject({ value: 2, expiresAt });
      await sleep(501);
      await hit();
      expect(await db.getMany(['kept', 'hits'])).toEqual([2, 1]);
    }));

  it('applies to gets and lists from the exact expiry time', () =>
    simulate({ nodes: apiNodes }, async ({ db, sleep, date }) => {
      const reads = [
        () => db.get('a'),
        () => db.transaction((tx) => tx.get('a')),
        async () => (await db.list([]).next()).value?.value,
        () => db.transaction(async (tx) => (await tx.count([])) || undefined),
      ];
      for (const [way, read] of reads.entries()) {
        const expireAt = new Date(date().getTime() + 333);
        await db.set('a', 1, { expireAt });
        expect(await read()).toBe(1);
        await sleep(expireAt.getTime() - date().getTime() + 1);
        expect([way, await read()]).toEqual([way, undefined]);
      }
      await db.set('a', 1, { expireAt: new Date(-5) });
      expect(await db.get('a')).toBeUndefined();
    }));

  it('that is invalid is refused', () =>
    simulate({ nodes: 1 }, async ({ db, date }) => {
      const odd: object[] = [
        { expireInMs: 0 },
        { expireInMs: NaN },
        { expireAt: 5 },
        { expireAt: new Date(NaN) },
        { expireInMs: 1, expireAt: date() },
        { ttl: 1 },
      ];
      for (const options of odd) {
        await expect(db.set('a', 1, options)).rejects.toMatchObject({ code: 'invalid-argument' });
        await expect(db.transaction((tx) => tx.set('a', 1, options))).rejects.toMatchObject({
          code: 'invalid-argument',
        });
      }
      await expect(db.set('a', new Uint8Array(limits.valueBytesMax - 14), { expireInMs: 1 })).rejects.toThrow(
        'with an expiry',
      );
    }));
});
