/** The steps in `wf.all` have keys that depend neither on timing, nor on whether the run began them under `Promise.all`. */
import { expect, it } from 'vitest';
import { PermanentError, workflow } from '../../../client/index.ts';
import { compensated, completed, dayMs, raise, warningsOf, withRun } from './helpers.ts';

const plainAll = (_wf, branches) => Promise.all(branches.map((branch) => branch()));
const ownAll = (wf, branches) => wf.all(branches);
/** Both runs of a comparison have the same seed and start, and so the same identity. */
const seed = 1;

async function keysOf(all, slowItem: string) {
  const keys = {};
  let warnings;
  await withRun(
    async ({ db, launch, work, sleep, result }) => {
      warnings = warningsOf(db);
      const note = (name: string) => (step) => void (keys[name] = [step.id, step.idempotencyKey]);
      const pay = (wf, item: string) => async () => {
        await wf.step('look up', () => sleep(item.includes(slowItem) ? 200 : 0));
        for (const rate of [1, 2])
          await wf.step('pay', note(`${item} ${rate}`), { undo: note(`undo ${item} ${rate}`) });
        await wf.call('send', 'child', item);
      };
      const order = async (wf) => {
        const nested = (item: string) => () =>
          pay(wf, item)().then(() =>
            all(
              wf,
              ['a', 'b'].map((part) => pay(wf, item + part)),
            ),
          );
        await all(wf, ['x', 'y'].map(nested));
        await all(
          wf,
          ['x again', 'y again'].map((item) => pay(wf, item)),
        );
        await wf.step('pay', note('last'));
        throw new PermanentError('no');
      };
      await launch(workflow('w', order));
      work(workflow('child', (wf, item) => wf.step('send', note(`send ${item}`))));
      expect(await result()).toEqual(compensated('no'));
    },
    { seed },
  );
  return { keys, warnings };
}

it('gives each step, undo and child a key of its own, whichever branch is first', async () => {
  const first = await keysOf(ownAll, 'x');
  const second = await keysOf(ownAll, 'y');
  expect(first).toEqual({ keys: second.keys, warnings: [] });
  expect(new Set(Object.values(first.keys).map(([, key]) => key)).size).toBe(41);
  expect(first.keys['undo xa 2'][0]).toBe(first.keys['xa 2'][0]);
  expect((await keysOf(plainAll, 'x')).keys).not.toEqual((await keysOf(plainAll, 'y')).keys);
});

it.each(['pack', 'pay', 'ship'])('keeps all keys if wf.all is deployed after %s has begun', async (stopAt) => {
  const run = async (second) => {
    const keys = [];
    await withRun(
      async ({ launch, work, until, result }) => {
        let isHanging = false;
        const order = (all, hangsAt?: string) =>
          workflow('w', (wf) => {
            const step = (name: string) =>
              wf.step(name, ({ idempotencyKey }) => {
                keys.push(idempotencyKey);
                return name === hangsAt ? new Promise(() => (isHanging = true)) : null;
              });
            return all(wf, [
              () =>
                step('pack')
                  .then(() => step('pay'))
                  .then(() => step('ship')),
            ]);
          });
        const worker = await launch(order(plainAll, stopAt));
        await until(() => isHanging);
        await worker.stop({ graceMs: 0 });
        work(order(second));
        expect(await result()).toEqual(completed([null]));
      },
      { seed },
    );
    // Until a step of the branch has ended, nothing shows that the run began it under other code, and no later key has been used.
    return stopAt === 'pack' ? keys.slice(0, 2) : keys;
  };
  expect(await run(ownAll)).toEqual(await run(plainAll));
});

it('resolves to the results in the order of the branches', () =>
  withRun(async ({ launch, result }) => {
    await launch(workflow('w', (wf) => wf.all([() => wf.sleep('slow', 50).then(() => 1), () => 2, () => wf.all([])])));
    expect(await result()).toEqual(completed([1, 2, []]));
  }));

it('stops the other branches when one fails, and lets them clean up', () =>
  withRun(async ({ launch, result }) => {
    const calls = [];
    const step = (wf, name: string) => () => wf.step(name, () => calls.push(name));
    const hold = (wf) =>
      wf
        .sleep('hold', dayMs)
        .then(step(wf, 'late'))
        .finally(() => wf.cleanup(step(wf, 'release')));
    const refuse = (wf) => wf.step('card', raise(new PermanentError('no')));
    await launch(workflow('w', (wf) => wf.all([() => hold(wf), () => refuse(wf)]).catch(({ step }) => step)));
    expect([await result(), calls]).toEqual([completed('card'), ['release']]);
  }));
