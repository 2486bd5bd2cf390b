/** A timer that a transaction sets keeps its async context. If that kept the transaction too, a poller would keep all of them. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { enclosingLevels, OrmNesting, runInLevel } from '../../../client/joins/participants/orms/nesting.ts';
import { FunctionContext, reportWrite, unwatch } from '../../../client/transaction/function-context.ts';

async function isCollected(reference: WeakRef<object>): Promise<boolean> {
  setFlagsFromString('--expose-gc');
  await nextTurn();
  runInNewContext('gc')();
  return reference.deref() === undefined;
}

it('a context keeps no ended transaction of an ORM, and passes on only the open ones', async () => {
  const nesting = new OrmNesting();
  const open = () => nesting.open(enclosingLevels(), undefined, false);
  const outer = open();
  const [inContext, ended] = runInLevel(outer, () => {
    const level = open();
    const snapshot = runInLevel(level, AsyncLocalStorage.snapshot);
    nesting.close(level);
    return [snapshot, new WeakRef(level)];
  });
  expect(await isCollected(ended)).toBe(true);
  const { ancestors } = inContext(open);
  expect(ancestors.size).toBe(1);
  expect(ancestors.has(outer.mark)).toBe(true);
});

it('a context keeps a watched transaction only until its end', async () => {
  const written = [];
  const start = async () => {
    const watched = { wroteOutside: (key) => written.push(key) };
    const snapshot = await new FunctionContext().run(async () => AsyncLocalStorage.snapshot(), undefined, watched);
    return [snapshot, new WeakRef(watched)];
  };
  const [inContext, watched] = await start();
  expect(await isCollected(watched)).toBe(false);
  inContext(reportWrite, 'key');
  expect(written).toEqual(['key']);
  unwatch(watched.deref());
  expect(await isCollected(watched)).toBe(true);
});
