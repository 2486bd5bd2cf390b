/** Notes each signal on whose channel the function wants another, unless the signal itself led to that. lost-signals.ts decides them. */
import type { StepNames } from './names.ts';
import { isLoser, type Branch } from './scope.ts';

interface Step {
  readonly label: string;
  readonly channels?: readonly string[];
  readonly branch?: Branch | undefined;
}

interface Channel {
  receives: number;
  /** The turn of the last receive or restart. */
  askedIn: number;
  /** The last signal, unless it is in doubt. It stands for those that led to it. */
  last?: { readonly step: Step; readonly turn: number } | undefined;
}

export class Races {
  /** By the label of the receive. */
  readonly doubts = new Map<string, { readonly channel: string; readonly turn: number }>();
  /** For each turn, the label of the request that ended. */
  readonly labels = [''];
  /** The requests that ended in a loser of `wf.race`. */
  readonly lost = new Set<string>();
  readonly #channels = new Map<string, Channel>();
  readonly #names: StepNames;

  constructor(names: StepNames) {
    this.#names = names;
  }

  askedIn(channel: string): number {
    return this.#stateOf(channel).askedIn;
  }

  /** `channel` is set if the request has taken a signal. */
  onEnd(step: Step, channel: string | undefined): void {
    this.labels.push(step.label);
    if (isLoser(step.branch)) this.lost.add(step.label);
    if (step.channels === undefined) return;
    for (const each of step.channels) this.#stateOf(each).receives--;
    if (channel === undefined) return;
    const [state, { turn }] = [this.#stateOf(channel), this.#names];
    if (state.receives > 0) this.doubts.set(step.label, { channel, turn });
    else state.last = { step, turn };
  }

  /** A restart asks for all channels, because it keeps their unread signals. */
  onAsk(channels: Iterable<string> = this.#channels.keys()): void {
    for (const channel of channels) {
      const state = this.#stateOf(channel);
      const { last } = state;
      state.receives++;
      state.askedIn = this.#names.turn;
      if (last === undefined || this.#names.descends(state.askedIn, last.turn)) continue;
      this.doubts.set(last.step.label, { channel, turn: last.turn });
      state.last = undefined;
    }
  }

  #stateOf(channel: string): Channel {
    let state = this.#channels.get(channel);
    if (state === undefined) this.#channels.set(channel, (state = { receives: 0, askedIn: 0 }));
    return state;
  }
}
