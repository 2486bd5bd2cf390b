/** Results of operations, conditional writes, expiry changes, pages, follow and changing schemas. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { RateLimitStore } from '../../../client/adapters/express-rate-limit.ts';
import { Peer } from '../../../client/connection/peer.ts';
import { limits, space } from '../../../client/index.ts';
import { GetCall } from '../../../client/transaction/single.ts';
import { simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';

const run = (fn, options = {}) => simulate({ nodes: apiNodes, ...options }, fn);
const onThreeNodes = (fn) => run(fn, { nodes: 3 });
const estimated = (estimate) =>
  expect.objectContaining({ code: 'result-unknown', details: expect.objectContaining({ estimate }) });
const ids = (rows) => rows.map(({ key }) => key[1]);
const upTo = (n) => Array.from({ length: n }, (_, i) => i + 1);

describe('the result of an operation', () => {
  it('is different for each concurrent caller, without conflicts', async () => {
    await run(async ({ db, cluster }) => {
      const other = await cluster.connect();
      const results = await Promise.all(upTo(40).map((i) => (i % 2 ? db : other).add('n', 1, { expireInMs: 60_000 })));
      expect(results.map(({ value }) => value).sort((a, b) => a - b)).toEqual(upTo(40));
      expect(new Set(results.map(({ version }) => version)).size).toBeLessThan(40);
      const { expiresAt } = await db.entry('n');
      for (const result of results) expect(result).toMatchObject({ expiresAt });
      expect(db.stats.retries + other.stats.retries).toBe(0);
      await expect(db.add('n', 1, { max: 40 })).rejects.toMatchObject({ code: 'bound-crossed' });
    });
  });

  it('is available after the commit of a transaction, and not before', async () => {
    await run(async ({ db }) => {
      await db.set('low', 3n);
      const [low, high] = await db.transaction((tx) => {
        expect(() => tx.result('low')).toThrow(/call add, min or max/);
        expect(tx.min('low', 5n)).toBeUndefined();
        tx.max('high', 5);
        tx.add('high', 2);
        expect(() => tx.result('low').value).toThrow(/only after/);
        return [tx.result('low'), tx.result('high')];
      });
      expect([low.value, high.value, high.expiresAt]).toEqual([3n, 7, undefined]);
    });
  });

  it('is only estimated if the coordinator dies', async () => {
    await onThreeNodes(async ({ db, cluster }) => {
      await db.add('n', 1);
      const killed = cluster.crashAt(cluster.replicasOf('n')[0], 'send committed');
      const result = await db.add('n', 1);
      expect(() => result.value).toThrow(estimated(2));
      await db.set('stored', result);
      expect(await db.get('stored')).toStrictEqual({ version: expect.any(Number), expiresAt: undefined });
      await killed;
      expect(await db.get('n')).toBe(2);
    });
  });

  it('fails no caller that ignores it, even if the key cannot be read either', async () => {
    await onThreeNodes(async ({ db, cluster }) => {
      await db.add('n', 1);
      const reads = vi.spyOn(GetCall.prototype, 'begin').mockRejectedValue(new Error('no read'));
      onTestFinished(() => reads.mockRestore());
      const killed = cluster.crashAt(cluster.replicasOf('n')[0], 'send committed');
      const result = await db.transaction((tx) => (tx.add('n', 1), tx.result('n')));
      await killed;
      expect(JSON.parse(JSON.stringify(result))).toEqual({ version: result.version });
      expect(() => result.value).toThrow(expect.objectContaining({ code: 'result-unknown', definite: false }));
    });
  });

  it('is estimated for the rate limiter', async () => {
    await onThreeNodes(async ({ db, cluster }) => {
      const store = new RateLimitStore(db, { prefix: 'hits' });
      await store.increment('ann');
      const [{ key }] = await db.list(['hits']).toArray();
      const killed = cluster.crashAt(cluster.replicasOf(key)[0], 'send committed');
      expect(await store.increment('ann')).toEqual({ totalHits: 2, resetTime: expect.any(Date) });
      await killed;
    });
  });

  it('is estimated at its own version if the key has changed again meanwhile', async () => {
    await onThreeNodes(async ({ db, cluster }) => {
      const other = await cluster.connect();
      await db.add('n', 1);
      // Reads of the past work once a list does.
      expect(await db.count([])).toBe(1);
      cluster.slow(['c1'], 400);
      const killed = cluster.crashAt(cluster.replicasOf('n')[0], 'send committed');
      const result = db.add('n', 1, { timeoutMs: 60_000 });
      await killed;
      expect(await other.add('n', 10)).toMatchObject({ value: 12 });
      await expect(result.then(({ value }) => value)).rejects.toEqual(estimated(2));
    });
  });
});

describe('single calls', () => {
  it('write on a condition, with one winner', async () => {
    await run(async ({ db, cluster }) => {
      const clients = await Promise.all(upTo(3).map(() => cluster.connect()));
      const winners = async (write) => (await Promise.all(clients.map(write))).filter(Boolean);
      const created = await winners((client, i) => client.setIfAbsent('k', i));
      expect(created).toMatchObject([{ version: (await db.entry('k')).version }]);
      const replaced = await winners((client) => client.setIfVersion('k', created[0].version, undefined));
      expect(replaced).toHaveLength(1);
      expect([await db.has('k'), await db.has('j'), await db.transaction((tx) => tx.has('k'))]).toEqual([
        true,
        false,
        true,
      ]);
      expect(await db.setIfVersion('k', undefined, 1)).toBeUndefined();
      expect(await db.deleteIfVersion('k', created[0].version)).toBe(false);
      expect(await db.deleteIfVersion('k', replaced[0].version)).toBe(true);
      expect(await db.setIfVersion('k', undefined, 1)).toBeDefined();
      const snapshot = await db.snapshot();
      expect(await winners((client) => client.deleteIfPresent('k'))).toEqual([true]);
      expect([await snapshot.has('k'), await db.has('k')]).toEqual([true, false]);
      await snapshot.close();
      await expect(db.setIfVersion('k', '5', 1)).rejects.toMatchObject({ code: 'invalid-argument' });
    });
  });

  it('renew, keep and remove an expiry', async () => {
    await run(async ({ db, sleep }) => {
      for (const key of ['renewed', 'kept', 'removed']) await db.set(key, 1, { expireInMs: 5_000 });
      const { expiresAt } = await db.entry('kept');
      expect(await db.expire('renewed', { expireInMs: 20_000 })).toBe(true);
      await db.set('kept', 2, { keepExpiry: true, expireInMs: 60_000 });
      expect(await db.entry('kept')).toMatchObject({ value: 2, expiresAt });
      expect(await db.transaction((tx) => tx.expire('removed', null))).toBe(true);
      await sleep(10_000);
      expect(await db.has('kept')).toBe(false);
      expect(await db.expire('kept', { expireInMs: 1_000 })).toBe(false);
      expect(await db.getMany(['renewed', 'kept', 'removed'])).toEqual([1, undefined, 1]);
      await sleep(20_000);
      expect(await db.getMany(['renewed', 'removed'])).toEqual([undefined, 1]);
      await expect(db.expire('removed', {})).rejects.toMatchObject({ code: 'invalid-argument' });
    });
  });

  it('change an expiry on the node, as an ordinary write for watches and history', async () => {
    await run(async ({ db }) => {
      const text = 'x'.repeat(10_000);
      const { version } = await db.set(['page', 1], text);
      const asked = vi.spyOn(Peer.prototype, 'ask');
      onTestFinished(() => asked.mockRestore());
      expect(await db.expire(['page', 1], { expireInMs: 60_000 })).toBe(true);
      expect(await db.expire(['page', 2], { expireInMs: 60_000 })).toBe(false);
      const replaced = await db.set(['page', 1], 'short', { keepExpiry: true });
      expect(asked.mock.calls.map(([, { kind, size }]) => [kind, size < 200])).toEqual(Array(3).fill(['commit', true]));
      const changes = [];
      for await (const batch of db.watch(['page'], { from: version })) if (changes.push(...batch.changes) === 2) break;
      const { expiresAt } = await db.entry(['page', 1]);
      expect(expiresAt).toBeInstanceOf(Date);
      expect(changes).toMatchObject([
        { value: text, expiresAt },
        { value: 'short', expiresAt, version: replaced.version },
      ]);
      expect(await db.list(['page'], { at: version }).toArray()).toEqual([{ key: ['page', 1], value: text, version }]);
    });
  });

  it('lose no concurrent change of the value or the expiry, and do not conflict', async () => {
    await run(async ({ db }) => {
      await db.set('n', 0);
      const expireAt = new Date('2100-01-01');
      await Promise.all(upTo(30).map((i) => (i % 3 === 0 ? db.expire('n', { expireAt }) : db.add('n', 1))));
      expect(await db.entry('n')).toMatchObject({ value: 20, expiresAt: expireAt });
      const written = await Promise.all(upTo(10).map((i) => db.set('n', i, { keepExpiry: true })));
      expect(new Set(written.map(({ version }) => version)).size).toBe(10);
      expect([(await db.entry('n')).expiresAt, db.stats.retries]).toEqual([expireAt, 0]);
    });
  });

  it('refuse an expiry for which the value has no room', async () => {
    await run(async ({ db }) => {
      const large = new Uint8Array(limits.valueBytesMax - 9);
      await db.set('large', large);
      await db.set('small', 1, { expireInMs: 60_000 });
      const tooLarge = { code: 'value-too-large' };
      await expect(db.expire('large', { expireInMs: 1_000 })).rejects.toMatchObject(tooLarge);
      await expect(db.set('small', large, { keepExpiry: true })).rejects.toMatchObject(tooLarge);
    });
  });
});

describe('an operation on a key with a schema', () => {
  it('does not conflict if the schema is a range, and stops at its end', async () => {
    await run(async ({ db, cluster }) => {
      const stock = space('stock', z.number().int().positive().default(1));
      const other = await cluster.connect();
      await db.set(stock(1), 21);
      const sales = await Promise.allSettled(upTo(24).map((i) => (i % 2 ? db : other).add(stock(1), -1)));
      const refusals = sales.flatMap(({ reason }) => reason?.code ?? []);
      expect([refusals, await db.get(stock(1))]).toEqual([Array(4).fill('value-invalid'), 1]);
      expect(db.stats.retries + other.stats.retries).toBe(0);
    });
  });

  it('succeeds exactly if the schema accepts the result', async () => {
    const numbers = [
      -(2 ** 31) - 1,
      -1,
      -Number.MIN_VALUE,
      0,
      Number.MIN_VALUE,
      0.5,
      1 - 2 ** -53,
      1,
      3,
      2 ** 32,
      2 ** 53,
    ];
    const schemas = [
      ...[z.number(), z.int(), z.int32(), z.uint32().optional(), z.number().gt(0).lt(1), z.number().min(1).min(-1)],
      ...[z.number().gt(-1).negative(), z.number().multipleOf(3), z.number().refine((n) => n !== 1)],
      ...[z.number().optional().refine(Boolean), z.bigint().positive().lt(3n)],
    ];
    await run(async ({ db }) => {
      for (const [name, schema] of schemas.entries()) {
        const counter = space(`counter${name}`, schema);
        const deltas = [...numbers, 0n, 1n, 2n, 3n];
        const added = deltas.map((delta, i) => db.add(counter(i), delta).then(Boolean, ({ code }) => code));
        expect(await Promise.all(added)).toEqual(deltas.map((n) => schema.safeParse(n).success || 'value-invalid'));
      }
    });
  });
});

describe('ranges', () => {
  const log = space('log').withKey();
  const fill = (db, count) => db.transaction((tx) => upTo(count).forEach((i) => tx.set(log(i), i)));

  it('have an exclusive start and an inclusive end, and begin at an empty cursor', async () => {
    await run(async ({ db }) => {
      await fill(db, 5);
      await db.set('m', 0);
      const found = async (selector, options?) => ids(await db.list(selector, options).toArray());
      expect(await found({ after: log(2), through: log(4) })).toEqual([3, 4]);
      expect(await found({ after: log(3) }, { reverse: true })).toEqual([5, 4]);
      expect(await found({ after: log(4), end: log(4) })).toEqual([]);
      for (const cursor of ['', null]) expect(await found(log.prefix(), { cursor, limit: 1 })).toEqual([1]);
    });
  });

  it.each([false, true])('have pages in both directions (reverse: %s)', async (reverse) => {
    await run(async ({ db }) => {
      await fill(db, 6);
      const seen = [];
      let page = { next: null };
      for (const link of ['next', 'next', 'next', 'previous', 'previous', 'next']) {
        page = await db.page(log, { limit: 2, reverse, cursor: page[link] });
        const rows = ids(page.rows).map((id) => (reverse ? 7 - id : id));
        seen.push(`${page.previous ? '<' : ''}${rows.join('')}${page.next ? '>' : ''}`);
      }
      expect(seen).toEqual(['12>', '<34>', '<56', '<34>', '12>', '<34>']);
    });
  });

  it('are listed, followed, and listed again when the history is gone', async () => {
    await run(
      async ({ db, sleep }) => {
        await fill(db, 2);
        const follower = db.follow(log);
        const next = async () => (await follower.next()).value;
        expect(await next()).toMatchObject({ type: 'rows', rows: [{ value: 1 }, { value: 2 }] });
        await db.set(log(3), 3);
        expect(await next()).toMatchObject({ type: 'changes', changes: [{ value: 3 }] });
        for (let i = 0; i < 20; i++) {
          await db.set(log(1), 10 + i);
          await sleep(2_000);
        }
        expect(await next()).toMatchObject({ type: 'rows', rows: [{ value: 29 }, { value: 2 }, { value: 3 }] });
        const waiting = follower.next();
        await sleep(100);
        await follower.close();
        expect((await waiting).done).toBe(true);
        expect(() => db.follow({ nothing: 1 })).toThrow(/nothing/);
      },
      { history: { windowMs: 5_000 } },
    );
  });

  it('are followed once an unavailable cluster is back', async () => {
    await onThreeNodes(async ({ db, cluster, sleep }) => {
      await fill(db, 1);
      for (const node of ['n1', 'n2']) cluster.crash(node);
      const follower = db.follow(log);
      const first = follower.next();
      await sleep(25_000);
      await cluster.calm();
      expect((await first).value.rows).toHaveLength(1);
      await follower.close();
    });
  });
});

describe('a changed schema', () => {
  const schema = z.object({ name: z.string() });
  const person = space('person', schema);

  it('lets lists and watches skip old values, and tells stored data from input', async () => {
    await run(async ({ db }) => {
      const { version } = await db.set('start', 0);
      for (const [id, value] of [{ name: 'a' }, 'old', 'old', { name: 'd' }].entries())
        await db.set(['person', id], value);
      const invalid = (source) => ({ code: 'value-invalid', details: { source } });
      await expect(db.list(person).toArray()).rejects.toMatchObject(invalid('stored'));
      await expect(db.set(person(9), 'old')).rejects.toMatchObject(invalid('input'));
      const skipped = [];
      const onInvalid = ({ details }) => skipped.push(details.key[1]);
      expect(ids(await db.list(person, { onInvalid, limit: 2 }).toArray())).toEqual([0, 3]);
      expect(ids(await db.transaction((tx) => tx.list(person, { onInvalid }).toArray()))).toEqual([0, 3]);
      const watched = [];
      for await (const { changes } of db.watch(person, { from: version, onInvalid }))
        if (watched.push(...ids(changes)) === 2) break;
      expect([watched, skipped]).toEqual([
        [0, 3],
        [1, 2, 1, 2, 1, 2],
      ]);
    });
  });

  it('migrates old values when they are read, but not input', async () => {
    await run(async ({ db }) => {
      const migrating = space('person', schema, { migrate: (name) => ({ name }) });
      await db.set(['person', 1], 'old');
      await db.set(['person', 2], 7);
      expect(await db.get(migrating(1))).toEqual({ name: 'old' });
      await expect(db.get(migrating(2))).rejects.toThrow(/migrated value/);
      await expect(db.set(migrating(1), 'old')).rejects.toMatchObject({ code: 'value-invalid' });
      expect(await db.get(['person', 1])).toBe('old');
    });
  });
});
