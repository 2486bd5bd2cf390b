/**
 * The other side of a resync (resync.ts): what a replica says to a peer that may lack data which it once acknowledged.
 *
 * It confirms a partition to the peer as soon as every transaction that it had voted for there, when it was asked, is decided and applied.
 * That ends when it finds damage of its own in the partition, or when the session ends.
 */
import { namesOf } from '../../client/wire/messages/fields.ts';
import { Tag, type Attest, type Vouch } from '../../client/wire/messages/messages.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import type { SyncState } from '../store/sync-state.ts';
import { meetsEveryMajority, originalGroup } from './sync-sources.ts';

/** A transaction that this node voted for and does not know the outcome of. */
interface Undecided {
  readonly body: Uint8Array | null;
}

export interface ResyncAnswersOptions {
  readonly topology: Topology;
  readonly store: {
    readonly syncState: Pick<SyncState, 'isInSync' | 'isIntact' | 'count'>;
    readonly ownIdentity: { readonly isBootstrapping: boolean; readonly current: { readonly rebornAt: number } };
    whenDurable(action: () => void): void;
  };
  readonly ledger: { readonly undecided: ReadonlySet<Undecided>; parse(body: Uint8Array): { readonly partitions: readonly number[] } };
  readonly clock: { readonly last: number };
  readonly outbox: Outbox;
  readonly during: (work: () => void) => void;
  /** Without it, `tick` is all there is. */
  readonly after?: (delayMs: number, action: () => void) => unknown;
  readonly incarnation: number;
  /** No transaction of this incarnation with this number, or one above it, has begun. */
  readonly nextNumber: () => number;
  /** If the peer has lost its data, has clients give up the numbers below `nextNumber`, and says so. */
  readonly renewNumbersFor?: (peer: string) => boolean;
}

/** Most transactions are decided by then, and with a single replica its keys wait meanwhile. */
const commitMs = 5;

/** What a peer has asked for. */
interface IncomingRequest {
  readonly request: number;
  /** A peer of 0.6.0 would take stale rows from a source that is not in sync (ranges/history-transfer.ts). */
  readonly acceptsIntact: boolean;
  /** The peer was told from which of this node's transactions on it knows all that it did. */
  hasHorizon: boolean;
  /**
   * For each partition that is not drained yet the transactions that are waited for: those that were undecided there. Null while this
   * node's own copy is no source, for then it can't say which these are.
   */
  readonly waiting: Map<number, Set<Undecided> | null>;
  readonly drained: Set<number>;
}

export class ResyncAnswers {
  readonly #options: ResyncAnswersOptions;
  /** By the peer that asked. */
  readonly #incoming = new Map<string, IncomingRequest>();
  /** Told in this session to peers that lost their data: each new one would cost all clients their numbers again. */
  readonly #horizons = new Map<string, number>();

  constructor(options: ResyncAnswersOptions) {
    this.#options = options;
  }

  /** Answered when the view, and all that is known of the peer's incarnations, is durable. */
  onVouch(from: string, message: Vouch): void {
    const [, request, partitions] = message;
    const acceptsIntact = namesOf(message)['acceptsIntact'] === true;
    const { topology, store, outbox, during } = this.#options;
    this.#incoming.delete(from);
    store.whenDurable(() => during(() => {
      if (!outbox.isUp(from)) return;
      const shared = partitions.filter((partition) => topology.vouchesFor(partition) && topology.groupOf(partition).members.includes(from));
      const waiting = new Map(shared.map((partition) => [partition, null]));
      this.#incoming.set(from, { request, acceptsIntact, hasHorizon: false, waiting, drained: new Set() });
      // It has to know that this node has the view, also if there is nothing to confirm (sync-sources.ts).
      if (topology.full?.change) outbox.send(from, [Tag.drained, request, [], 0]);
      this.tick();
      if (topology.full?.change && waiting.size > 0) this.#options.after?.(commitMs, () => this.tick());
    }));
  }

  onAttest(from: string, [, request, partitions]: Attest): void {
    const incoming = this.#incoming.get(from);
    if (incoming?.request !== request) return;
    this.#options.outbox.send(from, [Tag.attested, request, partitions.filter((partition) => incoming.drained.has(partition))]);
  }

  peerDown(peer: string): void {
    this.#incoming.delete(peer);
    this.#horizons.delete(peer);
  }

  viewChanged(): void {
    for (const { waiting, drained } of this.#incoming.values()) {
      for (const partition of [...waiting.keys(), ...drained]) {
        if (!this.#options.topology.vouchesFor(partition)) for (const partitions of [waiting, drained]) partitions.delete(partition);
      }
    }
  }

  /** This node's own copy is out of sync: what it said of the partition does not count any more. */
  outOfSync(partition: number): void {
    for (const { waiting, drained } of this.#incoming.values()) {
      if (drained.delete(partition) || waiting.has(partition)) waiting.set(partition, null);
    }
  }

  tick(): void {
    if (this.#incoming.size === 0) return;
    const { outbox, clock } = this.#options;
    const mayTellHorizon = this.#isNewestIncarnation;
    for (const [peer, incoming] of this.#incoming) {
      const { request, waiting, drained } = incoming;
      if (mayTellHorizon && !incoming.hasHorizon) incoming.hasHorizon = this.#tellHorizon(peer, request);
      const due = [...waiting].filter(([partition, awaited]) => awaited === null && this.#isSource(partition, incoming));
      if (due.length > 0) this.#takeStock(due.map(([partition]) => partition), waiting);
      const now: number[] = [];
      for (const [partition, awaited] of waiting) {
        if (awaited === null || [...awaited].some((record) => this.#options.ledger.undecided.has(record))) continue;
        waiting.delete(partition);
        drained.add(partition);
        now.push(partition);
      }
      if (now.length > 0) outbox.send(peer, [Tag.drained, request, now, clock.last]);
    }
  }

  /**
   * A replica that has left does not resync, so it would never answer if it had to be in sync (sync-sources.ts). But only a source that
   * is in sync passes on the collection mark, so one that is not must not suffice for the original group.
   */
  #isSource(partition: number, { acceptsIntact }: IncomingRequest): boolean {
    const { topology, store: { syncState } } = this.#options;
    if (syncState.isInSync(partition)) return true;
    if (!acceptsIntact || topology.isMine(partition) || !syncState.isIntact(partition)) return false;
    return !meetsEveryMajority(originalGroup(topology, partition), [topology.self]);
  }

  /**
   * Clients hold numbers from below the horizon. If they went on with those, the peer would be silent about new transactions for long after
   * it is in sync, and the loss of another disk would leave them undecided for ever.
   */
  #tellHorizon(peer: string, request: number): boolean {
    const { outbox, incarnation, nextNumber, renewNumbersFor } = this.#options;
    const horizon = this.#horizons.get(peer) ?? nextNumber();
    const isSent = outbox.send(peer, [Tag.fenced, request, incarnation, horizon]);
    if (isSent && !this.#horizons.has(peer) && renewNumbersFor?.(peer) === true) this.#horizons.set(peer, horizon);
    return isSent;
  }

  /**
   * Is it certain that no earlier incarnation of this node had a greater number than the present one? Only then do the present numbers mark
   * off all transactions of before.
   *
   * A new node may be in the place of one whose disk was lost, which it does not know before the bootstrap has ended. A node that lost its
   * data may have lost it more than once, and know only of the last time; it learns of the others while it resyncs.
   */
  get #isNewestIncarnation(): boolean {
    const { syncState, ownIdentity } = this.#options.store;
    return !ownIdentity.isBootstrapping && (ownIdentity.current.rebornAt === 0 || syncState.count === 0);
  }

  /** Notes which transactions are undecided in these partitions now. */
  #takeStock(due: readonly number[], waiting: IncomingRequest['waiting']): void {
    const { ledger } = this.#options;
    const partitions = new Set(due);
    for (const partition of partitions) waiting.set(partition, new Set());
    for (const record of ledger.undecided) {
      if (record.body === null) continue;
      for (const partition of ledger.parse(record.body).partitions) if (partitions.has(partition)) waiting.get(partition)?.add(record);
    }
  }
}
