/** The options of a versioned space, and the conversion of rows when they are read. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { space } from '../../../client/index.ts';
import { outdated, run, versionOf } from './programs.ts';

const same = (row) => row;

describe('the options', () => {
  it.each([
    [{ version: 0 }, /version: a whole number from 1 to 65535/],
    [{ version: '2' }, /version: a whole number/],
    [{ migrations: { 2: same } }, /up to the space's version 1/],
    [{ version: 2, migrations: { 2: same }, migrate: same }, /migrate: either this or functions in migrations/],
    [{ version: 2, migrations: [same] }, /migrations: an object/],
    [{ version: 2, migrations: { 3: same } }, /up to the space's version 2/],
    [{ version: 2, migrations: { 1: same } }, /above 1/],
    [{ version: 2, migrations: { 2: undefined } }, /migrations.2: a function/],
    [{ version: 2, migrations: { 2: { convert: undefined } } }, /migrations.2.convert: a function/],
    [{ version: 2, migrations: { 2: { covert: same } } }, /covert/],
    [{ version: 2, migrations: { 2: { keepsIndexes: ['owner'] } } }, /names from by/],
  ])('%j are refused', (options, message) => {
    expect(() => space('ticket', z.unknown(), options)).toThrow(message);
  });
});

describe('a read', () => {
  const Price = z.object({ amount: z.number() });
  const toCents = ({ amount }) => ({ amount: amount * 100 });
  const define = () => [space('price', Price), space('price', Price, { version: 3, migrations: { 2: toCents } })];

  it('applies each function once, on every path', () =>
    run(async ({ db }) => {
      const [, price] = define();
      await db.ledger.add(['price']);
      await db.set(['price', 0], { amount: 1 });
      const watch = db.watch(price, { from: (await db.entry(['price', 0])).version });
      await db.set(['price', 1], { amount: 2 }, { expireInMs: 60_000 });
      await db.set(price(2), { amount: 300 }, { expireInMs: 60_000 });
      await db.set(price(3), await db.get(price(0)));
      const keys = [0, 1, 2, 3].map((id) => price(id));
      const amounts = (rows) => rows.map((row) => (row.value ?? row).amount);
      await using snapshot = await db.snapshot();
      const reads = [
        Promise.all(keys.map((key) => db.get(key))),
        Promise.all(keys.map((key) => db.entry(key))),
        Promise.all(keys.map((key) => db.get(key, { staleMs: 0 }))),
        db.getMany(keys),
        db.list(price).toArray(),
        db.page(price, { limit: 4 }).then(({ rows }) => rows),
        snapshot.getMany(keys),
        snapshot.list(price).toArray(),
        db.transaction((tx) => tx.getMany(keys)),
        db.transaction((tx) => tx.getMany(keys), { snapshot: true }),
        db.transaction((tx) => (tx.set(price(3), { amount: 100 }), tx.list(price).toArray())),
      ];
      for (const read of reads) expect(amounts(await read)).toEqual([100, 200, 300, 100]);
      const seen = [];
      for await (const { changes } of watch) if (seen.push(...changes) >= 3) break;
      expect(amounts(seen.slice(0, 3))).toEqual([200, 300, 100]);
      await db.set(price(0), { amount: 500 });
      const history = [];
      for await (const entry of db.ledger.history(price(0))) history.push(entry);
      expect(amounts(history)).toEqual([100, 500]);
      expect(await db.get(['price', 2])).toEqual({ amount: 300 });
      expect(await versionOf(db, price(2))).toEqual({ version: 3, oldestReader: 2 });
    }));

  it('of a row that a later function has converted is refused, and not skipped as invalid', () =>
    run(async ({ db }) => {
      const [old, price] = define();
      await db.set(price(1), { amount: 100 });
      const onInvalid = () => expect.unreachable();
      for (const program of [old, space('price'), space('price', Price, { migrate: same })]) {
        await expect(db.get(program(1))).rejects.toMatchObject(outdated({ key: ['price', 1], reason: 'newer-row' }));
        await expect(db.list(program, { onInvalid }).toArray()).rejects.toMatchObject(outdated());
      }
      expect(await db.get(space('price', Price, { version: 2, migrations: { 2: toCents } })(1))).toEqual({
        amount: 100,
      });
    }));

  it('names a function that fails or was removed', () =>
    run(async ({ db }) => {
      await db.set(['price', 1], { amount: 1 });
      const read = (convert) => db.get(space('price', { version: 2, migrations: { 2: convert } })(1));
      await expect(read((row) => row.a.b)).rejects.toMatchObject({ code: 'value-invalid', details: { migration: 2 } });
      await expect(read(() => {})).rejects.toThrow(/version 2 returned nothing/);
      await expect(read(() => Promise.reject(new Error('late')))).rejects.toThrow(/is asynchronous/);
      await expect(read(null)).rejects.toMatchObject(outdated({ reason: 'older-row' }));
    }));
});
