/** Notes the signals that may have gone to a loser, and after which the function wants another. lost-signals.ts decides them. */
import type { StepNames } from './names.ts';
import { isLoser, type Branch } from './scope.ts';

interface Step {
  readonly label: string;
  readonly turn: number;
  readonly channels?: readonly string[];
  readonly branch?: Branch | undefined;
}

interface Progress<S = Step> {
  readonly pending: ReadonlyMap<string, S>;
  readonly delivered: number;
}

/** By the label of a receive, the length of the log when the function wanted the next signal. */
export type Doubts = Map<string, number>;

export const receivesOn = <S extends Step>({ pending }: Progress<S>, channel: string): S[] =>
  [...pending.values()].filter(({ channels, branch }) => channels?.includes(channel) === true && !isLoser(branch));

export class Races {
  /** By channel. */
  readonly doubts = new Map<string, Doubts>();
  readonly #replay: Progress;
  readonly #names: StepNames;
  /** By channel, the last signal, until the function asks for the next. */
  readonly #taken = new Map<string, { readonly step: Step; readonly turn: number; readonly isAwaited: boolean }>();

  constructor(replay: Progress, names: StepNames) {
    this.#replay = replay;
    this.#names = names;
  }

  onSignal(step: Step, channel: string, isAwaited: boolean): void {
    if (!isAwaited && receivesOn(this.#replay, channel).length > 0) this.#doubt(step, channel);
    else this.#taken.set(channel, { step, turn: this.#names.turn, isAwaited });
  }

  /** A restart asks for all channels, because it keeps their unread signals. */
  onAsk(channels: Iterable<string> = this.#taken.keys()): void {
    for (const channel of channels) {
      const taken = this.#taken.get(channel);
      this.#taken.delete(channel);
      if (taken === undefined || (taken.isAwaited && !this.#mayHaveLostSince(taken.step))) continue;
      if (!this.#names.descends(this.#names.turn, taken.turn)) this.#doubt(taken.step, channel);
    }
  }

  /** A loser of `Promise.race` goes on, so it shows as a request that the function has left open. */
  #mayHaveLostSince({ branch }: Step): boolean {
    const [oldest] = this.#replay.pending.values();
    return isLoser(branch) || (oldest !== undefined && oldest.turn < this.#names.turn);
  }

  #doubt({ label }: Step, channel: string): void {
    const doubts = this.doubts.get(channel) ?? new Map<string, number>();
    this.doubts.set(channel, doubts.set(label, this.#replay.delivered));
  }
}
