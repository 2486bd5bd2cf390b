/**
 * The components that a node incarnation has in addition to its commit core in scopes where a partition moves or a disk is
 * lost: the real view adoption, the vote gate, and both sides of a resync.
 *
 * Two things are attached to messages instead of being separate events. First, the notice of a view arrives with its
 * sender's next message. An earlier arrival is equivalent to a spontaneous adoption, which is explored in every state.
 * Second, the exchange is a single step. It delivers what the sync source had when it sent `drained`, which is the
 * least that a real exchange can deliver. Likewise, the data losses that a coordinator knows of arrive with its prepare.
 */
import { Tag, type Drained, type Message, type Vouch } from '../../../client/wire/messages/messages.ts';
import type { Key, Version } from '../../../client/wire/messages/transaction.ts';
import type { HybridClock } from '../../../node/commit/clock.ts';
import type { CommitCore } from '../../../node/commit/core.ts';
import type { Ledger } from '../../../node/commit/replica/ledger.ts';
import type { Outbox } from '../../../node/membership/outbox.ts';
import type { Topology } from '../../../node/membership/topology.ts';
import type { VoteGate } from '../../../node/membership/vote-gate.ts';
import { ViewAdoption, type ViewAdoptionOptions } from '../../../node/moves/views.ts';
import { ResyncAnswers } from '../../../node/rejoin/resync-answers.ts';
import { Resync } from '../../../node/rejoin/resync.ts';
import { Kind, type JournalRecord } from '../../../node/store/records.ts';
import { diskOf, epochs, movingPartition, type Change } from './change.ts';
import type { MemoryStore } from './journal.ts';

/** The data attached to a message from a node that has the new view, or from any node where disks are lost. */
export interface Enclosure {
  readonly rows: readonly (readonly [Key, Version])[];
  readonly losses: readonly (readonly [node: string, rebornAt: number])[];
}

/** A node's state for the moving partition. `level` means that its resync is complete. */
export type Standing = 'before' | 'outOfSync' | 'unlevel' | 'level' | 'unconcerned';

export interface MoverOptions {
  /** Null, like `views`, where a disk is lost instead. */
  readonly change: Change | null;
  readonly keys: readonly Key[];
  readonly views: ViewAdoption | null;
  readonly gate: VoteGate;
  readonly nextNumber: () => number;
  readonly topology: Topology;
  readonly store: MemoryStore;
  readonly ledger: Ledger;
  readonly clock: HybridClock;
  readonly core: CommitCore;
  readonly outbox: Outbox;
  readonly during: (work: () => void) => void;
  readonly incarnation: number;
}

/** After a restart the view comes from the table, so the node has it before it replays votes from earlier views. */
export function restoreViews({ records: [stored] }: Change, topology: Topology, memory: MemoryStore): ViewAdoption {
  const { syncState, ownIdentity } = memory;
  const append = (record: JournalRecord): void => memory.append(record);
  const store = { syncState, ownIdentity, append, storeId: diskOf(topology.self), view: { keep() {} } };
  const views = new ViewAdoption({
    topology,
    stored,
    store: store as unknown as ViewAdoptionOptions['store'],
    nowMs: () => 0,
    outcomeRetentionMs: Number.MAX_SAFE_INTEGER,
  });
  for (const record of memory.durable) if (record[0] === Kind.view) views.replay(record);
  return views;
}

/** What a node loses with its disk. */
export function ownPartitions(topology: Topology, keys: readonly Key[]): number[] {
  return [...new Set(keys.map(topology.partitionOf))].filter((partition) => topology.isMine(partition));
}

export class Mover {
  readonly resync: Resync;
  readonly answers: ResyncAnswers;
  readonly #options: MoverOptions;
  /**
   * The state of `resync` and `answers` follows from their messages. These maps hold the last message sent to each peer
   * in this session, as requester and as sync source.
   */
  readonly #asked = new Map<string, Tag>();
  readonly #answered = new Map<string, string>();
  /**
   * State that outlives a session: the peers whose `vouch` is waiting for the disk, and the replies of sync sources.
   */
  readonly #waiting: string[] = [];
  readonly #evidence = new Map<string, 'answered' | 'attested'>();
  /**
   * A session has one request, which is sent as number 0. Its real number would only reveal the order in which sessions
   * were opened.
   */
  readonly #requests = new Map<string, number>();
  /** After a loss, each partition resyncs at its own pace. By peer, the steps that were sent in this session. */
  readonly #steps = new Map<string, Set<string>>();

  constructor(options: MoverOptions) {
    this.#options = options;
    const outbox: Outbox = {
      isUp: (peer) => options.outbox.isUp(peer),
      send: (to, message) => this.#send(to, message),
    };
    this.answers = new ResyncAnswers({ ...options, outbox });
    this.resync = new Resync({
      ...options,
      outbox,
      exchangeSoon: () => 0,
      outOfSync: (partition) => this.answers.outOfSync(partition),
    });
    const adopted = (): void => [this.answers, this.resync, options.core].forEach((part) => part.viewChanged());
    options.views?.reportTo({ tellPeers() {}, mayAdopt: () => true, adopted });
  }

  #send(to: string, message: Message): boolean {
    const { outbox, change, ledger } = this.#options;
    // After a loss a sync source goes on voting, so it matters which transactions it waits for.
    if (message[0] === Tag.fenced && change === null)
      this.#answered.set(
        to,
        [...ledger.undecided]
          .map(({ id }) => id.number)
          .sort()
          .join(),
      );
    if (change === null && (message[0] === Tag.drained || message[0] === Tag.attest)) {
      const steps = message[2].map((partition) => `${message[0]} ${partition}`);
      this.#steps.set(to, new Set([...(this.#steps.get(to) ?? []), ...steps]));
    }
    if (message[0] === Tag.drained) this.#answered.set(to, message[2].length === 0 ? 'waiting' : 'drained');
    if (message[0] !== Tag.vouch && message[0] !== Tag.attest) return this.#isIdle(message) || outbox.send(to, message);
    if (message[0] === Tag.vouch && this.#asked.has(to))
      throw new Error(`${to} gets two resync requests in one session`);
    this.#asked.set(to, message[0]);
    this.#requests.set(to, message[1]);
    return outbox.send(to, [message[0], 0, message[2]]);
  }

  /**
   * In a move, omits memory horizons, which need a lost disk. Also omits empty replies in a group of odd size, where the
   * sync sources already form a majority.
   */
  #isIdle(message: Message): boolean {
    if (this.#options.change === null) return false;
    const isOdd = this.#options.topology.at(epochs.before).groupOf(movingPartition).members.length % 2 === 1;
    return message[0] === Tag.fenced || (message[0] === Tag.drained && message[2].length === 0 && isOdd);
  }

  get standing(): Standing {
    const { topology, store, change } = this.#options;
    if (store.ownIdentity.current.rebornAt > 0) return this.#outOfSync.length === 0 ? 'level' : 'outOfSync';
    if (change === null) return 'unconcerned';
    const move = topology.unsettledMoveOf(movingPartition);
    if (move === undefined) return 'before';
    if (!store.syncState.isInSync(movingPartition)) return 'outOfSync';
    if (this.resync.lacksEvidence(movingPartition)) return 'unlevel';
    return topology.isMine(movingPartition) && (move.added ?? topology.self) === topology.self
      ? 'level'
      : 'unconcerned';
  }

  get #outOfSync(): number[] {
    const { topology, keys, store } = this.#options;
    return ownPartitions(topology, keys).filter((partition) => !store.syncState.isInSync(partition));
  }

  describe(): string {
    const { store, keys, ledger, nextNumber } = this.#options;
    const asking = this.standing === 'level' ? [] : [...this.#asked, ...this.#evidence].sort();
    const answering = [this.#waiting.toSorted(), [...this.#answered].sort()];
    const horizons = [nextNumber(), ledger.histories.identities.storedMemoryHorizons().sort()];
    const steps = [...this.#steps].flatMap(([peer, sent]) => [...sent].map((step) => `${peer} ${step}`)).sort();
    return JSON.stringify([
      this.standing,
      this.#outOfSync,
      steps,
      asking,
      answering,
      horizons,
      keys.map((key) => store.newestOf(key)),
    ]);
  }

  adopt(): void {
    const { views, change } = this.#options;
    if (change === null) return;
    const [, [, version, bytes]] = change.records;
    views?.learn(version, bytes);
  }

  enclosureOf(message: Message): Enclosure | null {
    const { topology, store, keys, change, ledger } = this.#options;
    if (change !== null && topology.epoch !== epochs.after) return null;
    const drained =
      message[0] === Tag.drained ? keys.filter((key) => message[2].includes(topology.partitionOf(key))) : [];
    const losses = message[0] === Tag.prepare ? [...ledger.histories.identities.dataLosses] : [];
    return { losses, rows: drained.map((key) => [key, store.newestOf(key)]) };
  }

  /** False if the message is for the commit core. */
  hear(from: string, message: Message, { rows, losses }: Enclosure): boolean {
    const request = this.#requests.get(from) ?? 0;
    this.adopt();
    this.#options.gate.heard(from, new Map(losses));
    if (message[0] === Tag.vouch) this.#onVouch(from, message);
    else if (message[0] === Tag.attest) this.answers.onAttest(from, message);
    else if (message[0] === Tag.drained) this.#exchange(from, [Tag.drained, request, message[2], message[3]], rows);
    else if (message[0] === Tag.attested) this.resync.onAttested(from, [Tag.attested, request, message[2]]);
    else if (message[0] === Tag.fenced) this.resync.onFenced(from, [Tag.fenced, request, message[2], message[3]]);
    else return false;
    if (message[0] === Tag.drained && message[2].length === 0 && !this.#evidence.has(from))
      this.#evidence.set(from, 'answered');
    if (message[0] === Tag.attested) this.#evidence.set(from, 'attested');
    if (message[0] === Tag.attested && this.#options.change === null)
      this.#evidence.set(`${from} ${JSON.stringify(message[2])}`, 'attested');
    return true;
  }

  #onVouch(from: string, message: Vouch): void {
    this.answers.onVouch(from, message);
    this.#waiting.push(from);
    this.#options.store.whenDurable(() => this.#waiting.shift());
  }

  #exchange(from: string, message: Drained, rows: Enclosure['rows']): void {
    this.resync.onDrained(from, message);
    const due = this.#options.change === null ? message[2] : this.resync.nextTargetedSync()?.partitions;
    for (const partition of due ?? []) {
      for (const [key, version] of rows) this.#options.store.copy(key, version);
      this.resync.passed(from, partition, 1);
    }
  }

  peerDown(peer: string): void {
    this.resync.peerDown(peer);
    this.answers.peerDown(peer);
    this.#asked.delete(peer);
    this.#steps.delete(peer);
    this.#answered.delete(peer);
  }

  /** Runs after every event. Sending a message later is equivalent to delivering it later. */
  tick(): void {
    this.answers.tick();
    this.resync.tick();
  }
}
