import { expect, it } from 'vitest';
import { tryScripts } from './planted/blocks/scripted.ts';
import { consistentReadScripts } from './planted/consistent-reads.ts';

it.each(Object.entries(consistentReadScripts))('%s', async (_name, script) => {
  expect(await tryScripts(1, [script])).toEqual([]);
});
