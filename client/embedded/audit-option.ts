/** The `audit` option of `open`. */
import type { Prefix } from '../keys/prefix.ts';
import { encodeExactPrefix } from '../keys/tenant-selector.ts';
import { invalid, refuseUnknown } from '../options.ts';
import { auditBytes, auditPrefixesMax, type AuditSettings } from '../formats/audit/settings.ts';

export interface AuditOption {
  /** Writes under these prefixes are recorded too. */
  readonly writes?: readonly (Prefix | string)[] | undefined;
  /** The disk space for the log; by default 512 MiB. */
  readonly bytesMax?: number | undefined;
}

/** Null for no audit log; undefined to leave the database as it is. */
export function auditSettingsOf(option: AuditOption | boolean | undefined): AuditSettings | null | undefined {
  if (option === undefined) return undefined;
  if (option === false) return null;
  const given = option === true ? {} : option;
  refuseUnknown(given, { writes: true, bytesMax: true }, 'audit');
  const { writes = [], bytesMax = auditBytes.usual } = given;
  const { least, most } = auditBytes;
  if (!Number.isSafeInteger(bytesMax) || bytesMax < least || bytesMax > most)
    throw invalid('audit.bytesMax', `a whole number from ${least} to ${most}`, bytesMax);
  if (!Array.isArray(writes) || writes.length > auditPrefixesMax)
    throw invalid('audit.writes', `an array of at most ${auditPrefixesMax} prefixes`, writes);
  return { bytesMax, writes: (writes as readonly Prefix[]).map(encodeExactPrefix) };
}
