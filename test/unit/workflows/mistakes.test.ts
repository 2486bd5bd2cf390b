/** Ordinary code and deployments that must not lose a step, a signal or a worker. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { PermanentError, workflow } from '../../../client/index.ts';
import { upTo } from '../queues/helpers.ts';
import { compensated, completed, dayMs, raise, withRun } from './helpers.ts';

const refuse = raise(new PermanentError('no'));

it('compensates when all steps of Promise.any fail, and refuses signals from then on', () =>
  withRun(async ({ launch, reaches, send, result, sleep }) => {
    await launch(
      workflow('w', async (wf) => {
        await wf.step('hold', () => 1, { undo: () => sleep(2_000) });
        await Promise.any([wf.step('a', refuse), wf.step('b', refuse)]);
      }),
    );
    await reaches('compensating');
    await expect(send('paid', true)).rejects.toThrow('is compensating');
    expect(await result()).toEqual(compensated('All promises were rejected: no'));
  }));

it.each([
  ['100 steps', (wf) => Promise.allSettled(upTo(150).map(async () => await wf.step('pay', () => 1)))],
  ['milliseconds', (wf) => (async () => await wf.sleep('s', '1d'))().catch(refuse)],
  ['or an undo', (wf) => wf.step('s', () => 1, { undo: () => wf.step('refund', () => 1) }).then(refuse)],
  ['the result of workflow(', (wf) => wf.call('c', { name: 7, schemas: {} }, 1)],
])('parks a run with "%s", even if the function catches errors', (text, fn) =>
  withRun(async ({ launch, reaches }) => {
    await launch(workflow('w', fn));
    expect((await reaches('stuck')).error).toContain(text);
  }),
);

it.each([
  ['step', raise(new Error('no answer'))],
  ['sleep', dayMs],
  ['receive', {}],
])('finds a renamed %s that has begun but not ended', (kind, argument) =>
  withRun(async ({ db, launch, reaches }) => {
    const [before, after] = ['old', 'new'].map((name) => workflow('w', (wf) => wf[kind](name, argument)));
    await launch(before);
    await reaches('waiting');
    expect((await db.workflows.check(before)).stuck).toEqual([]);
    expect((await db.workflows.check(after)).stuck[0].error).toContain(`recorded ${kind} "old"`);
  }),
);

it("keeps a signal for a worker that has the sender's schema", () =>
  withRun(async ({ db, launch, work, reaches, result }) => {
    const [older, newer] = [z.enum(['card']), z.enum(['card', 'cash'])].map((paid) =>
      workflow('w', (wf) => wf.receive('paid'), { signals: { paid } }),
    );
    const worker = await launch(older);
    await db.transaction((tx) => tx.signal(newer, 'r', 'paid', 'cash'));
    expect((await reaches('stuck')).error).toContain("sender's schema");
    await worker.stop();
    work(newer);
    expect(await result()).toEqual(completed('cash'));
  }));

it.each([0, 500])('runs the whole cleanup if a parallel step ends %i ms after the cancellation', (ms) =>
  withRun(async ({ launch, cancel, result, sleep }) => {
    const calls: string[] = [];
    await launch(
      workflow(
        'w',
        async (wf) => {
          try {
            await Promise.all([wf.step('s', () => cancel().then(() => sleep(ms))), wf.receive('never')]);
          } finally {
            for (const name of ['a', 'b']) await wf.step(name, () => (calls.push(name), sleep(1_000)));
          }
        },
        { cancellation: 'once' },
      ),
    );
    expect([await result(), calls]).toEqual([compensated(), ['a', 'b']]);
  }),
);

it.each([
  [60, 1],
  [3, 300_000],
])('starts and ends %i children with values of %i bytes in several commits', (count, bytes) =>
  withRun(async ({ db, launch, work, reaches, result, until }) => {
    const child = workflow('child', (_wf, value: Uint8Array) => value);
    const parent = workflow('w', (wf) =>
      Promise.all(upTo(count).map(async (i) => (await wf.call('c', child, new Uint8Array(bytes).fill(i)))[0])),
    );
    const worker = await launch(parent);
    await reaches('waiting');
    await worker.stop();
    work(child);
    await until(async () => (await db.workflows.get('w', 'r')).unreadSignals === count);
    work(parent);
    expect(await result()).toEqual(completed(upTo(count)));
  }),
);
