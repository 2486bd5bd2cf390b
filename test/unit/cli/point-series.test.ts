import { describe, expect, it } from 'vitest';
import { nameInSeries, nameOfNow, surplusOf } from '../../../client/cli/cluster/point-series.ts';

const point = (name: string, day: number) => ({ name, takenAt: new Date(Date.UTC(2025, 0, day)), bytes: 1 });
const daily = (series: string, day: number) =>
  point(`${series}-2025-01-${String(day).padStart(2, '0')}T03-00-00Z`, day);
const now = new Date(Date.UTC(2025, 0, 10));

describe('a series of recovery points', () => {
  it('prunes its oldest points, but none from another series or created manually', () => {
    const byHand = [
      'auto',
      'auto-',
      'auto-2025',
      'auto-before-upgrade',
      'auto-2025-01-01T03-00-00Z-copy',
      '2025-01-01T03-00-00Z',
    ];
    const others = [...byHand.map((name) => point(name, 1)), daily('auto-x', 1), daily('hourly', 1)];
    const points = [...others, ...[3, 1, 4, 2].map((day) => daily('auto', day))];
    expect(surplusOf(points, 'auto', 2, now)).toEqual([daily('auto', 2).name, daily('auto', 1).name]);
    expect(surplusOf(points, 'auto', 0, now)).toHaveLength(4);
    expect(surplusOf(points, 'auto', 4, now)).toEqual([]);
    expect(surplusOf(points, 'auto-x', 0, now)).toEqual([daily('auto-x', 1).name]);
  });

  it('prunes points from a clock that was ahead before those taken since', () => {
    const points = [29, 30, 8, 9].map((day) => daily('auto', day));
    expect(surplusOf(points, 'auto', 2, now)).toEqual([daily('auto', 30).name, daily('auto', 29).name]);
  });

  it('recognizes the names that it generates', () => {
    const made = point(nameInSeries('nightly'), 1);
    expect(surplusOf([made, point(nameOfNow(), 1)], 'nightly', 0, now)).toEqual([made.name]);
  });
});
