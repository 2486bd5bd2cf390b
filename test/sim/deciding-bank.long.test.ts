import { expect, it } from 'vitest';
import { tryScripts } from './planted/blocks/scripted.ts';
import { tryDecidingBank } from './planted/deciding-bank.ts';
import { heldKeyScripts } from './planted/held-keys.ts';

it.each(Object.entries(heldKeyScripts))('keys stay held through %s', async (_name, script) => {
  expect(await tryScripts(2, [script])).toEqual([]);
});

it.each(Array.from({ length: 300 }, (_, index) => index + 1))(
  'the deciding bank stays exact, seed %i',
  async (seed) => {
    expect(await tryDecidingBank(seed)).toEqual([]);
  },
);
