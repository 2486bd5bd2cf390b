/** The messages for backups and bulk loads (PROTOCOL.md, *Backups and bulk loads*). They need feature level 3. */
import { digestCountOf, isPackedDigests } from '../../../formats/blocks/packed-digests.ts';
import * as field from '../field-types.ts';

const { message, request, deadlineMs, epoch, partitions } = field;
const { bool, bytes, check, flat, key, name, orNull, text, uint } = field;

export const levelOfBackupBlocks = 3;
/** The most leaves that one message may name. */
const leavesPerMessageMax = 16_384;

const at = ['at', uint] as const;
const line = ['line', name] as const;
const waitMs = ['waitMs', uint] as const;
const bytesMax = ['bytesMax', uint] as const;
/** Leaves are numbered over all partitions. */
const leaf = ['leaf', uint] as const;
const leavesPerPartition = ['leavesPerPartition', uint] as const;
/** For the leaves from `leaf` on (blocks/packed-digests.ts). A digest covers the values of client keys: no tombstones, no system keys. */
const digests = [
  'digests',
  check<Uint8Array>((v) => v instanceof Uint8Array && isPackedDigests(v) && digestCountOf(v) <= leavesPerMessageMax),
] as const;
const markVersion = ['markVersion', uint] as const;
/** See blocks/loading-mark.ts. */
const mark = ['mark', bytes] as const;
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

  /* Bulk loads, between client and node */
  /** Replaces the version `seen` of the loading mark. The answer is `committed`, or `failed` with `conflict`. */
  setLoadMark: message(172, request, ['seen', uint], mark),
  /** Rows with the version of the load, for partitions of the receiver. It must have this version of the mark. */
  loadBlock: message(173, request, markVersion, rows),
  blockLoaded: message(174, request),
  /** Requests `loadState`, and a comparison with these digests. `isDurable`: the answer waits for a checkpoint. */
  inspectLoad: message(175, request, ['isDurable', bool], leaf, digests),
  /**
   * `partitions`: those in sync at the sender. `undecided`: its votes without an outcome. `newest`: a bound on the
   * versions of client keys; `latest`: on all timestamps. Of the first `checked` leaves, those in `differing` differ.
   */
  loadState: message(
    176,
    request,
    ['incarnation', text],
    epoch,
    markVersion,
    mark,
    leavesPerPartition,
    partitions,
    ['undecided', uint],
    ['isIndexing', bool],
    ['newest', uint],
    ['latest', uint],
    ['checked', uint],
    ['differing', flat(uint)],
  ),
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
export type SetLoadMark = Named<'setLoadMark'>;
export type LoadBlock = Named<'loadBlock'>;
export type InspectLoad = Named<'inspectLoad'>;
export type LoadState = Named<'loadState'>;
/** What a client may receive. */
export type BackupAnswer = BackupBlock | Named<'blockLoaded'> | LoadState;
