/**
 * Decides whether an index function gets the row's key. Programs for 0.3.0 may pass a helper whose optional second parameter means
 * something else. Programs for 0.4.0 may take the key through a default or rest parameter. Both have a `length` below 2.
 */
import { isDeepStrictEqual } from 'node:util';
import type { KeyPart } from './keys.ts';

type Parts = readonly KeyPart[];

/** `label` names the index in the warning. */
export function withKeyArgument<R>(
  fn: (value: unknown, key?: Parts) => R,
  passKey: boolean | undefined,
  label: string,
  warn: (message: string) => void,
): (value: unknown, key: Parts) => R {
  if (passKey === false) return (value) => fn(value);
  if (passKey === true || fn.length >= 2) return fn;
  let hasWarned = false;
  return (value, key) => {
    const plain = attempt(() => fn(value));
    if (plain === undefined) return fn(value, key);
    const keyed = attempt(() => fn(value, key));
    if (keyed !== undefined && isDeepStrictEqual(keyed.result, plain.result)) return plain.result;
    // A function that reads no part of the key cannot have asked for it.
    const getsKey = keyed !== undefined && readsParts(key, (seen) => isDeepStrictEqual(fn(value, seen), keyed.result));
    if (!hasWarned)
      warn(
        `The function of the ${label} has an optional second parameter that changes its result. It is called ` +
          `${getsKey ? 'with' : 'without'} the key of the row. Set the space's option passKey to true (as in 0.4.0) or ` +
          'false (as in 0.3.0), and call db.reindex(space) if rows were written the other way.',
      );
    hasWarned = true;
    return getsKey ? keyed.result : plain.result;
  };
}

function attempt<R>(call: () => R): { result: R } | undefined {
  try {
    return { result: call() };
  } catch {
    return undefined;
  }
}

function readsParts(key: Parts, use: (key: Parts) => unknown): boolean {
  let isRead = false;
  const get = (target: Parts, name: string | symbol): unknown => {
    isRead ||= Object.hasOwn(target, name);
    return Reflect.get(target, name);
  };
  return attempt(() => use(new Proxy(key, { get }))) === undefined || isRead;
}
