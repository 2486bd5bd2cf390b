import { expect, it } from 'vitest';
import { tryScripts } from '../planted/blocks/scripted.ts';
import { lookupScripts } from './scripts.ts';
import { runLookups, situations, tryMarkedLookups } from './runs.ts';

it.each(Object.entries(lookupScripts))('%s', async (_name, script) => {
  expect(await tryScripts(1, [script])).toEqual([]);
});

it.each(situations)('lookups are strictly serializable: %s', async (situation) => {
  const { failures, observations, epochs, paths } = await runLookups(situations.indexOf(situation));
  expect(failures).toEqual([]);
  expect(observations).toBeGreaterThan(20);
  expect(epochs > 1).toBe(situation === 'move');
  expect(paths.has('rowsAt') || paths.has('isPoint,indexRows')).toBe(situation !== 'level 5');
});

it.each([0, 4])('a row with several matches is found once, in seed %i', async (seed) => {
  expect(await tryMarkedLookups(seed)).toEqual([]);
});
