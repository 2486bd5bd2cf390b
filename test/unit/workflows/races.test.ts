/** The loser of a race takes no signal, or the worker says so. */
import { expect, it } from 'vitest';
import { workflow } from '../../../client/index.ts';
import { compensated, completed, warningsOf, withRun } from './helpers.ts';

const limit = (wf) => wf.sleep('limit', 10);
const pause = (wf) => wf.sleep('pause', 1_000);
const next = (wf) => wf.receive('x', { timeoutMs: 1_000 });
const helper = async (wf) => ({ value: await wf.receive('x') });
const race = (wf) => wf.race([() => helper(wf), () => limit(wf)]);
const plain = (wf) => Promise.race([helper(wf), limit(wf)]);
const ask = (wf) => wf.step('ask', () => {});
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
  ['a loser that wins later', 1, keeping((wf, answer) => Promise.race([answer, pause(wf)]))],
  ['Promise.all', 1, twice((wf) => Promise.all([helper(wf), pause(wf)]))],
  ['Promise.all with steps', 1, twice((wf) => Promise.all([helper(wf), ask(wf).then(() => pause(wf))]))],
  ['two receives at once', 1, twice((wf) => Promise.all([helper(wf), next(wf)]))],
  [
    'two branches on one channel',
    1,
    twice((wf) => Promise.all([helper, next].map((fn) => ask(wf).then(() => fn(wf))))),
  ],
  [
    'wf.race that collects signals',
    1,
    twice((wf) => wf.race([() => helper(wf).then(() => helper(wf)), () => pause(wf)])),
  ],
  [
    'wf.race that interrupts its handling',
    undefined,
    (wf) => wf.race([() => helper(wf).then(() => pause(wf)), () => pause(wf)]).then(() => next(wf)),
  ],
  [
    'a race by hand',
    undefined,
    (wf) =>
      new Promise((end) => [ask(wf).then(() => helper(wf)), limit(wf)].map((each) => each.then(end))).then(() =>
        next(wf),
      ),
  ],
  ['Promise.race', undefined, (wf) => plain(wf).then(() => next(wf))],
  [
    'Promise.race and a pause',
    undefined,
    (wf) =>
      plain(wf)
        .then(() => pause(wf))
        .then(() => next(wf)),
  ],
  ['Promise.race and a restart', undefined, restarting(plain)],
  ['Promise.any', undefined, (wf) => Promise.any(new Set([wf.receive('x'), ask(wf)])).then(() => next(wf))],
])('after %s, a late signal gives %s', (_what, value, fn) =>
  withRun(async ({ db, launch, sleep, send, result }) => {
    const warnings = warningsOf(db);
    await launch(workflow('w', fn, { stopBranches: false }));
    await sleep(600).then(() => send('x', 1));
    expect(await result()).toEqual(completed(value));
    const warning = expect.stringContaining('in run r, a signal on the channel x');
    expect(warnings).toEqual(value === 1 ? [] : [warning]);
  }),
);

const receive = (wf) => wf.receive('x');
const deep = async (wf, depth = 20) => await (depth === 0 ? receive(wf) : deep(wf, depth - 1));
const handling = (wf) => receive(wf).then((value) => wf.step(`handle ${value}`, () => {}));
const takers = { receive, helper, deep, handling, 'wf.race': (wf) => wf.race([() => receive(wf)]) };
const rivals = {
  step: ask,
  child: (wf) => wf.call('child', 'child', null),
  wrapper: async (wf) => void (await ask(wf)),
  value: () => 0,
};
const sequels = {
  'waits for ever': receive,
  'pauses first': (wf) => pause(wf).then(() => receive(wf)),
  'races again': (wf) => wf.race([() => receive(wf), () => wf.sleep('long', 1e9)]),
  'waits by hand': (wf) => pause(wf).then(() => new Promise((end) => receive(wf).then((value) => end(value)))),
  restarts: (wf) => pause(wf).then(() => wf.restart(true)),
};

const expectWarnings = (count, signals, fn) => withRun((scene) => checkWarnings(scene, count, signals, fn));

async function checkWarnings({ db, launch, work, sleep, send }, count, signals, fn) {
  const warnings = warningsOf(db);
  work(workflow('child', () => {}));
  await launch(workflow('w', (wf, again) => (again ? 0 : fn(wf)), { stopBranches: false }));
  await sleep(600);
  for (let value = 0; value < signals; value++) await send('x', value);
  await sleep(3_000);
  expect(warnings).toEqual(Array(count).fill(expect.stringContaining('a signal on the channel x')));
}

it.each([
  ...Object.keys(takers).map((taker) => [taker, 'step', 'pauses first']),
  ...Object.keys(rivals).map((rival) => ['helper', rival, 'waits for ever']),
  ...Object.keys(sequels).map((sequel) => ['receive', 'child', sequel]),
])('warns if %s loses to a %s, and the run %s', (taker, rival, sequel) =>
  expectWarnings(1, 1, (wf) => Promise.race([takers[taker](wf), rivals[rival](wf)]).then(() => sequels[sequel](wf))),
);

const early = async (wf, take = helper) => {
  const answer = take(wf);
  await limit(wf).then(() => pause(wf));
  await answer;
};

it('warns of a loser that follows a signal which was awaited late', () =>
  expectWarnings(1, 2, async (wf) => {
    await early(wf);
    await Promise.race([limit(wf).then(() => receive(wf)), ask(wf)]);
    await sequels['pauses first'](wf);
  }));

it.each([
  ['still handles it', (wf) => receive(wf).then(() => pause(wf))],
  ['waits for another', (wf) => Promise.all([receive(wf), wf.receive('y')])],
])('warns of a branch that takes a signal, and loses while it %s', (_what, take) =>
  expectWarnings(1, 1, (wf) => Promise.race([take(wf), wf.sleep('rival', 1_000)]).then(() => receive(wf))),
);

it('the search runs no effect or schema, and does not replay once for each channel', () =>
  withRun(async ({ db, work, send, result }) => {
    const channels = Array.from({ length: 30 }, (_, i) => `x${i}`);
    const [warnings, counts] = [warningsOf(db), { replays: 0, effects: 0, checks: 0 }];
    const effect = () => void counts.effects++;
    const validate = (value) => (value || counts.checks++, { value });
    const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
    const fn = async (wf, again) => {
      if (again) return wf.receive('end');
      counts.replays++;
      for (const channel of channels) {
        const answer = wf.receive(channel);
        await wf.step('a', effect, { undo: effect });
        await wf.cleanup(() => wf.step('b', effect));
        await answer;
      }
      return wf.restart(true);
    };
    await db.transaction((tx) => tx.startWorkflow('w', false, { id: 'r' }));
    for (const channel of [...channels, 'end']) await send(channel, 1);
    work(workflow('w', fn, { schema }));
    expect(await result()).toEqual(completed(1));
    expect.soft({ ...counts, warnings }).toMatchObject({ effects: 60, checks: 1, warnings: [] });
    expect(counts.replays).toSatisfy((count: number) => count > 1 && count < 10);
  }));

const beside = (wf, take) => [take(wf), limit(wf).then(() => handling(wf))];

it.each(
  Object.entries({
    'a late await': (wf, take) => early(wf, take).then(() => next(wf)),
    'Promise.all': (wf, take) => Promise.all(beside(wf, take)),
    'Promise.allSettled': (wf, take) => Promise.allSettled(beside(wf, take)),
    'Promise.all beside a timer': async (wf, take) => {
      void wf.sleep('long', 1e9);
      await Promise.all([take(wf), pause(wf)]).then(() => next(wf));
    },
    'a late Promise.all': async (wf, take) => {
      const answers = beside(wf, take);
      await pause(wf);
      await Promise.all(answers);
    },
    'a listener whose signal the restart keeps': async (wf, take) => {
      let count = 1;
      void take(wf).then(() => count++);
      await pause(wf).then(() => wf.restart(count));
    },
  }),
)('does not warn of %s', async (_what, fn) => {
  for (const take of [deep, handling]) await expectWarnings(0, 2, (wf) => fn(wf, take));
});

it.each([
  ['once', 'ends'],
  ['once', 'is cancelled'],
  ['lasting', 'ends'],
  ['lasting', 'is cancelled'],
])('with cancellation: %s, the branches clean up when wf.race %s', (cancellation, fate) =>
  withRun(async ({ db, launch, reaches, send, cancel, result }) => {
    const [calls, warnings] = [[], warningsOf(db)];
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
  ['a series of steps', (wf) => Promise.race([busy(wf, 5), wf.receive('x')])],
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

it('refuses promises in place of functions', () =>
  withRun(async ({ launch, reaches }) => {
    await launch(workflow('w', (wf) => wf.race([limit(wf)])));
    expect((await reaches('stuck')).error).toContain('an array of functions');
  }));
