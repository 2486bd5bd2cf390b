/** Migration functions with parts that cannot be compared. Each schema object stands for one process. */
import { appendFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { space } from '../../../client/index.ts';
import { identityOf } from '../../../client/schemas/functions/identity.ts';
import { outdated, run, warningsOf } from './programs.ts';

const first = space('price', { version: 1 });
const using = (Price, revision) =>
  space('price', { version: 2, migrations: { 2: { convert: (n) => Price.parse(n) * 100, revision } } });
const capped = (limit = 5_000, revision = undefined) =>
  using(
    z.number().transform((n) => Math.min(n, limit)),
    revision,
  );
const refused = outdated({ migration: 2, hidden: ['Price.parse'] });

it('an edit that no made-up row shows converts no row', () =>
  run(async ({ db, cluster }) => {
    const [own, edited, other] = [capped(), capped(9_000), await cluster.connect()];
    const { version: at } = await db.set(first(1), 7_000);
    const warnings = warningsOf(db);
    await db.set(own(2), 5);
    expect(warnings).toEqual([expect.stringMatching(/Price\.parse.*revision/)]);
    for (const call of [() => other.get(edited(1)), () => other.set(edited(3), 1), () => other.migrate(edited)])
      await expect(call()).rejects.toMatchObject(refused);

    await db.migrate(own);
    await other.set(edited(3), await other.get(edited(1)));
    expect(await db.get(own(3))).toBe(500_000);
    await expect((await other.snapshot({ at })).get(edited(1))).rejects.toMatchObject(refused);
  }));

it('several processes migrate at their start, without a confirmation or a warning', () =>
  run(async ({ db, cluster }) => {
    await db.setMany(Array.from({ length: 600 }, (_, i) => [first(i), 3]));
    const start = async (id) => {
      const [handle, price] = [await cluster.connect(), capped()];
      const warnings = warningsOf(handle);
      await handle.migrate(price);
      await handle.set(price(id), (await handle.get(price(id))) + 1);
      return [await handle.get(price(id)), ...warnings];
    };
    expect(await Promise.all([1, 2, 3].map(start))).toEqual([[301], [301], [301]]);
  }));

const stopping = {
  onProgress({ rewritten }) {
    if (rewritten > 0) throw new Error('Stopped.');
  },
};
const confirming = async (refusal) => ({ acceptFunctions: [(await refusal.catch((error) => error)).details.function] });

it.each([
  ['process', []],
  ['process, if the revision is empty', ['', '', '']],
  ['revision', ['a', 'b', 'c']],
  ['revision that was added after a crash', [undefined, 'b', 'c']],
])('a confirmation that stays in the program covers one %s', (_, [a, b, c]) =>
  run(async ({ db }) => {
    await db.setMany(Array.from({ length: 1_500 }, (_, i) => [first(i), 7_000]));
    warningsOf(db);
    await db.set(capped(5_000, a)(0), 500_000);
    const resumed = capped(5_000, b);
    const confirmation = await confirming(db.get(resumed(1)));
    await expect(db.migrate(capped(9_000, c), confirmation)).rejects.toMatchObject(refused);
    await expect(db.migrate(resumed, { ...confirmation, ...stopping })).rejects.toThrow('Stopped.');
    for (const options of [{}, confirmation])
      await expect(db.migrate(capped(9_000, c), options)).rejects.toMatchObject(refused);
    await db.migrate(resumed, confirmation);
    expect(new Set((await db.list(['price']).toArray()).map(({ value }) => value))).toEqual(new Set([500_000]));
    await db.migrate(capped(5_000, c), confirmation);
  }),
);

it.each([false, true])('each error gives the next step for all functions (migrated: %s)', (isMigrated) =>
  run(async ({ db }) => {
    const define = (revision, Price = z.number()) =>
      space('price', {
        version: 3,
        migrations: {
          2: { convert: (n) => Price.parse(n) * 100, revision },
          3: { convert: (n) => Price.parse(n) + 1, revision },
        },
      });
    const { version: at } = await db.set(first(1), 3);
    const read = async (price) => (await db.snapshot({ at })).get(price(1));
    const messageFor = (price) => (isMigrated ? read(price) : db.migrate(price)).catch(({ message }) => message);
    warningsOf(db);
    await (isMigrated ? db.migrate(define()) : db.set(define()(2), 5));
    expect(await messageFor(define())).toContain('set migrations.2.revision and migrations.3.revision');
    await db.migrate(define('a'), { acceptFunctions: (await messageFor(define('a'))).match(/(?<=')\d-[\w.]+/g) });
    expect(await read(define('a'))).toBe(301);
  }),
);

it('all processes of a revision convert rows, unless a made-up row shows an edit', () =>
  run(async ({ db, cluster }) => {
    const [{ version: at }, warnings] = [await db.set(first(1), 3), warningsOf(db)];
    for (const id of [2, 3]) await db.set(capped(5_000, 'a')(id), 5);
    await db.migrate(capped(5_000, 'a'));
    const past = await (await cluster.connect()).snapshot({ at });
    expect([await past.get(capped(5_000, 'a')(1)), warnings]).toEqual([300, []]);
    await expect(db.migrate(capped(0, 'a'))).rejects.toMatchObject(outdated({ migration: 2 }));
  }));

it('a process may define the space again for each call', () =>
  run(async ({ db }) => {
    const Price = z.number();
    await db.set(first(1), 3);
    warningsOf(db);
    await db.set(using(Price)(2), 5);
    expect(await db.get(using(Price)(1))).toBe(300);
  }));

const [defaults, plans, stats] = [{ seats: 1 }, { pro: { rate: 2 } }, { calls: 0 }];
const withoutNote = (row) => (delete row.note, row);

it.each([
  ['defaults beside a sort', (row) => ({ ...defaults, ...row, tags: row.tags.split(',').sort() })],
  ['a nested table beside a helper that writes', (row) => withoutNote({ ...row, rate: plans[row.plan].rate })],
  ['a log file beside a helper that writes', (row) => (appendFileSync('/no/such/file', row.id), withoutNote(row))],
  [
    'a counter and a log in try and catch',
    (text) => {
      try {
        stats.calls++;
        return JSON.parse(text);
      } catch (error) {
        console.warn(error);
        return null;
      }
    },
  ],
  [
    'a counter in a switch',
    (n) => {
      switch (n) {
        case 0:
          stats.calls++;
          return 1;
        default:
          return n;
      }
    },
  ],
])('nothing is hidden by %s', (_, convert) => expect(identityOf(convert).hidden).toEqual([]));

function catching(limit) {
  const check = (n) => {
    if (n > limit) throw new RangeError('Too large.');
  };
  return (row) => {
    try {
      check(row.price);
      return { price: row.price * 100 };
    } catch {
      return { price: 0 };
    }
  };
}

function repairing(limit) {
  const repair = (row) => row.price > limit && (row.price = limit);
  return (row) => {
    if (repair(row)) {
      stats.calls++;
    }
    return { price: row.price * 100 };
  };
}

it.each([
  ['whose throw is caught', catching],
  ['that changes the row within a condition', repairing],
])('notices an edit in a helper %s', (_, define) => {
  const { hashes, hidden } = identityOf(define(5_000));
  const isSame = (limit) => identityOf(define(limit)).likenessTo(hashes) === 'same';
  expect([hidden, isSame(5_000), isSame(9_000)]).toEqual([[], true, false]);
});
