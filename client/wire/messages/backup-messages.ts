/** The messages for backups and bulk loads (PROTOCOL.md, *Backups and bulk loads*). They need feature level 3. */
import * as field from './field-types.ts';

const { message, request, deadlineMs, epoch } = field;
const { bytes, check, flat, key, name, orNull, text, uint } = field;

export const levelOfBackupBlocks = 3;
/** The most leaves that one message may name. */
export const leavesPerMessageMax = 16_384;

const at = ['at', uint] as const;
const line = ['line', name] as const;
const waitMs = ['waitMs', uint] as const;
const bytesMax = ['bytesMax', uint] as const;
/** Leaves are numbered over all partitions. */
const leaf = ['leaf', uint] as const;
const leavesPerPartition = ['leavesPerPartition', uint] as const;
/** 16 bytes for each leaf from `leaf` on. A digest covers the values of client keys: no tombstones, no system keys. */
const digests = [
  'digests',
  check<Uint8Array>((v) => v instanceof Uint8Array && v.length % 16 === 0 && v.length <= 16 * leavesPerMessageMax),
] as const;
const after = ['after', orNull(key)] as const;
const next = ['next', orNull(key)] as const;
const rows = ['rows', bytes] as const;

export const backupMessages = {
  /* Between client and node */
  /** Requests the digests of leaves at a timestamp and, for those that differ from `digests`, the versions above `since`. */
  backupLeaves: message(165, request, deadlineMs, line, at, ['since', uint], leaf, digests),
  /** Requests all values of one leaf behind `after`, merged from the rows of a majority. */
  backupRows: message(166, request, deadlineMs, line, at, leaf, after),
  /**
   * Answers both. `digests`: of the first leaves, at least one; a majority has them, except for the `disputed` leaves.
   * `next`: the `after` of the next `backupRows`, or null at the end of the leaf.
   */
  backupBlock: message(167, request, leavesPerPartition, digests, ['disputed', flat(uint)], rows, next),

  /* Between nodes */
  /** As `backupLeaves`, for one replica. Without `since` it returns no rows. */
  scanLeaves: message(168, request, epoch, waitMs, at, bytesMax, leaf, ['since', orNull(uint)], digests),
  /** As `backupRows`, for one replica. The rows include tombstones. */
  scanRows: message(169, request, epoch, waitMs, at, bytesMax, leaf, after),
  /** `unread`: leaves that are too large for one answer, or damaged. */
  scannedBlock: message(170, request, digests, ['unread', flat(uint)], rows, next),
  /** Replaces `scannedBlock`. `code` is an error code. */
  unscannedBlock: message(171, request, ['code', text], ['why', text]),
};

type Declarations = typeof backupMessages;
type Named<N extends keyof Declarations> = field.Declared<Declarations[N]>;
export type BackupLeaves = Named<'backupLeaves'>;
export type BackupRows = Named<'backupRows'>;
export type BackupBlock = Named<'backupBlock'>;
export type ScanLeaves = Named<'scanLeaves'>;
export type ScanRows = Named<'scanRows'>;
export type ScannedBlock = Named<'scannedBlock'>;
export type UnscannedBlock = Named<'unscannedBlock'>;
/** What a client may receive. */
export type BackupAnswer = BackupBlock;
