import { describe, expect, it } from 'vitest';
import { PageSize } from '../../../node/ranges/page-size.ts';
import { FlushLatency } from '../../../node/store/flush-latency.ts';
import { Random } from '../../../node/testing/world/random.ts';

describe('the latency of flushes', () => {
  function disk() {
    const random = new Random('flushes');
    const latency = new FlushLatency();
    let nowMs = 0;
    const flushFor = (forMs, msOf, isShared = false) => {
      for (const endMs = nowMs + forMs; nowMs < endMs;) {
        const bytes = random.between(20_000, 200_000);
        const tookMs = msOf(bytes, random);
        nowMs += tookMs;
        if (isShared) latency.sharedAtMs = nowMs;
        latency.flushed(tookMs, bytes, nowMs);
      }
      return latency.meanMs;
    };
    return flushFor;
  }
  const uneven = (_bytes, random) => random.between(5, 205);
  const saturated = (bytes) => bytes / 400;

  it('is about the mean if flushes are uneven whatever their size', () => {
    const meanMs = disk()(20_000, uneven);
    expect(meanMs).toBeGreaterThan(90);
    expect(meanMs).toBeLessThan(160);
  });

  it('is none on a saturated disk, also beside background writes', () => {
    const flushFor = disk();
    expect(flushFor(10_000, saturated)).toBeLessThan(1);
    expect(flushFor(10_000, (bytes, random) => random.between(1, 3) * saturated(bytes), true)).toBeLessThan(1);
  });

  it('forgets the rate that a volume had before it was throttled', () => {
    const flushFor = disk();
    flushFor(5_000, () => 2);
    expect(flushFor(10_000, saturated)).toBeLessThan(20);
  });
});

it('pages shrink on a narrow link, and grow to the limit of the protocol on a wide one', () => {
  const size = new PageSize();
  const sizeAfterPage = (bytesPerMs) => {
    size.learn(size.valueBytesMax, size.valueBytesMax / bytesPerMs, 100);
    return size.valueBytesMax;
  };
  expect(sizeAfterPage(500)).toBeCloseTo(50_000, -1);
  size.learn(100, 2_000, 100);
  expect(size.valueBytesMax, 'after a small page that waited').toBeCloseTo(50_000, -1);
  expect(sizeAfterPage(10)).toBe(32_768);
  expect(sizeAfterPage(100_000)).toBeUndefined();
});
