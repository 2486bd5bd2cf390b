/** The result of verifying a ledger. */
import { inspect } from '../inspect.ts';
import { decodeKey, type EncodedKey, type Key } from '../keys/keys.ts';
import type { Prefix } from '../keys/prefix.ts';
import { isTupleKey } from '../wire/placement/tuple-keys.ts';

export interface LedgerProblem {
  /**
   * - `blocks`: the blocks, their index and the head do not agree with each other.
   * - `root`: the ledger does not continue the root given as `since`.
   * - `value`: a key's present value is not its newest entry.
   * - `replica`: one node's copy of a row differs from the cluster's.
   * - `recording`: changes under a prefix are not being recorded.
   */
  readonly kind: 'blocks' | 'root' | 'value' | 'replica' | 'recording';
  /** Describes the problem for an operator. */
  readonly message: string;
}

export interface Redaction {
  /** The key whose old value was removed. */
  readonly key: Key;
  /** The version whose value was removed. */
  readonly version: number;
  /** When the value was removed. */
  readonly at: Date;
  /** Null for a client without a login. */
  readonly by: string | null;
  /** The reason that was given to `redact`. */
  readonly reason: string;
}

export interface LedgerVerification {
  /** Whether no problem was found. */
  readonly intact: boolean;
  /** The first hundred. */
  readonly problems: readonly LedgerProblem[];
  /** The number of all problems, including those that are not listed. */
  readonly problemCount: number;
  /** Computed from the entries, without trusting any stored hash. */
  readonly root: string;
  /** The number of entries that were checked. */
  readonly entries: number;
  /** The number of present values that were compared with the ledger. */
  readonly keys: number;
  /** The prefixes that the ledger records. */
  readonly prefixes: readonly Prefix[];
  /** The values that were removed on purpose. */
  readonly redactions: readonly Redaction[];
  /** Nodes whose copies were not compared, because they did not answer. */
  readonly unchecked: readonly string[];
}

const problemsMax = 100;

export class Problems {
  readonly list: LedgerProblem[] = [];
  count = 0;

  add(kind: LedgerProblem['kind'], message: string): void {
    if (this.count++ < problemsMax) this.list.push({ kind, message });
  }
}

/** Tampered rows may have any bytes as their key. */
export function keyOrBytes(key: EncodedKey): Key {
  return isTupleKey(key) ? decodeKey(key) : [Buffer.from(key, 'latin1')];
}

export function keyInWords(key: EncodedKey): string {
  return inspect(keyOrBytes(key));
}
