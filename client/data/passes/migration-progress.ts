/**
 * The stored progress of a migration, which all of its processes share. Work can be repeated, so there is no lock: a process that
 * fails to advance the row has been overtaken, and waits while the row keeps changing.
 */
import { featureFamily } from '../../keys/feature-keys.ts';
import type { EncodedKey, KeyPart } from '../../keys/keys.ts';
import type { StoredRow } from '../spaces/scan.ts';

export interface Progress {
  readonly version: number;
  /** `closing` lasts from the closing of the changed indexes until the version is in force. */
  readonly phase: 'closing' | 'rewriting' | 'cleaning' | 'dropping' | 'done';
  /** The last key that `rewriting` or `dropping` has finished. */
  readonly after: Uint8Array | null;
  readonly rows: number;
  readonly built: readonly string[];
  readonly dropped: readonly string[];
  readonly dropFields: readonly string[];
  /** Those of `built` that had no entries to keep. Clients of 0.6.0 leave it out. */
  readonly empty?: readonly string[];
}

export const keyAfter = ({ after }: Progress): EncodedKey | undefined =>
  after === null ? undefined : Buffer.from(after).toString('latin1');

export function behind(progress: Progress, page: readonly StoredRow[]): Progress {
  return { ...progress, after: Buffer.from((page.at(-1) as StoredRow).key, 'latin1') };
}

/** It lies among the keys of the space's indexes, and needs the same rights. No index has a number as its name. */
export const progressKeyOf = (space: string): readonly KeyPart[] => [featureFamily('index', space, 0), 'progress'];
