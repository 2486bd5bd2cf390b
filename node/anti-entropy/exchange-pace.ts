/** Fits the requests of an exchange to the link with the peer. Votes and heartbeats wait behind each answer on that link. */
import type { Outbox } from '../membership/outbox.ts';

export interface ExchangePaceOptions {
  readonly outbox: Pick<Outbox, 'distances'>;
  /** How long heartbeats wait in the session with a peer. */
  readonly queueMs?: (peer: string) => number;
}

/** How long an answer should take, beyond the distance. */
const answerMs = 100;
const pieceBytesLimits = { min: 2_048, first: 16_384, max: 2 ** 20 } as const;
const silenceMsMax = 5_000;

export class ExchangePace {
  readonly #options: ExchangePaceOptions;
  readonly #pieceBytes = new Map<string, number>();

  constructor(options: ExchangePaceOptions) {
    this.#options = options;
  }

  /** How many bytes to request next. */
  pieceBytes(peer: string, atMost: number): number {
    const bytes = Math.min(atMost, this.#pieceBytes.get(peer) ?? pieceBytesLimits.first);
    this.#pieceBytes.set(peer, bytes);
    return bytes;
  }

  answered(peer: string, tookMs: number): void {
    const { min, first, max } = pieceBytesLimits;
    const targetMs = answerMs + (this.#options.outbox.distances?.msTo(peer) ?? 0);
    const bytes = (this.#pieceBytes.get(peer) ?? first) * Math.min(2, targetMs / tookMs);
    this.#pieceBytes.set(peer, Math.min(max, Math.max(min, Math.round(bytes))));
  }

  /** While heartbeats wait too, the answer is on its way, and another request would only queue a second one behind it. */
  isOverdue(peer: string, silenceMs: number): boolean {
    return silenceMs >= silenceMsMax + (this.#options.queueMs?.(peer) ?? 0);
  }
}
