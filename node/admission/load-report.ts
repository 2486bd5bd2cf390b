/** Finds what limits an overloaded node, and who causes its load. What is admitted does not depend on it. */
import type { Bottleneck, LoadSource, NodeLoad } from '../../client/wire/messages/load.ts';
import { lagFactor } from '../../client/wire/transport/delay-estimate.ts';
import type { Session } from '../../client/wire/transport/session.ts';
import type { Admission } from './admission.ts';
import { TableWaits, type Pages } from './table-waits.ts';

export interface LoadReportOptions {
  readonly topology: { readonly self: string };
  readonly admission: Admission;
  readonly nowMs: () => number;
  readonly busyShare: () => number;
  readonly tickIntervalMs: number;
  readonly flushes: { readonly sumMs: number; readonly count: number };
  readonly pages: Pages;
  readonly records: ReadonlyMap<string, { readonly session: Session | null; readonly usualRoundTripMs: number }>;
  readonly health: { isHealthy(id: string): boolean };
}

interface Suspect extends Bottleneck {
  readonly ms: number;
}

const saturated = { busyShare: 0.8, ms: 20 } as const;
const sourcesMax = 5;
/** Each period halves the weight of earlier requests. */
const periodMs = 1_000;

export class LoadReport {
  readonly table: TableWaits;
  readonly #options: LoadReportOptions;
  #period: { atMs: number; ticks: number; flushMs: number; flushes: number };
  #lagMs = 0;
  #flushMs = 0;

  constructor(options: LoadReportOptions) {
    this.#options = options;
    this.table = new TableWaits(options.pages);
    this.#period = { atMs: options.nowMs(), ticks: 0, flushMs: 0, flushes: 0 };
  }

  get status(): NodeLoad {
    const { gates, waitingCount, overloadedForMs, isOverloaded } = this.#options.admission;
    const { resource, node, peer } = this.#bottleneck;
    return {
      overloadedForMs: Math.round(overloadedForMs),
      waiting: waitingCount,
      longestWaitMs: Math.round(Math.max(...gates.map(({ longestWaitMs }) => longestWaitMs))),
      delayed: gates.reduce((sum, { counters }) => sum + counters.delayed, 0),
      refused: gates.reduce((sum, { counters }) => sum + counters.refused, 0),
      bottleneck: isOverloaded ? { resource, node, peer } : null,
      sources: this.#sources,
    };
  }

  get isSaturated(): boolean {
    return this.#options.busyShare() > saturated.busyShare || this.#bottleneck.ms > saturated.ms;
  }

  /** A link may also have become longer, so the steady part of its round trip does not count. */
  get isLinkSaturated(): boolean {
    const { peer, ms } = this.#bottleneck;
    const session = peer === null ? null : this.#options.records.get(peer)!.session;
    return session !== null && Math.min(ms, session.roundTripMs - session.distance[0]) > saturated.ms;
  }

  tick(): void {
    const { admission, nowMs, tickIntervalMs, flushes } = this.#options;
    const period = this.#period;
    period.ticks++;
    if (nowMs() - period.atMs < periodMs) return;
    this.table.advance(nowMs() - period.atMs);
    this.#lagMs = Math.max(0, (nowMs() - period.atMs) / period.ticks - tickIntervalMs);
    if (flushes.count > period.flushes)
      this.#flushMs = (flushes.sumMs - period.flushMs) / (flushes.count - period.flushes);
    this.#period = { atMs: nowMs(), ticks: 0, flushMs: flushes.sumMs, flushes: flushes.count };
    for (const account of admission.accounts) account.demand = Math.floor(account.demand / 2);
  }

  /** The longest delay. One that far exceeds the delay of requests belongs to a replica that they do without. */
  get #bottleneck(): Suspect {
    const { topology, admission, records, health } = this.#options;
    const processor: Suspect = { resource: 'processor', node: topology.self, peer: null, ms: lagFactor * this.#lagMs };
    const others = [...records].flatMap(([id, { session, usualRoundTripMs }]): Suspect[] => {
      if (session === null || !health.isHealthy(id)) return [];
      const busyMs = lagFactor * session.meanLag.peerMs;
      const queueMs = session.roundTripMs - usualRoundTripMs;
      return [
        { resource: 'processor', node: id, peer: null, ms: busyMs },
        { resource: 'disk', node: id, peer: null, ms: session.delays.get(id)?.[1] ?? 0 },
        { resource: 'link', node: topology.self, peer: id, ms: queueMs - busyMs - lagFactor * session.meanLag.ownMs },
      ];
    });
    const disk: Suspect = {
      resource: 'disk',
      node: topology.self,
      peer: null,
      ms: Math.max(this.#flushMs, this.table.delayMs) - processor.ms,
    };
    const msMax = 3 * Math.max(...admission.gates.map(({ window }) => window.delayMs));
    return [disk, ...others].reduce(
      (worst, each) => (each.ms > worst.ms && each.ms <= msMax ? each : worst),
      processor,
    );
  }

  get #sources(): LoadSource[] {
    const active = [...this.#options.admission.accounts].filter(({ demand }) => demand > 0);
    const total = active.reduce((sum, { demand }) => sum + demand, 0);
    const sources = new Map<string, LoadSource>();
    for (const { user, address, demand } of active) {
      const name = `${address} ${user}`;
      const { clients = 0, share = 0 } = sources.get(name) ?? {};
      sources.set(name, { user, address, clients: clients + 1, share: share + demand / total });
    }
    return [...sources.values()].sort((a, b) => b.share - a.share).slice(0, sourcesMax);
  }
}
