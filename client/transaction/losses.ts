/** Why the attempts of a transaction have failed so far, and how long the next one waits. */
import { inspect } from '../inspect.ts';
import type { Key } from '../keys/keys.ts';
import { messageOf } from '../wire/message-of.ts';
import { fieldsOf, namesOf } from '../wire/messages/fields.ts';
import { AbortReason, type Aborted } from '../wire/messages/messages.ts';
import type { Footprint, Order } from './footprint.ts';
import { ConflictStreak } from './self-conflict.ts';

/** With a reservation, this many attempts in a row follow a locked key at once. */
export const conflictsInHaste = 3;

/** After this many losses, a rerun keeps nothing of the previous attempt: what it kept may be why it loses. */
const reusingLossesMax = 2;
/** With so few keys, all their values cost less than asking for the changes in every commit. */
const fewKeys = 3;

/** Whether the attempt after this one may keep reads. The last one may not: a kept page can lack a write that was being committed. */
export function mayKeepReads(attempts: number, maxAttempts: number): boolean {
  return attempts <= reusingLossesMax && attempts + 1 < maxAttempts;
}

export function isWorthKeeping({ ranges, reads }: Order, { keyCount }: Footprint): boolean {
  return ranges.length > 0 || (reads.length > 0 && keyCount > fewKeys);
}

export class Losses {
  /** The key of the last conflict, if a node named it. */
  key: Key | undefined;
  /** What a node said about the hold on that key. */
  held: unknown;
  /** The error that ended the previous attempt, if the cluster did not. */
  cause: unknown;
  /** Null until the first abort. */
  streak: ConflictStreak | null = null;
  #conflictsInRow = 0;

  aborted(answer: Aborted, footprint: Footprint): void {
    const { key } = fieldsOf(answer);
    this.key = footprint.nameOf(key);
    this.cause = undefined;
    this.held = namesOf(answer)['held'];
    (this.streak ??= new ConflictStreak()).abortedAt(key);
  }

  startsOver(reason: AbortReason): void {
    this.#conflictsInRow = reason === AbortReason.conflict ? this.#conflictsInRow + 1 : 0;
  }

  /**
   * The failures that count for the backoff of an attempt with a reservation. It is first in line, but a key can stay locked until
   * the lock's coordinator is found to be gone.
   */
  get failuresInLine(): number {
    return this.#conflictsInRow - conflictsInHaste;
  }

  /** For the message of a missed deadline. */
  remark(attempts: number): string {
    if (typeof this.held === 'string') return ` It waited because ${this.held}.`;
    const tried = ` It was tried ${attempts} times, and the last`;
    if (this.cause !== undefined) return `${tried} failure was: ${messageOf(this.cause)}`;
    return this.key === undefined ? '' : `${tried} conflict was on ${inspect(this.key)}.`;
  }
}
