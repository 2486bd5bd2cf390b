/**
 * Converts between versions and the time of day while versions are ahead of the clocks, as they are after a clock was
 * corrected (node/commit/clock.ts). A node describes that state in the trailing map of `ranged`.
 */
import { instantAt, ticksPerMs, wallMsOf } from './instants.ts';
import type { Version } from './messages/transaction.ts';

/** Versions that are ahead advance at this fraction of real time, so that the clocks catch up. */
export const leadingRate = 0.9;
/** Clocks and versions that differ by less than this agree. */
export const clockToleranceMs = 1_000;

/** The node has observed the lead for `forMs`. It has reached `version` at the time `wallMs`. */
export type VersionLead = readonly [forMs: number, version: Version, wallMs: number];

export function isVersionLead(value: unknown): value is VersionLead {
  return Array.isArray(value) && value.length === 3 && value.every((each) => Number.isSafeInteger(each));
}

/** The time at which a version was current. One from before the lead keeps the time that it contains. */
export function timeOfVersion(version: Version, lead: VersionLead | null): number {
  if (lead === null) return wallMsOf(version);
  const [forMs, reached, wallMs] = lead;
  const ageMs = (reached - version) / ticksPerMs / leadingRate;
  return ageMs > forMs + clockToleranceMs ? wallMsOf(version) : Math.min(wallMsOf(version), Math.round(wallMs - ageMs));
}

/** The version that was current at a time, which is given as `instantAt` converts it. */
export function versionAtTime(instant: Version, lead: VersionLead | null): Version {
  if (lead === null) return instant;
  const [forMs, reached, wallMs] = lead;
  const ageMs = (instantAt(wallMs) - instant) / ticksPerMs;
  if (ageMs > forMs + clockToleranceMs) return instant;
  // A time that has nearly come means the present. A later one stays in the future, so that it is refused.
  if (ageMs <= 0 && ageMs >= -clockToleranceMs) return reached;
  return Math.min(Number.MAX_SAFE_INTEGER, Math.max(instant, Math.floor(reached - ageMs * ticksPerMs * leadingRate)));
}
