/** What a rerun takes over from the attempt that lost. Its commit validates all of it again, so a mistake here costs only an attempt. */
import type { EncodedKey } from '../keys/keys.ts';
import type { KeptPages } from '../ranges/list-pages.ts';
import type { Value, Version } from '../wire/messages/transaction.ts';
import { hasExpiry } from '../wire/values/expiry.ts';

export interface Offered {
  readonly version: Version;
  readonly value: Value;
}

/** Flat: key, version, value. */
export type FlatRows = readonly (EncodedKey | Version | Value)[];

export interface Carried {
  readonly rows: ReadonlyMap<EncodedKey, Offered>;
  readonly pages: KeptPages;
  /** The keys that the lost attempt presumed absent, if that may be why it lost. */
  readonly presumed: ReadonlySet<EncodedKey>;
}

export const nothingCarried: Carried = { rows: new Map(), pages: new Map(), presumed: new Set() };

/** For an attempt on a snapshot, to which neither cached rows nor those of a lost attempt belong. */
export function withoutReads(carried: Carried | null): Carried {
  return carried === null ? nothingCarried : { ...nothingCarried, presumed: carried.presumed };
}

/** Leaves out rows with an expiry, because only a node can tell whether they have expired by now. */
export function offeredBy(rows: FlatRows, offered = new Map<EncodedKey, Offered>()): Map<EncodedKey, Offered> {
  for (let i = 0; i < rows.length; i += 3) {
    const value = rows[i + 2] as Value;
    if (!hasExpiry(value)) offered.set(rows[i] as EncodedKey, { version: rows[i + 1] as Version, value });
  }
  return offered;
}
