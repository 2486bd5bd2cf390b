/** A run that compensates has undone each step that may have taken effect, or names it. */
import { describe, expect, it } from 'vitest';
import { featurePrefix, PermanentError, queue, RetryLater, workflow } from '../../../client/index.ts';
import { compensated, completed, dayMs, raise, warningsOf, withRun } from './helpers.ts';

const lost = raise(new Error('no answer'));
const failLater = (wf, ms = 20) => wf.sleep('book', ms).then(raise(new PermanentError('full')));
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
      expect((await result()).possibleUndos.toSorted()).toEqual(Object.keys(steps).slice(0, 4).sort());
    }));

  it.each([
    ['loses its answers', lost, {}],
    ['loses its answers without a limit', lost, { maxAttempts: Infinity }],
    ['has a bug', raise(new TypeError('typo')), {}],
    ['polls', raise(new RetryLater({ delayMs: 30 })), {}],
  ])('does not end while a step with an undo %s, in it or in its child', (_what, fail, options) =>
    withRun(async ({ db, start, work, until, result }) => {
      const refunds = [];
      let attempts = 0;
      let isRepaired = false;
      const undo = (_step, receipt) => refunds.push(receipt);
      const charge = (wf) => wf.step('charge', () => (attempts++, isRepaired ? wf.id : fail()), { undo, ...options });
      const order = (wf) => Promise.all([charge(wf), wf.call('pay', 'child', null, { id: 'c' }), failLater(wf, 500)]);
      work(workflow('child', charge, { cancellation }), { backoffMaxMs: 100 });
      work(workflow('w', order, { cancellation }), { backoffMaxMs: 100 });
      await start('w');
      await until(() => attempts > 80);
      const runs = [await db.workflows.get('w', 'r'), await db.workflows.get('child', 'c')];
      expect(runs.map(({ status }) => status)).toEqual(['stuck', 'stuck']);
      isRepaired = true;
      expect([await result(), refunds]).toEqual([compensated('full'), ['c', 'r']]);
    }),
  );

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

  it('lets the losers of a race clean up, and still completes', () =>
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
      await launch(workflow('w', race, { cancellation }));
      expect([await result(), calls]).toEqual([completed(7), ['a', 'b']]);
    }));
});

const release = (wf) => () => wf.cleanup(() => wf.now());
const lasts = (wf) => wf.sleep('long', dayMs);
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

it('is stuck after ten lost answers of a step with an undo, and goes on trying', () =>
  withRun(async ({ start, work, reaches, result }) => {
    const keys = [];
    const charge = ({ idempotencyKey }) => (keys.push(idempotencyKey) < 15 ? lost() : 'receipt');
    await start('w');
    work(
      workflow('w', (wf) => wf.step('charge', charge, { undo() {} })),
      { backoffMaxMs: 500 },
    );
    const { error } = await reaches('stuck');
    expect([error, keys.length]).toEqual([expect.stringMatching(/no answer.*PermanentError/), 10]);
    expect([await result(), new Set(keys).size]).toEqual([completed('receipt'), 1]);
  }));

it.each([
  ['has no undo', 'step', {}, {}, compensated('no answer')],
  ['is undone on failure', 'step', { undo() {}, undoOnFailure: true }, {}, compensated('no answer')],
  ['is a transaction', 'transaction', { undo() {} }, {}, compensated('no answer')],
  ['has a limit', 'step', { undo() {}, maxAttempts: 10 }, {}, owing('no answer', 'charge')],
  ['has a worker with a limit', 'step', { undo() {} }, { maxAttempts: 10 }, owing('no answer', 'charge')],
])('gives up a step that %s', (_what, kind, options, settings, expected) =>
  withRun(async ({ start, work, result }) => {
    await start('w');
    work(
      workflow('w', (wf) => wf[kind]('charge', lost, options)),
      { backoffMs: 1, ...settings },
    );
    expect(await result()).toEqual(expected);
  }),
);

it.each([
  ['deployment', compensated('full'), ['book', 'pay', 'first']],
  ['termination', { owedUndos: ['first'], possibleUndos: ['pay'], children: [] }, ['book']],
])('is stuck at a completed child whose work nothing undoes, until a %s', (end, expected, undos) =>
  withRun(async ({ db, launch, work, reaches, result }) => {
    const calls = [];
    const undone = (name: string) => ({ undo: () => calls.push(name) });
    work(workflow('leaf', (wf, charges) => wf.step('s', () => 1, charges ? undone('leaf') : {})));
    work(workflow('child', (wf, charges) => wf.call('c', 'leaf', charges)));
    const order = (options) =>
      workflow('w', async (wf) => {
        await wf.step('first', () => 1, undone('first'));
        await wf.call('pay', 'child', true, options);
        await wf.call('read', 'child', false);
        await wf.call('book', 'child', true, undone('book'));
        throw new PermanentError('full');
      });
    const worker = await launch(order({}));
    expect([(await reaches('stuck')).error, calls]).toEqual([expect.stringMatching(/"pay".*an undo/), ['book']]);
    expect((await db.workflows.check(order({}))).stuck).toHaveLength(1);
    await worker.stop();
    if (end === 'deployment') work(order(undone('pay')));
    const ending = await (end === 'deployment' ? result() : db.workflows.terminate('w', 'r'));
    expect([ending, calls]).toEqual([expected, undos]);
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

it('is stuck at a child that had a step with an undo before it restarted', () =>
  withRun(async ({ launch, work, reaches }) => {
    const child = workflow('child', async (wf, hasPaid) => {
      if (!hasPaid) await wf.step('charge', () => {}, { undo() {} }).then(() => wf.restart(true));
    });
    work(child);
    await launch(workflow('w', (wf) => wf.call('pay', child, false).then(raise(new PermanentError('no')))));
    expect((await reaches('stuck')).error).toContain('Give that wf.call an undo');
  }));

it('lets a role for the parent alone cancel it, and its child', () => {
  const own = [featurePrefix('workflow', 'w')];
  return withRun(
    async ({ db, cluster, launch, work, reaches, result }) => {
      work(workflow('child', (wf) => wf.receive('never')));
      await launch(workflow('w', (wf) => wf.call('pay', 'child', null, { id: 'c' })));
      await reaches('waiting');
      await (await cluster.connect({ user: 'web' })).transaction((tx) => tx.cancelWorkflow('w', 'r'));
      expect([await result(), await db.workflowResult('child', 'c')]).toEqual([compensated(), compensated()]);
    },
    { roles: { web: { read: own, write: own } }, users: { web: ['web'] } },
  );
});
