/** Whether there is anybody to ask: what too few of a group's nodes are connected for is better asked of another node. */
import type { Key } from '../../client/wire/messages/transaction.ts';
import type { Group, Topology } from './topology.ts';

/** A replica group of these keys of which no majority is there, in words; null: there is none. */
export function groupDown(topology: Topology, isThere: (node: string) => boolean, keys: readonly Key[]): string | null {
  let checked: Group | null = null;
  for (const key of keys) {
    const group = topology.groupOfKey(key);
    if (group !== checked && isDown(group, isThere)) return inWords(group);
    checked = group;
  }
  return null;
}

export function groupDownAmong(topology: Topology, isThere: (node: string) => boolean, partitions: readonly number[]): string | null {
  const down = topology.groupsOf(partitions).find((group) => isDown(group, isThere));
  return down === undefined ? null : inWords(down);
}

function isDown({ members, majority }: Group, isThere: (node: string) => boolean): boolean {
  let there = 0;
  for (const member of members) if (isThere(member) && ++there === majority) return false;
  return true;
}

function inWords({ members, majority }: Group): string {
  return `fewer than ${majority} of the replicas ${members.join(', ')} are connected`;
}
