/**
 * The system keys with which several partitions, the *deciders*, choose the next view (node/moves/view-writer.ts). All
 * releases must derive the same names.
 */
import type { Key } from '../messages/transaction.ts';
import { viewKey } from './full-view.ts';
import { partitionOf } from './placement.ts';
import { reservedKey } from './reserved-keys.ts';

const registerPrefix = reservedKey('next-view/');

/** Finding a key takes about as many hashes as there are partitions. */
const found = new Map<string, Key>();

function keyIn(partition: number, partitions: number, prefix: string): Key {
  const name = `${prefix} ${partition} ${partitions}`;
  for (let number = 0; !found.has(name); number++)
    if (partitionOf(`${prefix}${number}`, partitions) === partition) found.set(name, `${prefix}${number}`);
  return found.get(name) as Key;
}

/** Holds a decider's promise, and the view that it has accepted. */
export function registerKeyOf(partition: number, partitions: number): Key {
  return keyIn(partition, partitions, registerPrefix);
}

/** Unlike other system keys, a register is stored only by its replicas. */
export function isRegisterKey(key: Key): boolean {
  return key.startsWith(registerPrefix);
}

/** Holds the first deciders. It is in the partition of the view's key, so that reading both needs only one group. */
export function firstDecidersKeyOf(partitions: number): Key {
  return keyIn(partitionOf(viewKey, partitions), partitions, reservedKey('deciders/'));
}
