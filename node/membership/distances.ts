/** This node's distances from the others: for its own choice of replicas, and as a report to clients and nodes. */
import { knobs } from '../../client/wire/knobs.ts';
import { isOutage, type UnhealthyMember } from '../../client/wire/messages/health.ts';
import type { Delay } from '../../client/wire/transport/delay-estimate.ts';
import { noDelays, type DelayReport, type Strain } from '../../client/wire/transport/delay-report.ts';
import { Routes, slowFlushMs, type Measured } from '../../client/wire/transport/routes.ts';
import type { Distances } from './outbox.ts';
import type { PeerRecords } from './peer-records.ts';

const unreported: Delay = [-1, -1];

export class MeasuredDistances implements Distances, Measured {
  readonly distance: Delay = [0, 0];
  delays: DelayReport = noDelays;
  /** How late a busy process may read the answer to a heartbeat that it sent on time. */
  busyLagMs = 0;
  sickness: UnhealthyMember | undefined;
  busyShare = 0;
  stalledShare = 0;
  isAside = false;
  /** The heartbeats of the other members renew each ranking. */
  readonly measurements = 0;
  readonly #self: string;
  readonly #records: PeerRecords;
  readonly #others = new Routes((node) => this.#records.of(node).session);
  readonly #all = new Routes((node) => (node === this.#self ? this : this.#records.of(node).session));

  constructor(self: string, records: PeerRecords) {
    this.#self = self;
    this.#records = records;
  }

  msTo(node: string): number {
    return node === this.#self ? 0 : (this.#records.of(node).session?.distance[0] ?? Number.POSITIVE_INFINITY);
  }

  extraFlushMs(node: string): number {
    return slowFlushMs(
      (this.#records.of(node).session?.delays.get(node)?.[0] ?? 0) - (this.delays.get(this.#self)?.[1] ?? 0),
    );
  }

  nearestFirst(members: readonly string[], preferred: readonly string[]): readonly string[] {
    return this.#others.quickestFirst('answer', members, preferred);
  }

  leadersOf(coordinators: readonly string[]): readonly string[] {
    return this.#all.leadersOf(coordinators);
  }

  update([lowMs, highMs]: Delay): void {
    // The quickest recent flush of an uneven disk varies by chance, and calls would follow it from node to node.
    const meanMs = this.#records.get(this.#self)?.condition.flushMs ?? 0;
    this.#report(this.#self, [lowMs, Math.max(highMs, meanMs)]);
    this.#records.forEach(({ session }, node) => session !== null && this.#report(node, session.distance));
  }

  /** For routing, a node that steps aside counts as unhealthy. */
  get isUnhealthy(): boolean {
    return this.sickness !== undefined || this.isAside;
  }

  get strain(): Strain {
    const { share = 1, fault = null } = this.sickness ?? {};
    const uselessShare = isOutage(fault) ? 1 : Math.max(this.stalledShare, 1 - share);
    return { busyPercent: Math.round(100 * this.busyShare), uselessPercent: Math.round(100 * uselessShare) };
  }

  queueingMs(node: string): number {
    const { session, usualRoundTripMs } = this.#records.of(node);
    return Math.max(0, (session?.queueMs ?? 0) - usualRoundTripMs);
  }

  isAvoided(node: string): boolean {
    return this.#records.of(node).verdict.state !== 'prompt';
  }

  #report(node: string, measured: Delay): void {
    const reported = this.delays.get(node) ?? unreported;
    // Calls must not leave because of a delay that they cause.
    const lowMs = Math.max(0, Math.min(reported[0], measured[0]), measured[0] - this.busyLagMs);
    if (!Number.isFinite(measured[1]) || !(differs(lowMs, reported[0]) || differs(measured[1], reported[1]))) return;
    this.delays = new Map(this.delays).set(node, [lowMs, measured[1]]);
  }

  keepOnly(nodes: readonly string[]): void {
    this.delays = new Map([...this.delays].filter(([node]) => nodes.includes(node)));
  }
}

function differs(ms: number, reportedMs: number): boolean {
  return Math.abs(ms - reportedMs) > Math.max(knobs.delays.changeMs, knobs.votes.gainShare * reportedMs);
}
