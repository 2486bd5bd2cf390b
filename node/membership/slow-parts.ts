/** Finds the slow links and the slow disk of this node, for `dtp status`. */
import type { SlowPart } from '../../client/wire/transport/delay-report.ts';
import { isMuchSlower } from '../../client/wire/transport/delay-estimate.ts';
import type { Measured } from '../../client/wire/transport/routes.ts';

/** Shorter delays need no operator. */
const lastsMsMin = 3_000;
/** After this long, a link's new round trip is its usual one: the node may have moved. */
const usualAfterMs = 24 * 3_600_000;

export class SlowParts {
  readonly #bestMs = new Map<string, number>();
  /** By the node at the other end of the link, or null for the disk. */
  readonly #slow = new Map<string | null, SlowPart & { readonly sinceMs: number }>();
  #nowMs = 0;
  /** The present round trip within which half of the other nodes answer. It can include a standing queue. */
  majorityMs = 0;

  get status(): SlowPart[] {
    return [...this.#slow.values()]
      .filter(({ sinceMs }) => this.#nowMs - sinceMs >= lastsMsMin)
      .map(({ peer, ms, usualMs }) => ({ peer, ms, usualMs }));
  }

  /** The longest of the usual round trips. */
  get farthestMs(): number {
    return Math.max(0, ...[...this.#bestMs.values()].filter(Number.isFinite));
  }

  /** The round trip without queueing; infinite until it is measured. */
  usualMsTo(peer: string): number {
    return this.#bestMs.get(peer) ?? Number.POSITIVE_INFINITY;
  }

  /** A link is compared with its own past, because distance is no fault. The disk is compared with those of other nodes. */
  update(sessions: ReadonlyMap<string, Measured>, flushMs: number, nowMs: number): void {
    this.#nowMs = nowMs;
    for (const [peer, { sinceMs }] of this.#slow) {
      if (peer === null) continue;
      if (!sessions.has(peer)) this.#slow.delete(peer);
      if (nowMs - sinceMs > usualAfterMs) this.#bestMs.delete(peer);
    }
    let bestFlushMs = Number.POSITIVE_INFINITY;
    for (const [
      peer,
      {
        distance: [lowMs, highMs],
        delays,
      },
    ] of sessions) {
      const bestMs = Math.min(highMs, this.#bestMs.get(peer) ?? highMs);
      this.#bestMs.set(peer, bestMs);
      this.#compare(peer, lowMs, bestMs);
      bestFlushMs = Math.min(bestFlushMs, delays.get(peer)?.[1] ?? bestFlushMs);
    }
    const roundTrips = [...sessions.values()].map(({ distance }) => distance[0]).sort((a, b) => a - b);
    this.majorityMs = roundTrips[(roundTrips.length - 1) >> 1] ?? 0;
    this.#compare(null, flushMs, bestFlushMs);
  }

  #compare(peer: string | null, ms: number, usualMs: number): void {
    if (!isMuchSlower(ms, usualMs)) this.#slow.delete(peer);
    else this.#slow.set(peer, { peer, ms, usualMs, sinceMs: this.#slow.get(peer)?.sinceMs ?? this.#nowMs });
  }
}
