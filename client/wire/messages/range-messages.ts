/** The messages for range reads, watches and history (PROTOCOL.md, *Ranges*). */
import * as field from './field-types.ts';
import { isPackedRows, EXPIRED, type Cell, type PackedRows } from './packed-rows.ts';

export { EXPIRED, type Cell, type PackedRows, type Rows } from './packed-rows.ts';

const { message, request, deadlineMs, epoch, keys, partitions, partitionList, partitionBound } = field;
const { atLeastMinusOne, bool, bound, check, flat, key, name, orNull, text, uint, value } = field;

/** In place of a read timestamp: one that includes every write acknowledged before the request. */
export const NEWEST = -1;

/** From this level on, nodes serve `getAt`, and a `scan` may be limited to some keys. */
export const levelOfGetAt = 5;
/** From this level on, nodes confirm a `read` on request, and answer lookups with their rows. */
export const levelOfLookups = 6;
/**
 * A node whose release has this level knows the flags `wholeSpace` and `cursorKey`, and reports the first expiry of a count. None of
 * that depends on the cluster's level.
 */
export const levelOfWholeSpaces = 7;

/**
 * Bits. `bulk`: a page of a long read, which yields to commits. `hold`: all nodes keep the timestamp readable for `holdMs`.
 * `backup`: history may use half of the free disk space for that. `date`: the timestamp stands for a time of day.
 * `hints`: a watch may first get an empty page that names keys which one replica has just written.
 */
export const RangeFlag = {
  reverse: 1,
  keysOnly: 2,
  countOnly: 4,
  bulk: 8,
  hold: 16,
  backup: 32,
  date: 64,
  hints: 128,
  /** The read is part of the restore for which the cluster is closed. */
  restore: 256,
  /** The range holds index entries, and the answer may include the rows that they point to. */
  indexRows: 512,
  /** The watch accepts deletions of absent keys, so the node need not look up what each deletion replaced. */
  voidDeletions: 1_024,
  /** The range holds index entries. The timestamp must cover their rows, and the answer may include the rows at that timestamp. */
  lookup: 2_048,
  /** If the key `from` exists, the answer may have only that entry, and no timestamp. */
  uniqueEntry: 4_096,
  /** No further page of this lookup will be read, so the timestamp need not cover the rows of later pages. */
  onlyPage: 8_192,
  /** The node may treat the lookup as `onlyPage` if the rest of the space is unavailable. */
  onlyPageIfNeeded: 16_384,
  /** The range reaches from the plain keys of a space into its families, and lacks the keys between them. */
  wholeSpace: 32_768,
  /** The answer has no rows and no timestamp, but the key that seals the cursors of the range. */
  cursorKey: 65_536,
} as const;

/** A `KeyRange`. */
const bounds = [
  ['from', bound],
  ['to', bound],
  ['first', partitionBound],
  ['end', partitionBound],
] as const;
const at = ['at', uint] as const;
const flags = ['flags', uint] as const;
const limit = ['limit', uint] as const;
const waitMs = ['waitMs', uint] as const;
const line = ['line', orNull(name)] as const;
const resume = ['resume', orNull(bound)] as const;
const next = ['next', orNull(bound)] as const;
const rows = ['rows', check<PackedRows>(isPackedRows)] as const;
const cell = check<Cell>((v) => uint(v) || value(v) || v === EXPIRED);

export const rangeMessages = {
  /* Between client and node */
  /** Reads the range at a timestamp. A `limit` of 0 returns only the timestamp. `line`: the timeline ID of an earlier answer. */
  range: message(119, request, deadlineMs, epoch, ...bounds, ['at', atLeastMinusOne], limit, flags, line),
  /** Reads the keys at a timestamp. `ranged` answers it with those that exist, and covers the keys below its `next`. */
  getAt: message(264, request, deadlineMs, epoch, keys, at, line),
  /** Requests changes after `since`. Answered at a change, or after about a second. `resume`: `next` of the last answer. */
  watch: message(120, request, deadlineMs, epoch, ...bounds, ['since', uint], resume, flags, line),
  /**
   * Answers `range`: rows by key, possibly fewer than requested or none. Unless `next` is null, the rest starts there (in reverse:
   * ends before it). Answers `watch`: rows by version and key, complete up to `at`, and for version `at + 1` below key `next`.
   */
  ranged: message(121, request, at, ['line', name], rows, ['count', uint], next, ['holdMs', uint]),

  /* Between nodes */
  /** `isNewest`: read later than `at` if the range has a later version. With `since`, the scan requests changes. */
  scan: message(
    122,
    request,
    epoch,
    waitMs,
    ...bounds,
    at,
    ['isNewest', bool],
    ['since', orNull(uint)],
    resume,
    limit,
    flags,
  ),
  /**
   * Covers all partitions of the sender except those that are `unsure`, or `gone` (readable only from `readableFrom` on). The rows
   * include deletions. `upTo` and `next` are `at` and `next` of `ranged`. `clock`: the latest timestamp that the sender knows.
   */
  scanned: message(
    123,
    request,
    at,
    ['clock', uint],
    rows,
    ['upTo', uint],
    next,
    ['unsure', partitionList],
    ['gone', partitionList],
    ['readableFrom', uint],
  ),
  /** Replaces `scanned`. `isLocked`: a transaction blocked the scan for all of `waitMs`. */
  unscanned: message(124, request, ['isLocked', bool], ['why', text]),
  /** Requests `heard` if the range has a commit after `since`, now or within `waitMs`. */
  listen: message(125, request, waitMs, ...bounds, ['since', uint]),
  heard: message(126, request, ['version', uint]),
  /** Keeps the timestamp readable for a while. No answer. */
  hold: message(127, at, ['isBackup', bool]),
  /** Like `confirm`; the receiver also stops voting for writes to these partitions up to `at`. */
  confirmAt: message(140, request, epoch, keys, ['versions', flat(uint)], at),
  /**
   * Asks where the history of these partitions starts, and for older versions of these keys. Flat: key, a version that the sender
   * has. The answer has the versions below it, down to the one visible at `from`.
   */
  recall: message(141, request, partitions, ['from', uint], ['keysAndVersions', flat(key, uint)]),
  /** `readableFrom` by partition. The rows of each key go from new to old. The first `done` keys are complete. */
  recalled: message(142, request, ['readableFrom', flat(uint)], ['rows', flat(key, uint, cell)], ['done', uint]),
  /** Reads the keys or, without keys, the range in these partitions from the receiver's copy alone. */
  readLocal: message(
    214,
    request,
    epoch,
    partitions,
    ['staleMs', uint],
    ['at', atLeastMinusOne],
    keys,
    ...bounds,
    limit,
    flags,
  ),
  /** The sender may be read from `least` on. The rows are the same from `changedAt` to `at`. */
  localRows: message(215, request, at, ['least', uint], ['changedAt', uint], rows, next),
  noLocalRows: message(216, request),
};

type Named<N extends keyof typeof rangeMessages> = field.Declared<(typeof rangeMessages)[N]>;
export type RangeMessage = Named<'range'>;
export type GetAt = Named<'getAt'>;
export type Watch = Named<'watch'>;
export type Ranged = Named<'ranged'>;
export type Scan = Named<'scan'>;
export type Scanned = Named<'scanned'>;
export type Unscanned = Named<'unscanned'>;
export type Listen = Named<'listen'>;
export type Heard = Named<'heard'>;
export type Hold = Named<'hold'>;
export type ConfirmAt = Named<'confirmAt'>;
export type Recall = Named<'recall'>;
export type Recalled = Named<'recalled'>;
export type ReadLocal = Named<'readLocal'>;
export type LocalRows = Named<'localRows'>;
export type NoLocalRows = Named<'noLocalRows'>;
