/** Finds the slow links and the slow disk of this node, for `dtp status`. */
import { knobs } from '../../client/wire/knobs.ts';
import type { SlowPart } from '../../client/wire/transport/delay-report.ts';
import { isMuchSlower } from '../../client/wire/transport/delay-estimate.ts';
import type { PeerRecords } from './peer-records.ts';

export class SlowParts {
  readonly #records: PeerRecords;
  /** By the node at the other end of the link, or null for the disk. */
  readonly #slow = new Map<string | null, SlowPart & { readonly sinceMs: number }>();
  #nowMs = 0;
  /** The longest of the usual round trips. */
  farthestMs = 0;

  constructor(records: PeerRecords) {
    this.#records = records;
  }

  get status(): SlowPart[] {
    return [...this.#slow.values()]
      .filter(({ sinceMs }) => this.#nowMs - sinceMs >= knobs.delays.reportedAfterMs)
      .map(({ peer, ms, usualMs }) => ({ peer, ms, usualMs }));
  }

  /** A link is compared with its own past, because distance is no fault. The disk is compared with those of other nodes. */
  update(flushMs: number, nowMs: number): void {
    this.#nowMs = nowMs;
    for (const { peer, ms, sinceMs } of this.#slow.values()) {
      if (peer === null) continue;
      if (!this.#records.of(peer).isConnected) this.#slow.delete(peer);
      if (nowMs - sinceMs > knobs.delays.usualAfterMs) this.#records.of(peer).usualRoundTripMs = ms;
    }
    let bestFlushMs = Number.POSITIVE_INFINITY;
    this.farthestMs = 0;
    this.#records.forEach((record, peer) => {
      const { session } = record;
      const usualMs = (record.usualRoundTripMs = Math.min(record.usualRoundTripMs, session?.distance[1] ?? Infinity));
      if (Number.isFinite(usualMs)) this.farthestMs = Math.max(this.farthestMs, usualMs);
      this.#compare(peer, session?.distance[0] ?? 0, usualMs);
      bestFlushMs = Math.min(bestFlushMs, session?.delays.get(peer)?.[1] ?? bestFlushMs);
    });
    this.#compare(null, flushMs, bestFlushMs);
  }

  #compare(peer: string | null, ms: number, usualMs: number): void {
    if (!isMuchSlower(ms, usualMs)) this.#slow.delete(peer);
    else this.#slow.set(peer, { peer, ms, usualMs, sinceMs: this.#slow.get(peer)?.sinceMs ?? this.#nowMs });
  }
}
