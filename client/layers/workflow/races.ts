/**
 * Notices a signal that went to the loser of a race, and that a later `receive` therefore misses. Only `wf.race` can stop its losers:
 * after a `Promise.race`, the function may await a loser again, or rely on it to discard a late answer.
 */
import type { StepNames } from './names.ts';

export interface ReceivedSignal {
  readonly channel: string;
  /** The turn in which the function got it. */
  readonly turn: number;
}

interface Receiver {
  readonly channels?: readonly string[];
  readonly turn: number;
}

export class Races {
  /** The latest signal among the rows that have led to the current turn. */
  signal: ReceivedSignal | undefined;
  readonly #names: StepNames;
  /** By channel, the last signal that has ended in a loser. */
  readonly #lost = new Map<string, { readonly turn: number; readonly loser: object }>();
  /** A promise can lose one race and win the next. */
  readonly #winners = new WeakSet<object>();

  constructor(names: StepNames) {
    this.#names = names;
  }

  /** Passes the members of a race on unchanged. */
  *watch(members: Iterable<unknown>, kind: 'race' | 'any'): Iterable<unknown> {
    const startTurn = this.#names.turn;
    let isDecided = false;
    const settled = (member: object, canWin: boolean): void => {
      const { signal } = this;
      if (!isDecided && canWin) this.#winners.add(member);
      else if (isDecided && signal !== undefined && signal.turn > startTurn)
        this.#lost.set(signal.channel, { turn: signal.turn, loser: member });
      isDecided ||= canWin;
    };
    for (const member of members) {
      // The race does the same to each member, so the `then` of a thenable is still called once.
      const promise = Promise.resolve(member);
      promise.then(
        () => settled(promise, true),
        () => settled(promise, kind === 'race'),
      );
      yield promise;
    }
  }

  /** The channels on which these requests have missed a signal. Each loss is returned once. */
  missedBy(receivers: Iterable<Receiver>): string[] {
    const missed: string[] = [];
    if (this.#lost.size === 0) return missed;
    for (const { channels = [], turn } of receivers) {
      for (const channel of channels) {
        const lost = this.#lost.get(channel);
        this.#lost.delete(channel);
        // If the signal has led to the request, the function was still waiting for it.
        if (lost && !this.#winners.has(lost.loser) && !this.#names.descends(turn, lost.turn)) missed.push(channel);
      }
    }
    return missed;
  }

  /** A restart keeps the unread signals of all channels. */
  missedByRestart(turn: number): string[] {
    return this.missedBy([{ channels: [...this.#lost.keys()], turn }]);
  }
}
