/**
 * Model: a client asks for the outcome of a transaction whose partition has a former and a current group. The
 * transaction is in either, and the client names either. A client that is right must get the true outcome, and one that
 * is wrong must not change it. As under every protocol, an OK majority of the transaction's group may commit.
 */
import { groupsOf, isMajority, membersOf, nameOf, namesOf, only, type NodeSet } from './node-sets.ts';
import type { Model, Step } from './search.ts';

export type QueryMistake =
  | 'an answer without a former group that the client named'
  | 'an answer without former groups is recorded'
  | 'a denial is no promise';

interface State {
  /** The transaction's group and the one that the client names; 0 until they are chosen. */
  readonly actual: NodeSet;
  readonly named: NodeSet;
  readonly voted: NodeSet;
  readonly denied: NodeSet;
  readonly abort: 'none' | 'answered' | 'recorded';
}

export class Query implements Model<State> {
  readonly first: State = { actual: 0, named: 0, voted: 0, denied: 0, abort: 'none' };
  readonly #groups: NodeSet[];
  readonly #mistake: QueryMistake | undefined;

  /** `groups`: those of successive views. */
  constructor(groups: string, mistake?: QueryMistake) {
    this.#groups = groupsOf(groups);
    this.#mistake = mistake;
  }

  keyOf(state: State): string {
    return Object.values(state).join();
  }

  faultOf({ actual, named, voted, abort }: State): string | null {
    const isAborted = abort === 'recorded' || (abort === 'answered' && named === actual);
    return isAborted && isMajority(voted, actual) ? 'it is decided twice' : null;
  }

  /** An answer although a former group has no majority. */
  isGoal({ abort, denied }: State): boolean {
    return abort === 'answered' && !isMajority(denied, this.#groups[0]!);
  }

  steps(state: State, step: Step<State>): void {
    const { actual, named, voted, denied } = state;
    if (actual === 0) return this.#begin(step);
    const promised = this.#mistake === 'a denial is no promise' ? 0 : denied;
    for (const at of membersOf(actual & ~promised))
      step(`${nameOf(at)} votes OK`, { ...state, voted: voted | only(at) });
    for (const at of this.#groups.flatMap((group) => membersOf(group & ~voted)))
      step(`${nameOf(at)} has no vote`, { ...state, denied: denied | only(at) });
    const denies = (group: NodeSet): boolean => isMajority(denied, group);
    if (this.#groups.every(denies)) step('the abort is decided', { ...state, abort: 'recorded' });
    if (!denies(this.#groups.at(-1)!)) return;
    if (!denies(named) && this.#mistake !== 'an answer without a former group that the client named') return;
    const abort = this.#mistake === 'an answer without former groups is recorded' ? 'recorded' : 'answered';
    step('the client is told of an abort', { ...state, abort });
  }

  #begin(step: Step<State>): void {
    for (const actual of this.#groups)
      for (const named of this.#groups)
        step(`it is in ${namesOf(actual)}, and the client names ${namesOf(named)}`, { ...this.first, actual, named });
  }
}
