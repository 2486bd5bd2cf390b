/** One run must not harm the others, or their process. */
import { spawnSync } from 'node:child_process';
import { expect, it, vi } from 'vitest';
import { workflow } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { collect, quiet, upTo } from '../queues/helpers.ts';
import { completed, withRun } from './helpers.ts';

it('survives the rejections of a run, but hides no other rejection', () => {
  const program = `
    import { setTimeout as sleep } from 'node:timers/promises';
    import { open, workflow, PermanentError } from 'dtp-cluster';
    const db = await open(':memory:');
    const errors = new Set();
    const fn = async (wf) => {
      void Promise.reject(new Error('early'));
      void sleep(1).then(() => Promise.reject(new Error('late')));
      const helper = wf.step('a', () => void Promise.reject(new Error('floating'))).then(() => { throw new PermanentError('no'); });
      void wf.sleep('forgotten', Infinity).then(() => {});
      await wf.step('b', () => sleep(50));
      await wf.sleep('replay', 50);
      await helper;
    };
    for (const name of ['unheard', 'heard', 'isolated']) {
      const heard = new Set();
      if (name !== 'unheard') process.on('unhandledRejection', (error) => heard.add(error.message));
      db.runWorkflow(workflow(name, fn, { isolateRejections: name === 'isolated' }), { onError: (error) => errors.add(error.message) });
      const { status } = await db.workflowResult(name, await db.transaction((tx) => tx.startWorkflow(name, null)));
      console.log(status, ...[...errors].sort(), heard.has('no'), heard.has('The run was cancelled.'));
      errors.clear();
    }
    process.removeAllListeners('unhandledRejection');
    void Promise.reject(new Error('foreign'));`;
  const ended = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    encoding: 'utf8',
    timeout: 60_000,
  });
  expect(ended).toMatchObject({
    status: 1,
    stdout: [false, true, false].map((isHeard) => `compensated early floating late ${isHeard} false\n`).join(''),
    stderr: expect.stringContaining('Error: foreign'),
  });
  expect(ended.stderr).not.toContain('Warning');
});

it('does not wrap process.emit again when another copy of the package has wrapped it', () =>
  withRun(async ({ launch, start, result }) => {
    await launch(workflow('w', () => 1));
    await result();
    const foreign = vi.spyOn(process, 'emit');
    await result(await start('w', null, 'next'));
    expect(Reflect.get(process, 'emit')).toBe(foreign);
    foreign.mockRestore();
  }));

it.each([true, false])('executes and lists other runs while one waits for its database (prepare: %s)', (prepare) =>
  withRun(async ({ db, cluster, start, work, result, sleep }) => {
    const billing = cluster.database('billing');
    const participant = billing.participant(db, { prepare });
    billing.once('before', 'commit', () => billing.crash());
    work(
      workflow('w', async (wf) => {
        if (wf.id === 'free') return wf.step('welcome', () => 0);
        await wf.transaction('bill', async (tx) => (await tx.join(participant)).add('paid', 1), { maxAttempts: 1 });
        return wf.step('look', () => billing.get('paid'));
      }),
      { concurrency: 1 },
    );
    await start('w');
    await sleep(1_000);
    expect(await result(await start('w', null, 'free'))).toEqual(completed(0));
    expect(await collect(db.workflows.list())).toMatchObject([{ id: 'r' }]);
    expect(await db.workflows.get('w', 'r')).toMatchObject({ id: 'r' });
    billing.restart();
    expect(await result()).toEqual(completed(1));
  }),
);

it('leaves newer runs to a busy newer worker, without an error or a delay', () =>
  withRun(async ({ cluster, start, result, sleep, now }) => {
    const onError = vi.fn();
    const fn = (wf) => wf.sleep('a', 100).then(() => wf.step('s', () => sleep(wf.id === 'slow' ? 45_000 : 0)));
    const [older, newer] = [1, 2].map((version) => workflow('w', fn, { version }));
    for (const each of [older, newer]) (await cluster.connect()).runWorkflow(each, { onError });
    const startMs = now();
    await start(newer, null, 'slow');
    await sleep(500);
    await result(await start(newer));
    expect(now() - startMs).toBeLessThan(46_000);
    expect(onError).not.toHaveBeenCalled();
  }));

it('wakes a run before a backlog of starts', () =>
  withRun(async ({ db, start, work, reaches, send, result, sleep }) => {
    let others = 0;
    work(
      workflow('w', async (wf) => {
        if (wf.id !== 'r') return wf.step('s', () => (others++, sleep(200)));
        return wf.receive('go').then(() => wf.sleep('nap', 100));
      }),
      { concurrency: 1 },
    );
    await start('w');
    await reaches('waiting');
    await db.transaction((tx) => upTo(30).forEach(() => tx.startWorkflow('w', null)));
    await send('go', 1);
    await result();
    expect(others).toBeLessThan(5);
  }));

it('replays without a turn of the event loop for each step', () =>
  withRun(async ({ db, launch }) => {
    const chat = workflow('w', async (wf) => {
      for (const i of upTo(100)) await wf.step('s', () => i);
      await wf.receive('close');
    });
    await (await launch(chat)).idle();
    const defer = vi.spyOn(routerOf(db).environment, 'defer');
    expect(await db.workflows.check(chat)).toMatchObject({ runs: 1, stuck: [] });
    expect(defer.mock.calls.length).toBeLessThan(30);
  }));

it('is not idle while a step awaits its retry', () =>
  withRun(async ({ db, start, work }) => {
    await start('w');
    const flaky = ({ attempt }) => (attempt < 3 ? Promise.reject(new Error('down')) : attempt);
    await work(
      workflow('w', (wf) => wf.step('s', flaky)),
      { backoffMs: 1_000 },
    ).idle();
    expect(await db.workflows.get('w', 'r')).toMatchObject(completed(3));
  }));

it('pauses and limits all workers of a workflow', () =>
  withRun(async ({ db, cluster, result, sleep }) => {
    let running = 0;
    let most = 0;
    const call = () => ((most = Math.max(most, ++running)), sleep(200).then(() => running--));
    const limited = workflow('w', (wf) => wf.step('s', call));
    await db.workflows.pause(limited);
    await db.workflows.limit('w', { running: 2 });
    for (const client of [db, await cluster.connect()]) client.runWorkflow(limited, { ...quiet, concurrency: 4 });
    const ids = await db.transaction((tx) => upTo(6).map(() => tx.startWorkflow(limited, null)));
    await sleep(1_000);
    expect(most).toBe(0);
    await db.workflows.resume('w');
    for (const id of ids) await result(id);
    expect(most).toBe(2);
  }));

it('counts no attempt if the connection to a joined database breaks in a step', () =>
  withRun(async ({ db, cluster, launch, result, sleep }) => {
    const billing = cluster.database('billing');
    const participant = billing.participant(db);
    let calls = 0;
    const pay = async (tx) => {
      const connection = await tx.join(participant);
      if (++calls === 1) billing.crash();
      return connection.add('paid', 1);
    };
    await launch(workflow('w', (wf) => wf.transaction('pay', pay, { maxAttempts: 1 })));
    await sleep(1_000);
    billing.restart();
    expect(await result()).toEqual(completed(1));
  }));
