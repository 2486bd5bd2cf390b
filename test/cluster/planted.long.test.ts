/** Runs `npm run sim:planted` as a user would, and checks its exit codes and output. */
import { describe, expect, it } from 'vitest';
import { runProgram, type Ended } from './program.ts';

const planted = (...args: string[]): Promise<Ended> => runProgram('test/sim/planted/main.js', args);

describe('the search for planted bugs', () => {
  it('catches a bug, and reports the seed and the symptom', async () => {
    const { code, output, errors } = await planted('--bug', 'orphans-presumed-aborted', '--seeds', '40', '--jobs', '1');
    expect({ code, errors }).toEqual({ code: 0, errors: '' });
    expect(output).toMatch(/^orphans-presumed-aborted +[\d.]+ +\d+ +[\d.]+ +\S/m);
    expect(output).toMatch(/^1 of 1 planted bugs caught$/m);
  });

  it('fails if one is not caught', async () => {
    const { code, output } = await planted(
      '--bug',
      'torn-tail-believed',
      '--fault',
      'none',
      '--seeds',
      '1',
      '--jobs',
      '1',
    );
    expect(code).toBe(1);
    expect(output).toMatch(/^torn-tail-believed +- +1 +[\d.]+ +NOT CAUGHT$/m);
  });

  const wrong: [what: string, args: string[], mention: string | RegExp][] = [
    ['an unknown bug', ['--bug', 'vote-before-flush,flood'], /no planted bug flood; there are .*recovery-aborts, /],
    ['an unknown option', ['--bugs', 'flood'], 'there are --bug, --list, --seeds, --from, --fault, --jobs'],
    ['no number of seeds', ['--seeds', 'many'], '--seeds takes a whole number from 0 on, not many'],
  ];
  it.each(wrong)('refuses %s in one line', async (_what, args, mention) => {
    const { code, output, errors } = await planted(...args);
    expect({ code, output }).toEqual({ code: 64, output: '' });
    expect(errors.trimEnd().split('\n')).toHaveLength(1);
    expect(errors).toMatch(mention);
  });
});
