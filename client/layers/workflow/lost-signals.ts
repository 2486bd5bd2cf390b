/**
 * Finds a signal that may have gone to the loser of a race. A further replay withholds each signal that is in doubt. The signal is cleared
 * only if the function then gets to no other `receive` on the channel, or is seen to wait for the signal after each.
 */
import type { Numbering } from './names.ts';
import type { Pending, Replay } from './replay.ts';
import { labelOf, runLimits, type LogRow } from './rows.ts';
import { isLoser } from './scope.ts';

/** The search may cost this many replays of the longest log. A signal that is not cleared by then counts as lost. */
const replaysMax = 20;

interface Entry {
  readonly row: LogRow;
  readonly label: string;
  /** In the real replay. It is 0 for a row that ends no request. */
  readonly turn: number;
}

/** Starts the function again, with an empty log. */
type Begin = (numbering: Numbering) => Promise<Replay>;

/** Returns the channel of such a signal. An earlier search has covered the turns up to `searched`. */
export async function findLostSignal(
  real: Replay,
  log: readonly LogRow[],
  searched: number,
  begin: Begin,
): Promise<string | undefined> {
  const doubts = new Map<string, string>();
  for (const [label, { channel, turn }] of real.races.doubts)
    if (Math.max(turn, real.races.askedIn(channel)) > searched) doubts.set(label, channel);
  return doubts.size === 0 ? undefined : new Search(real, doubts).run(log, begin);
}

class Search {
  readonly #real: Replay;
  /** The channels of the signals that are not cleared, by label. */
  readonly #doubts: Map<string, string>;
  readonly #turns: ReadonlyMap<string, number>;
  #rowsLeft = replaysMax * runLimits.logRows;
  /** The real turn of the row that is being delivered. */
  #turn = 0;

  constructor(real: Replay, doubts: Map<string, string>) {
    this.#real = real;
    this.#doubts = doubts;
    this.#turns = new Map(real.races.labels.map((label, turn) => [label, turn]));
  }

  async run(log: readonly LogRow[], begin: Begin): Promise<string | undefined> {
    const entries = log
      .map((row) => ({ row, label: labelOf(row), turn: this.#turns.get(labelOf(row)) ?? 0 }))
      .filter(({ row, turn }) => turn > 0 || row.kind === 'cancel' || row.kind === 'stop');
    for (let before = Infinity; this.#doubts.size > 0 && this.#doubts.size < before && this.#rowsLeft > 0;) {
      before = this.#doubts.size;
      this.#turn = 0;
      const trial = await begin(this.#real.names.renumbering(() => this.#turn));
      const channel = await this.#pass(trial, entries.toReversed());
      if (channel !== undefined) return channel;
    }
    return [...this.#doubts.values()][0];
  }

  /** Withholds one signal at a time, so those that overtake it need another pass. `rest` has the first row last. */
  async #pass(trial: Replay, rest: Entry[]): Promise<string | undefined> {
    const before = this.#doubts.size;
    while (rest.length > 0 && this.#doubts.size > 0 && this.#rowsLeft-- > 0) {
      const entry = rest.pop() as Entry;
      const [own, channel] = [trial.pending.get(entry.label), this.#doubts.get(entry.label)];
      if (own === undefined && entry.turn > 0) break;
      if (own !== undefined && channel !== undefined) {
        if (await this.#asksWithout(trial, own, channel, rest)) return channel;
        // The delay of an earlier signal may have changed the outcome.
        if (trial.outcome !== undefined && this.#doubts.size < before) break;
        if (restartsAlike(this.#real, trial)) return channel;
        this.#doubts.delete(entry.label);
      }
      await this.#deliver(trial, entry);
    }
    return undefined;
  }

  /** Delivers all that does not depend on the signal, up to the last request for its channel, and on until the function awaits one. */
  async #asksWithout(trial: Replay, own: Pending, channel: string, rest: Entry[]): Promise<boolean> {
    const { races } = this.#real;
    const lastTurn = races.askedIn(channel);
    let isPassedOver = false;
    const isRival = (step: Pending): boolean =>
      step !== own && step.channels?.includes(channel) === true && !isLoser(step.branch);
    const awaitsOnlyRival = async (): Promise<boolean> => {
      isPassedOver = (isPassedOver || isAnyPending(trial, isRival)) && !(await isAwaited(own));
      return isPassedOver && isAwaited([...trial.pending.values()].findLast(isRival));
    };
    const fits = (step: Pending | undefined): boolean => {
      if (step === undefined || step === own) return false;
      if (!isPassedOver && (this.#turns.get(step.label) ?? Infinity) > lastTurn) return false;
      // A real loser of `wf.race` must not win here.
      return !races.lost.has(step.label) || isLoser(step.branch);
    };
    const skipped: Entry[] = [];
    if (await awaitsOnlyRival()) return true;
    while (rest.length > 0 && isAnyPending(trial, fits)) {
      const entry = rest.pop() as Entry;
      this.#rowsLeft--;
      if (fits(trial.pending.get(entry.label))) {
        await this.#deliver(trial, entry);
        const hasAsked = trial.races.askedIn(channel) === trial.names.turn;
        if ((hasAsked || isPassedOver) && (await awaitsOnlyRival())) return true;
      } else skipped.push(entry);
    }
    rest.push(...skipped.reverse());
    return isPassedOver;
  }

  #deliver(trial: Replay, { row, turn }: Entry): Promise<void> {
    this.#turn = turn;
    return trial.deliverStored(row);
  }
}

function isAnyPending({ pending }: Replay, test: (step: Pending) => boolean): boolean {
  for (const step of pending.values()) if (test(step)) return true;
  return false;
}

const isAwaited = async (step: Pending | undefined): Promise<boolean> => (await step?.traced?.isAwaited()) === true;

/** A signal that changes the input of the restart was not lost. */
const restartsAlike = ({ outcome: real }: Replay, { outcome: tried }: Replay): boolean =>
  real?.kind === 'restarted' && tried?.kind === 'restarted' && Buffer.compare(real.value, tried.value) === 0;
