/**
 * A transaction's reads and writes, parsed once per node.
 *
 * The body crosses the network and the journal as opaque bytes, encoded by the client. Every part of a node that needs
 * to look inside asks here; the bytes themselves are the memo's key, so coordinator, participant and ledger of one
 * node share one parse, and the memo lives no longer than the bytes do.
 */
import { limits } from '../../client/wire/limits.ts';
import { decodeBody, encodeBody } from '../../client/wire/messages/codec.ts';
import { withPartitionsOf, type KeyRange } from '../../client/wire/placement/key-range.ts';
import { Tag, type Message } from '../../client/wire/messages/messages.ts';
import type { Body, Key, Value, Version } from '../../client/wire/messages/transaction.ts';
import { fieldsOf } from '../../client/wire/messages/fields.ts';

export interface ListedRange extends KeyRange {
  readonly at: Version;
}

export interface ParsedBody {
  readonly readKeys: readonly Key[];
  /** What the transaction saw, key by key as in `readKeys`; 0 for absent. */
  readonly readVersions: readonly Version[];
  readonly readPartitions: readonly number[];
  /** The indexes of the reads whose keys are not written. Locks and timestamps cover the others as writes. */
  readonly onlyRead: readonly number[];
  readonly writeKeys: readonly Key[];
  readonly writeValues: readonly Value[];
  readonly writePartitions: readonly number[];
  /** Every partition touched, once; the home partition first: that of the first write, or of the first read. */
  readonly partitions: readonly number[];
  /** Of a batch, the numbers of the other transactions that it is. */
  readonly others: readonly number[];
  readonly ranges: readonly ListedRange[];
  /** Not 0 if it deletes what has run out by then. */
  readonly dueMs: number;
  /** Of an ordered batch, for each write the index in `others` of the member that made it. Otherwise empty. */
  readonly writeOffsets: readonly number[];
}

export type ReadSet = Pick<ParsedBody, 'readKeys' | 'readVersions' | 'ranges'>;

/** The members of an ordered batch commit at consecutive versions, from the decision on (coordinator/batches.ts). */
export const isOrdered = ({ writeOffsets }: ParsedBody): boolean => writeOffsets.length > 0;

export function versionOfWrite(body: ParsedBody, write: number, decision: Version): Version {
  return isOrdered(body) ? decision + (body.writeOffsets[write] as number) : decision;
}

/** The version of the last member. */
export function lastVersion(body: ParsedBody, decision: Version): Version {
  return isOrdered(body) ? decision + body.others.length - 1 : decision;
}

const memo = Symbol('what these bytes hold');

/** A property of the bytes, and no WeakMap: each entry of one is work for every collection of garbage, and there are thousands a second. */
interface Remembering extends Uint8Array {
  [memo]?: ParsedBody | undefined;
}

/** Throws BadFrame if the bytes are no transaction body. */
export function parseBody(bytes: Uint8Array, partitionOf: (key: Key) => number): ParsedBody {
  return ((bytes as Remembering)[memo] ??= parse(decodeBody(bytes), partitionOf));
}

/** Encodes a body that this node has put together, so that it need not decode the bytes again. */
export function encodeParsed(body: Body, partitionOf: (key: Key) => number): Uint8Array {
  const bytes: Remembering = encodeBody(body);
  bytes[memo] = parse(body, partitionOf);
  return bytes;
}

/** The bytes are kept for long and will hardly be looked into: every collection of garbage would copy what they hold. */
export function dropParse(bytes: Uint8Array): void {
  (bytes as Remembering)[memo] = undefined;
}

/** The opaque transaction body of the messages that carry one. */
export function bodyOf(message: Message): Uint8Array | null {
  switch (message[0]) {
    // These two arrive for every transaction, and `fieldsOf` would allocate.
    case Tag.prepare:
      return message[7];
    case Tag.decide:
      return message[5];
    case Tag.promise:
    case Tag.commit:
      return fieldsOf(message).body;
    default:
      return null;
  }
}

function parse(body: Body, partitionOf: (key: Key) => number): ParsedBody {
  const [reads, writes, others = none, listed, dueMs = 0, writeOffsets = none] = body;
  const readKeys = column<Key>(reads, 0);
  const writeKeys = column<Key>(writes, 0);
  const writePartitions = writeKeys.map(partitionOf);
  // Usually the same keys are read and written. Both lists then share each string, so that lookups hash it only once.
  let onlyRead: number[] = none;
  let writeOf: Map<Key, number> | undefined;
  const readPartitions = readKeys.map((key, i) => {
    const write = key === writeKeys[i] ? i : (writeOf ??= positionsOf(writeKeys)).get(key);
    if (write === undefined) {
      if (onlyRead === none) onlyRead = [];
      onlyRead.push(i);
      return partitionOf(key);
    }
    readKeys[i] = writeKeys[write] as Key;
    return writePartitions[write] as number;
  });
  const ranges = listed === undefined ? none : rangesOf(listed);
  const ofKeys = distinctPartitions(onlyRead === none ? writePartitions : writePartitions.concat(readPartitions));
  return {
    readKeys, readVersions: column<Version>(reads, 1), readPartitions, onlyRead, writeKeys, writeValues: column<Value>(writes, 1),
    writePartitions, partitions: ranges.length === 0 ? ofKeys : withPartitionsOf(ranges, ofKeys), others, ranges, dueMs, writeOffsets,
  };
}

const none: never[] = [];

function positionsOf(keys: readonly Key[]): Map<Key, number> {
  const positions = new Map<Key, number>();
  keys.forEach((key, i) => positions.set(key, i));
  return positions;
}

function rangesOf(flat: readonly (Key | number)[]): ListedRange[] {
  const ranges: ListedRange[] = [];
  for (let i = 0; i < flat.length; i += 5) {
    const [from, to, first, end, at] = flat.slice(i, i + 5) as [Key, Key, number, number, Version];
    ranges.push({ from, to, first, end, at });
  }
  return ranges;
}

/** Made at its size: an array that is pushed to has room for 17, and most bodies have one key or two. */
function column<T>(pairs: readonly unknown[], at: 0 | 1): T[] {
  if (pairs.length === 0) return none;
  const values = new Array<T>(pairs.length / 2);
  for (let i = 0; i < values.length; i++) values[i] = pairs[2 * i + at] as T;
  return values;
}

/** The items without repetitions, in order. Usually there are few and none repeats, and then it is the same array. */
export function distinct<T>(items: T[]): T[] {
  let isDistinct = items.length <= 8;
  for (let i = 1; isDistinct && i < items.length; i++) isDistinct = items.indexOf(items[i] as T) === i;
  if (isDistinct) return items;
  return items.length <= 64 ? items.filter((item, i) => items.indexOf(item) === i) : [...new Set(items)];
}

/** All zero between calls. */
const isSeen = new Uint8Array(limits.partitionsMax);

function distinctPartitions(partitions: number[]): number[] {
  if (partitions.length <= 8) return distinct(partitions);
  const firsts: number[] = [];
  for (const partition of partitions) {
    if (isSeen[partition] === 0) firsts.push(partition);
    isSeen[partition] = 1;
  }
  for (const partition of firsts) isSeen[partition] = 0;
  return firsts;
}

/** `[...map].flat()` is many times slower. */
export function pairsOf<K, V>(map: ReadonlyMap<K, V>): (K | V)[] {
  const pairs = new Array<K | V>(2 * map.size);
  let at = 0;
  map.forEach((value, key) => {
    pairs[at++] = key;
    pairs[at++] = value;
  });
  return pairs;
}
