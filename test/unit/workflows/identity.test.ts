/** What a run has seen or handed out stays the same after a replay or a restore. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { restoreByTransactions } from '../../../client/backup/restore/by-transactions.ts';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { PermanentError, queue, workflow } from '../../../client/index.ts';
import { workflowKeys } from '../../../client/jobs/workflow/rows.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { inCluster } from '../backup/scene.ts';
import { upTo } from '../queues/helpers.ts';
import { compensated, completed, raise, withRun } from './helpers.ts';

let draws = 0;

it.each([
  ['a default', z.number().default(() => ++draws), undefined],
  ['a transformation', z.string().transform((text) => text + ++draws), 'text'],
])('applies %s of the schema once', (_what, schema, input) =>
  withRun(async ({ start, work, result }) => {
    const seen: unknown[] = [];
    await start('w', input);
    work(workflow('w', (wf, value) => (seen.push(value), wf.sleep('replay', 100)), { schema }));
    await result();
    expect(seen).toEqual([seen[0], seen[0]]);
  }),
);

it('repeats the keys of runs that jobs and steps start after a restore, and undoes a restored run', async () => {
  const monthly = queue('monthly');
  const rounds: Record<string, string>[] = [];
  let backup;
  for (const restore of [null, restoreByTransactions, restoreCluster]) {
    await inCluster(async ({ db, raw, sleep }) => {
      const keys = {};
      const note = (name: string) => (step) => void (keys[name] = `${step.id} ${step.idempotencyKey}`);
      const rent = workflow('rent', (wf, name: string) => wf.step('pay', note(name)));
      const startAlone = (id: string) => db.transaction((tx) => tx.startWorkflow(rent, id, { id }));
      const parent = workflow('parent', async (wf) => {
        await wf.transaction('a', (tx) => tx.startWorkflow(rent, 'transaction'));
        await wf.step('b', () => startAlone('step'));
      });
      const order = workflow('order', (wf) =>
        wf.step('charge', () => 1, { undo: note('refund') }).then(() => wf.receive('never')),
      );
      if (restore === null) {
        await db.transaction((tx) => tx.startWorkflow(order, null, { id: 'r' }));
        const worker = db.runWorkflow(order);
        await worker.idle().then(() => worker.stop());
        await db.transaction((tx) => [
          tx.enqueue(monthly, null),
          tx.startWorkflow(parent, null),
          tx.cancelWorkflow(order, 'r'),
        ]);
        backup = await takeBackup(raw, new MemoryDisk().folder('b'));
      } else await restore(raw, backup, {});
      await sleep(100 * rounds.push(keys));
      await db
        .work(monthly, async (job) => {
          await startAlone('handler');
          await job.done((tx) => [
            tx.startWorkflow(rent, 'chosen', { id: job.id }),
            tx.startWorkflow(rent, 'generated'),
          ]);
        })
        .idle();
      for (const each of [order, parent, rent]) await db.runWorkflow(each).idle();
    });
  }
  expect(Object.keys(rounds[0]).sort()).toEqual(['chosen', 'generated', 'handler', 'refund', 'step', 'transaction']);
  expect(rounds).toEqual(upTo(3).map(() => rounds[0]));
});

it('reports a duplicate start, and gives a reused id new step ids and keys', () =>
  withRun(async ({ db, work, result, sleep }) => {
    const ids = [];
    const keys = new Set();
    const note = ({ id, idempotencyKey }) => void (ids.push(id), keys.add(idempotencyKey));
    const booking = workflow(
      'w',
      async (wf) => {
        await wf.step('seat', note, { undo: note });
        await wf.sleep('replay', 10).then(raise(new PermanentError('no')));
      },
      { keepResultMs: 1_000 },
    );
    work(booking);
    for (let i = 0; i < 3; i++) {
      const starts = await db.transaction((tx) =>
        Promise.all(upTo(2).map(() => tx.tryStartWorkflow(booking, null, { id: 'r' }))),
      );
      expect(starts.map(({ outcome }) => outcome)).toEqual(['started', 'dropped']);
      await result();
      await sleep(2_000);
    }
    expect(ids[0]).toBe('w/r/seat');
    expect(ids).toEqual([...new Set(ids)].flatMap((id) => [id, id]));
    expect(keys.size).toBe(6);
  }));

it('leaves no row behind for a run that does not use step ids', () =>
  withRun(async ({ db, launch, sleep }) => {
    await launch(workflow('w', (wf) => wf.step('s', (step) => step.idempotencyKey), { keepResultMs: 1_000 }));
    await sleep(2_000);
    expect(await db.count(workflowKeys('w').under('used'))).toBe(0);
  }));

it('warns of a name whose order depends on timing, and of no other', () =>
  withRun(async ({ launch, result }) => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    await launch(
      workflow(
        'w',
        async (wf) => {
          const step = (name: string) => wf.step(name, () => 1);
          for (let i = 0; i < 2; i++) await Promise.all([step('a').then(() => step('b')), wf.sleep('c', 100)]);
          void wf.sleep('never', Infinity);
          for (let i = 0; i < 2; i++) await Promise.all([step('d'), step('d')]);
          await Promise.all(upTo(3).map(() => step('look up').then(() => step('pay'))));
        },
        { stopBranches: false },
      ),
    );
    await result();
    expect(warn.mock.calls.map(([text]) => text)).toEqual([expect.stringMatching(/step "pay".*unique name/)]);
  }));

it('records wf.now', () =>
  withRun(async ({ launch, result, date }) => {
    const startMs = date().getTime();
    await launch(
      workflow('w', async (wf) => ({ before: await wf.now(), after: await wf.sleep('nap', 5_000).then(wf.now) })),
    );
    const { before, after } = (await result()).result;
    expect(before).toBeCloseTo(startMs, -3);
    expect(after - before).toBeCloseTo(5_000, -3);
  }));

it('gives a child its chosen id once, and passes its error code on', () =>
  withRun(async ({ db, launch, work, result }) => {
    work(workflow('child', (wf) => wf.step('s', raise(Object.assign(new PermanentError('no'), { code: 'declined' })))));
    await launch(
      workflow('w', (wf) =>
        Promise.all(upTo(2).map(() => wf.call('c', 'child', null, { id: 'mine' }).catch(({ code }) => code))),
      ),
    );
    expect(await result()).toEqual(completed(['declined', 'duplicate-run']));
    expect(await db.workflowResult('child', 'mine')).toEqual(compensated('no'));
  }));

it('runs steps and undos in the async context of their call', () =>
  withRun(async ({ launch, result }) => {
    const tenant = new AsyncLocalStorage();
    const seen: unknown[] = [];
    const look = () => void seen.push(tenant.getStore());
    await launch(
      workflow('w', async (wf) => {
        await tenant.run('a', () => wf.step('s', look, { undo: look }));
        await tenant.run('b', () => wf.transaction('t', look, { undo: look }));
        await wf.sleep('replay', 100).then(raise(new PermanentError('no')));
      }),
    );
    await result();
    expect(seen).toEqual(['a', 'b', 'b', 'a']);
  }));
