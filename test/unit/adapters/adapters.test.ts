/** What the libraries' own suites do not cover, on an embedded database and through the libraries themselves. */
import { emptyCheckpoint } from '@langchain/langgraph-checkpoint';
import { promisify } from 'node:util';
import Keyv from 'keyv';
import { createStorage } from 'unstorage';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { RateLimitStore } from '../../../client/adapters/express-rate-limit.ts';
import { SessionStore } from '../../../client/adapters/express-session.ts';
import { KeyvStore } from '../../../client/adapters/keyv.ts';
import { CheckpointSaver } from '../../../client/adapters/langgraph.ts';
import { driver } from '../../../client/adapters/unstorage.ts';
import { open } from '../../../client/index.ts';

const db = open(':memory:', { timeoutMs: 60_000 });
afterAll(async () => (await db).close());

const long = `a:${'é'.repeat(2_000)}`;
const cut = '😀'.slice(0, 1);

describe('keyv', () => {
  it('takes any key and any time to live', async () => {
    const keyv = new Keyv({ store: new KeyvStore(db), namespace: 'keys', throwOnErrors: true });
    const keys = [`${long}1`, `${long}2`, cut, '', 'x'.repeat(250) + '😀'];
    for (const key of keys) await keyv.set(key, key);
    const listed = [];
    for await (const [key] of keyv.iterator()) listed.push(key);
    expect([await keyv.getMany(keys), listed.sort()]).toEqual([keys, keys.toSorted()]);
    for (const ttl of [0, 600_000.5, Infinity, -1]) await keyv.set(`ttl${ttl}`, 1, ttl);
    expect(await keyv.hasMany(['ttl0', 'ttl600000.5', 'ttlInfinity', 'ttl-1'])).toEqual([true, true, true, false]);
    expect(await keyv.getMany(Array.from({ length: 1_001 }, (_, i) => `none${i}`))).toHaveLength(1_001);
  });

  it('keeps the order of calls that are not awaited', async () => {
    const store = new KeyvStore(db);
    const calls = [
      store.set('k', 1),
      store.get('k'),
      store.delete('k'),
      store.set('k', 2),
      store.clear(),
      store.has('k'),
    ];
    expect(await Promise.all(calls)).toEqual([undefined, 1, true, undefined, undefined, false]);
  });

  it('reports a failed connection in its calls', async () => {
    await expect(new KeyvStore(Promise.reject(new Error('no database'))).get('k')).rejects.toThrow('no database');
    expect(() => new KeyvStore('./data')).toThrow(/needs a Database/);
  });
});

describe('unstorage', () => {
  it('stores, lists and clears items, raw values and expiries', async () => {
    const storage = createStorage();
    storage.mount('data', driver(db));
    await storage.setItem('data:a:1', { n: 1 }, { ttl: 600 });
    await storage.setItem(`data:${long}`, cut);
    await storage.setItemRaw('data:ab', Buffer.from([0, 255]));
    expect(await storage.getItem('data:a:1')).toEqual({ n: 1 });
    expect(await storage.getItem(`data:${long}`)).toBe(cut);
    expect(await storage.getItemRaw('data:ab')).toEqual(Buffer.from([0, 255]));
    expect(await storage.getItem('data:none')).toBeNull();
    expect((await storage.getMeta('data:a:1')).ttl).toBeGreaterThan(0);
    expect(await storage.getKeys('data:a')).toEqual(['data:a:1', `data:${long}`]);
    await storage.removeItem('data:a:1');
    expect([await storage.hasItem('data:a:1'), await storage.hasItem('data:ab')]).toEqual([false, true]);
    await storage.clear();
    expect(await storage.getKeys()).toEqual([]);
  });

  it('reports the changes of other clients', async () => {
    const [reader, writer] = [1, 2].map(() => createStorage({ driver: driver(db, { prefix: 'watched' }) }));
    const events = [];
    await reader.watch((event, key) => events.push([event, key]));
    for (const key of ['k', long]) {
      await writer.setItem(key, 1);
      await writer.removeItem(key);
    }
    await vi.waitFor(() => expect(events).toHaveLength(4), { timeout: 60_000 });
    expect(events).toEqual(['k', long].flatMap((key) => ['update', 'remove'].map((event) => [event, key])));
    await reader.dispose();
  });
});

describe('express-session', () => {
  it('renews a session without overwriting or recreating it', async () => {
    const store = new SessionStore(db);
    const call = (name, ...args) => promisify(store[name]).call(store, ...args);
    const until = (ms) => ({ cookie: { expires: new Date(Date.now() + ms) } });
    const expiry = async () => (await (await db).entry(['express-session', 'a'])).expiresAt.getTime();
    await call('set', 'a', { ...until(600_000), user: 'alice' });
    const before = await expiry();
    await call('touch', 'a', until(6_000_000));
    expect(await expiry()).toBeGreaterThan(before + 3_000_000);
    await call('touch', 'gone', until(600_000));
    await call('set', 'over', until(-1));
    await call('set', 'browser', { cookie: {} });
    expect(await call('all')).toEqual({ a: expect.objectContaining({ user: 'alice' }), browser: { cookie: {} } });
    await call('destroy', 'a');
    expect([await call('get', 'a'), await call('length')]).toEqual([null, 1]);
    await call('clear');
    expect(await call('length')).toBe(0);
  });
});

describe('express-rate-limit', () => {
  it('gives each hit its own number, and never counts below zero', async () => {
    const stores = [1, 2].map(() => new RateLimitStore(db, { prefix: 'rate-limit' }));
    for (const store of stores) store.init({ windowMs: 3_600_000 });
    const [store] = stores;
    const hits = await Promise.all(Array.from({ length: 100 }, (_, i) => stores[i % 2].increment(long)));
    expect(hits.map(({ totalHits }) => totalHits).sort((a, b) => a - b)).toEqual(hits.map((_, i) => i + 1));
    await store.decrement(long);
    expect(await store.get(long)).toEqual({ totalHits: 99, resetTime: hits[0].resetTime });
    await store.resetKey(long);
    await store.decrement(long);
    expect(await store.get(long)).toBeUndefined();
    await store.increment('b');
    await store.resetAll();
    expect((await store.increment('b')).totalHits).toBe(1);
  });
});

describe('langgraph', () => {
  it('stores values larger than a transaction, and keeps the forks of a thread apart', async () => {
    const saver = new CheckpointSaver(db);
    const values = ['0123456789'.repeat(500_000), 'the other fork'];
    const configs = [];
    for (const text of values) {
      const versions = { text: saver.getNextVersion(1) };
      const checkpoint = { ...emptyCheckpoint(), channel_values: { text }, channel_versions: versions };
      configs.push(await saver.put({ configurable: { thread_id: 't' } }, checkpoint, {}, versions));
    }
    for (const [i, config] of configs.entries())
      expect((await saver.get(config)).channel_values.text === values[i]).toBe(true);
    await saver.deleteThread('t');
    expect(await (await db).count({ startsWith: [['langgraph']] })).toBe(0);
  });
});
