/** What a read from a majority has heard of one key so far. */
import type { Key, Value, Version } from '../../../client/wire/messages/transaction.ts';
import { invariant } from '../../invariant.ts';
import type { Group } from '../../membership/topology.ts';

export interface KeyState {
  readonly key: Key;
  readonly partition: number;
  readonly group: Group;
  answers: number;
  version: Version;
  value: Value;
  /** Up to when all that there was of it is known to be deleted, if it is absent. */
  absentAt: Version;
  /** Which versions were reported by whom. */
  readonly reported: (readonly [member: string, version: Version])[];
  /** Who reported the highest version without its value, if its value is missing. */
  valueAt: string | null;
  /** From whom the missing value is being fetched. */
  fetchedFrom: string | null;
  /** Who was asked about this key and has not gone away since; for its value, once that is being fetched. */
  asked: string[];
  /** Who is out of sync in this key's partition and will not answer. */
  declined: string[];
  /** Who had reported the highest version does not have it any more. */
  hasGone: boolean;
}

export function newKeyState(key: Key, partition: number, group: Group): KeyState {
  return {
    key, partition, group, answers: 0, version: -1, value: null, absentAt: 0, reported: [], valueAt: null, fetchedFrom: null, asked: [],
    declined: [], hasGone: false,
  };
}

/** A majority counts each replica of the key once. Afterwards one of them is asked again, if the newest value is missing. */
export function countAnswer(state: KeyState, from: string, version: Version): void {
  const { answers, group: { members, majority }, reported } = state;
  invariant(members.includes(from), 'an answer of somebody who has no replica of the key', from);
  invariant(answers >= majority || reported.every(([member]) => member !== from), 'an answer that is counted twice', from);
  state.answers++;
  reported.push([from, version]);
}

export function takeAnswer(state: KeyState, from: string, version: Version, withValue: boolean, value: Value): void {
  countAnswer(state, from, version);
  const valueAt = withValue || version === 0 ? null : from;
  const newer = version > state.version;
  const completes = version === state.version && state.valueAt !== null && valueAt === null;
  if (newer || completes) {
    state.version = version;
    state.value = value;
    state.valueAt = valueAt;
  } else if (from === state.valueAt) state.hasGone = true;
}

export function isComplete({ answers, group, valueAt }: KeyState): boolean {
  return answers >= group.majority && valueAt === null;
}

/** Somebody has a value, and somebody else knows that it was deleted, and had forgotten about that when it was asked. */
export function isContradictory({ value, version, absentAt }: KeyState): boolean {
  return value !== null && version <= absentAt;
}
