/** How much history the nodes of a run keep, and which clients read it. */
import type { HistorySettings } from '../../../node/config.ts';
import type { Injection } from '../../../node/testing/faults/fault.ts';
import type { Random } from '../../../node/testing/world/random.ts';
import { longLatencyMs, type Conditions } from '../../../node/testing/plan/conditions.ts';
import { hasFirstRelease } from '../../../node/testing/plan/releases.ts';
import type { ClusterShape } from '../../../node/testing/plan/shape.ts';

/** The part of a run's plan that history readers and checkers need. */
export interface PlanOfPast {
  readonly shape: ClusterShape;
  readonly conditions: Conditions;
  readonly readers?: readonly ReaderPlan[];
  readonly durationMs: number;
  readonly injections: readonly Injection[];
}

export interface ReaderPlan {
  /**
   * A lister lists, a holder takes snapshots and a watcher watches. A scribe writes inside and outside families, to
   * give the others more to read. An archivist takes backups.
   */
  readonly role: 'lister' | 'holder' | 'watcher' | 'scribe' | 'archivist';
  readonly pauseMs: number;
}

const KiB = 1_024;
const ampleBytes = 65_536 * KiB;

/**
 * Most history windows end within the run. With the longest, the whole run must stay readable and no tombstone is
 * collected. The window must be long enough to read a page, and to run a whole transaction that lists.
 */
export function drawHistory(random: Random, conditions: Conditions, workload: string): HistorySettings {
  const leastMs =
    Math.ceil(2 * longLatencyMs(conditions) + 100) * (workload === 'phantoms' || workload === 'order-entry' ? 8 : 1);
  const windowMs = Math.max(leastMs, random.pick([100, 100, 300, 1_000, 300_000, 300_000]));
  return { windowMs, bytesMax: random.chance(0.2) ? 2 * KiB : ampleBytes };
}

export function drawReaders(random: Random, lengthMs: number): ReaderPlan[] {
  const roles: ReaderPlan['role'][] = ['lister', ...(['watcher', 'scribe'] as const).filter(() => random.chance(0.5))];
  // A snapshot's hold lasts longer than most runs, and no history expires during it.
  if (random.chance(0.25)) roles.push('holder');
  const readers = roles.map((role) => ({ role, pauseMs: Math.ceil(lengthMs / random.pick([10, 20, 60])) }));
  // So does a backup's.
  const hasBackups = random.chance(0.3);
  return hasBackups
    ? [...readers, { role: 'archivist', pauseMs: Math.ceil(lengthMs / random.pick([8, 20])) }]
    : readers;
}

/**
 * Whether history may be lost before the window ends. It may when space runs out, when history only starts with an
 * upgrade, when the timeline ID changes, and when rows are corrupted. A lost disk or a membership change must not lose
 * it.
 */
export function mayLosePast({ shape: { history, releases }, injections }: PlanOfPast): boolean {
  const isTight = (history?.bytesMax ?? Infinity) < ampleBytes;
  return (
    isTight ||
    hasFirstRelease(releases) ||
    injections.some(({ fault }) => /^(other-history|rot-table|rot-past|rot-at)/.test(fault))
  );
}
