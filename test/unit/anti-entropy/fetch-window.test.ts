import { expect, it } from 'vitest';
import { FetchWindow } from '../../../node/anti-entropy/fetch-window.ts';
import { Random } from '../../../node/testing/world/random.ts';

/** The median size of the last 200 of 300 requests over such a link. */
function settledBytes(roundTripMs: number, bytesPerMs: number, jitterMs = 0): number {
  const window = new FetchWindow();
  const random = new Random('window');
  const sizes = Array.from({ length: 300 }, () => {
    const { bytes } = window;
    window.took(bytes, roundTripMs + random.between(0, jitterMs) + bytes / bytesPerMs);
    return bytes;
  });
  return sizes.slice(100).sort((a, b) => a - b)[100];
}

it.each([
  { roundTripMs: 0.5, bytesPerMs: 12_500, delayMs: 3.7 },
  { roundTripMs: 0.5, bytesPerMs: 1_000, delayMs: 5.6 },
  { roundTripMs: 60, bytesPerMs: 5_000, delayMs: 63 },
  { roundTripMs: 600, bytesPerMs: 1_000, delayMs: 251 },
])(
  'fills a link of $bytesPerMs kB/s and $roundTripMs ms for about $delayMs ms',
  ({ roundTripMs, bytesPerMs, delayMs }) => {
    expect(settledBytes(roundTripMs, bytesPerMs) / bytesPerMs / delayMs).toBeCloseTo(1, 1);
  },
);

it('does not take uneven round trips for a narrow link', () => {
  expect(settledBytes(1, 100_000, 100)).toBeGreaterThan(250_000);
});

it('opens again after the round trip has become longer', () => {
  const window = new FetchWindow();
  for (const roundTripMs of [0.5, 20])
    for (let i = 0; i < 100; i++) window.took(window.bytes, roundTripMs + window.bytes / 100_000);
  expect(window.bytes).toBe(2 ** 20);
});

it('stays as it is after a short last answer', () => {
  const window = new FetchWindow();
  for (let i = 0; i < 20; i++) window.took(window.bytes, 1);
  window.took(100, 1);
  expect(window.bytes).toBe(2 ** 20);
});
