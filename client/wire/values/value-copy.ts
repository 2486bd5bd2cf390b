import { types } from 'node:util';
import { limits } from '../limits.ts';
import { kindOf } from './value-kinds.ts';

/**
 * A deep copy of an argument that cannot be encoded yet. Unlike `structuredClone`, it leaves alone what is not a value, such as a class
 * instance, so that a schema can still convert it and the encoder still refuses it.
 */
export function copyOfValue<T>(value: T): T {
  return typeof value === 'object' ? (copy(value, new Map(), 0) as T) : value;
}

function copy(value: unknown, copies: Map<object, unknown>, depth: number): unknown {
  if (typeof value !== 'object' || value === null || depth > limits.nestingMax) return value;
  if (copies.has(value)) return copies.get(value);
  const inner = (item: unknown): unknown => copy(item, copies, depth + 1);
  const noted = <T>(empty: T): T => (copies.set(value, empty), empty);
  const kind = kindOf(value);
  if (kind === 'bytes' || (types.isUint8Array(value) && Buffer.isBuffer(value)))
    return Uint8Array.prototype.slice.call(value);
  if (kind === 'date') return new Date((value as Date).getTime());
  if (kind === 'set') {
    const set = noted(new Set());
    for (const item of value as Set<unknown>) set.add(inner(item));
    return set;
  }
  if (kind === 'map') {
    const map = noted(new Map());
    for (const [key, item] of value as Map<unknown, unknown>) map.set(inner(key), inner(item));
    return map;
  }
  if (kind === null) return value;
  // A spread defines even a field named `__proto__` as an own one, so the assignment below is safe.
  const fields = noted(kind === 'array' ? Object.assign(new Array((value as unknown[]).length), value) : { ...value });
  for (const [name, item] of Object.entries(fields))
    if (typeof item === 'object') (fields as Record<string, unknown>)[name] = inner(item);
  return fields;
}
