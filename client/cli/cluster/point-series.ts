/**
 * Series of recovery points that a scheduled job creates, of which the newest few are kept.
 *
 * Names consist of the series and the time, such as `daily-2025-01-31T03-00-00Z`. Only names of this form are pruned: a
 * point that was created manually, with or without a name, belongs to no series.
 */
import type { RecoveryPoint } from '../../index.ts';

export const seriesDefault = 'auto';

/** The names sort in order of creation. */
export function nameOfNow(): string {
  return new Date()
    .toISOString()
    .replaceAll(':', '-')
    .replace(/\.\d+Z$/, 'Z');
}

export function nameInSeries(series: string): string {
  return `${series}-${nameOfNow()}`;
}

const time = /^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ$/;

/**
 * Returns the points of the series beyond the newest `keep`, newest first. `now` is the time by the node's clock. A point
 * with a later time was taken while that clock was ahead. It counts as the oldest, or it would displace newer points
 * until that time comes.
 */
export function surplusOf(points: readonly RecoveryPoint[], series: string, keep: number, now: Date): string[] {
  const isMisdated = ({ takenAt }: RecoveryPoint): number => Number(takenAt > now);
  const ofSeries = points.filter(
    ({ name }) => name.startsWith(`${series}-`) && time.test(name.slice(series.length + 1)),
  );
  return ofSeries
    .sort((a, b) => isMisdated(a) - isMisdated(b) || b.takenAt.getTime() - a.takenAt.getTime())
    .slice(keep)
    .map(({ name }) => name);
}
