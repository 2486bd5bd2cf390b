/**
 * Derives from the trace recorder what a commit of this coordinator has waited for. The report names nodes and
 * transactions but no keys, so the commit's own client may see it whatever its permissions.
 */
import { EventKind, type EventRow } from '../../client/wire/messages/events.ts';
import { Tag, Vote } from '../../client/wire/messages/messages.ts';
import type { NodeWaitKind, WaitReport, WaitRow } from '../../client/wire/messages/waits.ts';
import type { WaitReporter } from '../clients/traced-commits.ts';
import type { TraceRecorder } from '../commit/trace-recorder.ts';

/**
 * A report scans all events since its commit arrived. In an overloaded node every commit is slow, so reports are
 * limited to this many scanned events a millisecond, and to bursts of one second's worth.
 */
const eventsPerMs = 200;
/** The cost of building and sending a report, in scanned events. */
const eventsPerReport = 500;
const durationMsMin = 0.1;
const waitsMax = 64;

export interface CommitWaitsOptions {
  readonly trace: Pick<TraceRecorder, 'since'>;
  readonly topology: { readonly self: string };
  readonly incarnation: number;
  readonly nowMs: () => number;
}

export class CommitWaits implements WaitReporter {
  readonly nowMs: () => number;
  readonly #options: CommitWaitsOptions;
  /** The time at which the reports so far are paid for. */
  #paidAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: CommitWaitsOptions) {
    this.#options = options;
    this.nowMs = options.nowMs;
  }

  /** Null if the commit took less than `afterMs`, or reports are over their limit. */
  reportOf(number: number, arrivedAtMs: number, afterMs: number): WaitReport | null {
    const nowMs = this.nowMs();
    if (nowMs - arrivedAtMs < afterMs || this.#paidAtMs > nowMs) return null;
    this.#paidAtMs = Math.max(this.#paidAtMs, nowMs - 1_000) + eventsPerReport / eventsPerMs;
    const timeline = new Timeline(this.#options.topology.self, arrivedAtMs);
    for (const row of this.#eventsOf(number, arrivedAtMs)) {
      timeline.add(row);
      const [, , , kind, , atMs, , batch] = row;
      if (kind !== EventKind.batched) continue;
      // The protocol runs under the number of another member, whose own waits are not this commit's.
      for (const shared of this.#eventsOf(batch, atMs)) if (!ofClient.has(shared[3])) timeline.add(shared);
    }
    return { tookMs: nowMs - arrivedAtMs, waits: timeline.end(nowMs) };
  }

  #eventsOf(number: number, sinceMs: number): EventRow[] {
    const { trace, topology, incarnation } = this.#options;
    const { rows, scanned } = trace.since({ node: topology.self, incarnation, number }, sinceMs);
    this.#paidAtMs += scanned / eventsPerMs;
    return rows;
  }
}

const ofClient: ReadonlySet<EventKind> = new Set([EventKind.requested, EventKind.queued, EventKind.confirming]);
const rounds: ReadonlyMap<number, NodeWaitKind> = new Map([
  [Tag.prepare, 'vote'],
  [Tag.accept, 'accept'],
]);
const voteNames: ReadonlyMap<number, string> = new Map(Object.entries(Vote).map(([name, vote]) => [vote, name]));

/** A commit is in one phase at a time. In a round it waits for several replicas at once. */
class Timeline {
  readonly #self: string;
  readonly #arrivedAtMs: number;
  readonly #waits: WaitRow[] = [];
  #open: WaitRow[] = [];
  #phase: NodeWaitKind | null = null;

  constructor(self: string, arrivedAtMs: number) {
    this.#self = self;
    this.#arrivedAtMs = arrivedAtMs;
  }

  add([, , , kind, about, atMs, peer, first, , , text]: EventRow): void {
    const self = this.#self;
    if (kind === EventKind.requested) return this.#enter('queue', atMs, self);
    if (kind === EventKind.queued) return this.#enter(text === null ? 'queue' : 'lock', atMs, self, text);
    if (kind === EventKind.confirming) return this.#enter('validate', atMs, self);
    if (kind === EventKind.decided) return this.#enter('finish', atMs, self);
    // A sole replica sends no vote.
    if (kind === EventKind.forced && about === Tag.vote && this.#phase === 'vote') return this.#close(atMs, self, 'ok');
    if (peer === null) return;
    if (kind === EventKind.lost) return this.#close(atMs, peer, 'lost');
    const round = kind === EventKind.sent ? rounds.get(about) : undefined;
    if (round !== undefined) return this.#ask(round, atMs, peer);
    // A node's message to itself is recorded only as sent.
    if (kind !== (peer === self ? EventKind.sent : EventKind.received)) return;
    if (about === Tag.vote && this.#phase === 'vote') this.#close(atMs, peer, voteNames.get(first));
    if (about === Tag.accepted && this.#phase === 'accept') this.#close(atMs, peer, 'ok');
  }

  end(atMs: number): WaitRow[] {
    this.#close(atMs);
    return this.#waits.filter(([, , , durationMs]) => durationMs >= durationMsMin).slice(-waitsMax);
  }

  #enter(phase: NodeWaitKind, atMs: number, node: string, detail: string | null = null): void {
    this.#close(atMs);
    this.#phase = phase;
    this.#begin(phase, atMs, node, detail);
  }

  #ask(round: NodeWaitKind, atMs: number, peer: string): void {
    if (this.#phase !== round) this.#enter(round, atMs, peer, 'unanswered');
    else if (!this.#open.some(([, node]) => node === peer)) this.#begin(round, atMs, peer, 'unanswered');
  }

  #begin(kind: NodeWaitKind, atMs: number, node: string, detail: string | null): void {
    const wait: WaitRow = [kind, node, atMs - this.#arrivedAtMs, 0, detail];
    this.#open.push(wait);
    this.#waits.push(wait);
  }

  /** Ends the wait for one peer, or all waits. */
  #close(atMs: number, peer?: string, outcome?: string): void {
    const ending = this.#open.filter(([, node]) => peer === undefined || node === peer);
    for (const wait of ending) [wait[3], wait[4]] = [atMs - this.#arrivedAtMs - wait[2], outcome ?? wait[4]];
    this.#open = this.#open.filter((wait) => !ending.includes(wait));
  }
}
