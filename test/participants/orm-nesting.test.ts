import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { enclosingLevels, OrmNesting, runInLevel } from '../../client/joins/participants/orms/nesting.ts';

it('a transaction keeps the open ones in which it began, but not the ended one that scheduled it', async () => {
  const nesting = new OrmNesting();
  const open = () => nesting.open(enclosingLevels(), undefined, false);
  const outer = open();
  const ended = runInLevel(outer, open);
  const scheduled = runInLevel(ended, () => nextTurn().then(open));
  nesting.close(ended);
  const { ancestors } = await scheduled;
  expect([ancestors.has(outer), ancestors.has(ended)]).toEqual([true, false]);
});
