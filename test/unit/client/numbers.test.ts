/** `tx.next`: each number is given to exactly one caller. */
import { describe, expect, it } from 'vitest';
import { seeds, simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';
import { everywhere } from './everywhere.ts';

describe('tx.next', () => {
  it('gives each number once, in increasing order for each caller', () =>
    seeds(5, (seed) =>
      simulate({ seed, chaos: 'light' }, async ({ db, cluster }) => {
        const clients = [db, await cluster.connect(), await cluster.connect()];
        const given: number[] = [];
        await Promise.all(
          clients.map((client) =>
            Promise.all(
              [1, 2, 3, 4].map(async () => {
                let last = 0;
                for (let i = 0; i < 20; i++) {
                  const number = await client.transaction((tx) => tx.next('order-no'), { timeoutMs: 60_000 });
                  expect(number).toBeGreaterThan(last);
                  last = number;
                  given.push(number);
                }
              }),
            ),
          ),
        );
        expect(new Set(given).size).toBe(240);
        expect(await db.get('order-no')).toBeGreaterThan(Math.max(...given));
      }),
    ));

  it('gives a retried function the same numbers', async () => {
    await simulate({ nodes: apiNodes }, async ({ db, cluster }) => {
      const other = await cluster.connect();
      const drawn: number[][] = [];
      await db.set('contended', 0);
      await db.transaction(async (tx) => {
        drawn.push([await tx.next('a'), await tx.next('b'), await tx.next('a')]);
        const value = await tx.get<number>('contended');
        if (drawn.length === 1) await other.set('contended', 7);
        tx.set('contended', value + 1);
      });
      expect(drawn.length).toBeGreaterThan(1);
      expect(new Set(drawn.map((numbers) => numbers.join()))).toEqual(new Set(['1,1,2']));
      expect(await db.get('contended')).toBe(8);
    });
  });

  it('continues from the key’s value, up to the largest safe integer', async () => {
    await everywhere({ nodes: apiNodes }, async ({ db }) => {
      await db.set('invoice', 1_000);
      expect(await db.transaction((tx) => tx.next('invoice'))).toBe(1_000);
      await db.set('full', Number.MAX_SAFE_INTEGER);
      await db.set('text', 'five');
      for (const key of ['full', 'text']) {
        await expect(db.transaction((tx) => tx.next(key))).rejects.toMatchObject({
          code: 'operand-unsupported',
          details: { key },
        });
      }
      await expect(db.transaction((tx) => tx.next([] as never))).rejects.toMatchObject({ code: 'key-unsupported' });
    });
  });

  it('skips the numbers up to after, within a block and beyond it', async () => {
    await simulate({ nodes: apiNodes }, async ({ db, cluster }) => {
      const next = (after?: number) => db.transaction((tx) => tx.next('id', { after }));
      expect([await next(), await next(), await next(), await next()]).toEqual([1, 2, 3, 4]);
      expect([await next(5), await next(2), await next(500), await next()]).toEqual([6, 7, 501, 502]);
      const [low, high] = await Promise.all([next(600), next(9_000)]);
      expect([low > 600, high > 9_000, low === high]).toEqual([true, true, false]);
      expect(await (await cluster.connect()).transaction((tx) => tx.next('id'))).toBeGreaterThan(high);
      for (const after of [1.5, NaN, '12', Infinity])
        await expect(next(after as number)).rejects.toMatchObject({ code: 'invalid-argument' });
    });
  });

  it('never goes back after its key was lowered or deleted', async () => {
    await simulate({ nodes: apiNodes }, async ({ db }) => {
      const next = (after?: number) => db.transaction((tx) => tx.next('id', { after }));
      const given: number[] = [];
      for (const reset of [() => db.set('id', 2), () => db.delete('id'), () => db.set('id', -5)]) {
        await reset();
        for (let i = 0; i < 20; i++) given.push(await next());
      }
      expect(given).toEqual(Array.from({ length: 60 }, (_, i) => i + 2));
      await db.delete('id');
      const together = await Promise.all(Array.from({ length: 200 }, (_, i) => next(i === 0 ? 70 : undefined)));
      expect(new Set([...given, ...together]).size).toBe(260);
      expect(await db.get('id')).toBeGreaterThan(Math.max(...together));
    });
  });

  it('draws again for a retry that has read a higher id', async () => {
    await simulate({ nodes: apiNodes }, async ({ db, cluster }) => {
      const other = await cluster.connect();
      await db.set('highest', 3);
      const id = await db.transaction(async (tx) => {
        const after = await tx.get<number>('highest');
        const drawn = await tx.next('id', { after });
        if (after === 3) await other.set('highest', 40);
        tx.set('highest', drawn);
        return drawn;
      });
      expect(id).toBe(41);
    });
  });
});
