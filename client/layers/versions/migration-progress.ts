/**
 * The stored progress of a migration, which all of its processes share. Work can be repeated, so there is no lock: a process that
 * fails to advance the row has been overtaken, and waits while the row keeps changing.
 */
import { featureFamily } from '../../keys/feature-keys.ts';
import type { KeyPart } from '../../keys/keys.ts';
import type { Moment } from '../../ranges/instant.ts';

export interface Progress {
  /** The schema version that is migrated to. */
  readonly version: number;
  /** `closing` lasts from the closing of the changed indexes until the version is in force. */
  readonly phase: 'closing' | 'rewriting' | 'cleaning' | 'dropping' | 'done';
  /** The last key that the phase has finished. */
  readonly after: Uint8Array | null;
  readonly rows: number;
  readonly built: readonly string[];
  readonly dropped: readonly string[];
  readonly dropFields: readonly string[];
  /** The entries up to this timestamp are replaced. Null while `closing`. */
  readonly inForceAt: Pick<Moment, 'at' | 'line'> | null;
}

/** It lies among the keys of the space's indexes, and needs the same rights. No index has a number as its name. */
export const progressKeyOf = (space: string): readonly KeyPart[] => [featureFamily('index', space, 0), 'progress'];
