/** The options that applications bring along from the other stores of each library. */
import { promisify } from 'node:util';
import Keyv from 'keyv';
import { createStorage } from 'unstorage';
import { afterAll, expect, it, vi } from 'vitest';
import { RateLimitStore } from '../../../client/adapters/express-rate-limit.ts';
import { SessionStore } from '../../../client/adapters/express-session.ts';
import { KeyvStore } from '../../../client/adapters/keyv.ts';
import { CheckpointSaver } from '../../../client/adapters/langgraph.ts';
import { driver } from '../../../client/adapters/unstorage.ts';
import { open } from '../../../client/index.ts';

const db = await open(':memory:', { timeoutMs: 60_000 });
afterAll(() => db.close());

const hourMs = 3_600_000;
const hoursLeft = async (key) => Math.round(((await db.entry(key)).expiresAt - Date.now()) / hourMs) || undefined;
const call = (store, method, ...args) => promisify(store[method]).call(store, ...args);

it('every adapter ignores an unknown option, and refuses a known one of another type', () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  const classes = [KeyvStore, SessionStore, RateLimitStore, CheckpointSaver];
  for (const make of [
    ...classes.map((Store) => (options) => new Store(db, options)),
    (options) => driver(db, options),
  ]) {
    make({ prefix: 'p', scanCount: 5, client: undefined });
    expect(warn.mock.calls.splice(0)).toEqual([]);
    expect(() => make({ prefix: {} })).toThrow(/prefix .* must be of type string/);
  }
  warn.mockRestore();
});

it('the session store takes ttl, disableTouch, disableTTL and serializer', async () => {
  const data = { cookie: {}, hours: 3 };
  const lives = [];
  for (const options of [{ ttl: 7_200 }, { ttl: ({ hours }) => hours * 3_600 }, { disableTTL: true }]) {
    const store = new SessionStore(db, { prefix: 's', ...options });
    await call(store, 'set', 'id', data);
    await call(store, 'touch', 'id', data);
    lives.push(await hoursLeft(['s', 'id']));
  }
  expect(lives).toEqual([2, 3, undefined]);
  const serializer = { stringify: ({ hours }) => `${hours}`, parse: async (text) => ({ text }) };
  const store = new SessionStore(db, { prefix: 's', disableTouch: true, serializer });
  await call(store, 'set', 'id', data);
  await call(store, 'touch', 'id', { cookie: { expires: new Date(Date.now() + hourMs) } });
  expect([await hoursLeft(['s', 'id']), await call(store, 'all')]).toEqual([24, { id: { text: '3' } }]);
  await expect(call(store, 'destroy', { startsWith: '' })).rejects.toThrow(/must be a string/);
});

it('the Keyv store has a default time to live', async () => {
  await new Keyv({ store: new KeyvStore(db, { ttl: hourMs }) }).set('k', 1);
  expect(await hoursLeft(['keyv', 'keyv', 'keyv:k'])).toBe(1);
});

it.each([undefined, {}, { prefix: undefined }, { prefix: null }])('the rate limiter needs a prefix: %j', (options) => {
  expect(() => new RateLimitStore(db, options)).toThrow('needs a prefix');
});

it('the rate limiter can start the window again with each hit', async () => {
  const store = new RateLimitStore(db, { prefix: 'rate-limit', resetExpiryOnChange: true });
  await db.set(['rate-limit', 'ip'], 1, { expireInMs: hourMs });
  store.init({ windowMs: 5 * hourMs });
  expect([(await store.increment('ip')).totalHits, await hoursLeft(['rate-limit', 'ip'])]).toEqual([2, 5]);
});

it('unstorage mounts are kept apart by base, and can be protected', async () => {
  const mount = (options) => createStorage({ driver: driver(db, options) });
  const a = mount({ base: 'a' });
  const b = mount({ base: 'ab:' });
  await Promise.all([a.setItem('k', 1), b.setItem('k', 2)]);
  await a.clear();
  await mount({ base: 'ab', noClear: true }).clear();
  const readOnly = mount({ base: 'ab', readOnly: true });
  await Promise.all([readOnly.setItem('other', 3), readOnly.removeItem('k'), readOnly.clear()]);
  expect([await a.getKeys(), await b.getKeys(), await b.getItem('k')]).toEqual([[], ['k'], 2]);
});

it('unstorage finds items that lie outside its base only with ignoreBase', async () => {
  const mount = (options = {}) => driver(db, { prefix: 'upgraded', base: 'shop', ...options });
  await mount({ base: undefined }).setItem('users:ann', 'admin');
  expect(await mount({ ignoreBase: true }).getItem('users:ann')).toBe('admin');
  expect(await mount().getItem('users:ann')).toBeNull();
});

it('an interrupted deleteThread says what it has deleted', async () => {
  await db.set([['langgraph', 'cut'], 'checkpoint', '', '1'], {});
  const stop = new AbortController();
  const deleteAll = (prefix, options) =>
    db.deleteAll(prefix, { ...options, signal: stop.signal }).finally(() => stop.abort());
  await expect(new CheckpointSaver(Promise.resolve({ deleteAll })).deleteThread('cut')).rejects.toMatchObject({
    code: 'cancelled',
    definite: false,
    details: { deleted: 1 },
  });
});
