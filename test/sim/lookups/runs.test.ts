import { expect, it } from 'vitest';
import { runLookups, situations } from './runs.ts';

it.each(situations)('lookups are strictly serializable: %s', async (situation) => {
  const { failures, observations } = await runLookups(situations.indexOf(situation));
  expect(failures).toEqual([]);
  expect(observations).toBeGreaterThan(20);
});
