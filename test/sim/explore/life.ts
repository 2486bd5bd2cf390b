/**
 * One life of one node: the commit core that a running node drives too, with its ledger, its locks and the batches of its coordinator,
 * over the smallest store. Whatever happens to it is an event; what it says is gathered for the explorer to deliver.
 *
 * Time stands still but in the events of timers, and leaps in them: an attempt is waited for not at all, some time, or
 * for ever. Chance always says 0: all it would choose here is how long a pause lasts, and that is the explorer's choice.
 */
import { messageBundles } from '../../../client/wire/messages/bundles.ts';
import { namesOf } from '../../../client/wire/messages/fields.ts';
import { Tag, Vote, type Message } from '../../../client/wire/messages/messages.ts';
import { UNDECIDED, type Decision, type TxnId } from '../../../client/wire/messages/transaction.ts';
import { Loopback, type Outbox } from '../../../node/membership/outbox.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { Kind, type JournalRecord } from '../../../node/store/records.ts';
import { Batches } from '../../../node/commit/coordinator/batches.ts';
import { Rounds } from '../../../node/commit/coordinator/flow/rounds.ts';
import { HybridClock } from '../../../node/commit/clock.ts';
import { CommitCore } from '../../../node/commit/core.ts';
import { Ledger } from '../../../node/commit/replica/ledger.ts';
import { mayHaveChanged } from '../../../node/commit/replica/range-locks.ts';
import type { CommitProtocol } from '../../../node/commit/protocols/protocol.ts';
import { protocols } from '../../../node/commit/protocols/registry.ts';
import {
  allVotes, mayEndorse, type CommitPath, type Coordination, type CoordinationRequest,
} from '../../../node/commit/coordinator/coordination.ts';
import type { CoordinatorOptions } from '../../../node/commit/coordinator/coordinator.ts';
import { VoteGate } from '../../../node/membership/vote-gate.ts';
import { diskOf, epochs } from './change.ts';
import { log, MemoryStore } from './journal.ts';
import { Lister } from './lister.ts';
import type { Mistake } from './mistake.ts';
import { Mover, ownPartitions, restoreViews, type Enclosure } from './mover.ts';
import { partitions, type Bodies, type Plan, type Scope } from './scope.ts';

/** A message as it arrives. */
export interface Letter {
  readonly message: Message;
  readonly incarnation: number;
  readonly enclosure: Enclosure | null;
}

export type LifeEvent =
  | { readonly kind: 'deliver'; readonly from: number } & Letter
  | { readonly kind: 'flush' }
  | { readonly kind: 'adopt' }
  | { readonly kind: 'list' }
  | { readonly kind: 'wait' | 'expire' | 'handOver' | 'retry' }
  | { readonly kind: 'start'; readonly batch: number; readonly body: number }
  | { readonly kind: 'recover' | 'ask'; readonly plan: number; readonly incarnation: number }
  | { readonly kind: 'up'; readonly peer: number; readonly incarnation: number }
  | { readonly kind: 'down'; readonly peer: number }
  | { readonly kind: 'marks'; readonly lowestPending: number };

/** What somebody learned, for sure, of a transaction. */
export interface Fact {
  readonly plan: number;
  readonly decision: Decision;
}

export interface Happening {
  readonly scope: Scope;
  readonly bodies: Bodies;
  /** Of the batches in turn. */
  readonly protocolNumbers: readonly number[];
  readonly mistake: Mistake | null;
}

const timing = {
  fastCommitWaitMs: 10, prepareTimeoutMs: 1_000, recoveryDelayMs: 100_000, orphanRecoveryDelayMs: 100_000, ballotTimeoutMs: 100_000,
};
/** By each of these timers something has been waited for: longer than that takes, not as long as the next one takes. */
const leaps = { wait: timing.prepareTimeoutMs - 1, expire: timing.prepareTimeoutMs, handOver: 10 * timing.ballotTimeoutMs, retry: 100 * timing.ballotTimeoutMs };
/** The first moment of the clock's own epoch, so that timestamps count from 1. */
const wallMs = 1_735_689_600_000;

/** All have met in their first lives. */
export const firstJournal = ({ nodes }: Scope): JournalRecord[] => nodes.map((node) => [Kind.floor, node, diskOf(node), 1]);

/** The record of a node's incarnation. Where crashes destroy disks, a later incarnation has a new one. */
export function identityOf({ losesDisk }: Scope, node: string, incarnation: number): JournalRecord {
  if (losesDisk && incarnation > 1) return [Kind.floor, node, `new ${diskOf(node)}`, incarnation, incarnation, 0];
  return [Kind.floor, node, diskOf(node), incarnation];
}

/** The scope fixes the path, because vote times are not part of a node's recorded state. */
function pathsOf({ partner }: Scope): NonNullable<CoordinatorOptions['paths']> {
  const choose = (coordination: Coordination): CommitPath => {
    if (partner === null || !mayEndorse(coordination)) return allVotes;
    return { waitsForAll: false, partner: coordination.members.filter((member) => member !== coordination.id.node)[partner]! };
  };
  return { choose };
}

/** A ledger with its store, clock and view, as a restart makes them of a journal. */
export function restore(
  { nodes, topologies, change, list, keys }: Scope, self: string, journal: readonly JournalRecord[], nowMs: () => number,
  mistake: Mistake | null, hearing: () => Message | null = () => null,
) {
  const topology = change === null ? topologies[nodes.indexOf(self)] as Topology : new Topology(change.before, self);
  const store = new MemoryStore(journal, mistake?.hasty !== true, mistake?.writes);
  const clock = new HybridClock({ monotonicMs: nowMs, wallMs: () => wallMs });
  if (list !== null) store.keepPast(topology.partitionOf);
  const ledger = new Ledger({
    topology, store, clock, nowMs, outcomeRetentionMs: Number.MAX_SAFE_INTEGER,
    isStale: (range) => mayHaveChanged(store.source!, topology, store.syncState, range),
  });
  const views = change && restoreViews(change, topology, store);
  mistake?.spoils?.(ledger, hearing, topology);
  for (const record of journal) if (record[0] !== Kind.view) ledger.replay(record);
  store.ownIdentity.current.rebornAt = ledger.histories.latestOf(self)?.rebornAt ?? 0;
  if (store.ownIdentity.current.rebornAt > 0) store.syncState.markOutOfSync(ownPartitions(topology, keys), 'the disk was lost');
  return { topology, views, store, ledger, clock };
}

export class Life {
  readonly incarnation: number;
  readonly topology: Topology;
  readonly store: MemoryStore;
  readonly ledger: Ledger;
  readonly clock: HybridClock;
  readonly core: CommitCore;
  readonly mover: Mover | null;
  readonly lister: Lister | null;
  readonly up = new Set<string>();
  /** The plans that were begun in this life. */
  readonly begun = new Set<number>();
  /** What was said since the last look, and to whom; what it said to itself has been heard already. */
  said: (readonly [to: string, message: Message])[] = [];
  facts: Fact[] = [];
  /** Bit by plan: somebody waits here for what a recovery finds out about it. */
  askedFor = 0;
  /** Promises to others that its disk doesn't keep yet. */
  hollow: string[] = [];
  readonly mistake: Mistake | null;
  readonly #happening: Happening;
  readonly #batches: Batches;
  readonly #loopback: Loopback;
  readonly #deferred: (() => void)[] = [];
  #nowMs = 0;
  #hearing: Message | null = null;
  #retries = 0;
  #handOvers = 0;

  constructor(happening: Happening, self: number, incarnation: number, journal: readonly JournalRecord[]) {
    const { scope, scope: { nodes, keys, change }, mistake } = happening;
    const nowMs = (): number => this.#nowMs;
    const { topology, views, store, ledger, clock } = restore(scope, nodes[self] as string, journal, nowMs, mistake, () => this.#hearing);
    this.#happening = happening;
    this.mistake = happening.mistake;
    this.incarnation = incarnation;
    this.topology = topology;
    this.store = store;
    this.ledger = ledger;
    this.clock = clock;
    this.#loopback = new Loopback((message) => this.#handle(topology.self, incarnation, message));
    const outbox: Outbox = { send: (to, message) => this.#send(to, message), isUp: (node) => node === topology.self || this.up.has(node) };
    const shared = {
      ...timing, topology, store, ledger, clock, outbox, nowMs, incarnation, log, randomUint32: () => 0, wallMs: () => wallMs,
      during: (work: () => void) => this.#loopback.during(work),
      defer: (action: () => void) => void this.#deferred.push(action),
      fatal: (reason: string): never => {
        throw new Error(reason);
      },
    };
    const gate = new VoteGate(topology.self, ledger.histories.identities);
    this.core = new CommitCore({ ...shared, gate, paths: pathsOf(scope), levels: { current: scope.epoch === epochs.after || (scope.losesDisk && topology.currentGroups.length > 1) ? 5 : 4 } });
    mistake?.patches?.(this.core);
    this.lister = store.source && new Lister({ ...shared, scope, mistake, source: store.source });
    const nextNumber = (): number => (scope.losesDisk ? Math.max(-1, ...this.begun) + 2 : 0);
    this.mover = change !== null || scope.losesDisk ? new Mover({ ...shared, change, keys, views, gate, nextNumber, core: this.core }) : null;
    if (this.mover !== null) {
      const { resync, answers } = this.mover;
      mistake?.misleads?.({ topology, ledger, resync, answers, syncState: store.syncState, core: this.core });
    }
    // An outcome that is held back is one that is long on its way, and no round follows for which a timer would matter.
    const peers = { holdOutcomes() {}, releaseOutcomes() {} };
    const rounds = happening.scope.isRound ? new Rounds({ ...shared, peers, crowdMin: 1, after: () => ({ cancel() {} }) }) : undefined;
    const ordering = { isAllowed: () => scope.orderedNumber !== null, takeNumber: () => scope.orderedNumber as number };
    this.#batches = new Batches({ ...shared, rounds, coordinator: { start: (start) => this.#depart(start) } }, ordering);
  }

  /** A node makes its new life durable before it listens. */
  rise(): void {
    const { self } = this.topology;
    this.ledger.enterDurably(identityOf(this.#happening.scope, self, this.incarnation));
    this.store.flush();
    this.store.endTurn();
  }

  handle(event: LifeEvent): void {
    if (event.kind === 'flush') this.store.flush();
    else if (event.kind === 'list') this.#loopback.during(() => this.lister?.list());
    else this.#loopback.during(() => this.#enter(event));
    while (this.#deferred.length > 0) this.#deferred.shift()!();
    this.mover?.tick();
    this.store.endTurn();
    if (this.#happening.scope.isRound) this.#bundle();
  }

  #bundle(): void {
    this.said = this.#happening.scope.nodes.flatMap((node) => {
      const messages = this.said.flatMap(([to, message]) => (to === node ? [message] : []));
      return messageBundles.pack(messages).map((message) => [node, message] as const);
    });
  }

  /** The transaction's name, if it is begun; a plan's number is its own in all lives of its coordinator. */
  idOf(plan: number, incarnation: number): TxnId {
    const { nodes, plans } = this.#happening.scope;
    return { node: nodes[(plans[plan] as Plan).coordinator] as string, incarnation, number: plan + 1 };
  }

  #enter(event: Exclude<LifeEvent, { kind: 'flush' | 'list' }>): void {
    const { nodes, epoch } = this.#happening.scope;
    // Nobody works on a transaction whose view he lacks.
    if (epoch === epochs.after && ['start', 'recover', 'ask'].includes(event.kind)) this.mover?.adopt();
    switch (event.kind) {
      case 'adopt':
        return this.mover?.adopt();
      case 'deliver':
        if (event.enclosure !== null && this.mover?.hear(nodes[event.from] as string, event.message, event.enclosure) === true) return;
        return this.#handle(nodes[event.from] as string, event.incarnation, event.message);
      case 'start':
        if (!this.#happening.scope.isRound) return this.#start(event.batch, event.body);
        return this.#happening.bodies.ofRound().forEach((body, batch) => this.#start(batch, body));
      case 'recover':
      case 'ask':
        return this.#recover(event.plan, event.incarnation, event.kind === 'ask');
      case 'up': {
        const peer = nodes[event.peer] as string;
        if ((this.ledger.histories.latestOf(peer)?.incarnation ?? 0) < event.incarnation) this.#meet(peer, event.incarnation);
        this.up.add(peer);
        this.core.peerUp(peer);
        return this.mover?.resync.peerUp(peer);
      }
      case 'down': {
        const peer = nodes[event.peer] as string;
        this.up.delete(peer);
        return [this.core, this.lister, this.mover].forEach((part) => part?.peerDown(peer));
      }
      case 'marks': {
        const marks = this.core.coordinator.marks(event.lowestPending);
        for (const node of nodes) this.#send(node, marks);
        return;
      }
      case 'retry':
        // A ballot under way is given up in one look at the watch, and the next one begun in another.
        this.#at(leaps.retry * ++this.#retries, () => {
          this.core.recovery.tick();
          this.core.recovery.tick();
        });
        return;
      case 'handOver':
        // Further each time: what another transaction proposed in the last leap has been waited for by this one.
        return this.#at(leaps.handOver * ++this.#handOvers, () => this.core.coordinator.tick());
      default:
        this.#at(leaps[event.kind], () => this.core.coordinator.tick());
    }
  }

  /** As in peer-identities.ts, a peer that lost its disk is sent its outcomes again, with their writes. */
  #meet(peer: string, incarnation: number): void {
    const { scope } = this.#happening;
    this.ledger.enterDurably(identityOf(scope, peer, incarnation));
    if (scope.losesDisk) this.store.whenDurable(() => this.#loopback.during(() => this.core.coordinator.peerUp(peer)));
  }

  #at(nowMs: number, work: () => void): void {
    this.#nowMs = nowMs;
    work();
    this.#nowMs = 0;
  }

  /** What is added in one turn departs together at its end. */
  #start(batch: number, body: number): void {
    const { bodies, scope: { epoch, plans, orderedNumber } } = this.#happening;
    const protocolNumber = this.#protocolOf(batch);
    for (const { plan, versions, bytes } of bodies.parts(body)) {
      this.begun.add(plan);
      if (plan + 1 === orderedNumber) continue;
      if (!plans[plan]!.lists) for (const version of versions) this.clock.observe(version);
      this.#batches.add({
        number: plan + 1, epoch, protocolNumber, protocol: protocols[protocolNumber] as CommitProtocol,
        bytes, body: this.ledger.parse(bytes), deadlineAtMs: Number.POSITIVE_INFINITY, isAlone: this.#happening.scope.isRound,
        onOutcome: (decision) => void this.facts.push({ plan, decision }),
        onHandedOver: () => {},
      }, orderedNumber !== null && batch === 0);
    }
  }

  /** As the coordinator is told to. States must not depend on where the bytes lie. */
  #depart(start: CoordinationRequest): void {
    const { plans, batches } = this.#happening.scope;
    const planned = batches[plans[start.number - 1]!.batch]!;
    if (start.body.others.length + 1 !== planned.length) throw new Error('the coordinator has not formed the batch of the scope');
    if (start.body.others.length === 0) return this.core.coordinator.start(start);
    const bytes = this.#happening.bodies.same(start.bytes);
    this.core.coordinator.start({ ...start, bytes, body: this.ledger.parse(bytes) });
  }

  #protocolOf(batch: number): number {
    const { protocolNumbers } = this.#happening;
    return protocolNumbers[batch % protocolNumbers.length] as number;
  }

  /**
   * For locks that nobody takes away, which are those of a batch as a whole; or because a client asks, who lost its coordinator, does not know the protocol, and is
   * wrong about the groups. Of a part but a client asks.
   */
  #recover(plan: number, incarnation: number, isAsked: boolean): void {
    const { plans, batches, epoch, orderedNumber } = this.#happening.scope;
    const { batch } = plans[plan] as Plan;
    const mates = batches[batch] as readonly number[];
    const touchedBy = (some: readonly number[]): number[] => {
      const all = some.map((each) => plans[each] as Plan);
      const keys = [...all.flatMap(({ writes }) => writes), ...all.flatMap(({ reads }) => reads)];
      if (all.some(({ hold }) => hold !== undefined)) keys.push(...this.#happening.scope.keys);
      return [...new Set([...keys.map(this.topology.partitionOf), ...Array(all.some(({ lists }) => lists) ? partitions : 0).keys()])];
    };
    const isPart = mates.at(-1) !== plan;
    const named = plan + 1 === orderedNumber ? mates : [plan];
    const what = isAsked ? { protocolNumber: null, partitions: touchedBy(named).slice(-1) } : isPart ? { protocolNumber: null, partitions: touchedBy([plan]) } : { protocolNumber: this.#protocolOf(batch), partitions: touchedBy(mates) };
    this.askedFor |= 1 << plan;
    // Such a client may be told of an abort that did not happen, but must not cause one.
    const isMisnamed = isAsked && this.#happening.scope.isMisnamed;
    if (isMisnamed) this.mover?.adopt();
    this.core.recovery.start({ id: this.idOf(plan, incarnation), epoch: isMisnamed ? epochs.after : epoch, ...what }, 'explored', (decision) => {
      this.askedFor &= ~(1 << plan);
      if (decision !== UNDECIDED && !isMisnamed) this.facts.push({ plan, decision });
    });
  }

  #send(to: string, meant: Message): boolean {
    if (to !== this.topology.self && !this.up.has(to)) return false;
    if (meant[0] === Tag.vouch && this.#happening.scope.isStalled) return true;
    const message = this.#happening.mistake?.utters?.(meant, this.said) ?? meant;
    if (!this.#isBacked(to, message)) this.hollow.push(`${this.topology.self} sends ${to} ${JSON.stringify(message)}, which is not on its disk`);
    this.said.push([to, message]);
    if (to === this.topology.self) this.#loopback.push(message);
    return true;
  }

  /** What others build on must be on the disk: OK votes, promises, acceptances, and that an outcome is known. */
  #isBacked(to: string, message: Message): boolean {
    const { durable } = this.store;
    const has = (kind: JournalRecord[0], { node, incarnation, number }: TxnId, ...fields: readonly unknown[]): boolean => durable.some((record) => (
      record[0] === kind && record[1] === node && record[2] === incarnation && record[3] === number && fields.every((field, i) => record[4 + i] === field)));
    switch (message[0]) {
      case Tag.prepare:
        return namesOf(message)['endorsed'] !== true || has(Kind.prepared, idIn(message));
      case Tag.vote:
        if (namesOf(message)['accepted'] === true && !has(Kind.accepted, idIn(message), 0, '', message[5])) return false;
        return message[4] !== Vote.ok || this.#waitsForDecision(to, idIn(message)) || durable.some((record) => record[0] === Kind.prepared && record[1] === message[1] && record[2] === message[2] && record[3] === message[3] && record[6] === message[5]);
      case Tag.promise:
        return has(Kind.promised, idIn(message), message[4], message[5]);
      case Tag.accepted:
        return has(Kind.accepted, idIn(message), message[4], message[5]);
      case Tag.decided:
        return message[3].every((number) => {
          const id = { node: message[1], incarnation: message[2], number };
          return has(Kind.outcome, id) || this.ledger.isFinished(id);
        });
      default:
        return true;
    }
  }

  /** Is this the coordinator's vote for itself, which its decision will make durable? */
  #waitsForDecision(to: string, { node, number }: TxnId): boolean {
    return to === this.topology.self && node === to && protocols[this.#protocolOf(this.#happening.scope.plans[number - 1]!.batch)]!.ownVoteWaitsForDecision;
  }

  #handle(from: string, incarnation: number, message: Message): void {
    for (const part of messageBundles.unpack([message])) {
      this.#hearing = part;
      if (this.lister?.hear(from, part) !== true) this.core.step(from, part, incarnation);
    }
    this.#hearing = null;
  }
}

const idIn = ([, node, incarnation, number]: [number, string, number, number, ...unknown[]]): TxnId => ({ node, incarnation, number });
