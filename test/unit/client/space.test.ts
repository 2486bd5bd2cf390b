/** Typed key spaces, in a simulated cluster. */
import { describe, expect, expectTypeOf, it } from 'vitest';
import { z } from 'zod';
import { space } from '../../../client/index.ts';
import { apiNodes } from '../../nodes.ts';
import { everywhere } from './everywhere.ts';

interface Account {
  balance: bigint;
  opened: Date;
}
const account = space<Account>('account');
const stock = space<number>('stock');
const opened = new Date(0);

const Mail = z.object({ to: z.string(), lines: z.array(z.object({ text: z.string() })).default([]) });
const mail = space('mail', Mail);

describe('a space', () => {
  it('makes ordinary keys', async () => {
    expect(account('alice')).toEqual(['account', 'alice']);
    expect(mail(7, true)).toEqual(['mail', 7, true]);
    const { result } = await everywhere({ nodes: apiNodes }, async ({ db }) => {
      await db.set(account('alice'), { balance: 5n, opened });
      return db.get(['account', 'alice']);
    });
    expect(result).toEqual({ balance: 5n, opened });
  });

  it('gives the types of what is read and written, on a database and in transactions', async () => {
    await everywhere({ nodes: apiNodes }, async ({ db }) => {
      await db.set(account('alice'), { balance: 5n, opened });
      const alice = await db.get(account('alice'));
      expectTypeOf(alice).toEqualTypeOf<Account | undefined>();
      const entry = await db.entry(account('alice'));
      expectTypeOf(entry?.value).toEqualTypeOf<Account | undefined>();
      const [first, apples] = await db.getMany([account('alice'), stock('apples')]);
      expectTypeOf(first).toEqualTypeOf<Account | undefined>();
      expectTypeOf(apples).toEqualTypeOf<number | undefined>();
      const stored = { balance: 5n, opened };
      expect([alice, entry?.value, first, apples]).toEqual([stored, stored, stored, undefined]);

      const left = await db.transaction(async (tx) => {
        const [from, to] = await tx.getMany([account('alice'), account('bob')]);
        tx.set(account('bob'), { balance: (to?.balance ?? 0n) + 2n, opened });
        tx.add(stock('apples'), 3, { min: 0 });
        return (await tx.get(account('alice')))?.balance === from?.balance ? await tx.entry(account('bob')) : undefined;
      });
      expectTypeOf(left?.value).toEqualTypeOf<Account | undefined>();
      expect(left).toEqual({ value: { balance: 2n, opened }, version: 0 });
      expect(await db.get(stock('apples'))).toBe(3);
    });
  });

  it('refuses a name that is not a string, and an invalid schema', () => {
    expect(() => space(5 as never)).toThrow('The name of a space must be a string, not 5');
    expect(() => space('a', {} as never)).toThrow('does not implement Standard Schema');
  });
});

describe('a space with a schema', () => {
  it('refuses an invalid value, names its key and path, and writes nothing', async () => {
    await everywhere({ nodes: apiNodes }, async ({ db }) => {
      const wrong = { to: 'a@b.c', lines: [{ text: 'hello' }, { text: 5 }] } as never;
      const message = expect.stringMatching(/\[ 'mail', 1 \] does not fit at lines\.1\.text: /) as string;
      const expected = { code: 'value-invalid', message, details: { key: ['mail', 1], path: ['lines', 1, 'text'] } };
      await expect(db.set(mail(1), wrong)).rejects.toMatchObject(expected);
      await expect(
        db.transaction((tx) => {
          tx.set('other', 1);
          tx.set(mail(1), wrong);
        }),
      ).rejects.toMatchObject(expected);
      expect(await db.getMany([['mail', 1], 'other'])).toEqual([undefined, undefined]);
    });
  });

  it('fills in defaults, also for values stored earlier, and refuses stored values that are invalid', async () => {
    await everywhere({ nodes: apiNodes }, async ({ db }) => {
      await db.set(['mail', 2], { to: 'd@e.f' });
      await db.set(['mail', 3], 'a text');
      await db.set(mail(1), { to: 'a@b.c' });
      expect(await db.get(['mail', 1])).toEqual({ to: 'a@b.c', lines: [] });
      expect(await db.get(mail(2))).toEqual({ to: 'd@e.f', lines: [] });
      expect(await db.transaction((tx) => tx.entry(mail(2)))).toMatchObject({ value: { lines: [] } });
      const message = expect.stringContaining("The stored value of [ 'mail', 3 ]") as string;
      await expect(db.get(mail(3))).rejects.toMatchObject({ code: 'value-invalid', message });
      expect(await db.get(mail(4))).toBeUndefined();
    });
  });

  it('refuses schemas whose values could not be read again', async () => {
    await everywhere({ nodes: apiNodes }, async ({ db }) => {
      const day = space(
        'day',
        z.string().transform((text) => new Date(text)),
      );
      const message = expect.stringContaining('could not be read again') as string;
      await expect(db.set(day(1), '2026-01-31')).rejects.toMatchObject({ code: 'invalid-argument', message });
      const louder = space(
        'louder',
        z.string().transform((text) => `${text}!`),
      );
      await expect(db.set(louder(1), 'hello')).rejects.toThrow('could not be read again');
      const slow = space(
        'slow',
        z.string().refine(async (text) => Promise.resolve(text !== '')),
      );
      await expect(db.set(slow(1), 'hello')).rejects.toThrow('is asynchronous');
    });
  });
});
