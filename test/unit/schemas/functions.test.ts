/** Two migration functions under one version number. */
import { appendFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import { minifySync } from 'rolldown/utils';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { open, space, tenant } from '../../../client/index.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { routerOf } from '../../../client/router-of.ts';
import { identityOf } from '../../../client/schemas/functions/identity.ts';
import { changeRecord, lastStored, readRecord } from '../../../client/schemas/records.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { inCluster } from '../backup/scene.ts';
import { outdated, run } from './programs.ts';

const tagged = (o) => ({ ...o, tag: 'x' });
const inCents = (o) => ({ ...o, price: o.price * 100 });
const times = (rate, o) => ({ ...o, price: o.price * rate });
const refused = outdated({ migration: 2 });
const onOneNode = (test, options = {}) => run(test, { nodes: 1, ...options });
const price = (convert, version = 2, more = {}) => space('price', { version, migrations: { 2: convert, ...more } });
const first = space('price', { version: 1 });

describe('the comparison of two functions', () => {
  const accepts = (recorded, later, isUsedUp = false) =>
    ['same', isUsedUp && 'alike'].includes(identityOf(later).likenessTo(identityOf(recorded).hashes));
  const counting =
    (calls, rate = 100) =>
    (o) => (calls++, { ...o, price: o.price * rate });
  const wrapped = (convert, state) => (o) => {
    state.keys.push(o.id);
    if (++state.calls === state.fatal) throw new Error('stop');
    return convert(o);
  };
  const hooked = (hook) => (o, key) => (hook?.(o, key), inCents(o));
  const withTable =
    (rates, cache = {}) =>
    (o) => ({ ...o, price: o.price * (cache[o.currency] ??= rates[o.currency]) });
  const parsing =
    (rate, schema = z.object({ price: z.number().transform((n) => n * rate) })) =>
    (o) =>
      schema.parse(o);
  const withLibrary = (trim) => (o) => ({ ...o, name: trim(o.name) });
  class Money {
    rate;
    constructor(rate) {
      this.rate = rate;
    }
    of(amount) {
      return amount * this.rate;
    }
  }
  const withMoney = (money) => (o) => ({ ...o, price: money.of(o.price) });
  const logging = (o) => {
    console.log('converting', o);
    appendFileSync('/no/such/file', `${o.id}`);
    if (process.env['STOP_AT'] === String(o.id)) process.exit(1);
    return { ...o, price: o.price * 100 };
  };
  const stamping = (seen) => (o) => (seen.push(o), { ...o, at: new Date(), id: Math.random() });

  it.each([
    ['a counter', counting(0), counting(70)],
    ['a removed counter', counting(5), inCents],
    ['logs', logging, inCents],
    [
      'a planned failure',
      wrapped(inCents, { keys: [], calls: 0, fatal: 1 }),
      wrapped(inCents, { keys: [1], calls: 9 }),
    ],
    ['a removed wrapper', wrapped(inCents, { keys: [], calls: 0, fatal: 3 }), inCents],
    ['a hook', hooked((o) => o.id === 7 && process.exit(1)), hooked(undefined)],
    ['a mock', vi.fn(inCents), vi.fn(inCents)],
    ['a cache', withTable({ EUR: 100 }), withTable({ EUR: 100 }, { EUR: 100 })],
    ['a schema', parsing(100), parsing(100)],
    ['a bound function', times.bind(null, 100), times.bind(null, 100)],
    ['the clock and chance', stamping([]), stamping([1])],
    ['a log of the key', (o, [, id]) => (console.log(id), { ...o, price: o.price * 100 }), inCents],
    ['a wrapper for all arguments', (...all: [unknown]) => (console.log('row'), inCents(...all)), inCents],
  ])('accepts %s', (_, a, b) => {
    expect([accepts(a, b), accepts(b, a), accepts(a, b, true), accepts(b, a, true)]).not.toContain(false);
  });

  it.each([
    ['another field', tagged, inCents],
    ['a further field', tagged, (o) => inCents(tagged(o))],
    ['numbers', (n) => n * 100, (n) => n / 100],
    ['a rate beside a counter', counting(0), counting(0, 1_000)],
    ['a table beside a cache', withTable({ EUR: 100, JPY: 1 }), withTable({ EUR: 100, JPY: 100 })],
    ['a field of an instance', withMoney(new Money(100)), withMoney(new Money(10))],
    ['a schema', parsing(100), parsing(10)],
    ['a bound argument', times.bind(null, 100), times.bind(null, 10)],
    ['a mock', vi.fn(inCents), vi.fn(tagged)],
    ['swapped fields', (o) => ({ x: o.a, y: o.b }), (o) => ({ y: o.a, x: o.b })],
    ['a branch', (o) => (o.unit === 'EUR' ? inCents(o) : o), (o) => (o.unit === 'EUR' ? o : inCents(o))],
    [
      'nested rows',
      (o) => ({ n: o.name.trim(), l: o.lines.map(inCents) }),
      (o) => ({ n: o.name.trim(), l: o.lines.map(tagged) }),
    ],
  ])('refuses a difference in %s', (_, a, b) => {
    expect([accepts(a, b), accepts(b, a), accepts(a, b, true), accepts(b, a, true)]).not.toContain(true);
  });

  it.each([
    ['a new special case', (o) => (o.currency === 'JPY' ? o : inCents(o))],
    ['an optional field', (o) => ({ ...inCents(o), ...(o.fee && { fee: o.fee * 100 }) })],
  ])('refuses %s that no made-up row shows', (_, later) => {
    expect([accepts(inCents, later), accepts(inCents, later, true), accepts(later, inCents)]).not.toContain(true);
  });

  it.each([
    [inCents, ({ price: euros, ...rest }) => ({ price: 100 * euros, ...rest })],
    [inCents, (o) => ((o.price *= 100), o)],
    [(o) => ({ n: Math.round(o.n * 100) }), (o) => ({ n: Math.floor((o.n ?? 0) * 100) })],
    [(o) => ({ ...o, n: o.n * 100 }), (o) => ({ n: o.n * 100 })],
    [withLibrary((text) => text.trim()), withLibrary((text) => text.replace(/^\s+|\s+$/g, ''))],
    [inCents, (o) => Object.assign({}, o, { price: Math.round(o.price * 10 * 10) })],
    [inCents, (o) => ({ name: o.name, price: o.price / 0.01 })],
  ])('accepts other code with the same results once no row needs it (%#)', (a, b) => {
    expect([accepts(a, b), accepts(a, b, true)]).toEqual([false, true]);
  });

  it('accepts a build with inlined helpers once no row needs it', () => {
    const contents = `const rates = { EUR: 100, JPY: 1 }; let calls = 0;
      function cents(amount, currency) { if (typeof amount === 'undefined') return 0;
        return Math.round(amount * (rates[currency] ?? 100)); }
      module.exports = function convert(old) {
        calls++;
        const { name, lines, ...rest } = old;
        const total = (line) => cents(line.price, old.currency);
        if (!name) throw new Error('no name');
        const prices = [];
        for (const line of lines) prices.push(total(line));
        return { ...rest, first: name.split(' ')[0], prices };
      };`;
    const [source, built] = [contents, minifySync('app.js', contents, { module: true }).code].map((text) => {
      const module = { exports: undefined };
      new Function('module', text)(module);
      return module.exports;
    });
    expect([accepts(source, built, true), accepts(built, source, true)]).toEqual([true, true]);
  });

  it.each([
    [parsing(100), ['schema.parse']],
    [withMoney(new Money(100)), ['money.of']],
    [withTable({ EUR: 100 }), ['cache']],
    [times.bind(null, 100), ['the function itself']],
    [counting(0), []],
    [logging, []],
    [wrapped(inCents, { keys: [], calls: 0 }), []],
    [(o) => ({ ...times(100, o), at: new Date(o.at), tags: Object.keys(o.tags).map(Number) }), []],
  ])('names the parts that can hide an edit (%#)', (convert, parts) => {
    expect(identityOf(convert).hidden).toEqual(parts);
  });

  it('calls only a copy', () => {
    const [state, log] = [{ keys: [], calls: 0 }, vi.spyOn(console, 'log')];
    onTestFinished(() => log.mockRestore());
    expect(accepts(wrapped(logging, state), wrapped(tagged, state))).toBe(false);
    expect([state, log.mock.calls]).toEqual([{ keys: [], calls: 0 }, []]);
  });

  it('gets results from a function that waits for the clock, and keeps it from setting the environment', () => {
    const slow = (o) => {
      process.env['DTP_TEST_CONVERTED'] = 'yes';
      const end = Date.now() + 2;
      while (Date.now() < end);
      return inCents(o);
    };
    expect(identityOf(slow).hashes.results).toBe(identityOf(inCents).hashes.results);
    expect(process.env['DTP_TEST_CONVERTED']).toBeUndefined();
  });

  it('tells helpers apart in a runtime without an inspector', () => {
    const connect = vi.spyOn(Session.prototype, 'connect').mockImplementation(() => {
      throw new Error('Not implemented');
    });
    onTestFinished(() => connect.mockRestore());
    const using = (helper) => (o) => helper(o);
    expect([inCents, tagged].map((each) => accepts(using(inCents), using(each)))).toEqual([true, false]);
    expect(identityOf(using(inCents)).hidden).toEqual(['helper']);
  });
});

describe.each([false, true])('another function under a used number (migrated: %s)', (isMigrated) => {
  const define = (convert?) =>
    space('price', {
      version: convert ? 2 : 1,
      migrations: convert ? { 2: { convert, keepsIndexes: ['name'] } } : {},
      by: { name: (o) => o.name },
      unique: ['name'],
    });
  const [a, b] = [define(tagged), define(inCents)];
  const calls = (db, from) => [
    () => db.get(b(1)),
    () => db.entry(b(1)),
    () => db.getMany([b(1)]),
    () => db.get(b(1), { staleMs: 1_000 }),
    () => db.list(b).toArray(),
    () => db.first(b.by.name.equals('tea')),
    () => db.list(b.by.name.range()).toArray(),
    () => db.transaction((tx) => tx.list(b).toArray()),
    () => db.transaction((tx) => tx.list(b.by.name.range()).toArray()),
    async () => (await db.snapshot()).get(b(1)),
    async () => (await db.snapshot()).getMany([b(1)]),
    () => db.watch(b, { from }).next(),
    () => db.set(b(3), { name: 'milk', price: 100 }),
    () => db.migrate(b),
    () => db.migrate(b, { dryRun: true }),
    () => db.migrate(price(inCents, 3)),
  ];
  const deploy = async (db, reader = db) => {
    const { version } = await db.set(define()(1), { name: 'tea', price: 3 });
    expect((await reader.get(b(1))).price).toBe(300);
    await (isMigrated ? db.migrate(a) : db.set(a(1), await db.get(a(1))));
    return version;
  };

  it('is refused in every call of a cluster', () =>
    run(
      async ({ db, cluster, sleep }) => {
        const reader = await cluster.connect();
        const from = await deploy(db, reader);
        await expect(reader.get(b(1))).rejects.toMatchObject(refused);
        await sleep(2_000);
        for (const i of calls(db, from).keys())
          await expect(calls(await cluster.connect(), from)[i](), `${i}`).rejects.toMatchObject(refused);
      },
      { nodes: 3 },
    ));

  it('is refused in every call of an embedded database', async () => {
    const db = await open(':memory:');
    onTestFinished(() => db.close());
    for (const call of calls(db, await deploy(db))) await expect(call()).rejects.toMatchObject(refused);
  });
});

it('admits one of two functions that begin to write at once', () =>
  run(async ({ db, cluster }) => {
    const other = await cluster.connect();
    const outcomes = await Promise.allSettled([db.set(price(tagged)(1), {}), other.set(price(inCents)(2), {})]);
    expect(outcomes.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: refused }]);
  }));

it('refuses a function that follows other functions than the recorded one', () =>
  onOneNode(async ({ db }) => {
    await db.set(first(1), { price: 3 });
    await db.set(price({}, 3, { 3: tagged })(2), { price: 3 });
    await expect(db.get(price(inCents, 3, { 3: tagged })(2))).rejects.toMatchObject(outdated({ migration: 3 }));
  }));

it('records no function that has only read, or failed the check', () =>
  onOneNode(async ({ db }) => {
    await db.set(first(1), { price: 3 });
    await db.get(price(tagged)(1));
    await db.migrate(price(tagged), { dryRun: true });
    await expect(db.migrate(price((o) => o.name.trim()))).rejects.toMatchObject({ code: 'value-invalid' });
    await db.migrate(price(inCents));
    await db.set(price(null)(2), await db.get(price(null)(1)));
    expect(await db.get(price(inCents)(2))).toEqual({ price: 300 });
  }));

it('accepts only the function that the confirmation names, in all handles', () =>
  onOneNode(async ({ db, cluster }) => {
    const other = await cluster.connect();
    await db.set(price(tagged)(1), { price: 3 });
    const acceptFunctions = [(await other.get(price(inCents)(1)).catch((error) => error)).details.function];
    await db.migrate(price(inCents), { acceptFunctions });
    await other.set(price(inCents)(2), { price: 5 });
    await expect(
      db.migrate(
        price((o) => times(10, o)),
        { acceptFunctions },
      ),
    ).rejects.toMatchObject(refused);
  }));

it('asks for the record once', () =>
  onOneNode(async ({ db, cluster, sleep }) => {
    const [other, item] = [await cluster.connect(), price(inCents)];
    await db.set(item(1), { price: 3 });
    await other.get(item(1));
    const known = lastStored(routerOf(other), 'price');
    await sleep(5_000);
    await other.set(item(1), await other.get(item(1)));
    expect(lastStored(routerOf(other), 'price')).toBe(known);
  }));

it('lets other code with equal results convert no row that it could store, until any program confirms it', () =>
  onOneNode(async ({ db, cluster }) => {
    const [rounding, cutting] = [price((n) => Math.round(n * 100)), price((n) => Math.floor(n * 100))];
    const other = await cluster.connect();
    const { version: at } = await db.set(first(1), 0.29);
    await db.set(rounding(2), 5);
    expect(await other.get(cutting(2))).toBe(5);
    await expect(other.set(cutting(3), 5)).rejects.toMatchObject(refused);
    const error = await other.migrate(cutting).catch((each) => each);
    expect(error).toMatchObject(refused);

    await db.migrate(rounding);
    await other.migrate(cutting);
    await other.set(cutting(3), await other.get(cutting(1)));
    expect((await other.list(cutting).toArray()).map(({ value }) => value)).toEqual([29, 5, 29]);
    const past = await (await cluster.connect()).snapshot({ at });
    for (const read of [
      () => past.get(cutting(1)),
      () => past.getMany([cutting(1)]),
      () => past.list(cutting).toArray(),
    ])
      await expect(read()).rejects.toMatchObject(refused);

    await db.migrate(rounding, { acceptFunctions: [error.details.function] });
    expect(await past.get(cutting(1))).toBe(28);
  }));

it('lets other code convert no row that it could hold until the migration has finished', () =>
  onOneNode(async ({ db, cluster, sleep }) => {
    const [rounding, cutting] = [price((n) => Math.round(n * 100)), price((n) => Math.floor(n * 100))];
    const [early, late] = [await cluster.connect(), await cluster.connect()];
    await db.set(first(1), 0.29);
    const held = await early.get(cutting(1));
    await db.set(rounding(2), 5);
    await sleep(2_000);
    for (const read of [
      () => late.get(cutting(1), { staleMs: 60_000 }),
      () => late.get(cutting(1)),
      () => late.list(cutting).toArray(),
      () => late.transaction((tx) => tx.get(cutting(1))),
      () => early.get(cutting(1)),
    ])
      await expect(read()).rejects.toMatchObject(refused);
    await db.migrate(rounding);
    await late.set(cutting(3), await late.get(cutting(1)));
    const error = await early.set(cutting(4), held).catch((each) => each);
    expect(error).toMatchObject(refused);
    await db.migrate(rounding, { acceptFunctions: [error.details.function] });
    await early.set(cutting(4), held);
  }));

it('compares the oldest of hundreds of functions', () =>
  onOneNode(async ({ db }) => {
    const later = Array.from({ length: 600 }, (_, i) => [i + 3, (n) => n + 1]);
    const define = (rate, count) => price((n) => n * rate, count + 2, Object.fromEntries(later.slice(0, count)));
    const [item, edited] = [define(100, 600), define(10, 600)];
    const { version: at } = await db.set(first(1), 3);
    await db.set(define(100, 10)(2), 0);
    await db.set(item(3), 0);
    await expect(db.migrate(edited)).rejects.toMatchObject(refused);
    await db.migrate(item);
    expect((await readRecord(routerOf(db), 'price')).functions.filter(({ hashes }) => hashes)).toHaveLength(16);

    await db.set(edited(3), await db.get(edited(1)));
    const past = await db.snapshot({ at });
    expect(await past.get(item(1))).toBe(900);
    const error = await past.get(edited(1)).catch((each) => each);
    expect(error).toMatchObject(refused);
    await db.migrate(edited, { acceptFunctions: [error.details.function] });
    expect(await past.get(edited(1))).toBe(630);
  }));

it('checks a local read without a majority', () =>
  run(
    async ({ db, cluster, sleep }) => {
      const [reader, local] = [await cluster.connect(), { staleMs: 60_000 }];
      await db.set(first(2), { price: 4 });
      await db.set(price(tagged)(1), { price: 3 });
      await reader.get(['price', 2], local);
      await reader.get(['price', 1], local);
      await sleep(2_000);
      const nearest = routerOf(reader).nearestFor(routerOf(reader).partitionOf(encodeKey(['price', 1])), null);
      for (const node of ['n1', 'n2', 'n3']) if (node !== nearest.id) cluster.crash(node);
      await sleep(2_000);
      expect(await reader.get(price(tagged)(2), local)).toEqual({ price: 4, tag: 'x' });
      expect(await reader.get(price(tagged)(1), local)).toEqual({ price: 3 });
      await expect(reader.get(price(inCents)(1), local)).rejects.toThrow();
    },
    { nodes: 3 },
  ));

it('does not let one tenant choose the function of all', () => {
  const read = [tenant('org')('acme')];
  const define = (convert?) =>
    tenant('org').space('price', convert ? { version: 2, migrations: { 2: convert } } : { version: 1 });
  return onOneNode(
    async ({ db, cluster }) => {
      const ann = await cluster.connect({ user: 'ann' });
      await db.migrate(define());
      await expect(ann.set(define(tagged).in('acme')(1), { price: 3 })).rejects.toThrow('Run db.migrate');
      await db.migrate(define(inCents));
      await ann.set(define(inCents).in('acme')(1), { price: 300 });
      await expect(ann.get(define(tagged).in('acme')(1))).rejects.toMatchObject(refused);
    },
    { roles: { writer: { read, write: read } }, users: { ann: ['writer'] } },
  );
});

it('lets the writer of all plain keys record a function, and change nothing else', () =>
  onOneNode(
    async ({ db, cluster }) => {
      const ann = await cluster.connect({ user: 'ann' });
      await db.migrate(first);
      await ann.set(price(tagged)(1), { price: 3 });
      await expect(db.migrate(price(inCents))).rejects.toMatchObject(refused);
      const before = await readRecord(routerOf(db), 'price');
      const replace = (now) => ({ ...now, version: 9, functions: [{ version: 2, name: '' }] });
      expect(await changeRecord(routerOf(ann), 'price', replace, { onlyNewFunctions: true })).toEqual(before);
    },
    { roles: { writer: { read: [['price']], write: [['price']] } }, users: { ann: ['writer'] } },
  ));

it('restores the functions with the rows', async () => {
  const backup = await inCluster(async ({ db, raw }) => {
    await db.set(first(1), { price: 3 });
    await db.set(price(tagged)(2), { price: 3 });
    return takeBackup(raw, new MemoryDisk().folder('backup'));
  });
  await inCluster(async ({ db, raw }) => {
    await restoreCluster(raw, backup);
    await expect(db.migrate(price(inCents))).rejects.toMatchObject(refused);
    await db.migrate(price(tagged));
  });
});
