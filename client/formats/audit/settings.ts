/** The settings of a node's audit log, from its configuration or from the options of `open`. */
import type { Key } from '../../wire/messages/transaction.ts';

export interface AuditSettings {
  readonly bytesMax: number;
  /** Encoded prefixes. Writes under them are recorded. */
  readonly writes: readonly Key[];
}

const MiB = 1_024 * 1_024;

/** At the least, a file of each chain still holds the longest entry. */
export const auditBytes = { least: 4 * MiB, usual: 512 * MiB, most: 65_536 * MiB } as const;
/** Each written key is compared with every prefix. */
export const auditPrefixesMax = 100;
