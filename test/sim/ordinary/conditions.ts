/** Draws conditions that a healthy cluster meets in production. Nothing breaks, and the load stays below the capacity. */
import { nodeIds } from '../../../node/testing/plan/shape.ts';
import type { Distance } from '../../../node/testing/world/geography.ts';
import type { Latency } from '../../../node/testing/world/latency.ts';
import type { ResourceLimits } from '../../../node/testing/world/limits.ts';
import { Random } from '../../../node/testing/world/random.ts';

const callKinds = ['put', 'get', 'add', 'transfer', 'many-reads', 'list'] as const;
export type CallKind = (typeof callKinds)[number];

/** For a while, the flushes of these nodes take longer, or their round trips to other nodes, or all their round trips. */
export interface Step {
  readonly part: 'disks' | 'links' | 'all-links';
  readonly nodes: readonly string[];
  readonly extraMs: number;
  readonly atMs: number;
  readonly forMs: number;
}

export interface Pause {
  readonly node: string;
  readonly atMs: number;
  readonly forMs: number;
}

/** Times count from the first call. */
export interface Conditions {
  readonly seed: number;
  readonly nodes: number;
  readonly clients: number;
  readonly distances: readonly Distance[];
  readonly link: Latency;
  readonly flush: Latency;
  readonly limits: ResourceLimits;
  readonly step: Step | null;
  readonly pauses: readonly Pause[];
  readonly kinds: readonly CallKind[];
  readonly valueBytes: number;
  readonly perSecond: number;
  readonly forMs: number;
}

/** A run has about this many calls, so a low rate gives a long run. */
const calls = 400;
export const rowsPerList = 4;

function drawLatency(random: Random, baseMs: number): Latency {
  const steady = { baseMs, jitterMs: baseMs / 10, tailChance: 0, tailMs: 0 };
  return random.pick([
    steady,
    { ...steady, jitterMs: 2 * baseMs + 1 },
    { ...steady, tailChance: 0.02, tailMs: 2 * baseMs + 10 },
  ]);
}

function drawDistances(random: Random, ids: readonly string[]): Distance[] {
  const site = (number: number): string[] => ids.filter((_, i) => i % 3 === number);
  const [nearMs, farMs] = random.pick<[number, number]>([
    [0, 0],
    [0, 0],
    [2, 2],
    [30, 30],
    [10, 70],
    [70, 150],
  ]);
  return [
    [site(0), site(1), nearMs],
    [[...site(0), ...site(1)], site(2), farMs],
  ];
}

function drawStep(random: Random, ids: readonly string[], runMs: number): Step {
  return {
    part: random.pick(['disks', 'disks', 'links', 'all-links']),
    nodes: random.chance(0.6) ? ids : random.shuffled(ids).slice(0, random.pick([1, 2])),
    extraMs: random.pick([20, 60, 120, 200, 250]),
    atMs: Math.round(random.between(0.1, 0.3) * runMs),
    forMs: random.pick([0.4, 1]) * runMs,
  };
}

function drawPauses(random: Random, ids: readonly string[], runMs: number): Pause[] {
  const longestMs = random.pick([30, 150, 700]);
  return Array.from({ length: Math.ceil(runMs / (2_000 + 10 * longestMs)) }, () => ({
    node: random.pick(ids),
    atMs: random.below(runMs),
    forMs: Math.round(random.between(0.5, 1) * longestMs),
  }));
}

/** Each limit leaves at least twice the capacity that the dearest kind of call needs. */
function drawLimits(random: Random, perSecond: number, valueBytes: number): ResourceLimits {
  const bytesPerSecond = perSecond * (rowsPerList * valueBytes + 2_000);
  return random.pick([
    {},
    {},
    { linkBytesPerSecond: 2 * bytesPerSecond },
    { diskBytesPerSecond: 4_000_000 + 4 * bytesPerSecond },
    { processorSpeed: perSecond / 100 },
  ]);
}

export function drawConditions(seed: number): Conditions {
  const random = new Random(`ordinary ${seed}`);
  const ids = nodeIds(random.pick([3, 3, 3, 4, 5, 7]));
  const perSecond = random.pick([25, 40, 40, 80, 160]);
  const valueBytes = random.pick([100, 100, 1_000, 5_000, 20_000]);
  const forMs = (1_000 * calls) / perSecond;
  return {
    seed,
    nodes: ids.length,
    clients: random.pick([1, 1, 2, 3]),
    distances: drawDistances(random, ids),
    link: drawLatency(random, random.pick([0.1, 0.1, 0.5])),
    flush: drawLatency(random, random.pick([0.2, 1, 5, 30])),
    limits: drawLimits(random, perSecond, valueBytes),
    step: random.chance(0.6) ? drawStep(random, ids, forMs) : null,
    pauses: random.chance(0.3) ? drawPauses(random, ids, forMs) : [],
    kinds: [random.pick(['put', 'put', 'transfer']), ...callKinds.filter(() => random.chance(0.25))],
    valueBytes,
    perSecond,
    forMs,
  };
}

/** Distance and a brief pause are no fault of a node, but a step that slows only some nodes is. */
export const hasEqualNodes = ({ step, nodes }: Conditions): boolean => step === null || step.nodes.length === nodes;
