/**
 * The release of each process in a run. Every process runs today's code: a release only limits its protocol version and feature level,
 * which exercises the version checks of mixed clusters. test/compat/ runs the real old releases.
 */
import type { Release } from '../../../client/wire/environment.ts';
import { presentRelease, protocolVersion } from '../../../client/wire/release.ts';
import type { Random } from '../world/random.ts';

/** Oldest first. `next` supports one more feature level and stands for all future upgrades. */
export const releases = {
  first: { protocolVersion: 1, level: 1 },
  second: { protocolVersion: 2, level: 2 },
  third: { protocolVersion: 2, level: 3 },
  fourth: { protocolVersion: 2, level: 4 },
  fifth: { protocolVersion: 2, level: 5 },
  sixth: { protocolVersion: 2, level: 6 },
  present: { protocolVersion, level: presentRelease.level },
  next: { protocolVersion, level: presentRelease.level + 1 },
} as const satisfies Record<string, Release>;

export type ReleaseName = keyof typeof releases;
export const releaseNames = Object.keys(releases) as ReleaseName[];

/**
 * Either all processes run the current release, or several releases run side by side and change, as in an upgrade.
 * `previous` mixes only the current release and the two before it.
 */
export const mixtures = ['present', 'both', 'previous'] as const;
export type Mixture = (typeof mixtures)[number];

export interface ReleasesPlan {
  /** Each node's initial release, in node order. */
  readonly nodes: readonly ReleaseName[];
  readonly clients: ReleaseName;
  /** The releases that nodes may restart as, newest last. If empty, every node keeps its release. */
  readonly exchanged: readonly ReleaseName[];
  /**
   * How long all nodes must have supported a level before the cluster uses it. Defaults to the configuration's default.
   */
  readonly settleMs?: number;
  /** The mean interval at which an operator asks to raise the level at once; null for never. */
  readonly raiseEveryMs: number | null;
}

/** The current release is tested most. */
const drawn: readonly Mixture[] = ['present', 'present', 'both'];
const recent: readonly ReleaseName[] = ['fifth', 'sixth', 'present'];
const exchanges: readonly (readonly ReleaseName[])[] = [
  ['first', 'present'],
  ['second', 'present'],
  ['third', 'present'],
  ['fourth', 'present'],
  ['fifth', 'present'],
  ['sixth', 'present'],
  ['present', 'next'],
  releaseNames,
];

export function allOf(release: ReleaseName, nodes: number): ReleasesPlan {
  return { nodes: Array.from({ length: nodes }, () => release), clients: release, exchanged: [], raiseEveryMs: null };
}

/** Whether any process runs as the first release at any time. */
export function hasFirstRelease(plan: ReleasesPlan | undefined): boolean {
  return plan !== undefined && [...plan.nodes, plan.clients, ...plan.exchanged].includes('first');
}

export function drawMixture(random: Random): Mixture {
  return random.pick(drawn);
}

export function drawReleases(random: Random, nodes: number, mixture: Mixture): ReleasesPlan {
  if (mixture === 'present') return allOf(mixture, nodes);
  const exchanged = mixture === 'previous' ? recent : random.pick(exchanges);
  const mixed = Array.from({ length: nodes }, () => random.pick(exchanged));
  // A large cluster nearly always has a node of the first release and so keeps the ring. Old programs must meet a chain
  // too.
  const isFoundedLater = nodes > 3 && random.fork('founders').chance(0.3);
  return {
    nodes: isFoundedLater ? allOf('present', nodes).nodes : mixed,
    clients: random.pick(exchanged),
    exchanged,
    // Some levels rise during the faults, some at an operator's request, and some not at all.
    ...(random.chance(0.7) && { settleMs: random.pick([100, 1_000, 5_000]) }),
    raiseEveryMs: random.chance(0.3) ? random.pick([300, 2_000]) : null,
  };
}
