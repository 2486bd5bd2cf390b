/** Draws conditions that a cluster meets in production. At most one node is down, and the load stays below the capacity. */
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
  /** Of each call. Without it, the clients use their default. */
  readonly timeoutMs?: number;
  /** From then on, each node is stopped and started again, as soon as the previous one agrees with its peers. */
  readonly restartsAtMs?: number;
  /** The node crashes, and does not return. */
  readonly death?: { readonly node: string; readonly atMs: number };
  /** Another client keeps listing so many bytes. */
  readonly exportBytes?: number;
}

/** A run has about this many calls, so a low rate gives a long run. */
const calls = 400;
export const rowsPerList = 4;
const MiB = 2 ** 20;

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

function drawBasics(seed: number, random: Random): Conditions {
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

/** Varies by up to `rangeMs`, either all the time or in one case of twenty. */
function drawUneven(random: Random, { baseMs }: Latency, rangeMs: number): Latency {
  const jitterMs = random.pick([0.25, 0.5, 1]) * rangeMs;
  if (random.chance(0.6)) return { baseMs, jitterMs, tailChance: 0, tailMs: 0 };
  return { baseMs, jitterMs: baseMs, tailChance: 0.05, tailMs: jitterMs / 2 };
}

/** A window closes only after seconds, and a call fails only once its deadline has passed too. */
function sustained(basics: Conditions, forMs: number): Conditions {
  // More than a megabyte a second would only make the run dear.
  return { ...basics, perSecond: Math.min(basics.perSecond, 1_000_000 / basics.valueBytes), forMs };
}

/** A value is written three times: into the journal, into the table, and as the zeros of a new journal file. */
function withSlowDisks(random: Random, conditions: Conditions): Conditions {
  const neededPerSecond = 3 * conditions.perSecond * (conditions.valueBytes + 1_000);
  const diskBytesPerSecond = Math.max(2 * neededPerSecond, random.pick([1e6, 3e6, 10e6]));
  return { ...conditions, limits: { ...conditions.limits, diskBytesPerSecond } };
}

/** The export takes whatever the calls leave of the links. */
function withExport(random: Random, conditions: Conditions): Conditions {
  const neededPerSecond = conditions.perSecond * (rowsPerList * conditions.valueBytes + 2_000);
  const linkBytesPerSecond = Math.max(2 * neededPerSecond, random.pick([250_000, 500_000, 2_500_000]));
  return { ...conditions, exportBytes: 2_000_000, limits: { ...conditions.limits, linkBytesPerSecond } };
}

/** The first node usually coordinates, so its death moves the most calls. */
function withDeath(random: Random, conditions: Conditions): Conditions {
  const node = random.chance(0.5) ? 'n1' : random.pick(nodeIds(conditions.nodes));
  return { ...conditions, death: { node, atMs: Math.round(random.between(1_000, 5_000)) } };
}

const longestMs = ({ baseMs, jitterMs, tailMs }: Latency): number => baseMs + jitterMs + 2 * tailMs;

export function longestRoundTripMs({ link, distances, step }: Conditions): number {
  const farthestMs = Math.max(0, ...distances.map(([, , ms]) => ms));
  return 2 * longestMs(link) + farthestMs + (step === null || step.part === 'disks' ? 0 : step.extraMs);
}

function longestFlushMs({ flush, step }: Conditions): number {
  return longestMs(flush) + (step?.part === 'disks' ? step.extraMs : 0);
}

/**
 * A short run would never use up a journal file, so the files are smaller than the 9 MiB that a node accepts. They must still
 * hold many flushes, or each flush would wait for a new file. A restarted node fills a new file, so it gets the default size.
 */
export function segmentBytesOf(conditions: Conditions): number {
  const { restartsAtMs, perSecond, valueBytes } = conditions;
  if (restartsAtMs !== undefined) return 16 * MiB;
  const flushBytes = (perSecond * valueBytes * longestFlushMs(conditions)) / 1_000;
  return MiB * Math.min(9, Math.max(2, Math.ceil((16 * flushBytes) / MiB)));
}

/** Three seconds, unless the longest round trips and flushes would take more than two thirds of that. */
function timeoutOf(conditions: Conditions): number {
  const { pauses, kinds } = conditions;
  const roundTripMs = longestRoundTripMs(conditions);
  const flushMs = longestFlushMs(conditions);
  const reads = kinds.includes('many-reads') ? 7 : 1;
  // A read goes to a node and on to a replica. A commit can take two rounds, and each can wait for an earlier flush.
  const callMs = (2 * reads + 3) * roundTripMs + 4 * flushMs + Math.max(0, ...pauses.map(({ forMs }) => forMs));
  return Math.max(3_000, Math.ceil(1.5 * callMs));
}

export function drawConditions(seed: number): Conditions {
  const random = new Random(`ordinary ${seed}`);
  let conditions = drawBasics(seed, random);
  if (random.chance(0.25)) return conditions;
  conditions = sustained(conditions, 12_000);
  if (random.chance(0.5)) conditions = { ...conditions, flush: drawUneven(random, conditions.flush, 400) };
  if (random.chance(0.25)) conditions = { ...conditions, link: drawUneven(random, conditions.link, 200) };
  if (random.chance(0.4)) conditions = withSlowDisks(random, conditions);
  if (random.chance(0.25)) conditions = withExport(random, conditions);
  if (random.chance(0.25)) conditions = { ...conditions, restartsAtMs: 2_000, forMs: 20_000 };
  else if (random.chance(0.4)) conditions = withDeath(random, conditions);
  return { ...conditions, timeoutMs: timeoutOf(conditions) };
}

/** Distance and a brief pause are no fault of a node, but a restart or death is, and so is a step that slows only some nodes. */
export function hasEqualNodes({ step, nodes, restartsAtMs, death }: Conditions): boolean {
  return restartsAtMs === undefined && death === undefined && (step === null || step.nodes.length === nodes);
}
