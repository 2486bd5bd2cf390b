import { beforeAll, describe, expect, it } from 'vitest';
import { measureCalm, measureRestoring, type Phase } from './run.ts';

const bottlenecks = [
  { name: 'processors', limits: { processorSpeed: 0.1 }, valueBytes: 300, rows: 30_000 },
  { name: 'disks', limits: { diskBytesPerSecond: 3e6 }, valueBytes: 4_000, rows: 5_000 },
  { name: 'links', limits: { linkBytesPerSecond: 5e5 }, valueBytes: 1_000, rows: 2_000 },
];

describe.each(bottlenecks)('a cluster at half the capacity of its $name', ({ name, limits, valueBytes, rows }) => {
  const setting = { seed: 1, limits, valueBytes };
  let calm: Phase;
  beforeAll(async () => {
    calm = await measureCalm(setting);
  }, 120_000);

  it.each([
    ['disk', 'family'],
    ['node', 'plain'],
  ] as const)('fails no call and stays quick after it has lost a %s with %s rows', async (of, shape) => {
    const restoring = await measureRestoring(setting, { of, shape, rows }, calm.perSecond);
    expect(restoring.failures).toEqual([]);
    // A new replica gets each write twice until it is in sync, so the writes alone fill a link for a moment.
    const factor = name === 'links' && of === 'node' ? 8 : 3;
    expect(restoring.p99Ms).toBeLessThan(factor * calm.p99Ms);
  });
});
