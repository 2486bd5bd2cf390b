/**
 * Notices a signal that probably went to the loser of a race, and that a later `receive` therefore misses. A promise cannot tell that it
 * has lost, so the evidence is the order of the requests: the run went on without the signal, and did nothing when it came.
 * That allows only a warning, because the function may still await the loser, or rely on it to discard a late answer.
 */
import type { StepNames } from './names.ts';
import type { StepName } from './rows.ts';
import { isLoser, type Branch } from './scope.ts';

interface PlacedRequest extends StepName {
  readonly channels?: readonly string[];
  readonly turn: number;
  readonly branch?: Branch | undefined;
}

export class Races {
  readonly #names: StepNames;
  readonly #onLost: (channel: string) => void;
  /** The open receives, and whether the end of a rival wait has let the run go on. */
  readonly #receives = new Map<PlacedRequest, { isOvertaken: boolean }>();
  /** By channel, the last signal, until the function asks for the next. */
  readonly #taken = new Map<string, { readonly branch: Branch | undefined; isIgnored: boolean }>();
  /** The request whose row began this turn, until the function reacts to it. */
  #ended: { step: PlacedRequest; channel: string | undefined; isOvertaken: boolean } | undefined;

  constructor(names: StepNames, onLost: (channel: string) => void) {
    this.#names = names;
    this.#onLost = onLost;
  }

  /** `channel` is set if the request has got a signal. */
  onRow(step: PlacedRequest, channel: string | undefined): void {
    this.#ended = { step, channel, isOvertaken: this.#receives.get(step)?.isOvertaken === true };
    this.#receives.delete(step);
    if (channel !== undefined) this.#taken.set(channel, { branch: step.branch, isIgnored: false });
  }

  onRequest(request: PlacedRequest): void {
    const rival = this.#ended?.step;
    this.#ended = undefined;
    // A step is no rival, because it is usual to begin a receive, take some steps and then await it.
    if (rival?.kind === 'sleep' || rival?.channels !== undefined)
      for (const [{ turn }, state] of this.#receives)
        state.isOvertaken ||= rival.kind === 'sleep' || rival.turn === turn;
    if (request.channels === undefined) return;
    this.#receives.set(request, { isOvertaken: false });
    for (const channel of request.channels) this.#askFor(channel);
  }

  /** A restart keeps the unread signals of all channels. */
  onRestart(): void {
    for (const channel of this.#taken.keys()) this.#askFor(channel);
  }

  /** For a turn after which the function still runs. */
  onTurnEnd(): void {
    const ended = this.#ended;
    this.#ended = undefined;
    if (ended?.channel === undefined) return;
    const { step, channel, isOvertaken } = ended;
    this.#taken.set(channel, { branch: step.branch, isIgnored: isOvertaken });
    for (const { channels, turn } of this.#receives.keys()) {
      const isLater = turn > step.turn && channels?.includes(channel) === true;
      if (isLater && (isOvertaken || this.#names.descends(turn, step.turn))) return this.#onLost(channel);
    }
  }

  #askFor(channel: string): void {
    const taken = this.#taken.get(channel);
    this.#taken.delete(channel);
    if (taken !== undefined && (taken.isIgnored || isLoser(taken.branch))) this.#onLost(channel);
  }
}
