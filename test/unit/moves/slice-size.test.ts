import { expect, it } from 'vitest';
import { SliceSize } from '../../../node/moves/slice-size.ts';

/**
 * The sizes of 30 slices, if the new replica takes `msPerPartition` per partition and the rebalance coordinator pauses
 * for half a second.
 */
function sizes(partitions: number, msPerPartition: number, slices = new SliceSize(), nowMs = 0): number[] {
  return Array.from({ length: 30 }, () => {
    const size = slices.at(nowMs, partitions);
    slices.switched(size, nowMs);
    nowMs += Math.max(500, size * msPerPartition);
    return size;
  });
}

it.each([
  [1_024, 1, 32, 256],
  [1_024, 300, 32, 10],
  [1_024, 10_000, 32, 4],
  [16_384, 1, 512, 3_000],
  [16_384, 30, 512, 100],
  [8, 10_000, 2, 2],
])(
  'of %i partitions that take %i ms each, switches first %i and then %i at once',
  (partitions, msPerPartition, first, last) => {
    const all = sizes(partitions, msPerPartition);
    expect([all[0], Math.max(...all), all.at(-1)]).toEqual([first, Math.max(first, last), last]);
  },
);

it('starts with a small slice again in the next change', () => {
  const slices = new SliceSize();
  expect(sizes(1_024, 1, slices).at(-1)).toBe(256);
  slices.reset();
  expect(sizes(1_024, 1, slices, 20_000)[0]).toBe(32);
});
