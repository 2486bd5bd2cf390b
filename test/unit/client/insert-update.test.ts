import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { Peer } from '../../../client/connection/peer.ts';
import { space, tenant } from '../../../client/index.ts';
import { Ids } from '../../../client/transaction/ids.ts';
import { simulate } from '../../../node/testing/index.ts';

const schema = z.object({ subject: z.string(), status: z.string().default('open'), owner: z.string().optional() });
const options = { version: 1, by: { status: 'status', owner: 'owner' }, unique: ['owner'] } as const;
const ticket = space('ticket', schema, options);
const inTenant = tenant('org').space('ticket', schema, options).in('acme');
const places = [
  ['a space', ticket, ticket.by],
  ['a family', ticket.family('acme'), ticket.by],
  ['a tenant', inTenant, inTenant.by],
] as const;
const note = space('note');
const run = (fn) => simulate({ nodes: 1, replicationFactor: 1 }, fn);

describe('ids', () => {
  it('are UUIDs of version 7 that rise within a millisecond, and when the clock goes back', () => {
    let wallMs = Date.UTC(2027, 0, 1);
    let random = 0;
    const ids = new Ids({
      clock: { wallMs: () => wallMs },
      randomUint32: () => (random = (random - 0x1234_5679) >>> 0),
    });
    const drawn = Array.from({ length: 5_000 }, () => ids.next());
    wallMs -= 1_000;
    drawn.push(ids.next());
    expect(Number.parseInt(drawn[0].replace('-', '').slice(0, 12), 16)).toBe(Date.UTC(2027, 0, 1));
    expect([...new Set(drawn)].sort()).toEqual(drawn);
    expect(drawn.filter((id) => !z.uuidv7().safeParse(id).success)).toEqual([]);
  });

  it('are the same in two simulations with one seed', async () => {
    const idOf = async (seed) => (await simulate({ seed, nodes: 1 }, ({ db }) => db.insert(note, 1))).result[1];
    expect(await idOf(1)).toBe(await idOf(1));
    expect(await idOf(2)).not.toBe(await idOf(1));
  });
});

it.each(places)('insert and update keep the indexes in %s', (_, keys, by) =>
  run(async ({ db }) => {
    const first = await db.insert(keys, { subject: 'Printer', owner: 'ann' });
    const second = await db.transaction((tx) => tx.insert(keys, { subject: 'Chair' }));
    expect((await db.list(keys).toArray()).map(({ key }) => key)).toEqual([first, second]);
    const closed = await db.update(first, { status: 'closed', owner: undefined });
    expect(closed).toEqual({ subject: 'Printer', status: 'closed', owner: 'ann' });
    expect((await db.first(by.status.equals('closed'))).key).toEqual(first);
    await expect(db.update(second, { owner: 'ann' })).rejects.toMatchObject({ code: 'unique-violation' });
    await expect(db.update(second, { subject: 7 })).rejects.toMatchObject({ code: 'value-invalid' });
    expect(await db.update(first, ({ subject }) => ({ subject }))).toEqual({ subject: 'Printer', status: 'open' });
    expect(await db.count(by.owner.equals('ann'))).toBe(0);
    expect(await db.count(by.status.equals('open'))).toBe(2);
  }),
);

describe('insert', () => {
  it('takes one request, an expiry, and the value as it was at the call', () =>
    run(async ({ db }) => {
      await db.insert(note, 0);
      const ask = vi.spyOn(Peer.prototype, 'ask');
      onTestFinished(() => ask.mockRestore());
      const row = { text: 'first' };
      const inserting = db.insert(note, row, { expireInMs: 60_000 });
      row.text = 'changed';
      const key = await inserting;
      expect(ask.mock.calls.map(([, { kind }]) => kind)).toEqual(['commit']);
      expect(await db.entry(key)).toMatchObject({ value: { text: 'first' }, expiresAt: expect.any(Date) });
    }));

  it('gives a function that runs again the same ids', () =>
    run(async ({ db, cluster }) => {
      const other = await cluster.connect();
      const attempts = [];
      await db.transaction(async (tx) => {
        await tx.get('contended');
        if (attempts.push([tx.insert(note, 1), tx.insert(note, 2)]) === 1) await other.set('contended', 1);
      });
      expect(attempts).toEqual([attempts[0], attempts[0]]);
      expect(await db.getMany(attempts[0])).toEqual([1, 2]);
    }));

  it.each([
    ['plain', note],
    ['indexed', ticket],
  ])('does not replace a %s row that has its id', (_, keys) =>
    run(async ({ db, cluster }) => {
      const other = await cluster.connect();
      let taken;
      const key = await db.transaction(async (tx) => {
        const own = tx.insert(keys, { subject: 'mine' });
        if (taken === undefined) await other.set((taken = own), { subject: 'theirs' });
        return own;
      });
      expect(await db.getMany([taken, key])).toMatchObject([{ subject: 'theirs' }, { subject: 'mine' }]);
    }),
  );

  it('names its key if the outcome is unknown', () =>
    run(async ({ db, cluster }) => {
      await db.insert(note, 0);
      void cluster.crashAt('n1', 'send committed');
      const error = await db.insert(note, 1, { timeoutMs: 500 }).catch((failure) => failure);
      expect(error.code).toBe('outcome-unknown');
      await cluster.restart('n1');
      expect(await db.get(error.details.key)).toBe(1);
    }));

  it('refuses a key in place of a space', () =>
    run(({ db }) => expect(db.insert(note(1), 1)).rejects.toMatchObject({ details: { argument: 'space' } })));
});

describe('update', () => {
  it('loses none of the concurrent changes of two clients', () =>
    simulate({}, async ({ db, cluster }) => {
      const other = await cluster.connect();
      await db.set(note(1), { count: 0 });
      const calls = Array.from({ length: 20 }, (_, i) => [
        (i % 2 ? db : other).update(note(1), (row) => ({ ...row, count: row.count + 1 })),
        (i % 2 ? other : db).update(note(1), { [`field${i}`]: i }),
      ]);
      await Promise.all(calls.flat());
      const row = await db.get(note(1));
      expect([row.count, Object.keys(row).length]).toEqual([20, 21]);
    }));

  it('loses none of the concurrent changes of one transaction', () =>
    run(async ({ db }) => {
      await db.set(note(1), {});
      await db.transaction((tx) => Promise.all([tx.update(note(1), { a: 1 }), tx.update(note(1), { b: 2 })]));
      expect(await db.get(note(1))).toEqual({ a: 1, b: 2 });
    }));

  it("rejects with the function's error while another update waits for its row", () =>
    simulate({ nodes: 3, replicationFactor: 1 }, async ({ db, cluster }) => {
      const keys = Array.from({ length: 10 }, (_, id) => note(id));
      await (await cluster.connect()).setMany(keys.map((key) => [key, { a: 1 }]));
      const warn = vi.spyOn(process, 'emitWarning');
      onTestFinished(() => warn.mockRestore());
      cluster.slow([cluster.nodes.find((node) => node !== cluster.replicasOf(keys[0])[0])], 50);
      const error = new Error('refused');
      const refuse = () => {
        throw error;
      };
      const updateAll = (tx) => Promise.all(keys.map((key, id) => tx.update(key, id === 0 ? refuse : { a: 2 })));
      await expect(db.transaction(updateAll)).rejects.toBe(error);
      expect(await db.getMany(keys)).toEqual(keys.map(() => ({ a: 1 })));
      expect(warn).not.toHaveBeenCalled();
    }));

  it('fails its transaction unless the function has awaited its error', () =>
    run(async ({ db }) => {
      await db.set(note(1), { balance: 0 });
      const credit = (tx) => tx.update(note(1), ({ balance }) => ({ balance: balance + 5 }));
      const forgetful = (tx) => (void tx.update(note(2), { balance: -5 }), credit(tx));
      await expect(db.transaction(forgetful)).rejects.toMatchObject({ code: 'row-absent' });
      expect(await db.get(note(1))).toEqual({ balance: 0 });
      await db.transaction(async (tx) => {
        try {
          await tx.update(note(2), { balance: 1 });
        } catch {
          await Promise.allSettled([tx.update(note(3), { balance: 1 }), credit(tx)]);
        }
      });
      expect(await db.get(note(1))).toEqual({ balance: 5 });
    }));

  it('keeps the expiry that the row has, or that the transaction has given it', () =>
    run(async ({ db, sleep }) => {
      await db.set(note(1), { a: 1 }, { expireInMs: 60_000 });
      const { expiresAt } = await db.entry(note(1));
      await sleep(1_000);
      await db.update(note(1), { a: 2 });
      expect(await db.entry(note(1))).toMatchObject({ value: { a: 2 }, expiresAt });
      const afterSet = async (expiry) => {
        await db.transaction((tx) => (tx.set(note(1), {}, expiry), tx.update(note(1), { a: 3 })));
        return (await db.entry(note(1))).expiresAt;
      };
      expect(await afterSet({ keepExpiry: true })).toEqual(expiresAt);
      expect(await afterSet({ expireAt: new Date(+expiresAt + 5) })).toEqual(new Date(+expiresAt + 5));
      expect(await afterSet(undefined)).toBeUndefined();
    }));

  it('rejects for an absent row, but not for one that only its cache takes for absent', () =>
    run(async ({ db, cluster }) => {
      await expect(db.update(note(1), { a: 1 })).rejects.toMatchObject({
        code: 'row-absent',
        details: { key: ['note', 1] },
      });
      expect(await db.has(note(1))).toBe(false);
      await (await cluster.connect()).set(note(1), { b: 2 });
      expect(await db.update(note(1), { a: 1 })).toEqual({ a: 1, b: 2 });
    }));

  it('stores the fields of a hostile patch as data', () =>
    run(async ({ db }) => {
      await db.set(note(1), { a: 1 });
      const row = await db.update(
        note(1),
        JSON.parse('{"__proto__":{"isAdmin":true},"constructor":{"prototype":{"isAdmin":true}}}'),
      );
      expect([row.isAdmin, {}.isAdmin, Object.getPrototypeOf(row)]).toEqual([undefined, undefined, Object.prototype]);
      expect(Object.keys(row)).toEqual(['a', '__proto__', 'constructor']);
    }));

  it.each([
    ['an array as a patch', { a: 1 }, [1]],
    ['null as a patch', { a: 1 }, null],
    ['a patch of a number', 5, { a: 1 }],
    ['a function that returns nothing', { a: 1 }, (row) => void (row.a = 2)],
    ['an asynchronous function', { a: 1 }, (row) => Promise.resolve(row)],
  ])('refuses %s, and changes nothing', (_, row, update) =>
    run(async ({ db }) => {
      await db.set(note(1), row);
      await expect(db.update(note(1), update)).rejects.toMatchObject({ details: { argument: 'update' } });
      expect(await db.get(note(1))).toEqual(row);
    }),
  );
});
