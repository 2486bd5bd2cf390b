/** Tests the explorer itself: its reductions do not change the results, and it finds planted mistakes. */
import { describe, expect, it } from 'vitest';
import { commitProtocols, protocolNumber } from '../../../client/wire/messages/protocols.ts';
import { mistakes, type MistakeName } from './mistakes.ts';
import { shows } from './program.ts';
import { explore, run, type Finding, type Run, type RunOptions } from './run.ts';
import { scopeOf } from './scope.ts';
import { search } from './search.ts';
import { World } from './world.ts';

const usual: RunOptions = { mistake: null, strict: true };
const exhaust = (wanted: Run, options: Partial<RunOptions> = {}): Promise<Finding> =>
  explore(wanted, { ...usual, ...options }, async () => 'go on');
const quietOf = ({ quiet, outcomes }: Finding): unknown => ({ quiet, outcomes: [...outcomes].sort() });

describe('a reduced search gives the same results:', () => {
  const limits = [
    { crashes: 1 },
    { breaks: 1 },
    { recoveries: 1 },
    { crashes: 1, marks: 1 },
    { recoveries: 1, marks: 1 },
  ];
  const runs = [
    ...limits.map((each) => ['two/alone', each] as const),
    ...commitProtocols.map((each) => ['two/alone', { protocols: [each], recoveries: 1 }] as const),
    ...([
      ['two/batch', { recoveries: 1 }],
      ['two/batch', { asks: 1 }],
      ['three/alone', { marks: 1 }],
    ] as const),
    ...([
      ['two/update', {}],
      ['two/near', {}],
      ['three/alone/first', {}],
      ['add/early', {}],
      ['double/late', {}],
      ['pass/early', { crashes: 1 }],
    ] as const),
    ...([
      ['two/glance', { crashes: 1 }],
      ['two/phantom', {}],
    ] as const),
  ];
  it.each(runs)('%s with %j', async (scope, each) => {
    const reduced = await exhaust(run(scope, each));
    const whole = await exhaust(run(scope, { ...each, reduced: false }));
    expect(quietOf(reduced)).toEqual(quietOf(whole));
    expect(reduced.states).toBeLessThan(whole.states);
  });

  it('a large enough delay bound covers all orders', async () => {
    const whole = await exhaust(run('two/near'));
    const bounded = await Promise.all([0, 1, 2, 30].map((delays) => exhaust(run('two/near', { delays }))));
    const quiet = bounded.map((finding) => finding.quiet);
    expect(quiet).toEqual([...quiet].sort((a, b) => a - b));
    expect(quiet[0]).toBeLessThan(whole.quiet);
    expect(quiet.at(-1)).toBe(whole.quiet);
  });
});

it("a node's recorded state determines all of its future behaviour", () => {
  const runs = [
    run('two/alone', { crashes: 1, marks: 1 }),
    run('two/alone', { breaks: 1, recoveries: 1 }),
    run('guest/update', { delays: 1 }),
    run('two/batch', { asks: 1 }),
    run('pass/early', { crashes: 1 }),
    run('add/early'),
    run('halve/early'),
    run('lost/early/first', { crashes: 1, delays: 1 }),
    run('two/glance', { crashes: 1 }),
    run('two/list', { delays: 2 }),
    run('three/phantom', { delays: 1 }),
  ];
  for (const wanted of runs) {
    const world = new World(scopeOf(wanted.scope), wanted.protocols.map(protocolNumber));
    for (const searching = search(world, wanted); searching.next().done !== true;);
    for (const machine of world.machines) {
      const { compared, fault } = machine.audit();
      expect(fault).toBeNull();
      expect(compared).toBeGreaterThan(50);
    }
  }
});

describe('a planted mistake is found:', () => {
  it.each(Object.keys(mistakes) as MistakeName[])('%s', async (name) => {
    const wanted = shows[name];
    expect((await exhaust(wanted)).end).toBe('exhausted');
    const { end, violation, story } = await exhaust(wanted, { mistake: mistakes[name] });
    expect(end).toBe('violation');
    expect(story!.split('\n').length).toBeGreaterThanOrEqual(violation!.actions.length);
  });

  const forgetful = [
    'hasty-disk',
    'votes-forgotten',
    'acceptances-forgotten',
    'outcomes-forgotten',
    'endorsed-during-flush',
  ] as const;
  it.each(forgetful)('%s, from its effects alone', async (name) => {
    const { violation } = await exhaust(shows[name], { mistake: mistakes[name], strict: false });
    expect(violation?.fault).toMatch(/decided twice|would still know/);
  });

  it('and is removed afterwards', async () =>
    expect((await exhaust(run('two/alone', { crashes: 1 }))).violation).toBeNull());
});
