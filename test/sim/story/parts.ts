/** Keys, values, versions and transactions, short enough to be read by the hundred. */
import { decodeKey } from '../../../client/keys/keys.ts';
import { decodeBody } from '../../../client/wire/messages/codec.ts';
import { hasExpiry, withoutExpiry } from '../../../client/wire/values/expiry.ts';
import { each } from '../../../client/wire/messages/flat.ts';
import type { KeyRange } from '../../../client/wire/placement/key-range.ts';
import {
  ABORT, UNDECIDED, type Decision, type Key, type Operations, operationKinds, operationStride, type Value,
} from '../../../client/wire/messages/transaction.ts';
import { decodeValue } from '../../../client/wire/values/values.ts';
import { ticksPerMs } from '../../../node/commit/clock.ts';

const valueLengthMax = 60;

export function key(encoded: Key): string {
  try {
    const decoded = decodeKey(encoded);
    return typeof decoded === 'string' ? decoded : decoded.map(String).join('/');
  } catch {
    return JSON.stringify(encoded);
  }
}

export function range({ from, to, first, end }: KeyRange): string {
  return `[${key(from)}, ${key(to)}) in partitions [${first}, ${end})`;
}

export function value(bytes: Value): string {
  if (bytes === null) return 'deleted';
  const text = `${plain(withoutExpiry(bytes))}${hasExpiry(bytes) ? ' (expires)' : ''}`;
  // What is new in a list is at its end.
  return text.length <= valueLengthMax ? text : `${text.slice(0, 10)}...${text.slice(-valueLengthMax + 13)}`;
}

function plain(bytes: Uint8Array): string {
  try {
    return JSON.stringify(decodeValue(bytes), (_key, part: unknown) => (typeof part === 'bigint' ? `${part}n` : part)) ?? 'undefined';
  } catch {
    return `<${bytes.length} bytes>`;
  }
}

/** A timestamp as the milliseconds of the simulation that its maker's clock showed, and a counter. */
export function version(timestamp: number): string {
  return timestamp === 0 ? 'v0' : `v${Math.floor(timestamp / ticksPerMs)}.${timestamp % ticksPerMs}`;
}

export function decision(decided: Decision): string {
  if (decided === UNDECIDED) return 'undecided';
  return decided === ABORT ? 'ABORT' : `COMMIT ${version(decided)}`;
}

export function body(bytes: Uint8Array | null): string {
  if (bytes === null) return '';
  const [reads, writes, , ranges = [], dueMs = 0] = decodeBody(bytes);
  const seen = pairs(reads).map(([name, at]) => `${key(name as Key)}@${version(at as number)}`);
  const written = pairs(writes).map(([name, to]) => `${key(name as Key)}=${value(to as Value)}`);
  const listed = [...each<[Key, Key, number, number, number]>(ranges, 5)].map(([from, to, first, end, at]) => (
    `${range({ from, to, first, end })}@${version(at)}`));
  const parts = Object.entries({ read: seen, list: listed, [dueMs === 0 ? 'write' : 'expire']: written });
  return `{${parts.filter(([, { length }]) => length > 0).map(([verb, what]) => `${verb} ${what.join(', ')}`).join('; ')}}`;
}

export function operations(flat: Operations | null): string {
  if (flat === null) return '';
  const words: string[] = [];
  for (let i = 0; i < flat.length; i += operationStride) words.push(`${operationKinds[flat[i] as number]} ${key(flat[i + 1] as Key)} ${value(flat[i + 2] as Value)}`);
  return words.join(', ');
}

export function pairs<T>(flat: readonly T[]): [T, T][] {
  return groups(flat, 2) as [T, T][];
}

export function groups<T>(flat: readonly T[], size: number): T[][] {
  return Array.from({ length: flat.length / size }, (_, i) => flat.slice(i * size, (i + 1) * size));
}
