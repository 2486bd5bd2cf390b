/**
 * Reads the other nodes' wall clocks for the cluster's time (cluster-time.ts): when a peer connects, when a clock
 * is set, and every ten seconds.
 *
 * A reading counts from the moment of the request, so it errs only on the late side, and by at most the round trip.
 */
import { Tag, type MessageOf } from '../../client/wire/messages/messages.ts';
import { clockToleranceMs } from '../../client/wire/version-lead.ts';
import type { HybridClock } from './clock.ts';
import type { Log } from '../runtime/runtime.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';

export interface ClockReadingsOptions {
  readonly topology: Pick<Topology, 'self' | 'active' | 'view'>;
  readonly clock: Pick<HybridClock, 'clusterTime' | 'last' | 'observe'>;
  readonly levels: { readonly current: number };
  readonly outbox: Outbox;
  readonly log: Log;
  readonly nowMs: () => number;
}

interface Peer {
  /** Its wall clock minus this node's monotonic clock. The last reading stays while the peer is down. */
  offsetMs: number;
  askAtMs: number;
  /** It has not answered since this node's clock was set. */
  isOutdated: boolean;
}

const levelOfClockReadings = 4;
const intervalMs = 10_000;
const retryMs = 1_000;
const roundTripMsMax = clockToleranceMs / 2;
/** Only a difference that no working time service leaves is logged. */
const loggedSkewMs = 10_000;

export class ClockReadings {
  readonly #options: ClockReadingsOptions;
  readonly #peers = new Map<string, Peer>();
  /** This node's own offset: the latest, and the latest for which the connected peers were read. */
  #ownOffsetMs: number;
  #confirmedOffsetMs: number;
  #setAtMs = Number.NEGATIVE_INFINITY;
  #isSkewed = false;

  constructor(options: ClockReadingsOptions) {
    this.#options = options;
    this.#ownOffsetMs = options.clock.clusterTime.ownOffsetMs;
    this.#confirmedOffsetMs = this.#ownOffsetMs;
    this.viewChanged();
  }

  viewChanged(): void {
    const { self, active } = this.#options.topology;
    for (const node of this.#peers.keys()) if (!active.includes(node)) this.#peers.delete(node);
    for (const node of active) {
      if (node !== self && !this.#peers.has(node))
        this.#peers.set(node, { offsetMs: Infinity, askAtMs: -Infinity, isOutdated: false });
    }
    this.#publish();
  }

  peerUp(node: string): void {
    this.#ask(node);
  }

  tick(): void {
    const { clock, nowMs } = this.#options;
    const { ownOffsetMs } = clock.clusterTime;
    if (Math.abs(ownOffsetMs - this.#ownOffsetMs) > clockToleranceMs) {
      this.#ownOffsetMs = ownOffsetMs;
      this.#setAtMs = nowMs();
      for (const peer of this.#peers.values()) Object.assign(peer, { askAtMs: -Infinity, isOutdated: true });
    }
    for (const [node, { askAtMs }] of this.#peers) if (nowMs() >= askAtMs) this.#ask(node);
  }

  onWanted(from: string, [, askedAtMs, wasSet]: MessageOf<typeof Tag.clockWanted>): void {
    const { clock, outbox, nowMs } = this.#options;
    outbox.send(from, [Tag.clockIs, askedAtMs, nowMs() + clock.clusterTime.ownOffsetMs, clock.last]);
    if (wasSet) this.#ask(from, false);
  }

  onAnswer(from: string, [, askedAtMs, wallMs, timestamp]: MessageOf<typeof Tag.clockIs>): void {
    const { clock, nowMs } = this.#options;
    const peer = this.#peers.get(from);
    // A coordinator must know that versions are ahead, also if it stores none of those versions.
    clock.observe(timestamp);
    if (peer === undefined || nowMs() - askedAtMs > roundTripMsMax || askedAtMs < this.#setAtMs) return;
    Object.assign(peer, { offsetMs: wallMs - askedAtMs, askAtMs: nowMs() + intervalMs, isOutdated: false });
    this.#publish();
  }

  #ask(node: string, mayReportSetting = true): void {
    const { levels, outbox, nowMs } = this.#options;
    const peer = this.#peers.get(node);
    if (peer === undefined || levels.current < levelOfClockReadings || !outbox.isUp(node)) return;
    peer.askAtMs = nowMs() + retryMs;
    outbox.send(node, [Tag.clockWanted, nowMs(), mayReportSetting && peer.isOutdated]);
  }

  #publish(): void {
    const { topology, clock, outbox, log } = this.#options;
    const peers = [...this.#peers];
    if (!peers.some(([node, { isOutdated }]) => isOutdated && outbox.isUp(node)))
      this.#confirmedOffsetMs = this.#ownOffsetMs;
    const offsetsMs = peers.map(([, { offsetMs }]) => offsetMs);
    clock.clusterTime.setReadings(offsetsMs, topology.view.replicationFactor, this.#confirmedOffsetMs);
    const aheadMs = clock.clusterTime.skewMs;
    const isSkewed = Math.abs(aheadMs) >= loggedSkewMs;
    if (isSkewed && !this.#isSkewed) log.warn({ aheadMs }, 'the clock differs from those of the other nodes');
    this.#isSkewed = isSkewed;
  }
}
