/** Small scopes to their last state, and the command line. What the explorer leaves out, and what it finds, is in explorer.long.test.ts. */
import { describe, expect, it } from 'vitest';
import { readArguments, UsageError } from './arguments.ts';
import { Fingerprints } from './fingerprints.ts';
import { mistakes } from './mistakes.ts';
import { shows } from './program.ts';
import { boundsInWords, explore, run, type Run } from './run.ts';
import { effort } from '../../effort.ts';

/** Two transactions that both began: what may become of them when nothing is lost. */
const bothEnd = ['aborted, aborted', 'aborted, committed', 'committed, aborted', 'committed, committed'];

describe('every order holds:', () => {
  // So many states at least: less of them, and something isn't tried any more. The last ones take the longest.
  const runs: readonly (readonly [wanted: Run, statesMin: number, outcomes: readonly string[]])[] = [
    [run('two/alone', { protocols: ['2pc'], crashes: 1 }), 400, ['aborted', 'committed', 'undecided']],
    [run('two/alone', { protocols: ['o2pc'], crashes: 1, marks: 1 }), 1_000, ['aborted', 'committed', 'undecided']],
    [run('two/alone', { protocols: ['3pc'], crashes: 1 }), 500, ['aborted', 'committed', 'undecided']],
    [run('two/update', { protocols: ['3pc', '2pc'] }), 1_000, bothEnd],
    [run('two/update', { protocols: ['2pc'] }), 1_000, bothEnd],
    [run('apart/trio', { asks: 1, marks: 1 }), 1_000, ['aborted', 'committed']],
    [run('chain/wide'), 500, ['aborted, aborted', 'aborted, committed', 'committed, committed']],
    [run('two/alone', { asks: 1 }), 1_000, ['aborted', 'committed']],
    [run('one/update', { crashes: 1, marks: 1 }), 800, [...bothEnd, 'committed, undecided', 'undecided, committed']],
    [run('two/alone', { crashes: 1, recoveries: 1 }), 20_000, ['aborted', 'committed', 'undecided', 'not begun']],
    [run('two/alone', { breaks: 1, recoveries: 1 }), 20_000, ['aborted', 'committed']],
    [run('two/update'), 7_000, bothEnd],
    [run('two/batch', { asks: 1 }), 3_000, ['aborted', 'committed']],
    [run('two/rival'), 6_000, bothEnd],
    [run('two/company'), 5_000, bothEnd],
    [run('chain/convoy'), 20_000, bothEnd],
    [run('three/alone', { breaks: 1 }), 30_000, ['aborted', 'committed']],
    [run('chain/update'), 150_000, bothEnd],
    [run('overlap/update', { crashes: 1, delays: 0 }), 1_000, ['aborted, committed', 'committed, aborted']],
    [run('two/batch', { crashes: 1, asks: 1 }), 20_000, ['aborted', 'committed', 'undecided', 'not begun']],
    [run('two/batch', { asks: 1, marks: 1 }), 20_000, ['aborted', 'committed', 'not begun']],
    [run('two/ordered', { asks: 1 }), 9_000, ['aborted', 'committed']],
    [run('one/astride', { asks: 1, marks: 1 }), 500, [...bothEnd, 'committed, not begun']],
    [run('three/update', { crashes: 1, recoveries: 1, delays: 0 }), 10_000, ['aborted, committed', 'committed, aborted', 'undecided, undecided']],
  ];
  it.each(runs.slice(0, effort('scopes')).map((entry) => [`${entry[0].scope} under ${entry[0].protocols.join(' and ')}, ${boundsInWords(entry[0])}`, ...entry] as const))('%s', async (_name, wanted, statesMin, outcomes) => {
    const finding = await explore(wanted, { mistake: null, strict: true }, async () => 'go on');
    expect(finding).toMatchObject({ end: 'exhausted', violation: null, story: null });
    expect(finding.states).toBeGreaterThanOrEqual(statesMin);
    expect([...finding.outcomes.keys()]).toEqual(expect.arrayContaining([...outcomes]));
  });
});

describe('every order holds while a partition moves:', () => {
  it.each([['pass/early', 1, 500], ['double/early', 1, 500], ['double/late', 0, 200], ['halve/early', 0, 1_000], ['add/early', 0, 5_000], ['receive/stalled', 0, 100]])(
    '%s with %i crashes', async (scope, crashes, statesMin) => {
      const finding = await explore(run(scope, { crashes }), { mistake: null, strict: true }, async () => 'go on');
      expect(finding).toMatchObject({ end: 'exhausted', violation: null, story: null });
      expect(finding.states).toBeGreaterThanOrEqual(statesMin);
      expect([...finding.outcomes.keys()]).toEqual(expect.arrayContaining(['aborted', 'committed']));
    },
  );
});

describe('every order holds while somebody lists:', () => {
  const scopes = [['two/phantom', 5_000, [0, 1]], ['two/list', 50_000, [0, 1, 2]]] as const;
  it.each(scopes.slice(0, effort('scopes with lists')))('%s', async (scope, statesMin, counts) => {
    const finding = await explore(run(scope), { mistake: null, strict: true }, () => Promise.resolve('go on'));
    expect(finding).toMatchObject({ end: 'exhausted', violation: null, story: null });
    expect(finding.states).toBeGreaterThanOrEqual(statesMin);
    expect([...finding.outcomes.keys()]).toEqual(expect.arrayContaining(counts.map((count) => `committed, committed, ${count} listed`)));
  });
});

describe('an endorsed commit', () => {
  it.each([run('three/alone/first', { crashes: 1, delays: 2 }), run('lost/early/first', { crashes: 1, delays: 1 })])(
    'is safe in $scope', async (wanted) => {
      const finding = await explore(wanted, { mistake: null, strict: true }, () => Promise.resolve('go on'));
      expect(finding).toMatchObject({ end: 'exhausted', violation: null });
      expect([...finding.outcomes.keys()]).toEqual(expect.arrayContaining(['aborted', 'committed']));
    },
  );

  it.each(['answer-on-plain-votes', 'recovery-commits-on-any-ok', 'endorsed-during-flush', 'no-third-flush'] as const)(
    'is unsafe with the mistake %s', async (name) => {
      const { violation } = await explore(shows[name], { mistake: mistakes[name], strict: false }, () => Promise.resolve('go on'));
      expect(violation?.fault).toMatch(/decided twice|would still know|wrote it at/);
    },
  );
});

describe('the command line', () => {
  it.each([
    [['--scope', 'four/update'], 'one, two, three'],
    [['--scope', 'three'], 'alone, update, race, blind'],
    [['--mistake', 'none'], 'majority-is-fast, unequal-is-fast'],
    [['--protocol', 'paxos'], 'dtp'],
    [['--depth', '3'], '--scope, --crashes'],
    [['--scope', 'two/alone', '--crashes', 'many'], 'whole number'],
    [['--scope', 'two/alone', '--crashes', '31'], 'up to 30'],
    [['--delays', '1'], 'goes with --scope'],
    [['three/update'], '--scope, --crashes'],
  ])('refuses %j in one line', (words, told) => {
    const attempt = (): unknown => readArguments(words);
    expect(attempt).toThrow(UsageError);
    expect(attempt).toThrow(told);
    expect(attempt).not.toThrow('\n');
  });

  it('takes a mistake to where it shows', () => {
    expect(readArguments(['--mistake', 'home-is-all'])).toMatchObject({ runs: [shows['home-is-all']], mistake: mistakes['home-is-all'] });
    expect(readArguments(['--scope', 'chain/skew', '--breaks', '2', '--delays', '1', '--prompt'])?.runs).toEqual([run('chain/skew', { breaks: 2, delays: 1, promptDisk: true })]);
  });
});

it('fingerprints tell states apart, however many', () => {
  const seen = new Fingerprints(4);
  const states = Array.from({ length: 5_000 }, (_, i) => Int32Array.of(i % 7, i, 0, i >> 5));
  expect(states.filter((state) => seen.add(state))).toHaveLength(states.length);
  expect(states.some((state) => seen.add(state))).toBe(false);
  expect(seen.size).toBe(states.length);
});
