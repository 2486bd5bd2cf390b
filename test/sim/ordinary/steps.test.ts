/** Latency rises in a step, and the capacity stays. The journal of `simulate` is too small for that, so these use larger files. */
import { expect, it } from 'vitest';
import { checkout, quantileMs } from './compare.ts';
import { runUnder } from './run.ts';

const steady = (baseMs) => ({ baseMs, jitterMs: baseMs / 10, tailChance: 0, tailMs: 0 });
const cluster = {
  seed: 1,
  nodes: 3,
  clients: 1,
  distances: [],
  link: steady(0.1),
  flush: steady(1),
  limits: {},
  pauses: [],
};
const load = { kinds: ['put'], valueBytes: 5_000, perSecond: 40, forMs: 9_000 };

it.each([
  { part: 'disks', slow: 'n1 n2 n3', extraMs: 250, atMs: 1_500, msMax: 1_250 },
  { part: 'disks', slow: 'n2 n3', extraMs: 1_000, atMs: 1_500, msMax: 5_000 },
  { part: 'all-links', slow: 'n1 n2 n3', extraMs: 400, atMs: 1_500, msMax: 1_500 },
  // No usual rate is known yet.
  { part: 'disks', slow: 'n1 n2 n3', extraMs: 1_000, atMs: 0, msMax: 4_500 },
  { part: 'links', slow: 'n1 n2 n3', extraMs: 500, atMs: 0, msMax: 1_500 },
])('a steady load goes on after a step: %o', async ({ slow, msMax, ...step }) => {
  const nodes = slow.split(' ');
  const { calls, suspicions } = await runUnder(
    { ...cluster, ...load, step: { ...step, nodes, forMs: 60_000 } },
    checkout,
  );
  expect(quantileMs(calls, 1)).toBeLessThan(msMax);
  expect(suspicions.filter((text) => text.startsWith('n1') || nodes.length === 3)).toEqual([]);
});

it.each([
  { part: 'links', extraMs: 350 },
  { part: 'disks', extraMs: 120 },
])('a steady load goes on if a death makes some groups need a slow node: %o', async (slowness) => {
  const step = { ...slowness, nodes: ['n3'], atMs: 500, forMs: 60_000 };
  const death = { node: 'n2', atMs: 2_000 };
  const transfers = { ...load, kinds: ['transfer'], valueBytes: 20_000, forMs: 8_000, timeoutMs: 3_000 };
  const { calls } = await runUnder({ ...cluster, ...transfers, nodes: 4, clients: 2, step, death }, checkout);
  expect(quantileMs(calls, 0.99)).toBeLessThan(1_500);
  expect(calls.filter(({ error }) => error !== undefined)).toEqual([]);
});

it('a steady load goes on if the disk of a node slows down just after it has taken over', async () => {
  const flush = { ...steady(30), jitterMs: 60 };
  const death = { node: 'n1', atMs: 2_438 };
  const step = { part: 'disks', nodes: ['n2'], extraMs: 250, atMs: 2_936, forMs: 4_000 };
  const transfers = { ...load, kinds: ['transfer'], valueBytes: 20_000, forMs: 7_000, timeoutMs: 3_000 };
  const { calls } = await runUnder({ ...cluster, ...transfers, seed: 7, flush, step, death }, checkout);
  expect(calls.filter(({ error }) => error !== undefined)).toEqual([]);
});
