/**
 * How a copy of a partition comes back in sync: by evidence from the other replicas.
 *
 * What this node may lack of a partition is what was committed with its vote, and what it answered with. Of n replicas a majority m voted
 * for that, so at least m - 1 of the n - 1 others did, and any n - m + 1 of them include one who did. So it asks that many. Each of them
 * must itself be in sync there, or intact if it has left (sync-sources.ts), and with each
 *
 *   1. `vouch` begins it. The peer answers `fenced`: where the numbers of its own transactions stand, which is this node's memory horizon;
 *   2. `drained`: every transaction that the peer had voted for there when it was asked, and was undecided, is decided and applied. With it
 *      comes the latest timestamp that the peer knows: no write shall come before what was read meanwhile;
 *   3. then an exchange that begins now brings whatever is newer there, to its end, and the peer's past is taken over;
 *   4. `attest`, `attested`: the peer's copy has been so all the time.
 *
 * It begins anew with every session, and for a partition whenever one of the two finds damage there. What was attested stays true: it is in
 * the store by then.
 *
 * When a partition moves, the newcomer asks the group before it in the same way; after a removal all who stay do, while they go on voting,
 * and are *level* then (sync-sources.ts).
 */
import { addNames } from '../../client/wire/messages/fields.ts';
import { Tag, type Attested, type Drained, type Fenced, type Vouch } from '../../client/wire/messages/messages.ts';
import type { TargetedSync } from '../anti-entropy/targeted-sync.ts';
import { invariant } from '../invariant.ts';
import type { KnownIdentities } from '../membership/known-identities.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { SyncState } from '../store/sync-state.ts';
import { knowsView, meetsEveryMajority, syncSourceGroups } from './sync-sources.ts';

export interface ResyncOptions {
  readonly topology: Topology;
  readonly store: {
    readonly syncState: SyncState;
    readonly ownIdentity: { readonly isBootstrapping: boolean; readonly current: { readonly rebornAt: number } };
    whenDurable(action: () => void): void;
  };
  readonly clock: { observe(timestamp: number): void };
  readonly ledger: {
    raiseReadWatermark(partition: number, timestamp: number): void;
    readonly histories: {
      readonly identities: Pick<KnownIdentities, 'hasMemoryHorizon' | 'setMemoryHorizon' | 'dataLossCount'>;
    };
  };
  readonly outbox: Outbox;
  readonly during: (work: () => void) => void;
  /** Has an exchange, or only an errand, begin as soon as it can. All that begin from now on have ordinals above the one given back. */
  readonly exchangeSoon: (peer: string, isErrand: boolean) => number;
  /** See ranges/history-transfer.ts. Without it there is no past. */
  readonly historyTransfer?: { take(peer: string, partition: number, isWanted: () => boolean, done: () => void): void };
  /** This node's copy of the partition is out of sync: it must not confirm it to others. */
  readonly outOfSync: (partition: number) => void;
}

/** A partition on its way with one peer: asked for; drained there, so that an exchange counts that begins later; exchanged. */
type Stage =
  | { readonly at: 'asked' | 'recalling' | 'exchanged' }
  | { readonly at: 'drained'; readonly after: number; readonly isErrand: boolean };

/** The peers that have attested a partition, and those that have answered at all. */
interface Evidence {
  readonly attestedBy: Set<string>;
  readonly answeredBy: Set<string>;
  /** How often some node was known to have lost its data when the first did. */
  readonly dataLossCount: number;
}

/** What a peer is asked for, and how far that is. */
interface OutgoingRequest {
  readonly request: number;
  readonly partitions: Map<number, Stage>;
  /** Exchanged, and `attest` is to be sent. */
  exchanged: number[];
}

const asked: Stage = { at: 'asked' };
const exchanged: Stage = { at: 'exchanged' };

export class Resync {
  readonly #options: ResyncOptions;
  /** By peer. */
  readonly #outgoing = new Map<string, OutgoingRequest>();
  /** By partition. */
  readonly #evidence = new Map<number, Evidence>();
  /** Partitions whose evidence is complete since they last moved. */
  readonly #level = new Set<number>();
  /** Of the last view: its epoch, and the partitions whose moves were not settled. */
  #epoch: number;
  #moving: readonly number[];
  #lastRequest = 0;
  #askAgain = false;

  constructor(options: ResyncOptions) {
    this.#options = options;
    this.#epoch = options.topology.epoch;
    this.#moving = options.topology.partitionsWhere(this.#isMoving);
    this.#askAgain = options.topology.full !== null;
    this.#dismissOthers();
    options.store.syncState.onOutOfSync = (partition) => {
      this.#forget(partition);
      this.#askAgain = true;
      options.outOfSync(partition);
    };
  }

  /** A disk that was lost is out of sync as a whole, and can't tell which partitions this node keeps. */
  #dismissOthers(): void {
    const { topology, store: { syncState } } = this.#options;
    for (const partition of topology.partitionsWhere((each) => !topology.vouchesFor(each))) syncState.markInSync(partition);
  }

  #forget(partition: number): void {
    this.#evidence.delete(partition);
    this.#level.delete(partition);
    for (const outgoing of this.#outgoing.values()) outgoing.partitions.delete(partition);
  }

  /** What peers said before they had the view counts for nothing where a partition has moved, or has settled: then fewer are asked. */
  viewChanged(): void {
    const { topology } = this.#options;
    for (const partition of topology.partitionsWhere((each) => topology.hasMoved([each], this.#epoch))) this.#forget(partition);
    for (const partition of this.#moving) if (!this.#isMoving(partition)) this.#forget(partition);
    this.#epoch = topology.epoch;
    this.#moving = topology.partitionsWhere(this.#isMoving);
    this.#askAgain = true;
    this.tick();
  }

  readonly #isMoving = (partition: number): boolean => this.#options.topology.unsettledMoveOf(partition) !== undefined;

  lacksEvidence(partition: number): boolean {
    const { topology, store: { syncState } } = this.#options;
    const isUnlevel = topology.unsettledMoveOf(partition)?.added === null && !this.#level.has(partition);
    return topology.isMine(partition) && (isUnlevel || !syncState.isInSync(partition));
  }

  nextTargetedSync(isCopying: (partition: number) => boolean = () => false): TargetedSync | null {
    for (const [peer, outgoing] of this.#outgoing) {
      const due = [...outgoing.partitions].filter(([each, stage]) => stage.at === 'drained' && stage.isErrand && !isCopying(each));
      if (due.length > 0) return { peer, partitions: due.map(([partition]) => partition), isUrgent: true, ended: () => this.tick() };
    }
    return null;
  }

  peerUp(peer: string): void {
    this.#outgoing.delete(peer);
    this.#ask(peer);
  }

  peerDown(peer: string): void {
    this.#outgoing.delete(peer);
  }

  tick(): void {
    if (!this.#askAgain && this.#outgoing.size === 0) return;
    const { topology, outbox } = this.#options;
    if (this.#askAgain) {
      this.#askAgain = false;
      if (topology.full !== null) this.#reconsider();
      for (const id of topology.active) if (id !== topology.self && outbox.isUp(id)) this.#ask(id);
    }
    for (const [peer, outgoing] of this.#outgoing) {
      if (outgoing.exchanged.length === 0) continue;
      outbox.send(peer, [Tag.attest, outgoing.request, outgoing.exchanged]);
      outgoing.exchanged = [];
    }
  }

  /** Of a group of two, this node's own word may do. */
  #reconsider(): void {
    const { topology, store: { ownIdentity } } = this.#options;
    if (ownIdentity.isBootstrapping) return;
    this.#dismissOthers();
    for (const partition of topology.partitionsWhere((each) => this.lacksEvidence(each))) this.#conclude(partition);
  }

  onFenced(from: string, [, request, incarnation, number]: Fenced): void {
    const { store, ledger } = this.#options;
    const hasLostData = store.ownIdentity.current.rebornAt > 0;
    if (this.#outgoingTo(from, request) !== undefined && hasLostData) ledger.histories.identities.setMemoryHorizon(from, incarnation, number);
  }

  onDrained(from: string, [, request, partitions, timestamp]: Drained): void {
    const { clock, ledger, exchangeSoon } = this.#options;
    const outgoing = this.#outgoingTo(from, request);
    if (outgoing === undefined) return;
    if (partitions.length === 0) return [...outgoing.partitions.keys()].forEach((partition) => this.#count(from, partition, false));
    clock.observe(timestamp);
    const after = exchangeSoon(from, partitions.every(this.#isMoving));
    for (const partition of partitions) {
      if (!outgoing.partitions.has(partition)) continue;
      ledger.raiseReadWatermark(partition, timestamp);
      outgoing.partitions.set(partition, { at: 'drained', after, isErrand: this.#isMoving(partition) });
    }
  }

  /** The exchange with this ordinal has brought whatever is newer in the partition at the peer. */
  passed(peer: string, partition: number, ordinal: number): void {
    const outgoing = this.#outgoing.get(peer);
    const stage = outgoing?.partitions.get(partition);
    if (outgoing === undefined || stage?.at !== 'drained' || ordinal <= stage.after) return;
    const { historyTransfer } = this.#options;
    const recalling: Stage = { at: 'recalling' };
    const done = (): void => {
      outgoing.partitions.set(partition, exchanged);
      outgoing.exchanged.push(partition);
    };
    outgoing.partitions.set(partition, recalling);
    if (historyTransfer === undefined) done();
    else historyTransfer.take(peer, partition, () => this.#outgoing.get(peer)?.partitions.get(partition) === recalling, done);
  }

  onAttested(from: string, [, request, partitions]: Attested): void {
    const outgoing = this.#outgoingTo(from, request);
    if (outgoing === undefined) return;
    for (const partition of partitions) {
      // What was exchanged and is not attested is out of sync there too: it will be told as drained once more.
      if (outgoing.partitions.get(partition)?.at !== 'exchanged') continue;
      outgoing.partitions.delete(partition);
      this.#count(from, partition, true);
    }
  }

  #count(peer: string, partition: number, isAttested: boolean): void {
    const { attestedBy, answeredBy } = this.#evidenceOf(partition);
    answeredBy.add(peer);
    if (isAttested) attestedBy.add(peer);
    this.#conclude(partition);
  }

  #evidenceOf(partition: number): Evidence {
    const { dataLossCount } = this.#options.ledger.histories.identities;
    const evidence = this.#evidence.get(partition) ?? { attestedBy: new Set(), answeredBy: new Set(), dataLossCount };
    this.#evidence.set(partition, evidence);
    return evidence;
  }

  #conclude(partition: number): void {
    const { topology, store, ledger, during } = this.#options;
    const evidence = this.#evidenceOf(partition);
    const isInSync = store.syncState.isInSync(partition);
    const isIntact = store.syncState.isIntact(partition);
    const witnesses = [...evidence.attestedBy, ...isIntact ? [topology.self] : []];
    const groups = syncSourceGroups(topology, store.syncState, partition);
    if (!groups.every((group) => meetsEveryMajority(group, witnesses))) return;
    if (!isInSync && topology.full?.change && !groups.every((group) => knowsView(group, evidence.answeredBy, topology.self, isIntact))) return;
    // What was learned on the way, of the others' incarnations too, is durable before anything rests on it.
    store.whenDurable(() => during(() => {
      if (this.#evidence.get(partition) !== evidence) return;
      const isOfOthers = !evidence.attestedBy.has(topology.self);
      invariant(isOfOthers && !store.syncState.damaged.has(partition), 'a partition is taken for in sync without evidence', partition);
      this.#forget(partition);
      // A witness that has lost its disk since has lost the view too, and may vote in the old group again. The other witnesses tell of it.
      const isOutdated = ledger.histories.identities.dataLossCount !== evidence.dataLossCount;
      if (isOutdated && topology.full?.change) return void (this.#askAgain = true);
      this.#level.add(partition);
      store.syncState.markInSync(partition);
    }));
  }

  #outgoingTo(peer: string, request: number): OutgoingRequest | undefined {
    const outgoing = this.#outgoing.get(peer);
    return outgoing?.request === request ? outgoing : undefined;
  }

  /** For everything that its evidence is wanted for, from the beginning; unless it is being asked for all of that. */
  #ask(peer: string): void {
    const { store: { syncState, ownIdentity: { current: { rebornAt }, isBootstrapping } }, ledger, outbox } = this.#options;
    // A new node has nothing to be told again: it waits for the end of the bootstrap.
    if (isBootstrapping) return;
    const needsHorizon = rebornAt > 0 && !ledger.histories.identities.hasMemoryHorizon(peer);
    if (syncState.count === 0 && !needsHorizon && !this.#options.topology.full?.change) return;
    const partitions = this.#wantedFrom(peer);
    const current = this.#outgoing.get(peer);
    const isAsked = current === undefined
      ? partitions.length === 0 && !needsHorizon
      : partitions.every((partition) => current.partitions.has(partition));
    if (isAsked) return;
    const request = ++this.#lastRequest;
    this.#outgoing.set(peer, { request, partitions: new Map(partitions.map((partition) => [partition, asked])), exchanged: [] });
    const vouch: Vouch = [Tag.vouch, request, partitions];
    outbox.send(peer, partitions.some(this.#isMoving) ? addNames(vouch, { acceptsIntact: true }) : vouch);
  }

  #wantedFrom(peer: string): number[] {
    const { topology, store: { syncState } } = this.#options;
    return topology.own.filter((partition) => {
      if (!this.lacksEvidence(partition) || syncState.damaged.has(partition)) return false;
      const isWitness = syncSourceGroups(topology, syncState, partition).some(({ members }) => members.includes(peer));
      return isWitness && this.#evidence.get(partition)?.attestedBy.has(peer) !== true;
    });
  }
}
