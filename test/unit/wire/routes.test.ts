/** The choice of a node from series of round trips. */
import { describe, expect, it } from 'vitest';
import { DelayEstimate } from '../../../client/wire/transport/delay-estimate.ts';
import { decodeDelays, noDelays } from '../../../client/wire/transport/delay-report.ts';
import { Routes } from '../../../client/wire/transport/routes.ts';
import { Random } from '../../../node/testing/world/random.ts';

const group = ['n1', 'n2', 'n3'];
type Sampler = (at: {
  node: string;
  nowMs: number;
  isChosen: boolean;
  random: Random;
}) => number | [ms: number, lagMs: number];

/** The changes of coordinator within three minutes. */
function switches(sample: Sampler): { to: string; atMs: number }[] {
  const random = new Random('routes');
  const estimates = new Map(group.map((node) => [node, new DelayEstimate(150)]));
  let nowMs = 0;
  const routes = new Routes((node) => ({
    distance: estimates.get(node)!.bounds,
    delays: noDelays,
    measurements: nowMs,
  }));
  const changes: { to: string; atMs: number }[] = [];
  for (; nowMs < 180_000; nowMs += 150) {
    const chosen = changes.at(-1)?.to ?? 'n1';
    for (const [node, estimate] of estimates) {
      const [ms = 0, lagMs] = [sample({ node, nowMs, isChosen: node === chosen, random })].flat();
      estimate.add(ms, nowMs, lagMs);
    }
    const to = routes.quickestFirst('commit', group)[0]!;
    if (to !== chosen) changes.push({ to, atMs: nowMs });
  }
  return changes;
}

describe('a client', () => {
  it.each<[string, Sampler]>([
    ['jitter', ({ random }) => 0.2 + random.exponential(2)],
    ['queueing at the coordinator', ({ isChosen, random }) => 0.2 + random.exponential(isChosen ? 10 : 0.1)],
    [
      'an overloaded coordinator',
      ({ isChosen, random }) => (isChosen ? [random.between(100, 200), random.between(20, 100)] : 0.3),
    ],
    ['stalls below a second', ({ node, nowMs }) => (node === 'n1' && nowMs % 5_000 > 4_200 ? 300 : 0.3)],
  ])('keeps the coordinator of one site under %s', (_name, sample) => {
    expect(switches(sample)).toEqual([]);
  });

  it('stays with the nearest node when load slows that down', () => {
    const changes = switches(
      ({ node, isChosen, random }) =>
        (node === 'n3' ? 0.2 : 1) + random.exponential(isChosen && node === 'n3' ? 5 : 0.05),
    );
    expect(changes.map(({ to }) => to)).toEqual(['n3']);
  });

  it.each([0.5, 0.8, 1, 1.5, 3])('switches at most once between nodes that are %d ms apart, under jitter', (gapMs) => {
    const baseMs: Record<string, number> = { n1: 10 + gapMs, n2: 10, n3: 50 };
    expect(switches(({ node, random }) => baseMs[node]! + random.float()).length).toBeLessThanOrEqual(1);
  });

  it.each([
    [3, 0],
    [100, 0],
    [100, 100],
  ])('leaves a link that gains %d ms and %d ms of jitter, and returns', (extraMs, jitterMs) => {
    const changes = switches(
      ({ node, nowMs, random }) =>
        random.between(0.2, 0.4) +
        (node === 'n1' && nowMs >= 30_000 && nowMs < 60_000 ? extraMs + jitterMs * random.float() : 0),
    );
    expect(changes).toEqual([
      { to: 'n2', atMs: 31_050 },
      { to: 'n1', atMs: 60_000 },
    ]);
  });

  it('stays away from a link that is slow again and again, until that has ended', () => {
    const changes = switches(({ node, nowMs }) =>
      node === 'n1' && nowMs < 120_000 && nowMs % 6_000 > 3_000 ? 100 : 0.3,
    );
    expect(changes.length).toBe(6);
    expect(changes.at(-1)?.to).toBe('n1');
  });

  it('prefers the least bad of unhealthy nodes, and ignores small differences', () => {
    const useless = { n1: 85, n2: 30, n3: 25 };
    const common = { distance: [0, 1], delays: noDelays, measurements: 1, isUnhealthy: true };
    const routes = new Routes((node) => ({ ...common, strain: { uselessPercent: useless[node] } }));
    expect(routes.quickestFirst('commit', group)).toEqual(['n2', 'n3', 'n1']);
    expect(routes.leadersOf(group)).toEqual(['n2', 'n3', 'n1']);
  });

  it('ignores malformed reports', () => {
    expect(decodeDelays({ n1: 3 })).toBeNull();
    expect(decodeDelays([null, ['n1', 2, 1], ['n2', -1, 1], ['n4', 1, 'x'], ['n3', 1, 2]])).toEqual(
      new Map([['n3', [1, 2]]]),
    );
  });
});
