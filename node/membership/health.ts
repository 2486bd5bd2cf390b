/**
 * The one measure of health: the recent share of time in which a member gave timely, durable votes to a majority.
 *
 * An idle cluster has no votes, so each node watches what a vote needs: a session, prompt answers to its heartbeats, and
 * a disk that flushes. A node tells the others about its own disk, and about the members that it finds unhealthy, only
 * when that changes. So a healthy cluster sends nothing, and all nodes that hear each other reach the same result.
 */
import { each } from '../../client/wire/messages/flat.ts';
import { levelOfHealth } from '../../client/wire/messages/healing-messages.ts';
import { isOutage, type HealthFault, type UnhealthyMember } from '../../client/wire/messages/health.ts';
import { Tag, type MessageOf } from '../../client/wire/messages/messages.ts';
import type { Session } from '../../client/wire/transport/session.ts';
import type { Store } from '../store/store.ts';
import { HealthRecord } from './health-record.ts';
import type { Peers } from './peers.ts';
import type { Topology } from './topology.ts';

export interface MemberHealthOptions {
  readonly topology: Topology;
  readonly peers: Pick<Peers, 'sessions' | 'send' | 'distances' | 'contacts'>;
  readonly store: Pick<Store, 'diskHealth' | 'probeDisk' | 'cold' | 'admission'>;
  readonly levels: { readonly current: number };
  readonly tickIntervalMs: number;
  readonly nowMs: () => number;
}

/** Facts from the parts of a node that are constructed later. */
export interface HealthInputs {
  /** This node leaves the member out of commits, because it cannot take them. */
  isLagging: (id: string) => boolean;
  /** Requests queue on this node. */
  isOverloaded: () => boolean;
  /** Most partitions of this node are out of sync, and stay so. */
  isResyncStalled: () => boolean;
}

/** What plans need to know about members and the links between them. */
export type Fitness = Pick<MemberHealth, 'faultOf' | 'isLinkBroken'>;

type ConditionMessage = MessageOf<typeof Tag.condition>;

/** What a node says about itself and the others. */
interface Condition {
  readonly ownFault: HealthFault | null;
  readonly isOverloaded: boolean;
  readonly complaints: ReadonlyMap<string, UnhealthyMember>;
}

const lookIntervalMs = 100;
/** A longer gap between two looks is a pause of this process. */
const stepMsMax = 1_000;
/** An answer or a flush is late if it takes this long, and this many times as long as is typical in the cluster. */
const late = { msMin: 200, msMinInOverload: 400, factor: 4 } as const;
/** Distance is no fault, up to the round trip of a satellite link. */
const distanceMsMax = 800;
/** A write counts as hung once it takes this many times the limit for a late one. */
const hangFactors = { journal: 25, table: 150 } as const;
/** An uneven share of the load does not make one replica this many times slower than another. */
const unevenLoadFactorMax = 50;
const idleProbeMs = 5_000;
/** Overload comes in waves, and its backlog outlasts it. */
const overloadLastsMs = 10_000;
/** A change of the shares alone is sent no more often than this. */
const refreshMs = 5_000;

const sound: Condition = { ownFault: null, isOverloaded: false, complaints: new Map() };

const medianOf = (values: number[]): number => values.sort((a, b) => a - b)[(values.length - 1) >> 1] ?? 0;

export class MemberHealth {
  readonly inputs: HealthInputs = { isLagging: () => false, isOverloaded: () => false, isResyncStalled: () => false };
  /** Receives each stretch of a member's time, as this node has judged it. */
  onJudged: (id: string, ms: number, fault: HealthFault | null) => void = () => {};
  readonly #options: MemberHealthOptions;
  /** `openMs` is not judged yet, because it was spent waiting for an answer that may still come in time. */
  readonly #observed = new Map<string, { readonly record: HealthRecord; openMs: number }>();
  /** Of this node and the connected ones. */
  readonly #conditions = new Map<string, Condition>();
  #unhealthy = new Map<string, UnhealthyMember>();
  #sent: { readonly condition: Condition; readonly atMs: number } = { condition: sound, atMs: 0 };
  #lookedAtMs: number;
  #probedAtMs: number;
  #overloadedAtMs = Number.NEGATIVE_INFINITY;
  #tableExcusedAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: MemberHealthOptions) {
    this.#options = options;
    this.#lookedAtMs = this.#probedAtMs = options.nowMs();
  }

  /** No serving member has a complaint, and none is out. */
  get isQuiet(): boolean {
    return this.#options.peers.contacts.watched.size === 0;
  }

  get unhealthy(): UnhealthyMember[] {
    return [...this.#unhealthy.values()];
  }

  isHealthy(id: string): boolean {
    return !this.#unhealthy.has(id);
  }

  /** Null for a healthy member. */
  faultOf(id: string): HealthFault | null {
    return this.#unhealthy.get(id)?.fault ?? (this.#options.topology.active.includes(id) ? null : 'unreachable');
  }

  /** The same by this node's observations alone. */
  observedFaultOf(id: string): HealthFault | null {
    return this.#observed.get(id)?.record.fault ?? null;
  }

  /** Whether one of two members does not get the votes that the other gives to the rest. */
  isLinkBroken(one: string, other: string): boolean {
    const misses = (by: string, id: string): boolean => {
      const fault = this.#conditions.get(by)?.complaints.get(id)?.fault;
      if (fault === undefined || fault === 'unreachable') return fault !== undefined;
      return this.isHealthy(by) && this.isHealthy(id) && !this.mayBeLoad(id);
    };
    return misses(one, other) || misses(other, one);
  }

  /** Healthy members first, and among them those with the fewest broken links. Otherwise the order is kept. */
  bestConnectedFirst(ids: readonly string[]): readonly string[] {
    // At lower levels, each node would choose another order.
    if (this.isQuiet || this.#options.levels.current < levelOfHealth) return ids;
    const { serving, out } = this.#options.topology;
    const cuts = (id: string): number =>
      serving.filter((other) => this.isHealthy(other) && this.isLinkBroken(id, other)).length;
    const rankOf = (id: string): number =>
      this.isHealthy(id) ? cuts(id) + this.#sourcesMissedBy(id) / (out.length + 1) : serving.length + 1;
    const ranks = new Map(ids.map((id) => [id, rankOf(id)]));
    return ids.toSorted((a, b) => (ranks.get(a) ?? 0) - (ranks.get(b) ?? 0));
  }

  /**
   * How many members the node cannot reach that are out, but that a move may still need as sources. Only its own report
   * counts, because nodes that hear different observers can disagree about the health of those members.
   */
  #sourcesMissedBy(id: string): number {
    const { topology, peers } = this.#options;
    const sources = topology.out.filter((other) => !topology.evacuated.includes(other));
    if (id !== topology.self && !peers.sessions.has(id)) return sources.length;
    return sources.filter((other) => this.#conditions.get(id)?.complaints.get(other)?.fault === 'unreachable').length;
  }

  /** Whether there is a fault that counts against the member. Taking members out would only add to an overload. */
  isOwnFault(id: string, fault: HealthFault | null): boolean {
    return fault !== null && (isOutage(fault) || !this.mayBeLoad(id));
  }

  /**
   * Whether the cluster's load may explain the delays of this member. Its own overload proves nothing: calls leave an
   * unhealthy member, and if they were the cause, they overload another one.
   */
  mayBeLoad(id: string): boolean {
    // Nodes of lower levels do not report their load.
    if (this.#options.levels.current < levelOfHealth) return true;
    return !this.#isFarSlower(id) && this.#isAnotherOverloaded(id);
  }

  /** How long the member's flushes take at present, by its own report. */
  flushMsOf(id: string): number | undefined {
    const { topology, peers, store } = this.#options;
    return (id === topology.self ? store.diskHealth.flush.bounds : peers.sessions.get(id)?.delays.get(id))?.[1];
  }

  #isAnotherOverloaded(id: string): boolean {
    return this.#options.topology.serving.some((other) => {
      const { isOverloaded, ownFault } = this.#conditions.get(other) ?? sound;
      return other !== id && isOverloaded && !isOutage(ownFault);
    });
  }

  /**
   * Two slow members of a group make requests queue everywhere, which must not excuse them. Load would also show on the
   * other replicas, which take the same writes.
   */
  #isFarSlower(id: string): boolean {
    const { topology, peers } = this.#options;
    const { ownFault, isOverloaded } = this.#conditions.get(id) ?? sound;
    // The requests of its own clients can delay the answers of one member alone.
    if (ownFault !== 'slow-disk' && isOverloaded) return false;
    const answerMsOf = (node: string): number | undefined =>
      node === topology.self
        ? this.#typicalMs(({ roundTripMs }) => roundTripMs)
        : peers.sessions.get(node)?.roundTripMs;
    const msOf = ownFault === 'slow-disk' ? this.flushMsOf.bind(this) : answerMsOf;
    const ownMs = msOf(id) ?? 0;
    if (ownMs < late.msMinInOverload) return false;
    const isFarQuicker = (other: string): boolean => unevenLoadFactorMax * (msOf(other) ?? Infinity) < ownMs;
    return topology.currentGroups.every(({ members }) => !members.includes(id) || members.some(isFarQuicker));
  }

  onCondition(from: string, [, ownFault, isOverloaded, rows]: ConditionMessage): void {
    const complaints = new Map<string, UnhealthyMember>();
    for (const [node, percent, fault] of each<[string, number, HealthFault]>(rows, 3))
      complaints.set(node, { node, share: percent / 100, fault });
    this.#conditions.set(from, { ownFault, isOverloaded, complaints });
  }

  peerUp(node: string): void {
    this.#observed.get(node)?.record.add(0, null);
    const { condition } = this.#sent;
    if (!isSame(condition, sound)) this.#options.peers.send(node, messageOf(condition));
  }

  peerDown(node: string): void {
    this.#conditions.delete(node);
  }

  viewChanged(): void {
    for (const id of this.#observed.keys()) if (!this.#options.topology.active.includes(id)) this.#observed.delete(id);
  }

  tick(): void {
    const { topology, nowMs } = this.#options;
    const gapMs = nowMs() - this.#lookedAtMs;
    if (gapMs < lookIntervalMs || (topology.active.length === 1 && this.#observed.size === 0)) return;
    this.#lookedAtMs += gapMs;
    if (this.inputs.isOverloaded()) this.#overloadedAtMs = this.#lookedAtMs;
    const isOverloaded = this.#lookedAtMs - this.#overloadedAtMs < overloadLastsMs;
    const ownFault = this.#ownFault();
    const condition = { ownFault, isOverloaded, complaints: this.#observe(gapMs, ownFault) };
    this.#conditions.set(topology.self, condition);
    this.#send(condition);
    this.#combine();
    this.#probeDisk(ownFault);
  }

  #lateAfterMs(id: string, typicalMs: number): number {
    const leastMs = this.#conditions.get(id)?.isOverloaded ? late.msMinInOverload : late.msMin;
    return Math.max(leastMs, late.factor * typicalMs);
  }

  /** The median over the peers. Those that are out would make their own sickness the norm. */
  #typicalMs(msOf: (session: Session, id: string) => number): number {
    const { topology, peers } = this.#options;
    const values: number[] = [];
    for (const [id, session] of peers.sessions) if (!topology.out.includes(id)) values.push(msOf(session, id));
    return medianOf(values);
  }

  #ownFault(): HealthFault | null {
    const { topology, store } = this.#options;
    const { isRejecting, journalMs, tableMs, lastFlushMs } = store.diskHealth.writes;
    const typicalMs = this.#typicalMs(({ delays }, id) => delays.get(id)?.[1] ?? 0);
    const limitMs = this.#lateAfterMs(topology.self, typicalMs);
    const { readMs } = store.cold.pages.loader;
    // A slice of a checkpoint can have megabytes, and gets only a part of a saturated disk. Votes do not wait for it. If
    // the table really hangs, the load fills the overlay, and the store refuses writes.
    if (store.admission.refusal === null && this.#isAnotherOverloaded(topology.self))
      this.#tableExcusedAtMs = this.#lookedAtMs;
    const unexcusedTableMs = Math.min(tableMs, this.#lookedAtMs - this.#tableExcusedAtMs);
    if (
      isRejecting ||
      journalMs > hangFactors.journal * limitMs ||
      Math.max(unexcusedTableMs, readMs) > hangFactors.table * limitMs
    )
      return 'failed-disk';
    if (this.inputs.isResyncStalled()) return 'stalled-resync';
    if (Math.max(journalMs, lastFlushMs, readMs) > limitMs) return 'slow-disk';
    return this.inputs.isLagging(topology.self) ? 'lagging' : null;
  }

  #probeDisk(ownFault: HealthFault | null): void {
    const { topology, store } = this.#options;
    const isInDoubt = ownFault !== null || topology.out.includes(topology.self);
    if (!isInDoubt && this.#lookedAtMs - this.#probedAtMs < idleProbeMs) return;
    this.#probedAtMs = this.#lookedAtMs;
    store.probeDisk();
  }

  /** Judges the time since the last look, and returns the members that are unhealthy as seen from here. */
  #observe(gapMs: number, ownFault: HealthFault | null): Condition['complaints'] {
    const { topology, peers, tickIntervalMs } = this.#options;
    // After a pause of this process, answers that came in time are still unread.
    const wasPaused = gapMs > lookIntervalMs + tickIntervalMs + late.msMin / 2;
    const typicalMs = wasPaused
      ? Infinity
      : this.#typicalMs(({ roundTripMs, distance }) => roundTripMs - wayMs(distance[0]));
    const complaints = new Map<string, UnhealthyMember>();
    for (const node of topology.active) {
      const observed = this.#observed.get(node) ?? { record: new HealthRecord(), openMs: 0 };
      this.#observed.set(node, observed);
      const fault = node === topology.self ? ownFault : this.#faultOfPeer(node, typicalMs);
      const elapsedMs = observed.openMs + Math.min(stepMsMax, gapMs);
      observed.openMs = fault === null ? Math.min(elapsedMs, peers.sessions.get(node)?.unansweredMs ?? 0) : 0;
      const { record, openMs } = observed;
      record.add(elapsedMs - openMs, fault);
      this.onJudged(node, elapsedMs - openMs, fault);
      if (record.fault !== null)
        complaints.set(node, { node, share: Math.round(20 * record.share) / 20, fault: record.fault });
    }
    return complaints;
  }

  #faultOfPeer(id: string, typicalMs: number): HealthFault | null {
    const session = this.#options.peers.sessions.get(id);
    if (session?.open !== true) return 'unreachable';
    const { ownFault } = this.#conditions.get(id) ?? sound;
    if (isOutage(ownFault)) return ownFault;
    const delayMs = Math.max(session.unansweredMs, session.lastRoundTripMs) - wayMs(session.distance[0]);
    if (delayMs > this.#lateAfterMs(id, typicalMs)) return 'late';
    return ownFault ?? (this.inputs.isLagging(id) ? 'lagging' : null);
  }

  #send(condition: Condition): void {
    const { peers, levels } = this.#options;
    const comparesShares = this.#lookedAtMs - this.#sent.atMs >= refreshMs;
    if (levels.current < levelOfHealth || isSame(condition, this.#sent.condition, comparesShares)) return;
    this.#sent = { condition, atMs: this.#lookedAtMs };
    const message = messageOf(condition);
    for (const id of peers.sessions.keys()) peers.send(id, message);
  }

  /** A member is unhealthy if most of the others say so. Those that this node does not hear have no say. */
  #combine(): void {
    const { topology, peers, levels } = this.#options;
    const isHeard = (id: string): boolean =>
      id === topology.self || (levels.current >= levelOfHealth && peers.sessions.has(id));
    const suspects = new Set(topology.out);
    for (const id of topology.serving)
      for (const suspect of this.#conditions.get(id)?.complaints.keys() ?? []) suspects.add(suspect);
    this.#unhealthy = new Map();
    for (const id of suspects) {
      const observers = topology.serving.filter((other) => other !== id && isHeard(other));
      const complaints = observers.flatMap((other) => this.#conditions.get(other)?.complaints.get(id) ?? []);
      const median = complaints.sort((a, b) => a.share - b.share)[observers.length >> 1];
      if (median !== undefined) this.#unhealthy.set(id, median);
    }
    peers.contacts.watched = suspects;
    peers.distances.reportHealth(this.isHealthy(topology.self));
  }
}

/** The part of a round trip that the distance explains. */
const wayMs = (distanceMs: number): number => Math.min(distanceMsMax, distanceMs);

function isSame(one: Condition, other: Condition, comparesShares = false): boolean {
  if (one.ownFault !== other.ownFault || one.isOverloaded !== other.isOverloaded) return false;
  for (const { node, share, fault } of one.complaints.values()) {
    const known = other.complaints.get(node);
    if (known?.fault !== fault || (comparesShares && known.share !== share)) return false;
  }
  return one.complaints.size === other.complaints.size;
}

function messageOf({ ownFault, isOverloaded, complaints }: Condition): ConditionMessage {
  const rows = [...complaints.values()].flatMap(({ node, share, fault }) => [node, Math.round(100 * share), fault]);
  return [Tag.condition, ownFault, isOverloaded, rows];
}
