/** Between nodes, from feature level 6 on: anti-entropy by change log and by segments (PROTOCOL.md, *Anti-entropy*). */
import { limits } from '../../limits.ts';
import { atMost, bool, bytes, check, flat, key, message, orNull, request, uint } from '../field-types.ts';

export const levelOfRepairMessages = 6;
/** The most ranges that one request may name. */
export const rangesPerRequestMax = 256;
/** The most single commits in a `skipped`, and in a `logWanted`. */
export const skippedVersionsMax = 4_096;
export const versionsPerRequestMax = 256;

/** A range has the rows of a leaf behind the first key, up to and including the second. Nil is the leaf's start or end. */
const range = [uint, uint, orNull(key), orNull(key)] as const;
const answerBytes = ['atMost', uint] as const;
const sum = check<Uint8Array>((v) => v instanceof Uint8Array && v.length === 16);
const bitmap = check<Uint8Array>((v) => v instanceof Uint8Array && v.length <= Math.ceil(limits.partitionsMax / 8));
/** A place in a change log: behind `skip` of the changes that are newer than `since`. */
const logPlace = [
  ['since', uint],
  ['skip', uint],
] as const;

export const repairMessages = {
  /** A coordinator has left the receiver out of these commits. Unless `since` is nil, also out of some newer than that. */
  skipped: message(295, ['versions', atMost(skippedVersionsMax, uint)], ['since', orNull(uint)]),
  /**
   * Requests a page of the change log. `partitions` has one bit for each, lowest bit first. Unless `versions` is empty,
   * only their changes are wanted. They are in order, and newer than `since`.
   */
  logWanted: message(296, request, ['partitions', bitmap], ...logPlace, answerBytes, [
    'versions',
    atMost(versionsPerRequestMax, uint),
  ]),
  /**
   * Flat: key, version. The place is that of the next page; its `since` equals `latest` at the end of the log. Changes
   * up to `floor` may have been discarded.
   */
  logged: message(297, request, ['changes', flat(key, uint)], ...logPlace, ['floor', uint], ['latest', uint]),
  /** Flat: partition, leaf, after, until. */
  divide: message(298, request, ['ranges', atMost(rangesPerRequestMax, ...range)], answerBytes),
  /**
   * The parts of the first `count` ranges, in order. Flat: the range's index, the part's last key (nil for the range's
   * end), the sum of its rows (nil if unknown), and whether it can be divided further. An undivided range has no parts.
   */
  divided: message(299, request, ['count', uint], ['parts', flat(uint, orNull(key), orNull(sum), bool)]),
  /**
   * As `list`, and answered with `listed`. Flat: partition, leaf, after, until, above, have. Unless `upTo` is nil, rows
   * that are newer than it are left out.
   */
  listRanges: message(
    300,
    request,
    ['ranges', atMost(rangesPerRequestMax, ...range, uint, orNull(bytes))],
    ['upTo', orNull(uint)],
    answerBytes,
  ),
};
