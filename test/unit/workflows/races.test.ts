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
  ['a loser that wins later', 1, keeping((wf, answer) => pause(wf).then(() => Promise.race([answer, limit(wf)])))],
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
  ['Promise.any', undefined, (wf) => Promise.any(new Set([wf.receive('x'), 0])).then(() => next(wf))],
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

it('refuses promises in place of functions', () =>
  withRun(async ({ launch, reaches }) => {
    await launch(workflow('w', (wf) => wf.race([limit(wf)])));
    expect((await reaches('stuck')).error).toContain('an array of functions');
  }));
