/**
 * The names that extend the messages of backups and of verification for large leaves (PROTOCOL.md).
 * Nodes use them from feature level 6 on. The grammar does not validate names, so these functions do.
 */
import { atMost, check, flat, key, orNull, uint, type Check } from '../field-types.ts';
import { namesOf } from '../fields.ts';
import type { Message } from '../messages.ts';
import type { Key, Version } from '../transaction.ts';

type Range = readonly [after: Key | null, until: Key | null];

/** The most ranges that one request for rows may name. */
export const rangesPerRequestMax = 64;

interface LargeLeafNames {
  /** In `backupRows` and `scanRows`: a divided leaf may be answered with `changed` in place of rows. */
  readonly changedSince: Version;
  /** In their answers: for each digest, the ranges that it leaves out, because they may have changed. */
  readonly changed: readonly (readonly Range[])[];
  /** In `backupRows` and `scanRows`: only the rows in these ranges are wanted. */
  readonly within: readonly Range[];
  /** In `audit`: the client can read a large partition in pages. */
  readonly canPage: true;
  /** In `audit`: requests the page of the first partition that begins behind this key. */
  readonly pageAfter: Key | null;
  /** In the answer to that. Flat, for each digest: its last key, or null at the end of the partition, and its number of keys. */
  readonly parts: readonly (Key | null | number)[];
  /** In `auditKeys`, and beside `changedSince`: the last key that is wanted. */
  readonly until: Key | null;
}

const bound = orNull(key);
const range = check<Range>((v) => Array.isArray(v) && v.length === 2 && v.every(bound));

const checks: { readonly [N in keyof LargeLeafNames]: Check } = {
  changedSince: uint,
  changed: flat(flat(range)),
  within: atMost(rangesPerRequestMax, range),
  canPage: (v) => v === true,
  pageAfter: bound,
  parts: flat(bound, uint),
  until: bound,
};

/** Undefined if the message lacks the name, or its value is malformed. */
export function nameIn<N extends keyof LargeLeafNames>(message: Message, name: N): LargeLeafNames[N] | undefined {
  const value = namesOf(message)[name];
  return checks[name](value) ? (value as LargeLeafNames[N]) : undefined;
}
