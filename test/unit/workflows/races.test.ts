/** The loser of a race takes no signal, or the worker says so. */
import { expect, it, onTestFinished } from 'vitest';
import { workflow } from '../../../client/index.ts';
import { runLimits } from '../../../client/layers/workflow/rows.ts';
import { routerOf } from '../../../client/router-of.ts';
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

const nap = (wf, ms) => wf.sleep('nap', ms);

it.each(
  Object.entries({
    'ends before the next receive': (wf) => receive(wf).then(() => wf.sleep('handle', 700)),
    'uses the same names as the winner': (wf) => receive(wf).then(() => nap(wf, 1e9)),
    'waits for no request': (wf) => receive(wf).then(() => new Promise(() => {})),
    'asks for a second': (wf) => receive(wf).then(() => next(wf)),
    'has asked for two at once': (wf) => Promise.all([receive(wf), receive(wf)]),
  }),
)('warns of a branch that takes a signal, loses, and %s', (_what, take) =>
  expectWarnings(1, 1, async (wf) => {
    await Promise.race([take(wf), wf.sleep('rival', 900).then(() => nap(wf, 100))]);
    await pause(wf).then(() => receive(wf));
  }),
);

const channelsUpTo = (length) => Array.from({ length }, (_, i) => `c${i}`);
const allOf = (wf, channels) => Promise.all(channels.map((channel) => wf.receive(channel)));

/** Runs the function with stored signals, and then restarts. */
async function expectWithStored(channels, expected, fn) {
  let warnings;
  await withRun(async ({ db, start, work, result }) => {
    warnings = warningsOf(db);
    await start('w');
    await db.transaction((tx) => channels.forEach((channel) => tx.signal('w', 'r', channel, 1)));
    work(workflow('w', (wf, again) => (again ? 0 : fn(wf).then(() => wf.restart(true))), { stopBranches: false }));
    await result();
  });
  expect(warnings).toEqual(expected.map((text) => expect.stringContaining(text)));
}

it('finds a lost signal among many channels', () =>
  expectWithStored(['x', ...channelsUpTo(30)], ['channel x may have'], async (wf) => {
    await Promise.race([receive(wf), Promise.resolve()]);
    for (const channel of channelsUpTo(30)) {
      const answer = wf.receive(channel);
      await limit(wf).then(() => answer);
    }
  }));

it('warns if the search ends before it has cleared all signals', () => {
  const { logRows } = runLimits;
  onTestFinished(() => void Object.assign(runLimits, { logRows }));
  Object.assign(runLimits, { logRows: 31 });
  return expectWithStored(channelsUpTo(30), ['may have'], (wf) => allOf(wf, channelsUpTo(30)));
});

it.each([
  ['many channels', channelsUpTo(30), allOf],
  ['one channel', Array(10).fill('x'), allOf],
  ['channels within wf.race', ['x', 'y'], (wf, both) => wf.race([() => allOf(wf, both), () => pause(wf)])],
  ['wf.race and a timer', ['x'], (wf) => Promise.all([wf.race([() => receive(wf), () => ask(wf)]), limit(wf)])],
  ['equal branches', ['x', 'y'], (wf, both) => Promise.all(both.map((each) => wf.receive(each).then(() => wf.now())))],
])('does not warn of a loop with Promise.all of %s', (_what, channels, round) =>
  expectWithStored([...channels, ...channels, ...channels], [], async (wf) => {
    for (let i = 0; i < 3; i++) await round(wf, channels);
  }),
);

it('the event loop gets a turn between the replays of a search', () =>
  withRun(async ({ db, start, work, result }) => {
    const channels = Array(4).fill('x');
    const turnsSeen = [];
    let turns = 0;
    await start('w');
    await db.transaction((tx) => channels.forEach((channel) => tx.signal('w', 'r', channel, 1)));
    const fn = (wf, again) => {
      if (again) return 0;
      turnsSeen.push(turns);
      routerOf(db).environment.defer(() => turns++);
      return allOf(wf, channels).then(() => wf.restart(true));
    };
    work(workflow('w', fn));
    await result();
    expect(turnsSeen).toEqual([0, 1, 2, 3]);
  }));

it('a wake-up repeats no earlier search, and a loop beside a timer needs none', () =>
  withRun(async ({ launch, send, sleep }) => {
    let replays = 0;
    const fn = async (wf) => {
      replays++;
      void wf.sleep('long', 1e9);
      await allOf(wf, ['a', 'b']).then(() => wf.receive('a'));
      for (;;) await receive(wf);
    };
    await launch(workflow('w', fn));
    for (const channel of 'aba') await send(channel, 1).then(() => sleep(500));
    replays = 0;
    for (const channel of 'xxx') await send(channel, 1).then(() => sleep(500));
    expect(replays).toBe(3);
  }));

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

it.each([
  ['awaits both', 0, (answers) => Promise.all(answers)],
  ['awaits one after the other', 0, ([first, second]) => first.then(() => second)],
  ['drops the first', 1, ([, second]) => second],
])('a run that gets two signals during its steps, and then %s, has %i warnings', (_what, count, use) =>
  expectWithStored(['x', 'x'], Array(count).fill('may have'), async (wf) => {
    const answers = [receive(wf), receive(wf)];
    for (let i = 0; i < 3; i++) await ask(wf);
    await use(answers);
  }),
);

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
