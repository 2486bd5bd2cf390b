/** Converts the public forms of a read timestamp to versions. */
import { types } from 'node:util';
import { invalid } from '../options.ts';
import { instantAt, ticksPerMs } from '../wire/instants.ts';
import { NEWEST } from '../wire/messages/range-messages.ts';

/** A read timestamp: a version, or a time on the nodes' clocks. */
export type ReadTimestamp = number | Date | 'now';

/** A version or `NEWEST`, with its timeline ID once a node has reported it. */
export interface Moment {
  readonly at: number;
  readonly line: string | null;
  /** `at` was converted from a Date. A node corrects it if versions are ahead of the clocks. */
  readonly isDate?: boolean;
  /** The nearest replicas may answer alone. With `NEWEST`, they choose a timestamp that is at most this old. */
  readonly staleMs?: number | undefined;
}

export const present: Moment = { at: NEWEST, line: null };

/**
 * One millisecond contains many versions. A read at a Date includes all of them (`'end'`). A watch from a Date also
 * includes them, so it starts just before them (`'start'`).
 *
 * Dates outside the range of versions are clamped, and the nodes report the error.
 */
export function momentOf(argument: string, instant: ReadTimestamp | undefined, edge: 'start' | 'end' = 'end'): Moment {
  if (instant === undefined || instant === 'now') return present;
  const at = types.isDate(instant)
    ? Math.max(
        0,
        Math.min(Number.MAX_SAFE_INTEGER, instantAt(instant.getTime()) + (edge === 'end' ? ticksPerMs : 0) - 1),
      )
    : instant;
  if (!Number.isSafeInteger(at) || at < 0) throw invalid(argument, 'a version or a Date', instant);
  return types.isDate(instant) ? { at, line: null, isDate: true } : { at, line: null };
}
