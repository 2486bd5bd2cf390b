/** Steps, waits, children and cancellation. */
import { expect, it } from 'vitest';
import {
  featurePrefix,
  PermanentError,
  queue,
  RetryLater,
  StepFailed,
  workflow,
  WorkflowCancelled,
} from '../../../client/index.ts';
import { workflowKeys } from '../../../client/jobs/workflow/rows.ts';
import { apiNodes } from '../../nodes.ts';
import { collect, forever, upTo } from '../queues/helpers.ts';
import { compensated, completed, dayMs, raise, withRun } from './helpers.ts';

it('gives all, race and any the same results on replay', () =>
  withRun(async ({ launch, result, sleep }) => {
    const seen: unknown[] = [];
    await launch(
      workflow('w', async (wf) => {
        const after = (ms: number) => wf.step('s', () => sleep(ms).then(() => ms));
        const failing = (ms: number) => wf.step('f', () => sleep(ms).then(raise(new PermanentError(`${ms}`))));
        const pair = [wf.step('a', () => sleep(50).then(() => 'a')), wf.step('b', () => 'b')];
        const [first] = await Promise.all([Promise.race(pair), ...pair]);
        seen.push([
          first,
          await Promise.race([
            after(300),
            after(100)
              .then((ms) => ms)
              .then((ms) => ms),
          ]),
          await Promise.any([after(300), failing(1), after(200)]),
          await Promise.all([failing(200), failing(50)]).catch((error) => error instanceof StepFailed && error.step),
        ]);
        await wf.sleep('replay', 1_000);
      }),
    );
    await result();
    expect(seen).toEqual(upTo(2).map(() => ['b', 100, 200, 'f#3']));
  }));

it('lets a signal or a timer win against a running step, which still ends once', () =>
  withRun(async ({ launch, send, result, sleep }) => {
    let ends = 0;
    await launch(
      workflow('w', async (wf) => {
        const slow = wf.step('slow', () => sleep(3_000).then(() => ++ends));
        return [await Promise.race([slow, wf.receive('a')]), await Promise.race([slow, wf.sleep('limit', 300)])];
      }),
    );
    await sleep(1_000);
    await send('a', 'signal');
    expect([await result(), ends]).toEqual([completed(['signal', undefined]), 1]);
  }));

it('retries a step that times out, and undoes it only with undoOnFailure', () =>
  withRun(async ({ launch, result }) => {
    const calls: unknown[] = [];
    const hang = ({ attempt, signal }) =>
      new Promise((resolve) => signal.addEventListener('abort', () => resolve(calls.push(attempt))));
    await launch(
      workflow('w', async (wf) => {
        const options = (name: string) => ({
          maxAttempts: 2,
          timeoutMs: 100,
          undo: (_step, value) => calls.push([name, value]),
        });
        await wf.transaction('count', (tx) => (tx.add('n', 5), tx.result('n')), options('count'));
        await wf.transaction('never', forever, { ...options('never'), undoOnFailure: true }).catch(() => {});
        await wf.step('a', hang, options('a')).catch(() => {});
        await wf.step('b', hang, { ...options('b'), undoOnFailure: true });
      }),
    );
    expect(await result()).toEqual({
      ...compensated('The step "b" did not finish within timeoutMs (100).'),
      possibleUndos: ['a'],
    });
    expect(calls).toEqual([1, 2, 1, 2, ['b', undefined], ['count', { value: 5 }]]);
  }));

it('stores, orders and deduplicates signals, also across restarts', () =>
  withRun(async ({ db, work, start, send, result, reaches, cancel }) => {
    const ids = new Set();
    const loop = workflow('w', async (wf, got: string[]) => {
      if (got.length === 4) return got;
      await wf.step('s', ({ id, idempotencyKey }) => void ids.add(id).add(idempotencyKey));
      const { channel, value } = await wf.receive(['a', 'b'], { timeoutMs: dayMs });
      return wf.restart([...got, `${channel}${value}`]);
    });
    await expect(send('a', 0)).rejects.toThrow('There is no run r of a workflow named');
    await db.transaction((tx) => tx.signal('w', tx.startWorkflow('w', [], { id: 'r' }), 'b', 1));
    await start(loop, ['again']);
    await expect(db.transaction((tx) => (tx.signal(loop, 'r', 'a', 9), tx.add('n', -1, { min: 0 })))).rejects.toThrow(
      'min',
    );
    for (const value of [2, 8]) await send('a', value, 'twice');
    await send('b', 3);
    work(loop);
    expect(await reaches('waiting')).toMatchObject({ restarts: 3, version: 1, waitsFor: ['receive "a, b"'] });
    await send('a', 4);
    expect([await result(), ids.size]).toEqual([completed(['b1', 'a2', 'b3', 'a4']), 8]);
    await send('a', 2, 'twice');
    await expect(send('a', 5)).rejects.toThrow('already finished');
    await expect(cancel()).rejects.toThrow('already finished');
    // Only the job that deletes the run; and its row, its last input and one signal id.
    expect([await db.count(workflowKeys('w').messages()), await db.count(workflowKeys('w').under('run'))]).toEqual([
      1, 3,
    ]);
  }));

it('sleeps until a date, frees the id after keepResultMs, and deletes all rows', () =>
  withRun(
    async ({ db, cluster, launch, reaches, result, date }) => {
      const nap = workflow('w', async (wf, until: Date) => (await wf.sleep('nap', until), wf.sleep('more', dayMs)));
      const worker = await launch(nap, new Date(date().getTime() + 30 * dayMs));
      await cluster.skip(30 * dayMs - 10_000);
      expect((await reaches('waiting')).waitsFor).toEqual(['sleep "nap"']);
      await cluster.skip(10 * dayMs);
      expect((await reaches('waiting')).waitsFor).toEqual(['sleep "more"']);
      await cluster.skip(dayMs);
      expect(await (await cluster.connect()).workflowResult(nap, 'r')).toEqual(completed());
      await worker.stop();
      await cluster.skip(7 * dayMs);
      await expect(result()).rejects.toThrow('expired');
      await launch(nap, date());
      await cluster.skip(dayMs);
      expect(await result()).toEqual(completed());
      await cluster.skip(7 * dayMs);
      expect(await db.count(workflowKeys('w').under('run'))).toBe(0);
      await expect(cluster.skip(-1)).rejects.toThrow(RangeError);
    },
    { nodes: apiNodes },
  ));

it.each([
  ['before its first step', 0, []],
  ['in a step, beside a forgotten wait', 500, ['first', 'cleanup', 'undo']],
  ['in a wait', 1_500, ['first', 'second', 'cleanup', 'undo']],
  ['in its last step', 2_800, ['first', 'second', 'last', 'undo']],
])('compensates a run that is cancelled %s', (_when, ms, expected) =>
  withRun(async ({ start, work, cancel, result, sleep, until }) => {
    const calls: string[] = [];
    const call =
      (name: string, takesMs = 0) =>
      () => (calls.push(name), sleep(takesMs));
    await start('w');
    if (ms === 0) await cancel();
    work(
      workflow('w', async (wf) => {
        try {
          void wf.sleep('forgotten', dayMs);
          await wf.step('first', call('first', 1_000), { undo: call('undo') });
          await wf.step('second', call('second'));
          await wf.sleep('wait', 1_000);
          await wf.step('last', call('last', 1_000));
        } catch (error) {
          if (error instanceof WorkflowCancelled) await wf.cleanup(() => wf.step('cleanup', call('cleanup')));
          throw error;
        }
      }),
    );
    if (ms > 0)
      await until(() => calls.length > 0)
        .then(() => sleep(ms))
        .then(cancel);
    expect([await result(), calls]).toEqual([compensated(), expected]);
  }),
);

it.each(['cancel', 'fail'])('returns the results of children, and ends them first on %s', (how) =>
  withRun(async ({ db, work, launch, send, cancel, result, sleep }) => {
    const undone: unknown[] = [];
    const child = workflow('child', async (wf, n: number) => {
      await wf.step('s', () => n, { undo: () => undone.push(n) });
      if (n === 2) throw new PermanentError('two');
      return n === 3 ? wf.receive('never') : 10 * n;
    });
    work(child);
    await launch(
      workflow('w', async (wf) => {
        await wf.call('c', child, 1, { undo: (_step, value) => undone.push(value) });
        const error = await wf.call('c', 'child', 2).catch((thrown) => thrown);
        await Promise.all([wf.call('c', child, 3), wf.receive('fail').then(raise(error))]);
      }),
    );
    await sleep(2_000);
    await (how === 'cancel' ? cancel() : send('fail', 1));
    expect([await result(), undone]).toEqual([compensated(how === 'cancel' ? undefined : 'two'), [2, 3, 10]]);
    expect(await collect(db.workflows.list())).toEqual([]);
  }),
);

it('hands a run over after its current step when the worker stops', () =>
  withRun(async ({ launch, work, result, sleep, until }) => {
    const calls: number[] = [];
    const long = workflow('w', async (wf) => {
      for (const i of upTo(4)) await wf.step('s', () => (calls.push(i), sleep(300)));
    });
    const worker = await launch(long);
    await until(() => calls.length === 2);
    await worker.stop();
    expect(calls).toEqual([0, 1]);
    work(long);
    expect([await result(), calls]).toEqual([completed(), upTo(4)]);
  }));

it('needs only the permission for its workflow', () => {
  const own = [featurePrefix('workflow', 'w')];
  return withRun(
    async ({ cluster }) => {
      const db = await cluster.connect({ user: 'shop' });
      db.runWorkflow(workflow('w', (wf) => wf.sleep('nap', 100)));
      const id = await db.transaction((tx) => tx.startWorkflow('w', null));
      expect(await collect(db.workflows.list('w'))).toHaveLength(1);
      expect(await db.workflowResult('w', id)).toEqual(completed());
      await expect(db.transaction((tx) => tx.startWorkflow('other', null))).rejects.toThrow('workflow:other');
    },
    { roles: { shop: { read: own, write: own } }, users: { shop: ['shop'] } },
  );
});

it('obeys RetryLater, and is out of reach of the controls of queues', () =>
  withRun(async ({ db, launch, reaches, result, now }) => {
    const times: number[] = [];
    const call = ({ attempt }) =>
      times.push(now()) < 3 ? Promise.reject(new RetryLater({ delayMs: 1_000 })) : attempt;
    const polite = workflow('w', (wf) => wf.step('s', call, { maxAttempts: 1 }));
    await launch(polite);
    await reaches('waiting');
    await db.queues.purge('w');
    await db.queues.cancel(queue('w'), 'r');
    await db.queues.pause('w');
    await expect(async () => db.queues.purge(polite)).rejects.toThrow('queue(name)');
    expect(() => db.work(polite, () => {})).toThrow('queue(name)');
    expect(() => db.runWorkflow(polite, { onDeadLetter() {} })).toThrow('no option onDeadLetter');
    expect(await result()).toEqual(completed(1));
    expect(times[2] - times[0]).toBeGreaterThan(1_990);
  }));
