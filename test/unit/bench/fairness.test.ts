/** The fairness of a comparison: the warm-up, the order of measurements, the values and the build. */
import { deflateSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import type { Measurement, Stand } from '../../../bench/figures/measure.ts';
import { takeTurns, warmUp, type Series } from '../../../bench/figures/turns.ts';
import { releaseVersion } from '../../../bench/targets/mongodb.ts';
import { stamped } from '../../../bench/workloads/values.ts';

const series: Series = { workload: 'put', loads: [{ callers: 8 }, { callers: 1 }] };

/** A fake target that uses `runMs` of processor time in each run, and has used some already. */
function standOf(name: string, runs: string[], runMs = 0): Pick<Stand, 'measure' | 'usedMs'> {
  return {
    usedMs: () => 5_000 + runs.length * runMs,
    measure: async (_workload, round, { callers }) => {
      runs.push(`${name}${callers}`);
      return { round, result: { perSecond: 1 } } as Measurement;
    },
  };
}

describe('a fair comparison', () => {
  it.each([
    [500, 'a8 a8 a1 a1'],
    [400, 'a8 a8 a8 a1 a1 a1'],
  ])('warms up each load for a second of processor time, at %i ms per run', async (runMs, all) => {
    const runs: string[] = [];
    await warmUp(standOf('a', runs, runMs), series, 1_000);
    expect(runs.join(' ')).toBe(all);
  });

  it('applies one load to all targets before the next, in alternating order', async () => {
    const runs: string[] = [];
    let rounds = '';
    await takeTurns(
      [standOf('a', runs), standOf('b', runs)],
      series,
      { rounds: 2, seconds: 1 },
      ({ round }) => (rounds += round),
    );
    expect([runs.join(' '), rounds]).toEqual(['a8 b8 a1 b1 b1 a1 b8 a8', '00001111']);
  });

  it('writes values that cannot be compressed, individually or together', () => {
    const values = Buffer.concat([stamped(10_000, 1, 0, 0), stamped(10_000, 2, 0, 0), stamped(10_000, 2, 1, 1)]);
    expect(deflateSync(values).length).toBeGreaterThan(0.99 * values.length);
  });

  it('rejects a debug build of MongoDB', () => {
    expect(releaseVersion('mongod', { version: '7.0.34', debug: false })).toBe('7.0.34');
    expect(() => releaseVersion('mongod', { version: '8.3.7', debug: true })).toThrow(
      'mongod is a debug build of MongoDB 8.3.7',
    );
  });
});
