/** Deletions of adapters that take several calls. */
import { reportingProgress } from '../partial-work.ts';

/** `steps` keeps `counts` up to date, so that an error can say how much was deleted. */
export function deleting<T>(method: string, steps: (counts: { deleted: number }) => Promise<T>): Promise<T> {
  const counts = { deleted: 0 };
  return reportingProgress(
    () => steps(counts),
    () => ({ hasChanged: counts.deleted > 0, summary: `${method} deleted ${counts.deleted} of the keys`, counts }),
  );
}
