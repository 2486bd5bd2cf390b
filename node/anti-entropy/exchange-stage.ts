/** What the stages of an exchange have in common. Several questions may be in flight, and be answered in any order. */
import type { Key, Value, Version } from '../../client/wire/messages/transaction.ts';
import type { waiting } from '../store/reading/cold-reads.ts';
import type { Answer, Question } from './exchange-messages.ts';

/** A question, with what to do about its answer. */
export interface Asked<A extends Answer = Answer> {
  readonly question: Question;
  /** The keys whose versions `take` may look up. */
  keysIn?(answer: A): Key[];
  take(answer: A): void;
}

/** What the link and the pacer allow. */
export interface Room {
  /** The size of one answer, and of all that are in flight. */
  readonly atMost: number;
  readonly windowBytes: number;
  readonly questions: number;
}

export interface Stage {
  /** Counted in partitions. */
  readonly progress: { readonly done: number; readonly total: number };
  /**
   * Null if there is nothing to ask before the next answer; with no question in flight, that ends the stage. If it has
   * to wait for the table, it calls `retry` later.
   */
  next(request: number, room: Room, retry: () => void): Asked | null | typeof waiting;
}

/** Takes in the versions of a flat list of key, version, value. */
export type Install = (entries: readonly (Key | Version | Value)[]) => void;

/** How many items to put into the next question, given that an answer covered so many of those asked. */
export function nextBatchSize(size: number, asked: number, covered: number): number {
  return covered < asked ? Math.max(1, covered) : Math.max(size, Math.ceil(1.25 * covered));
}
