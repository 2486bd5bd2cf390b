/** The loser of `wf.race` takes no signal. A run in which that of `Promise.race` could is stuck. */
import { expect, it } from 'vitest';
import { PermanentError, workflow } from '../../../client/index.ts';
import { compensated, completed, raise, warningsOf, withRun } from './helpers.ts';

const limit = (wf) => wf.sleep('limit', 10);
const pause = (wf) => wf.sleep('pause', 1_000);
const next = (wf) => wf.receive('x', { timeoutMs: 1_000 });
const helper = async (wf) => ({ value: await wf.receive('x') });
const race = (wf) => wf.race([() => helper(wf), () => limit(wf)]);
const plain = (wf) => Promise.race([helper(wf), limit(wf)]);
const ask = (wf) => wf.step('ask', () => {});
const twoSteps = (wf) => ask(wf).then(() => ask(wf));
const other = (wf) => wf.receive('y', { timeoutMs: 2_000 });
const refuse = (wf) => wf.step('refuse', raise(new PermanentError('no')));
const tidy = (wf, fn) => helper(wf).finally(() => wf.cleanup(() => fn(wf)));
const twice = (first) => (wf) =>
  first(wf)
    .then(() => next(wf))
    .then(() => 1);
const restarting = (first) => (wf, again) =>
  again
    ? next(wf)
    : first(wf)
        .then(() => pause(wf))
        .then(() => wf.restart(true));
const keeping = (use) => async (wf) => {
  const answer = wf.receive('x');
  await Promise.race([answer, limit(wf)]);
  return [await use(wf, answer), await next(wf)][0];
};

it.each([
  ['wf.race', 1, (wf) => race(wf).then(() => next(wf))],
  ['wf.race and a restart', 1, restarting(race)],
  ['a nested wf.race', 1, (wf) => wf.race([() => wf.race([() => helper(wf)]), () => 0]).then(() => next(wf))],
  ['wf.race in a cleanup', 1, (wf) => wf.cleanup(() => race(wf)).then(() => next(wf))],
  ['a loser that is awaited', 1, keeping((_wf, answer) => answer)],
  ['Promise.race and a restart at once', 1, (wf, again) => (again ? next(wf) : plain(wf).then(() => wf.restart(true)))],
  ['wf.all with steps', 1, twice((wf) => wf.all([() => helper(wf), () => ask(wf).then(() => pause(wf))]))],
  ['two wf.all at once', 1, twice((wf) => Promise.all([helper, twoSteps].map((fn) => wf.all([() => fn(wf)]))))],
  [
    'a wf.all that fails',
    1,
    (wf) => wf.all([() => helper(wf), () => refuse(wf)]).catch(() => pause(wf).then(() => next(wf))),
  ],
  ['a loser that cleans up', 1, (wf) => wf.race([() => tidy(wf, twoSteps), () => limit(wf)]).then(() => next(wf))],
  [
    'a loser whose cleanup receives',
    1,
    (wf) =>
      wf
        .race([() => tidy(wf, other), () => limit(wf)])
        .then(() => pause(wf))
        .then(() => next(wf)),
  ],
  ['Promise.all', 1, twice((wf) => Promise.all([helper(wf), pause(wf)]))],
  ['two receives at once', 1, twice((wf) => Promise.all([helper(wf), next(wf)]))],
  [
    'two branches on one channel',
    1,
    twice((wf) => wf.all([helper, next].map((fn) => () => ask(wf).then(() => fn(wf))))),
  ],
  [
    'wf.race that collects signals',
    undefined,
    (wf) => wf.race([() => helper(wf).then(() => helper(wf)), () => pause(wf)]).then(() => next(wf)),
  ],
  [
    'a loop around wf.race',
    1,
    twice(async (wf) => {
      for (let i = 0; i < 2; i++) await wf.race([() => helper(wf), () => pause(wf)]);
    }),
  ],
  [
    'wf.race that interrupts its handling',
    undefined,
    (wf) => wf.race([() => helper(wf).then(() => pause(wf)), () => pause(wf)]).then(() => next(wf)),
  ],
])('after %s, a late signal gives %s', (_what, value, fn) =>
  withRun(async ({ db, launch, sleep, send, result }) => {
    warningsOf(db);
    await launch(workflow('w', fn));
    await sleep(600).then(() => send('x', 1));
    expect(await result()).toEqual(completed(value));
  }),
);

it.each([
  ['Promise.race', plain],
  ['Promise.any', (wf) => Promise.any(new Set([wf.receive('x'), ask(wf)]))],
  ['a race by hand', (wf) => new Promise((end) => [helper(wf), limit(wf)].map((each) => each.then(end)))],
  ['Promise.all with two steps in a row', (wf) => Promise.all([helper(wf), twoSteps(wf)])],
  ['a listener in the background', (wf) => (void helper(wf), ask(wf))],
  ['Promise.race around wf.race', (wf) => Promise.race([wf.race([() => helper(wf)]), limit(wf)])],
  ['Promise.race before wf.all', (wf) => plain(wf).then(() => wf.all([() => pause(wf)]))],
  ['Promise.race before a cleanup', (wf) => plain(wf).finally(() => wf.cleanup(() => pause(wf)))],
  ['Promise.race in a cleanup', (wf) => wf.cleanup(() => plain(wf))],
  ['Promise.race in a winner', (wf) => wf.race([() => plain(wf)])],
  ['Promise.race in a branch that ends early', (wf) => wf.all([() => plain(wf), () => pause(wf)])],
])('after %s, the run is stuck and keeps its signal', (_what, first) =>
  withRun(async ({ launch, sleep, send, reaches }) => {
    await launch(workflow('w', (wf) => first(wf).then(() => pause(wf))));
    await sleep(600).then(() => send('x', 1));
    await sleep(2_000);
    expect(await reaches('stuck')).toMatchObject({
      unreadSignals: 1,
      error: expect.stringMatching(/wf\.race.*wf\.all/),
    });
  }),
);

it.each([
  ['wf.race', plain, race],
  ['wf.all', (wf) => Promise.all([helper(wf), twoSteps(wf)]), (wf) => wf.all([() => helper(wf), () => twoSteps(wf)])],
])('continues such a run when %s is deployed', (_what, before, after) =>
  withRun(async ({ launch, work, send, reaches, result }) => {
    const definition = (first) => workflow('w', async (wf) => (await first(wf))?.[0].value ?? next(wf));
    const worker = await launch(definition(before));
    await reaches('stuck');
    await send('x', 1);
    await worker.stop();
    work(definition(after));
    expect(await result()).toEqual(completed(1));
  }),
);

it('lets each cancelled branch receive in its cleanup', () =>
  withRun(async ({ launch, reaches, cancel, result }) => {
    await launch(workflow('w', (wf) => Promise.all([tidy(wf, other), tidy(wf, other)])));
    await reaches('waiting');
    await cancel();
    expect(await result()).toEqual(compensated());
  }));

it.each([
  ['once', 'ends'],
  ['once', 'is cancelled'],
  ['lasting', 'ends'],
  ['lasting', 'is cancelled'],
])('with cancellation: %s, the branches clean up when wf.race %s', (cancellation, fate) =>
  withRun(async ({ db, launch, reaches, send, cancel, result }) => {
    const calls = [];
    const warnings = warningsOf(db);
    const branch = (wf, name) => () =>
      wf.receive(name).finally(() => wf.cleanup(() => limit(wf).then(() => wf.step(name, () => calls.push(name)))));
    const stubborn = (wf) =>
      branch(wf, 'b')()
        .catch(() => pause(wf))
        .then(() => calls.push('too late'));
    await launch(workflow('w', (wf) => wf.race([branch(wf, 'a'), () => stubborn(wf)]), { cancellation }));
    await reaches('waiting');
    await (fate === 'ends' ? send('a', 7) : cancel());
    expect([await result(), calls.sort(), warnings]).toEqual([
      fate === 'ends' ? completed(7) : compensated(),
      ['a', 'b'],
      [],
    ]);
  }),
);

it.each([0, 1, 2, 3])('keeps a signal that comes %i ms before a step of the race ends', (ms) =>
  withRun(async ({ launch, sleep, send, result }) => {
    const slow = () =>
      sleep(100)
        .then(() => send('x', 1))
        .then(() => sleep(ms));
    const fn = async (wf) => (await wf.race([() => wf.receive('x'), () => wf.step('slow', slow)])) ?? next(wf);
    await launch(workflow('w', fn));
    expect(await result()).toEqual(completed(1));
  }),
);

const busy = (wf, left) => (left === 0 ? 'starved' : ask(wf).then(() => busy(wf, left - 1)));

it.each([
  ['a step', (wf) => wf.race([() => ask(wf), () => wf.receive('x')])],
  ['a timer', (wf) => wf.race([() => wf.sleep('due', 0), () => wf.receive('x')])],
  ['a series of steps', (wf) => wf.race([() => busy(wf, 5), () => wf.receive('x')])],
  [
    'a step before a restart',
    async (wf, again) => (again ? next(wf) : ((await Promise.race([ask(wf), wf.receive('x')])) ?? wf.restart(true))),
  ],
])('receives a stored signal that races %s', (_what, fn) =>
  withRun(async ({ start, work, send, result }) => {
    const definition = workflow('w', fn, { stopBranches: false });
    await start(definition);
    await send('x', 1);
    work(definition);
    expect(await result()).toEqual(completed(1));
  }),
);

it('keeps the winner and the signal if the run is interrupted before its loser is stopped', () =>
  withRun(async ({ launch, reaches, send, result }) => {
    let isBroken = true;
    await launch(
      workflow('w', async (wf) => {
        const first = await race(wf);
        if (isBroken) throw new TypeError('a bug');
        return [first ?? 'limit', await next(wf)];
      }),
    );
    await reaches('stuck');
    await send('x', 1);
    isBroken = false;
    expect(await result()).toEqual(completed(['limit', 1]));
  }));

it.each(['race', 'all'])('wf.%s refuses promises in place of functions', (method) =>
  withRun(async ({ launch, reaches }) => {
    await launch(workflow('w', (wf) => wf[method]([limit(wf)])));
    expect((await reaches('stuck')).error).toContain('an array of functions');
  }),
);

it.each([
  ['a cleanup', (wf, both, handle) => both.finally(() => wf.cleanup(handle))],
  ['a catch', (_wf, both, handle) => both.catch((error) => handle().then(raise(error)))],
])('lets %s handle a step that fails beside a receive, which takes no signal meanwhile', (_name, around) =>
  withRun(async ({ db, launch, send, sleep, result }) => {
    const seen = [];
    const order = async (wf) => {
      await wf.step('charge', () => {}, { undo: () => seen.push('refund') });
      const mail = async ({ attempt }) => {
        if (attempt === 1) await send('paid', 1).then(raise(new Error('no answer')));
        await sleep(500);
        seen.push((await db.workflows.get('w', 'r')).unreadSignals);
      };
      const both = Promise.all([wf.receive('paid'), wf.step('pack', raise(new PermanentError('no')))]);
      await around(wf, both, () => wf.step('mail', mail));
    };
    await launch(workflow('w', order));
    expect([await result(), seen]).toEqual([compensated('no'), [1, 'refund']]);
  }),
);

it('gives the receive its signal once the steps that handle a failure beside it have ended', () =>
  withRun(async ({ launch, send, result }) => {
    const pack = (wf) =>
      wf
        .step('pack', raise(new PermanentError('no')))
        .catch(() => wf.step('repack', () => send('paid', 1).then(() => 2)));
    await launch(workflow('w', (wf) => Promise.all([wf.receive('paid'), pack(wf)])));
    expect(await result()).toEqual(completed([1, 2]));
  }));

it('is stuck if it waits again after a race that a failure has won', () =>
  withRun(async ({ launch, reaches }) => {
    const again = async (wf) => {
      await Promise.race([wf.receive('paid'), wf.step('ask', raise(new PermanentError('no')))]).catch(() => {});
      await wf.step('remind', () => {});
      return wf.receive('paid');
    };
    await launch(workflow('w', again));
    expect((await reaches('stuck')).error).toContain('wf.race');
  }));

it.each([
  [500, 1],
  [3_000, undefined],
])('a receive beside the handler of a failure keeps its deadline: a signal after %i ms gives %s', (ms, received) =>
  withRun(async ({ launch, send, sleep, result }) => {
    const pack = (wf) =>
      wf.step('pack', raise(new PermanentError('no'))).catch(() => wf.step('repack', () => sleep(5_000)));
    await launch(workflow('w', async (wf) => (await Promise.all([next(wf), pack(wf)]))[0]));
    await sleep(ms).then(() => send('x', 1));
    expect(await result()).toEqual(completed(received));
  }),
);
