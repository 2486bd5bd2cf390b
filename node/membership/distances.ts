/** This node's distances from the others: for its own choice of replicas, and as a report to clients and nodes. */
import type { Delay } from '../../client/wire/transport/delay-estimate.ts';
import { noDelays, noStrain, type DelayReport } from '../../client/wire/transport/delay-report.ts';
import { Routes, slowFlushMs, type Measured } from '../../client/wire/transport/routes.ts';
import type { Distances } from './outbox.ts';

/** The report ignores smaller changes, because each new report goes to all sessions. */
const change = { ms: 0.5, share: 0.05 } as const;
const unreported: Delay = [-1, -1];

type Sessions = ReadonlyMap<string, Measured & { readonly queueMs: number }>;

export class MeasuredDistances implements Distances, Measured {
  readonly distance: Delay = [0, 0];
  delays: DelayReport = noDelays;
  strain = noStrain;
  /** How late a busy process may read the answer to a heartbeat that it sent on time. */
  busyLagMs = 0;
  #isHealthy = true;
  #isAside = false;
  measurements = 0;
  readonly #self: string;
  readonly #sessions: Sessions;
  readonly #usualMsTo: (node: string) => number;
  readonly #others = new Routes((node) => this.#sessions.get(node) ?? null);
  readonly #all = new Routes((node) => (node === this.#self ? this : (this.#sessions.get(node) ?? null)));

  constructor(self: string, sessions: Sessions, usualMsTo: (node: string) => number) {
    this.#usualMsTo = usualMsTo;
    this.#self = self;
    this.#sessions = sessions;
  }

  msTo(node: string): number {
    return node === this.#self ? 0 : (this.#sessions.get(node)?.distance[0] ?? Number.POSITIVE_INFINITY);
  }

  extraFlushMs(node: string): number {
    return slowFlushMs(
      (this.#sessions.get(node)?.delays.get(node)?.[0] ?? 0) - (this.delays.get(this.#self)?.[1] ?? 0),
    );
  }

  nearestFirst(members: readonly string[], preferred: readonly string[]): readonly string[] {
    return this.#others.quickestFirst('answer', members, preferred);
  }

  leadersOf(coordinators: readonly string[]): readonly string[] {
    return this.#all.leadersOf(coordinators);
  }

  update(flush: Delay): void {
    this.#report(this.#self, flush);
    for (const [node, { distance }] of this.#sessions) this.#report(node, distance);
  }

  /** For routing, a node that steps aside counts as unhealthy. */
  get isUnhealthy(): boolean {
    return !this.#isHealthy || this.#isAside;
  }

  queueingMs(node: string): number {
    return Math.max(0, (this.#sessions.get(node)?.queueMs ?? 0) - this.#usualMsTo(node));
  }

  isAvoided(node: string): boolean {
    return this.#sessions.get(node)?.isUnhealthy === true;
  }

  reportHealth(isHealthy: boolean): void {
    if (this.#isHealthy !== isHealthy) this.measurements++;
    this.#isHealthy = isHealthy;
  }

  reportAside(isAside: boolean): void {
    if (this.#isAside !== isAside) this.measurements++;
    this.#isAside = isAside;
  }

  #report(node: string, [measuredLowMs, measuredHighMs]: Delay): void {
    const [lowMs, highMs] = this.delays.get(node) ?? unreported;
    // Calls must not leave because of a delay that they cause.
    const delay: Delay = [Math.max(0, Math.min(lowMs, measuredLowMs), measuredLowMs - this.busyLagMs), measuredHighMs];
    if (!Number.isFinite(delay[1]) || !(differs(delay[0], lowMs) || differs(delay[1], highMs))) return;
    this.delays = new Map(this.delays).set(node, delay);
    this.measurements++;
  }

  keepOnly(nodes: readonly string[]): void {
    this.delays = new Map([...this.delays].filter(([node]) => nodes.includes(node)));
  }
}

function differs(ms: number, reportedMs: number): boolean {
  return Math.abs(ms - reportedMs) > Math.max(change.ms, change.share * reportedMs);
}
