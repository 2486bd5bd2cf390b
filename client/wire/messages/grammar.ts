/** Validates decoded messages against their declarations in messages.ts, and transaction bodies against their format. */
import { limits } from '../limits.ts';
import { isHoldKey } from '../placement/hold-range.ts';
import { atMost, bound, flat, key, map, partitionBound, uint, value, type Check } from './field-types.ts';
import { declarations, firstTagOfVersion2, tagNames } from './messages.ts';
import type { Body } from './transaction.ts';

const checksByTag: Record<number, readonly Check[]> = {};
for (const { tag, fields } of Object.values(declarations)) checksByTag[tag] = fields.map(([, check]) => check);

const isReads = flat(key, uint);
const isWrites = flat(key, value);
const isRanges = atMost(limits.transactionRangesMax, bound, bound, partitionBound, partitionBound, uint);
const isOffsets = flat(uint);
const isNumbers = atMost(limits.transactionKeysMax, uint);
/** A coordinator adds these for the ledger. */
const recordWritesMax = 16;

/**
 * Returns what is wrong with a decoded message, or null if it is well formed. From version 2 on, a map of extensions
 * may follow the fields; unknown names in it are ignored.
 */
export function faultOf(message: unknown, version = 2): string | null {
  if (!Array.isArray(message)) return 'a message that is not an array';
  // Only a number may index the table: 'constructor' is in every object.
  if (typeof message[0] !== 'number') return 'a message whose tag is not a number';
  const fields = checksByTag[message[0]];
  if (fields === undefined || (version === 1 && message[0] >= firstTagOfVersion2))
    return `unknown message tag ${message[0]}`;
  const surplus = message.length - 1 - fields.length;
  if (surplus !== 0 && !(surplus === 1 && version > 1 && map(message.at(-1)))) {
    return `${tagNames.get(message[0])} with ${message.length - 1} fields instead of ${fields.length}`;
  }
  for (let i = 0; i < fields.length; i++) {
    if (!(fields[i] as Check)(message[i + 1])) return `${tagNames.get(message[0])} with a bad field ${i + 1}`;
  }
  return null;
}

function hasValidOffsets([, writes, others = [], , , offsets = []]: Body): boolean {
  if (!isOffsets(offsets) || offsets.length !== writes.length / 2) return false;
  return offsets.every((offset, i) => offset < others.length && offset >= (offsets[i - 1] ?? 0));
}

/** Returns what is wrong with a decoded transaction body, or null. Checks shapes and limits, but not key placement. */
export function bodyFaultOf(body: unknown): string | null {
  if (!Array.isArray(body) || body.length < 2 || body.length > 6)
    return 'a transaction body that is not [reads, writes]';
  if (!isReads(body[0])) return 'a transaction body with bad reads';
  if (!isWrites(body[1])) return 'a transaction body with bad writes';
  if (body.length > 2 && !isNumbers(body[2])) return 'the body of a batch with bad numbers';
  if (body.length > 3 && !isRanges(body[3])) return 'a transaction body with bad ranges';
  if (body.length > 4 && !uint(body[4])) return 'a transaction body with a bad time of expiry';
  if (body.length > 5 && !hasValidOffsets(body as Body)) return 'the body of an ordered batch with bad offsets';
  return hasTooManyKeys(body as Body) ? 'a transaction body with too many keys' : null;
}

/** A hold adds a row for each partition. */
function hasTooManyKeys([reads, writes]: Body): boolean {
  const surplus = (reads.length + writes.length) / 2 - 2 * limits.transactionKeysMax - recordWritesMax;
  if (surplus <= 0 || surplus > limits.partitionsMax) return surplus > 0;
  return surplus > writes.filter((field) => typeof field === 'string' && isHoldKey(field)).length;
}
