/** A run that compensates has undone each step that may have taken effect, or names it. */
import { describe, expect, it } from 'vitest';
import { PermanentError, queue, RetryLater, workflow } from '../../../client/index.ts';
import { compensated, completed, dayMs, raise, warningsOf, withRun } from './helpers.ts';

const lost = raise(new Error('no answer'));
const failLater = (wf) => wf.sleep('book', 20).then(raise(new PermanentError('full')));
const owing = (error: string, ...possibleUndos: string[]) => ({ ...compensated(error), possibleUndos });

describe.each(['once', 'lasting'] as const)('with cancellation: %s', (cancellation) => {
  it('repeats a step whose answers were lost when a sibling failed, and undoes it', () =>
    withRun(async ({ launch, result }) => {
      const calls = [];
      const charge = ({ attempt }) => (attempt < 4 ? lost() : 'receipt');
      const pay = (wf) =>
        wf
          .step('charge', charge, { undo: (_step, receipt) => calls.push(receipt) })
          .then(() => wf.step('next', () => calls.push('next')));
      await launch(workflow('w', (wf) => Promise.all([pay(wf), failLater(wf)]), { cancellation }));
      expect([await result(), calls]).toEqual([compensated('full'), ['receipt']]);
    }));

  it('names the steps that it cannot settle', () =>
    withRun(async ({ db, launch, result }) => {
      let polls = 0;
      const undo = raise(new Error('an undo without a result'));
      const steps = {
        exhausted: [lost, { undo, maxAttempts: 3 }],
        endless: [lost, { undo, maxAttempts: Infinity }],
        buggy: [raise(new TypeError('typo')), { undo }],
        polling: [raise(new RetryLater({ delayMs: 30 })), { undo }],
        tomorrow: [raise(new RetryLater({ delayMs: dayMs })), { undo }],
        'refused later': [({ attempt }) => (attempt === 1 ? lost() : raise(new PermanentError('no'))()), { undo }],
        'refused after a poll': [
          () => raise(polls++ === 0 ? new RetryLater({ delayMs: 1 }) : new PermanentError('no'))(),
          { undo },
        ],
        'not recorded': [() => db.transaction((tx) => tx.add('stock', -1, { min: 0 })), { undo }],
        refused: [raise(new PermanentError('no')), { undo }],
        'without an undo': [lost, {}],
        'always undone': [lost, { undo() {}, undoOnFailure: true }],
      };
      const all = (wf) => Object.entries(steps).map(([name, each]) => wf.step(name, ...each).catch(() => {}));
      await launch(workflow('w', (wf) => Promise.all([...all(wf), failLater(wf)]), { cancellation }));
      expect((await result()).possibleUndos.toSorted()).toEqual(Object.keys(steps).slice(0, 8).sort());
    }));

  it('ends the retries of a cancelled run, and names the step also in its parent', () =>
    withRun(async ({ db, launch, work, until, cancel, result }) => {
      let calls = 0;
      const charge = (wf) => wf.step('charge', () => (calls++, lost()), { undo() {} });
      work(workflow('child', charge, { cancellation }), { backoffMs: 30_000 });
      await launch(workflow('w', (wf) => wf.call('pay', 'child', null, { id: 'c' }), { cancellation }));
      await until(() => calls === 1);
      await cancel();
      expect([await result(), calls]).toEqual([owing('The run was cancelled.', 'pay'), 1]);
      expect(await db.workflows.get('child', 'c')).toMatchObject({ possibleUndos: ['charge'] });
    }));

  it('lets the losers of a race clean up with stopBranches, and still completes', () =>
    withRun(async ({ launch, result, sleep }) => {
      const calls = [];
      const race = (wf) => {
        const branch = (name: string, work: Promise<unknown>) =>
          work
            .then(() => wf.step(`after ${name}`, () => calls.push('too late')))
            .finally(() =>
              wf.cleanup(() =>
                wf.sleep(`drain ${name}`, 50).then(() => wf.step(`close ${name}`, () => calls.push(name))),
              ),
            );
        const slow = wf.step('slow', () => sleep(300));
        return Promise.race([branch('a', wf.receive('never')), branch('b', slow), wf.sleep('limit', 50).then(() => 7)]);
      };
      await launch(workflow('w', race, { cancellation, stopBranches: true }));
      expect([await result(), calls]).toEqual([completed(7), ['a', 'b']]);
    }));
});

const release = (wf) => () => wf.cleanup(() => wf.now());
const lasts = (wf) => wf.receive('never');
const races = {
  // The function's own source does not show the call.
  helper: (wf) => Promise.race([lasts(wf), wf.sleep('limit', 10)].map((each) => each.finally(release(wf)))),
  loser: (wf) => Promise.race([lasts(wf).finally(release(wf)), wf.sleep('limit', 10)]),
};

it.each(['helper', 'loser'])('a lost race with cleanup in a %s gives no warning', (race) =>
  withRun(async ({ db, launch, result }) => {
    const warnings = warningsOf(db);
    await launch(workflow('w', races[race]));
    expect([await result(), warnings]).toEqual([completed(), []]);
  }),
);

it.each(['cancelled', 'terminated'])('a %s run names a completed child whose work nothing undoes', (fate) =>
  withRun(async ({ db, launch, work, sleep, cancel, result }) => {
    const undo = () => {};
    work(workflow('child', (wf, charges) => wf.step('s', () => 1, charges ? { undo } : {})));
    const calls = (wf) => [
      wf.call('pay', 'child', true),
      wf.call('read', 'child', false),
      wf.call('book', 'child', true, { undo }),
    ];
    await launch(workflow('w', (wf) => Promise.all(calls(wf)).then(() => lasts(wf))));
    await sleep(500);
    const { possibleUndos, owedUndos } = await (fate === 'cancelled'
      ? cancel().then(() => result())
      : db.workflows.terminate('w', 'r'));
    expect([possibleUndos, owedUndos]).toEqual([['pay'], fate === 'cancelled' ? undefined : ['book']]);
  }),
);

it('warns that the message of a whole batch can get another key after a restore', () =>
  withRun(async ({ db }) => {
    const warnings = warningsOf(db);
    await db.transaction((tx) => [1, 2].map((each) => tx.enqueue(queue('a'), each)));
    await db
      .workBatches(queue('a'), (batch) => batch.done((tx) => tx.enqueue(queue('b'), 3)), { size: 2, waitMs: 1_000 })
      .idle();
    expect(warnings).toEqual([expect.stringContaining('A batch of queue a enqueues a message')]);
  }));

it('names a step without an outcome when the run is terminated later', () =>
  withRun(async ({ db, launch, reaches }) => {
    const charge = (wf) => wf.step('charge', lost, { undo() {}, maxAttempts: 1 }).catch(() => wf.receive('never'));
    await launch(workflow('w', charge));
    await reaches('waiting');
    expect(await db.workflows.terminate('w', 'r')).toMatchObject({ owedUndos: [], possibleUndos: ['charge'] });
  }));

it.each([
  [1_000, 2],
  [dayMs, 1],
])('is idle after a RetryLater of %i ms and %i calls', (delayMs, expected) =>
  withRun(async ({ launch }) => {
    let calls = 0;
    const poll = () => (++calls === 1 ? Promise.reject(new RetryLater({ delayMs })) : undefined);
    await (await launch(workflow('w', (wf) => wf.step('poll', poll)))).idle({ timeoutMs: 10_000 });
    expect(calls).toBe(expected);
  }),
);
