/**
 * Finds a signal that went to the loser of a race. The rule: the function gets to a later `receive` on the channel, or to its restart,
 * even if that signal is withheld, and does not wait for it there. A second replay tries that, and only for signals that are in doubt.
 */
import { receivesOn, type Doubts } from './races.ts';
import type { Pending, Replay } from './replay.ts';
import { labelOf, type LogRow } from './rows.ts';

/** The search gives only a warning, so it may cost no more than a few replays. */
const [passesMax, rowsMin] = [4, 100];

interface Budget {
  rows: number;
}

/** Returns the channel of a lost signal. `begin` starts the function again, with an empty log. */
export async function findLostSignal(
  real: Replay,
  log: readonly LogRow[],
  begin: () => Promise<Replay>,
): Promise<string | undefined> {
  const budget = { rows: Math.max(rowsMin, passesMax * log.length) };
  // Earlier activations have tried the earlier channels.
  for (const [channel, doubts] of [...real.races.doubts].reverse()) {
    if (budget.rows <= 0) break;
    if (await new Trial(real, await begin(), channel, log, budget).losesOneOf(doubts)) return channel;
  }
  return undefined;
}

class Trial {
  readonly #real: Replay;
  readonly #replay: Replay;
  readonly #channel: string;
  readonly #budget: Budget;
  /** The rows that are not delivered yet, the first one last. */
  readonly #rest: [position: number, row: LogRow][];

  constructor(real: Replay, replay: Replay, channel: string, log: readonly LogRow[], budget: Budget) {
    this.#budget = budget;
    this.#real = real;
    this.#replay = replay;
    this.#channel = channel;
    this.#rest = [...log.entries()].slice(0, real.delivered).reverse();
  }

  /** Each signal is withheld only until the function proves to need it, so one pass serves all. */
  async losesOneOf(doubts: Doubts): Promise<boolean> {
    const withheld = new Set(doubts.keys());
    for (const [label, askedAt] of doubts) {
      if (await this.#goesOnWithout(label, askedAt, withheld)) return true;
      withheld.delete(label);
    }
    return false;
  }

  async #goesOnWithout(label: string, askedAt: number, withheld: ReadonlySet<string>): Promise<boolean> {
    const replay = this.#replay;
    const skipped: [number, LogRow][] = [];
    let hasAsked = false;
    for (let hasMoved = true; this.#budget.rows > 0;) {
      const own = replay.pending.get(label);
      if (replay.outcome !== undefined) return own !== undefined && this.#endsAlike(hasAsked);
      const later = hasMoved && own && this.#receiveAfter(own);
      if (later) {
        hasAsked = true;
        if (await own.traced?.isAwaited()) {
          if (replay.delivered + skipped.length >= askedAt) break;
        } else if (await this.#waitsFor(later, own)) return true;
      }
      const next = this.#rest.at(-1);
      if (next === undefined || (next[0] >= askedAt && !hasAsked)) break;
      this.#rest.pop();
      this.#budget.rows--;
      const [, row] = next;
      const fits = replay.pending.has(labelOf(row)) || row.kind === 'cancel' || row.kind === 'stop';
      hasMoved = fits && !withheld.has(labelOf(row));
      if (hasMoved) await replay.deliverStored(row);
      else skipped.push(next);
    }
    this.#rest.push(...skipped.reverse());
    return false;
  }

  #receiveAfter(own: Pending): Pending | undefined {
    const last = receivesOn(this.#replay, this.#channel).at(-1);
    return last !== undefined && last !== own && last.turn >= own.turn ? last : undefined;
  }

  /** Where the trace ends early, it is enough that nothing else can continue the run. */
  async #waitsFor(later: Pending, own: Pending): Promise<boolean> {
    const isAllThatIsLeft = receivesOn(this.#replay, this.#channel).length === this.#replay.pending.size;
    return (isAllThatIsLeft && later.turn > own.turn) || (await later.traced?.isAwaited()) === true;
  }

  /** A signal that changes the result, or the input of the restart, was not lost. */
  #endsAlike(hasAsked: boolean): boolean {
    const [real, tried] = [this.#real.outcome, this.#replay.outcome];
    if (!(real && tried && 'value' in real && 'value' in tried)) return false;
    return (hasAsked || tried.kind === 'restarted') && Buffer.compare(real.value, tried.value) === 0;
  }
}
