/** A request for a page of a range, and its result. */
import type { KeyRange } from '../../../client/wire/placement/key-range.ts';
import type { Rows } from '../../../client/wire/messages/range-messages.ts';
import type { Key, Version } from '../../../client/wire/messages/transaction.ts';

export interface PageWanted {
  readonly range: KeyRange;
  readonly at: Version;
  /**
   * Requests the changes after this timestamp, starting at key `resume` within the next version. Null requests the
   * range's rows.
   */
  readonly since: Version | null;
  readonly resume: Key | null;
  readonly limit: number;
  /** How many tombstones, keys of other partitions and later keys a page of rows may skip beyond its limit. */
  readonly skippedMax?: number | undefined;
  /** If set, a page of rows may omit the tombstones of all other keys (ranges/omitted-tombstones.ts). */
  readonly tombstonesOf?: readonly Key[] | undefined;
  /** A page of rows also ends once its values have so many bytes, whether or not they are returned. */
  readonly valueBytesMax?: number | undefined;
  readonly isReverse: boolean;
  readonly withValues: boolean;
}

/** The fields are those of the `Scanned` message. */
export interface Page<R = Rows> {
  readonly rows: R;
  readonly upTo: Version;
  readonly next: Key | null;
  /** An upper bound on the versions of the omitted tombstones, if there are any. */
  readonly omittedUpTo?: Version | undefined;
}
