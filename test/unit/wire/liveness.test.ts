import { describe, expect, it } from 'vitest';
import { Liveness, livenessDefaults } from '../../../client/wire/transport/liveness.ts';

const threshold = 1;
const shareOfLimit = (liveness: Liveness, nowMs: number): number => liveness.silenceMs(nowMs) / liveness.limit.value;

/** Heartbeats at these intervals from `nowMs` on; when the last one came, and the highest share of the limit met on the way. */
function beat(liveness: Liveness, nowMs: number, intervalsMs: readonly number[]): { lastMs: number; peak: number } {
  let peak = 0;
  for (const intervalMs of intervalsMs) {
    nowMs += intervalMs;
    peak = Math.max(peak, shareOfLimit(liveness, nowMs));
    liveness.heartbeat(nowMs);
  }
  return { lastMs: nowMs, peak };
}
/** How long a silence from `lastMs` on is before it is suspected. */
function silenceUntilSuspected(liveness: Liveness, lastMs: number): number {
  for (let silenceMs = 0; silenceMs < 60_000; silenceMs += 10)
    if (shareOfLimit(liveness, lastMs + silenceMs) >= threshold) return silenceMs;
  return Infinity;
}
const repeat = (times: number, intervalMs: number): number[] => new Array<number>(times).fill(intervalMs);
/** Deterministic jitter in [-1, 1]. */
const jittered = (times: number, meanMs: number, jitterMs: number): number[] => repeat(times, meanMs).map((ms, i) => ms + jitterMs * Math.sin(i * 12.9898));

describe('liveness', () => {
  it('suspects a peer that stops dead in about a second, whether much or nothing was learnt before', () => {
    for (const beats of [0, 1, 5, 1_000]) {
      const liveness = new Liveness(livenessDefaults, 0);
      const { lastMs, peak } = beat(liveness, 0, jittered(beats, 150, 10));
      expect(peak).toBeLessThan(0.2);
      expect(silenceUntilSuspected(liveness, lastMs)).toBeGreaterThan(700);
      expect(silenceUntilSuspected(liveness, lastMs)).toBeLessThan(1_000);
    }
  });

  it('lets a slow peer be, and learns its rhythm', () => {
    const liveness = new Liveness(livenessDefaults, 0);
    const quick = beat(liveness, 0, repeat(100, 150));
    const slow = beat(liveness, quick.lastMs, jittered(100, 600, 100));
    expect(slow.peak).toBeLessThan(threshold);
    const silenceMs = silenceUntilSuspected(liveness, slow.lastMs);
    expect(silenceMs).toBeGreaterThan(1_200);
    expect(silenceMs).toBeLessThan(2_500);
  });

  it('follows a peer that gets slower and slower far beyond its first limit', () => {
    const liveness = new Liveness(livenessDefaults, 0);
    const intervals = Array.from({ length: 200 }, (_, i) => 150 + 10 * i);
    expect(beat(liveness, 0, intervals).peak).toBeLessThan(threshold);
  });

  it('forgets a slow spell', () => {
    const liveness = new Liveness(livenessDefaults, 0);
    const slow = beat(liveness, 0, repeat(100, 600));
    const quick = beat(liveness, slow.lastMs, repeat(livenessDefaults.windowSize, 150));
    expect(silenceUntilSuspected(liveness, quick.lastMs)).toBeLessThan(1_000);
  });

  it('takes any frame for a sign of life, without learning from it', () => {
    const liveness = new Liveness(livenessDefaults, 0);
    for (let nowMs = 0; nowMs < 10_000; nowMs += 3) liveness.heard(nowMs);
    expect(shareOfLimit(liveness, 10_000)).toBeLessThan(0.1);
    expect(silenceUntilSuspected(liveness, 10_000)).toBeGreaterThan(700);
  });

  it('takes the time in which this process stood still off the silence, and learns nothing from it', () => {
    const [paused, unpaused] = [new Liveness(livenessDefaults, 0), new Liveness(livenessDefaults, 0)];
    beat(paused, 0, repeat(50, 150));
    beat(unpaused, 0, repeat(50, 150));
    const lastMs = 50 * 150;
    paused.excuse(30_000);
    expect(shareOfLimit(paused, lastMs + 30_100)).toBe(shareOfLimit(unpaused, lastMs + 100));
    beat(paused, lastMs + 30_000, [150]);
    beat(unpaused, lastMs, [150]);
    expect(silenceUntilSuspected(paused, lastMs + 30_150)).toBe(silenceUntilSuspected(unpaused, lastMs + 150));
    expect(silenceUntilSuspected(paused, lastMs + 30_150)).toBeLessThan(1_000);
  });

  it('allows a regular peer its interval, a pause, and about five times the least deviation', () => {
    const liveness = new Liveness(livenessDefaults, 0);
    beat(liveness, 0, repeat(100, 150));
    expect(liveness.limit.value).toBeCloseTo(911, 0);
  });
});
