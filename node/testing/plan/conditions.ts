/** The weather of a run: how fast its network and its disks are, and how wrong its clocks, when nothing is broken. */
import type { DiskOptions } from '../world/disk.ts';
import type { Distance } from '../world/geography.ts';
import type { Latency } from '../world/latency.ts';
import type { NetworkOptions } from '../world/network.ts';
import type { Random } from '../world/random.ts';
import type { HostOptions } from '../world/world.ts';

export interface Conditions {
  /** What is left out is as on a good day; so is an unbounded bandwidth, for which JSON has no word. */
  readonly network: Partial<NetworkOptions>;
  readonly disk: Partial<DiskOptions>;
  /** Of each node, in their order. */
  readonly clocks: readonly Required<Pick<HostOptions, 'skewMs' | 'driftPpm'>>[];
  /** Ways from one node to another that are longer than the others by so much. */
  readonly detours: readonly { readonly from: string; readonly to: string; readonly extraMs: number }[];
  /** Between sites. Clients are spread over the sites too. */
  readonly distances?: readonly Distance[] | undefined;
  /** By node, how much longer each write to its disk takes. */
  readonly slowDisks?: Readonly<Record<string, number>> | undefined;
}

export const goodDay: Conditions = { network: {}, disk: {}, clocks: [], detours: [] };

const latencies: readonly Latency[] = [
  // One room, one building, one continent; and a network that is not what it was sold as.
  { baseMs: 0.1, jitterMs: 0.2, tailChance: 0.001, tailMs: 5 },
  { baseMs: 0.5, jitterMs: 2, tailChance: 0.01, tailMs: 20 },
  { baseMs: 10, jitterMs: 20, tailChance: 0.01, tailMs: 100 },
  { baseMs: 0.1, jitterMs: 30, tailChance: 0.05, tailMs: 300 },
  // A crowded one: what goes to one host is there long before what went to another.
  { baseMs: 0.1, jitterMs: 1, tailChance: 0.3, tailMs: 30 },
];

const flushes: readonly Latency[] = [
  // A drive in the machine, one that spins, one at the other end of a network.
  { baseMs: 0.08, jitterMs: 0.1, tailChance: 0.002, tailMs: 10 },
  { baseMs: 4, jitterMs: 8, tailChance: 0.01, tailMs: 50 },
  { baseMs: 0.5, jitterMs: 2, tailChance: 0.05, tailMs: 200 },
];

export function drawConditions(random: Random, nodes: readonly string[]): Conditions {
  const network = {
    latency: random.pick([latencies[0], latencies[4], ...latencies] as Latency[]),
    turnMs: random.pick([0, 0.05, 0.05, 2]),
    windowBytes: random.pick([1_024 * 1_024, 1_024 * 1_024, 4_096]),
    halfOpenChance: random.pick([0, 0, 0.1, 0.7]),
    ...(random.chance(0.2) && { bytesPerMs: random.pick([200, 5_000]) }),
  };
  const disk = { flush: random.pick([flushes[0], ...flushes] as Latency[]) };
  const skewMs = random.pick([0, 1, 100, 10_000, 10_000]);
  const clocks = nodes.map(() => ({ skewMs: whole(random.between(-1, 1) * skewMs), driftPpm: whole(random.between(-200, 200)) }));
  return { network, disk, clocks, detours: drawDetours(random.fork('detours'), nodes) };
}

/**
 * Where all ways are alike, what two nodes say to a third comes in nearly the order in which it was said, and all replicas see nearly the same order of
 * events. A node far away, or only a route that is longer there than back, ends that.
 */
function drawDetours(random: Random, nodes: readonly string[]): Conditions['detours'] {
  if (!random.chance(0.4)) return [];
  const share = random.pick([0.1, 0.3, 0.3]);
  const mostMs = random.pick([5, 30, 100]);
  return nodes.flatMap((from) => nodes.filter((to) => to !== from && random.chance(share)).map((to) => ({ from, to, extraMs: Math.ceil(random.float() * mostMs) })));
}

/** Puts some clusters in three zones or regions, and gives some a slow disk, so that clients and nodes choose different routes. */
export function drawSites(random: Random, nodes: readonly string[]): Pick<Conditions, 'distances' | 'slowDisks'> {
  const order = random.shuffled(nodes);
  const site = (nth: number): string[] => order.filter((_, i) => i % 3 === nth % 3);
  const mostMs = random.pick([3, 3, 15, 75]);
  const distances = [0.2, 1, 1].map((share, i): Distance => [site(i), site(i + 1), Math.ceil(random.between(0.4, 1) * share * mostMs)]);
  return {
    ...(random.chance(0.3) && { distances }),
    ...(random.chance(0.1) && { slowDisks: { [random.pick(nodes)]: random.pick([3, 15]) } }),
  };
}

/** Gives most clusters tables that are larger than memory. */
export function withColdTables(conditions: Conditions, random: Random): Conditions {
  if (!random.chance(0.6)) return conditions;
  const coldTable = { load: random.pick(flushes), residentMs: random.pick([300, 1_000, 5_000]), thrashes: random.chance(0.6) };
  return { ...conditions, disk: { ...conditions.disk, coldTable } };
}

/** How much longer than on a good day a conversation takes, about. */
export function slownessOf({ network: { latency } }: Conditions): number {
  return latency === undefined ? 1 : Math.min(slownessMax, Math.max(1, latency.baseMs + latency.jitterMs / 2 + latency.tailChance * latency.tailMs));
}

/** A message seldom takes longer, unless something is broken. */
export function longLatencyMs({ network: { latency }, detours, distances = [] }: Conditions): number {
  const distanceMs = Math.max(0, ...distances.map(([, , roundTripMs]) => roundTripMs / 2));
  const detourMs = distanceMs + Math.max(0, ...detours.map(({ extraMs }) => extraMs));
  return latency === undefined ? detourMs : latency.baseMs + latency.jitterMs + latency.tailMs + detourMs;
}

/** Time in which nothing happens costs steps too, for nodes tick. */
const slownessMax = 5;

/** Never -0, which JSON does not keep. */
function whole(number: number): number {
  return Math.round(number) + 0;
}
