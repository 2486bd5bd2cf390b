/** The runs that caught planted bugs, without the bugs. Together they take too long for `npm test`. */
import { expect, it } from 'vitest';
import { failuresOf } from './planted/hunt-run.ts';
import { bestRuns, readKnownRuns } from './planted/known-runs.ts';
import { readUnitTests } from './planted/unit-tests.ts';

// These must be good with today's node, whether or not they still catch anything: a stale cache cannot fail them.
// A bug that a unit test catches needs no run here, and the trials have tests of their own.
const unitTests = readUnitTests();
const needed = [...readKnownRuns()].filter(([bug, { run }]) => !unitTests.has(bug) && run.trial === undefined);
const cachedRuns = bestRuns(needed.map(([, known]) => known));
it.each(cachedRuns)('seed $run.seed, which caught $bugs planted bugs, holds', async ({ run }) => {
  expect(await failuresOf(run)).toEqual([]);
});
