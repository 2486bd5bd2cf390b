/** Which steps still run after a cancellation, a failure or a termination. */
import { describe, expect, it } from 'vitest';
import { PermanentError, RetryLater, workflow } from '../../../client/index.ts';
import { runEndings } from '../../sim/workflows/endings.ts';
import { collect, forever, quiet, upTo } from '../queues/helpers.ts';
import { compensated, completed, dayMs, raise, withRun } from './helpers.ts';

const once = { cancellation: 'once' } as const;

function recorder() {
  const calls: string[] = [];
  return { calls, note: (name: string) => () => void calls.push(name) };
}

describe.each(['once', 'lasting'] as const)('with cancellation: %s', (cancellation) => {
  it('neither begins nor undoes the next step after a worker has stopped', () =>
    withRun(async ({ launch, work, cancel, result, sleep }) => {
      const { calls, note } = recorder();
      const order = workflow(
        'w',
        async (wf) => {
          await wf.step('pack', () => sleep(1_000), { undo: note('unpack') });
          await wf.step('ship', note('ship'), { undo: note('recall'), undoOnFailure: true });
        },
        { cancellation },
      );
      const worker = await launch(order);
      await sleep(500);
      await worker.stop();
      await cancel();
      work(order);
      expect(await result()).toEqual(compensated());
      expect(calls).toEqual(['unpack']);
    }));

  it('finishes only the step that outlasted the grace period of its worker', () =>
    withRun(async ({ launch, work, cancel, result, sleep }) => {
      const { calls, note } = recorder();
      const order = workflow(
        'w',
        (wf) =>
          Promise.all([
            wf.step('slow', () => (calls.push('slow'), sleep(3_000))),
            wf.step('pack', () => sleep(1_000)).then(() => wf.step('ship', note('ship'))),
          ]),
        { cancellation },
      );
      const worker = await launch(order);
      await sleep(500);
      await worker.stop({ graceMs: 1_000 });
      await cancel();
      work(order);
      expect(await result()).toEqual(compensated());
      expect(calls).toEqual(['slow', 'slow']);
    }));

  it('does not begin a step that a dead worker had only requested', () =>
    withRun(async ({ cluster, start, work, cancel, result, until }) => {
      const { calls, note } = recorder();
      const client = await cluster.connect();
      let isDead = false;
      const order = workflow(
        'w',
        (wf) => {
          if (!isDead) cluster.crashClient(client);
          isDead = true;
          return wf.step('ship', note('ship'));
        },
        { cancellation },
      );
      await start(order);
      client.runWorkflow(order, { ...quiet, leaseMs: 500 });
      await until(() => isDead);
      await cancel();
      work(order);
      expect(await result()).toEqual(compensated());
      expect(calls).toEqual([]);
    }));

  it('does not retry a step whose backoff ended while no worker ran', () =>
    withRun(async ({ launch, work, reaches, cancel, result, sleep }) => {
      let attempts = 0;
      const ship = () => (attempts++, Promise.reject(new RetryLater({ delayMs: 1_000 })));
      const order = workflow('w', (wf) => wf.step('ship', ship), { cancellation });
      const worker = await launch(order);
      await reaches('waiting');
      await worker.stop();
      await sleep(2_000);
      await cancel();
      work(order);
      expect(await result()).toEqual(compensated());
      expect(attempts).toBe(1);
    }));

  it('stops after a transaction step that cancels its own run', () =>
    withRun(async ({ launch, result }) => {
      const { calls, note } = recorder();
      await launch(
        workflow(
          'w',
          async (wf) => {
            await wf.transaction('check', (tx) => tx.cancelWorkflow('w', wf.id));
            await wf.step('ship', note('ship'));
          },
          { cancellation },
        ),
      );
      expect(await result()).toEqual(compensated());
      expect(calls).toEqual([]);
    }));

  it('ends the retries of other steps when the run fails, and undoes a step without a storable result', () =>
    withRun(async ({ launch, result }) => {
      const { calls, note } = recorder();
      await launch(
        workflow(
          'w',
          (wf) =>
            Promise.all([
              wf.step('endless', raise(new Error('down')), { maxAttempts: Infinity }),
              wf.transaction('buggy', raise(new TypeError('typo'))),
              wf.step('post', () => new Response(), { undo: note('retract') }),
              wf.sleep('nap', 500).then(raise(new PermanentError('no'))),
            ]),
          { cancellation },
        ),
      );
      expect(await result()).toEqual(compensated('no'));
      expect(calls).toEqual(['retract']);
    }));

  it('gives up a step that crashes its workers', () =>
    withRun(async ({ cluster, start, reaches, cancel, result }) => {
      const { calls, note } = recorder();
      await start('w');
      for (const client of await Promise.all(upTo(3).map(() => cluster.connect()))) {
        const crash = () => (cluster.crashClient(client), forever());
        const resize = (wf) => wf.step('decode', crash, { undo: note('undo'), undoOnFailure: true });
        client.runWorkflow(workflow('w', resize, { cancellation }), { ...quiet, leaseMs: 500, maxLostLeases: 2 });
      }
      await reaches('stuck');
      await cancel();
      expect(await result()).toEqual(compensated());
      expect(calls).toEqual(['undo']);
    }));

  it('finishes the cleanup of every branch under Promise.all', () =>
    withRun(async ({ launch, reaches, cancel, result, sleep }) => {
      const { calls, note } = recorder();
      const branch = async (wf, i: number) => {
        const cleanUp = () => wf.step(`stop ${i}`, () => sleep(100 * i)).then(() => wf.step(`free ${i}`, note(`${i}`)));
        await wf.receive(`never ${i}`).finally(() => (cancellation === 'once' ? cleanUp() : wf.cleanup(cleanUp)));
      };
      await launch(workflow('w', (wf) => Promise.all(upTo(3).map((i) => branch(wf, i))), { cancellation }));
      await reaches('waiting');
      await cancel();
      expect(await result()).toEqual(compensated());
      expect(calls).toEqual(['0', '1', '2']);
    }));
});

it('says that a run has completed despite its single cancellation', () =>
  withRun(async ({ launch, reaches, cancel, result }) => {
    await launch(workflow('w', (wf) => wf.receive('never').catch(() => 'caught'), once));
    await reaches('waiting');
    await cancel();
    expect(await result()).toEqual({ ...completed('caught'), cancelled: true });
    expect(await reaches('completed')).toMatchObject({ cancelled: true });
  }));

it.each([
  [undefined, 'once', 'compensated'],
  ['once', undefined, 'completed'],
  ['once', 'lasting', 'compensated'],
] as const)('a run that began with cancellation: %s and goes on with %s is %s', (first, second, status) =>
  withRun(async ({ launch, work, reaches, cancel, result }) => {
    const fn = (wf) => wf.receive('never').catch(() => 'caught');
    const worker = await launch(workflow('w', fn, { cancellation: first }));
    await reaches('waiting');
    await worker.stop();
    await cancel();
    work(workflow('w', fn, { cancellation: second }));
    expect((await result()).status).toBe(status);
  }),
);

it('passes a second cancellation to a child that waits in its cleanup', () =>
  withRun(async ({ launch, work, cancel, result, sleep }) => {
    work(workflow('child', (wf) => wf.receive('first').finally(() => wf.receive('second')), once));
    await launch(workflow('w', (wf) => wf.call('c', 'child', null), once));
    await sleep(500).then(cancel);
    await sleep(500).then(cancel);
    expect(await result()).toEqual(compensated());
  }));

it.each([
  ['returns', () => 'done'],
  ['restarts', (wf) => wf.restart(null)],
  ['requests more steps', (wf, step) => Promise.allSettled([wf.step('a', step)]).then(() => wf.transaction('b', step))],
  [
    'retries for ever',
    async (wf, step) => {
      for (;;) await wf.step('a', step).catch(() => {});
    },
  ],
])('compensates a function that catches a lasting cancellation and %s', (_how, rest) =>
  withRun(async ({ launch, reaches, cancel, result }) => {
    const { calls, note } = recorder();
    await launch(
      workflow('w', async (wf) => {
        await wf.step('charge', () => 1, { undo: note('refund') });
        await wf.receive('never').catch(() => {});
        return rest(wf, note('forward'));
      }),
    );
    await reaches('waiting');
    await cancel();
    expect(await result()).toEqual(compensated());
    expect(calls).toEqual(['refund']);
  }),
);

it('cleans up the other branches of a failed run, through waits, retries and cancellations', () =>
  withRun(async ({ launch, cancel, result, sleep }) => {
    const { calls, note } = recorder();
    await launch(
      workflow('w', (wf) => {
        const cleanUp = (name: string) => () =>
          wf.cleanup(async () => {
            await wf.sleep(name, 1_000);
            await wf.step(name, ({ attempt }) => (attempt < 3 ? Promise.reject(new Error('down')) : note(name)()));
          });
        return Promise.all([
          wf.sleep('long', dayMs).finally(cleanUp('waiter')),
          wf
            .step('slow', () => sleep(300))
            .then(() => wf.step('next', note('next')))
            .finally(cleanUp('worker')),
          wf.step('card', raise(new PermanentError('no'))),
        ]);
      }),
    );
    await sleep(700).then(cancel);
    expect(await result()).toEqual(compensated('no'));
    expect(calls).toEqual(['waiter', 'worker']);
  }));

it.each([
  ['has a bug', raise(new TypeError('typo'))],
  ['awaits something else', forever],
])('is stuck until its termination if its cleanup %s', (_what, cleanUp) =>
  withRun(async ({ db, launch, reaches, cancel, result }) => {
    await launch(workflow('w', (wf) => wf.receive('never').finally(() => wf.cleanup(cleanUp))));
    await reaches('waiting');
    await cancel();
    await reaches('stuck');
    await db.workflows.terminate('w', 'r');
    await expect(result()).rejects.toThrow('was terminated');
    expect(await collect(db.workflows.list())).toEqual([]);
  }),
);

it('terminates a failing undo, and names the undos that are owed', () =>
  withRun(async ({ db, launch, reaches, result, send }) => {
    await launch(
      workflow('w', async (wf) => {
        await wf.transaction('reserve', () => 1, { undo() {} });
        await wf.step('look', () => 1);
        await wf.step('charge', () => 1, { undo: raise(new Error('closed')) });
        await wf.step('label', () => 1, { undo() {} });
        await wf.step('ship', raise(new PermanentError('no')), { undo() {} });
      }),
    );
    await reaches('stuck');
    const aborted = db.transaction(async (tx) => (await tx.terminateWorkflow('w', 'r'), tx.add('n', -1, { min: 0 })));
    await expect(aborted).rejects.toMatchObject({ code: 'bound-crossed' });
    const report = { owedUndos: ['charge', 'reserve'], possibleUndos: [], children: [] };
    for (const reason of ['first', 'repeated'])
      expect(await db.workflows.terminate('w', 'r', { reason })).toEqual(report);
    await expect(result()).rejects.toMatchObject({ details: { run: 'terminated', reason: 'first', ...report } });
    await expect(send('a', 1)).rejects.toThrow('already finished');
    await expect(db.workflows.terminate('w', 'other')).rejects.toThrow('no run');
  }));

it('aborts the running step of a terminated run, and cancels more children than fit into one commit', () =>
  withRun(async ({ db, launch, work, until }) => {
    let signal: AbortSignal;
    await launch(
      workflow('w', (wf) =>
        Promise.all([
          wf.step('charge', (step) => ((signal = step.signal), forever()), { undo() {} }),
          ...upTo(102).map(() => wf.call('c', 'child', null)),
        ]),
      ),
    );
    await until(async () => (await db.workflows.get('w', 'r')).waitsFor.length === 102);
    expect(await db.workflows.terminate('w', 'r')).toMatchObject({
      possibleUndos: ['charge'],
      children: { length: 102 },
    });
    await until(() => signal.aborted, 2_000);
    await work(workflow('child', (wf) => wf.sleep('long', dayMs))).idle();
    expect(await collect(db.workflows.list())).toEqual([]);
  }));

it('cancels children and their children without their parents, but only once and not in cleanup', () =>
  withRun(async ({ db, launch, work, cancel, result, sleep }) => {
    const { calls, note } = recorder();
    const ship = async (wf, name: string) => {
      try {
        await wf.sleep('pack', 1_000);
        await wf.step('ship', note(`ship ${name}`));
      } finally {
        await wf.sleep('slow', 3_000);
        await wf.step('tidy', note(`tidy ${name}`));
      }
    };
    const middle = workflow('middle', (wf) => wf.call('c', 'leaf', 'order'));
    const top = workflow('w', (wf) =>
      Promise.all([wf.call('a', middle, null), wf.cleanup(() => wf.call('b', 'leaf', 'notice'))]),
    );
    work(workflow('leaf', ship, once));
    work(middle);
    await launch(top);
    await sleep(500);
    for (const each of [top, middle]) await db.workflows.pause(each);
    await cancel();
    await sleep(1_500);
    for (const each of [top, middle]) await db.workflows.resume(each);
    expect(await result()).toEqual(compensated());
    expect(calls).toEqual(['ship notice', 'tidy order', 'tidy notice']);
  }));

it('owes the undo of a child that completed while its parent had no worker', () =>
  withRun(async ({ db, launch, work, reaches }) => {
    const call = (wf, id: string) => wf.call(id, 'child', null, { id, undo() {} });
    const worker = await launch(
      workflow('w', (wf) => Promise.all(['paid', 'declined', 'open'].map((id) => call(wf, id)))),
    );
    await reaches('waiting');
    await worker.stop();
    const ends = { paid: () => 1, declined: raise(new PermanentError('no')), open: (wf) => wf.receive('never') };
    await work(workflow('child', (wf) => ends[wf.id](wf))).idle();
    expect(await db.workflows.terminate('w', 'r')).toEqual({
      owedUndos: ['paid'],
      possibleUndos: ['open'],
      children: [{ workflow: 'child', id: 'open' }],
    });
  }));

it('fails the call of a child that terminates itself', () =>
  withRun(async ({ db, launch, work, result }) => {
    const { calls, note } = recorder();
    work(
      workflow('child', async (wf) => {
        await wf.transaction('end', (tx) => tx.terminateWorkflow('child', wf.id), { undo() {} });
        await wf.step('more', note('more'));
      }),
    );
    await launch(workflow('w', (wf) => wf.call('c', 'child', null, { id: 'c' }).catch(({ code }) => code)));
    expect(await result()).toEqual(completed('terminated'));
    expect(await db.workflows.get('child', 'c')).toMatchObject({ owedUndos: ['end'] });
    expect(calls).toEqual([]);
  }));

it.each([1, 2])('ends cancelled, terminated and failed runs correctly in seed %i', async (seed) => {
  await expect(runEndings(seed)).resolves.toBeUndefined();
});
