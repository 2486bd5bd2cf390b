/** The checks of rows let no wrong result pass, and refuse nothing that only uses its own rows. */
import { randomUUID } from 'node:crypto';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { steps, textOf } from './differential.ts';
import { useOrms } from './orm-servers.ts';
import { testOverlaps } from './overlaps.ts';

const setUp = useOrms();
const id = fc.constantFrom(10, 20, 30, 40, 50);
const term = fc.oneof(
  id.map((each) => `id = ${each}`),
  id.map((each) => `id < ${each}`),
  fc.constantFrom('n = 0', 'n = 1', 'abs(n) = 1', 'id IN (10, 50)', 'n = (SELECT 1)', 'n IS NULL'),
);
const condition = fc.oneof(
  term,
  fc.tuple(term, fc.constantFrom('AND', 'OR'), term).map((parts) => parts.join(' ')),
);
const writeOf = (where, newId) =>
  fc.oneof(
    where.map((each) => `UPDATE accounts SET n = 1 - n WHERE ${each}`),
    where.map((each) => `DELETE FROM accounts WHERE ${each}`),
    fc.constantFrom(0, 1).map((n) => `INSERT INTO accounts VALUES (${newId}, ${n})`),
  );
const query = condition.map((each) => `SELECT id, n FROM accounts WHERE ${each} ORDER BY id`);
const ownWrite = writeOf(fc.constantFrom('id = 10', 'id = 20'), 15);
const sample = (...parts) => fc.sample(fc.tuple(...parts), { seed: 1, numRuns: 60, plugins: [fc.unbiased()] });

it('a statement after an own write and a commit of others has the result that it has on a pool', async () => {
  const orm = await setUp('Kysely', 'postgres', { isolation: 'repeatable read' });
  const change = writeOf(fc.constantFrom('id = 30', 'id = 40'), 50);
  let unrepeated = 0;
  for (const texts of await sample(ownWrite, change, fc.oneof(query, writeOf(condition, 25)))) {
    let runs = 0;
    const work = async (on) => {
      await orm.nest(on, (inner) => orm.query(inner, texts[0]));
      if (++runs === 1) await orm.elsewhere(texts[1]);
      return orm.nest(on, (inner) => orm.query(inner, texts[2]));
    };
    const resultOf = async (run) => {
      await orm.reset().then(() => (runs = 0));
      return [await run(), await orm.elsewhere('SELECT * FROM accounts ORDER BY id')];
    };
    const expected = await resultOf(() => work(orm.outside));
    expect(await resultOf(() => orm.joined(work)), `${texts}`).toEqual(expected);
    if (runs === 1) unrepeated++;
  }
  expect(unrepeated).toBeGreaterThan(15);
});

it.each(['postgres', 'mysql'])('on %s, a query never sees the write of an open transaction', async (dialect) => {
  const orm = await setUp('Kysely', dialect, { isHurried: true });
  let answered = 0;
  for (const texts of await sample(ownWrite, writeOf(condition, 25), query)) {
    const work = async (on) => {
      await orm.query(on, texts[0]);
      return orm.nest(on, (inner) => orm.query(inner, texts[1]).then(() => orm.query(on, texts[2])));
    };
    const expected = await orm.reset().then(() => work(orm.outside));
    const outcome = await orm.reset().then(() => orm.joined(work).catch(textOf));
    if (outcome.includes('cannot isolate them')) continue;
    expect(outcome, `${texts}`).toEqual(expected);
    answered++;
  }
  expect(answered).toBeGreaterThan(3);
});

it.each(['read committed', 'repeatable read'])(
  'at %s, an awaited write has the result that it has on a pool',
  async (isolation) => {
    const orm = await setUp('Kysely', 'postgres', { isolation, isHurried: true });
    const outer = writeOf(
      condition.map((each) => `id > 20 AND (${each})`),
      50,
    );
    let answered = 0;
    for (const texts of await sample(
      writeOf(fc.constantFrom('id = 10', 'id = 20'), 25),
      outer,
      fc.oneof(query, ownWrite),
    )) {
      const body = (on) => async (inner) => {
        await orm.query(inner, texts[0]).then(() => orm.query(on, texts[1]));
        return orm.query(inner, texts[2]);
      };
      const work = (on) => orm.nest(on, body(on), isolation);
      const resultOf = async (run) => [
        await orm.reset().then(run),
        await orm.elsewhere('SELECT * FROM accounts ORDER BY id'),
      ];
      const outcome = await resultOf(() => orm.joined(work).catch(textOf));
      if (outcome[0].includes('cannot isolate them')) continue;
      expect(outcome, `${texts}`).toEqual(await resultOf(() => work(orm.outside)));
      answered++;
    }
    expect(answered).toBeGreaterThan(15);
  },
);

it('concurrent calls update their own rows of one table, and a shared one', async () => {
  const orm = await setUp('Kysely', 'postgres', { isolation: 'repeatable read' });
  await orm.elsewhere(`
    CREATE TYPE state AS ENUM ('open');
    CREATE TABLE "Wallet" ("ownerId" uuid PRIMARY KEY, state state DEFAULT 'open', n int DEFAULT 0, at timestamptz DEFAULT now())
      PARTITION BY HASH ("ownerId");
    CREATE TABLE wallets PARTITION OF "Wallet" FOR VALUES WITH (MODULUS 1, REMAINDER 0);
    CREATE TABLE entries (owner uuid REFERENCES "Wallet" ON DELETE CASCADE);
    CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.at = now(); RETURN NEW; END $$;
    CREATE TRIGGER stamp BEFORE UPDATE ON "Wallet" FOR EACH ROW EXECUTE FUNCTION stamp()`);
  let runs = 0;
  const deposit = (owner) => async (inner) => {
    await inner.insertInto('entries').values({ owner }).execute();
    const update = inner.updateTable('Wallet').set((sql) => ({ n: sql('n', '+', 1) }));
    await update.where('ownerId', '=', owner).where('state', '=', 'open').where('at', '>', new Date(0)).execute();
  };
  const call = (owner) =>
    orm.joined(async (on) => {
      runs++;
      await on.insertInto('Wallet').values({ ownerId: owner }).execute();
      for (let i = 0; i < 2; i++) await orm.nest(on, deposit(owner));
    });
  await Promise.all(Array.from({ length: 40 }, () => call(randomUUID())));
  expect([runs, await orm.elsewhere('SELECT DISTINCT n FROM "Wallet"')]).toEqual([40, [{ n: 2 }]]);
  const increment = (on) => steps.count(orm, on).then(() => orm.nest(on, (inner) => steps.increment(orm, inner)));
  await Promise.all(Array.from({ length: 16 }, () => orm.joined(increment)));
  expect(await orm.elsewhere('SELECT n FROM counter')).toEqual([{ n: 16 }]);
});

testOverlaps(setUp, 'read committed', 100);
testOverlaps(setUp, 'repeatable read');
