import { expect, it } from 'vitest';
import { simulate } from '../../../node/testing/index.ts';

it('deletes nothing for a prefix or bounds that are undefined, unless that is confirmed', () =>
  simulate({ nodes: 1 }, async ({ db }) => {
    await db.transaction((tx) => [1, 2, 3].forEach((id) => (tx.set(['log', id], id), tx.set(['user', id], id))));
    const prefix = ['log'];
    for (const selector of [
      { prefix, end: undefined },
      { prefix, after: undefined, through: undefined },
      { prefix, start: undefined, end: ['log', 2] },
      { start: ['log', 2], end: undefined },
      { prefix, startsWith: undefined },
      { prefix: undefined, start: ['log', 2] },
      { startsWith: undefined, end: ['user', 2] },
    ])
      await expect(db.deleteAll(selector)).rejects.toThrow(/no value for/);
    expect(await db.count([])).toBe(6);
    expect(await db.deleteAll({ prefix, end: ['log', 2] })).toBe(1);
    expect(await db.deleteAll({ prefix, end: undefined }, { everything: true })).toBe(2);
  }));
