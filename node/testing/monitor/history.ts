/**
 * What one learns of a cluster's transactions and of its nodes' incarnations by reading all messages: what rules check messages
 * against. It judges nothing.
 */
import { fieldsOf, namesOf, type Fields } from '../../../client/wire/messages/fields.ts';
import type { KeyRange } from '../../../client/wire/placement/key-range.ts';
import { Tag, Vote, type Hello, type Message, type MessageOf, type Welcome } from '../../../client/wire/messages/messages.ts';
import { Placement } from '../../../client/wire/placement/placement.ts';
import {
  ABORT, formatTxnId, UNDECIDED, type Decision, type Key, type TxnId, type Version,
} from '../../../client/wire/messages/transaction.ts';
import type { View } from '../../../client/wire/placement/view.ts';
import { contentOf } from '../checker/commits.ts';
import { abstains } from './commit-rules.ts';
import { getOrAdd } from './get-or-add.ts';
import type { Observed } from './rule.ts';
import { Scans } from './scans.ts';
import { Views } from './views.ts';

export interface Transaction {
  readonly name: string;
  /** When its first message was sent. */
  readonly sinceMs: number;
  /** Of the view in which it began, once its prepare was sent. */
  epoch: number;
  reads: readonly (readonly [Key, Version])[];
  writes: readonly Key[];
  ranges: readonly KeyRange[];
  /** Of a batch, the names of its members besides the one whose name it has. */
  others: readonly string[];
  /** Of an ordered batch, how far the version of each write is above the decision. Otherwise empty. */
  writeOffsets: readonly number[];
  decision: Decision;
  /** Who has proposed a decision. */
  readonly proposers: Set<string>;
  /** By replica, its OK vote. */
  readonly votes: Map<string, { readonly timestamp: number; readonly atMs: number }>;
  /** By replica, the groups to which it has limited that vote. */
  readonly partialVotes: Map<string, readonly string[]>;
}

export const keysOf = ({ reads, writes }: Transaction): Key[] => [...reads.map(([key]) => key), ...writes];

/** The keys that a committed transaction wrote, each with its version. An ordered batch may have several versions of a key. */
export const versionsOf = ({ writes, writeOffsets, decision }: Transaction): (readonly [Key, Version])[] =>
  writes.map((key, i) => [key, decision + (writeOffsets[i] ?? 0)]);

/** Does a node ask a replica about keys? */
export function asksReplica(message: Message): message is MessageOf<typeof Tag.peek | typeof Tag.confirm | typeof Tag.confirmAt> {
  return message[0] === Tag.peek || message[0] === Tag.confirm || message[0] === Tag.confirmAt;
}

/** A question about keys to a replica. */
export interface Question {
  readonly keys: readonly Key[];
  readonly epoch: number;
  /** A client's, which a replica answers by itself and any other node from a majority. */
  readonly isRead: boolean;
  /** For a confirmation: those to be confirmed. */
  readonly versions: readonly Version[];
  /** And the instant that it bars. */
  readonly at?: Version | undefined;
  /** Of each key, all that is committed when it is asked must be known. Set when the question arrives. */
  isLinearizable: boolean;
  /** The client has allowed a local answer, which the chronicle checks instead. */
  readonly mayBeStale?: boolean;
}

export interface Incarnation {
  readonly name: string;
  readonly rebornAt: number;
  /** When the node sent its first message after it had lost its data; -1 if it never had. */
  readonly rebornAtMs: number;
}

export class History {
  /** Of the first view: the ring, until a node speaks that has a list on its disk. */
  placement: Placement;
  readonly views: Views;
  readonly scans: Scans;
  /** By process, the list that it has greeted with. It may ask for votes by that before any disk has one. */
  readonly proposed = new Map<string, Placement>();
  /** When the message that is looked at was sent or received. */
  nowMs = 0;
  readonly #transactions = new Map<string, Transaction>();
  /** By the names of its members, except the one whose name the batch has. */
  readonly #batches = new Map<string, Transaction>();
  readonly #incarnations = new Map<string, Incarnation>();
  /** By who asks, who is asked, and the question's number; null if it is answered, or two have the same. */
  readonly #questions = new Map<string, Question | null>();
  /** By which each has come. */
  readonly #connections = new WeakMap<Question, number | undefined>();
  /** What the present message answers. */
  answered: Question | null = null;
  /** Transactions that delete the key, each with the distance of the deletion's version from its decision. */
  readonly #deletions = new Map<Key, (readonly [Transaction, offset: number])[]>();
  /** The newest version of each key that was said to be committed. */
  readonly committed = new Map<Key, Version>();
  /** The latest timestamp up to which tombstones of a partition may have been collected. */
  readonly #collected = new Map<number, number>();
  readonly undecided = new Set<Transaction>();
  /** Called when a transaction is said to be committed, for the first time. */
  readonly onCommitted: ((transaction: Transaction) => void)[] = [];
  /** Called when a node sends its first message after it has lost its data. */
  readonly onReborn: ((node: string) => void)[] = [];

  constructor(view: View) {
    this.placement = new Placement(view);
    this.views = new Views(() => this.placement);
    this.scans = new Scans(this.views, (key) => this.placement.partitionOf(key));
  }

  /** In the newest view, unless told. */
  isReplica(node: string, key: Key, epoch?: number): boolean {
    return this.views.groupOf(this.placement.partitionOf(key), epoch).includes(node);
  }

  /** A node that is a transaction's only acceptor proposes to itself, so only its log shows that it has recovered the transaction. */
  recovered(node: string, name: string): void {
    this.#transactions.get(name)?.proposers.add(node);
  }

  transaction(id: TxnId): Transaction {
    const name = formatTxnId(id);
    return getOrAdd(this.#transactions, name, () => {
      const transaction: Transaction = {
        name, sinceMs: this.nowMs, epoch: 1, reads: [], writes: [], ranges: [], others: [], writeOffsets: [], decision: UNDECIDED,
        proposers: new Set(), votes: new Map(), partialVotes: new Map(),
      };
      this.undecided.add(transaction);
      return transaction;
    });
  }

  /** The transaction without the keys for which the replica's vote does not count. */
  votedPart(replica: string, id: TxnId): Transaction {
    const transaction = this.transaction(id);
    const { partialVotes, reads, writes, epoch } = transaction;
    if (!partialVotes.has(replica)) return transaction;
    const counts = (key: Key): boolean => !abstains(transaction, replica, this.views.groupOf(this.placement.partitionOf(key), epoch));
    return { ...transaction, reads: reads.filter(([key]) => counts(key)), writes: writes.filter(counts) };
  }

  /** The batch in which the transaction of this name is, if it goes by the name of another member. */
  batchOf(name: string): Transaction | undefined {
    return this.#batches.get(name);
  }

  /** The present one. */
  incarnationOf(node: string): Incarnation | undefined {
    return this.#incarnations.get(node);
  }

  /**
   * May the key be deleted since it had this version? What is undecided may come to either, and of what happens on one replica
   * alone there are no messages.
   */
  mayBeDeleted(key: Key, since: Version, upTo = Infinity): boolean {
    if (this.views.hasHadSingles) return true;
    return this.#deletedAt(key).some((version) => version === UNDECIDED || (version >= since && version <= upTo));
  }

  /** And may its tombstone be gone? */
  mayBeCollected(key: Key, since: Version): boolean {
    return this.mayBeDeleted(key, since, this.#collected.get(this.placement.partitionOf(key)) ?? 0);
  }

  #deletedAt(key: Key): Decision[] {
    return (this.#deletions.get(key) ?? []).map(([{ decision }, offset]) => (decision > ABORT ? decision + offset : decision));
  }

  /** The question of that number, if it is still to be answered. */
  questionOf(from: string, to: string, request: number): Question | null {
    return this.#questions.get(`${from}>${to}:${request}`) ?? null;
  }

  sent(observed: Observed): void {
    const { from, to, message } = observed;
    this.views.sent(observed);
    this.scans.sent(observed);
    this.answered = null;
    switch (message[0]) {
      case Tag.hello:
      case Tag.welcome:
        return this.#greeted(from, to, fieldsOf(message));
      case Tag.peek:
      case Tag.confirm:
      case Tag.confirmAt:
      case Tag.read:
      case Tag.get: {
        const { request, keys, epoch } = fieldsOf(message);
        const versions = message[0] === Tag.confirm || message[0] === Tag.confirmAt ? fieldsOf(message).versions : [];
        const at = message[0] === Tag.confirmAt ? fieldsOf(message).at : undefined;
        const name = `${from}>${to}:${request}`;
        // A number is for one question of a session. Somebody hostile may use it for several.
        const isNew = !this.#questions.has(name);
        const isLinearizable = message[0] === Tag.get;
        const [isRead, mayBeStale] = [message[0] === Tag.read, 'staleMs' in namesOf(message)];
        this.#questions.set(name, isNew ? { keys, epoch, versions, at, isLinearizable, isRead, mayBeStale } : null);
        return;
      }
      case Tag.peeked:
      case Tag.confirmed:
      case Tag.declined:
      case Tag.values: {
        const { request } = fieldsOf(message);
        const question = this.questionOf(to, from, request);
        // It answers a process that is dead, whose successor has given that number to another question.
        if (question !== null && this.#connections.get(question) !== observed.connection) return;
        // No message says in which of the two ways a node has answered that has come or gone.
        this.answered = question?.isRead === true && question.keys.some((key) => this.#hasMoved(from, key)) ? null : question;
        if (question !== null && 'isConfirmed' in namesOf(message)) question.isLinearizable = true;
        if (question?.mayBeStale === true && 'isLocal' in namesOf(message)) this.answered = null;
        this.#questions.set(`${to}>${from}:${request}`, null);
        return;
      }
      case Tag.bar: {
        const { at, partitions } = fieldsOf(message);
        for (const partition of partitions) this.#collected.set(partition, Math.max(at, this.#collected.get(partition) ?? 0));
        return;
      }
      default:
        this.#learn(from, message);
    }
  }

  received(observed: Observed): void {
    const { from, to, message, connection } = observed;
    this.scans.received(observed);
    if (!asksReplica(message) && message[0] !== Tag.read && message[0] !== Tag.get) return;
    const question = this.questionOf(from, to, fieldsOf(message).request);
    if (question === null) return;
    this.#connections.set(question, connection);
    // Who does not keep all keys of a read has to ask those who do. The placement may be newer than the read.
    if (question.isRead) question.isLinearizable = !question.keys.every((key) => this.isReplica(to, key));
  }

  #hasMoved(node: string, key: Key): boolean {
    return this.views.switchesOf(this.placement.partitionOf(key)).some(({ added, removed }) => added === node || removed === node);
  }

  /** What a message says about a transaction. */
  #learn(from: string, message: Observed['message']): void {
    if ((message[0] === Tag.vote || message[0] === Tag.promise) && 'onlyIn' in namesOf(message)) {
      this.transaction(fieldsOf(message)).partialVotes.set(from, namesOf(message)['onlyIn'] as string[]);
    }
    switch (message[0]) {
      case Tag.accept:
        this.transaction(fieldsOf(message)).proposers.add(from);
        return;
      case Tag.vote: {
        const fields = fieldsOf(message);
        if (fields.vote === Vote.ok) this.transaction(fields).votes.set(from, { timestamp: fields.detail, atMs: this.nowMs });
        return;
      }
      case Tag.prepare:
      case Tag.promise:
      case Tag.decide: {
        const fields = fieldsOf(message);
        if (message[0] === Tag.prepare) this.transaction(fields).epoch = fieldsOf(message).epoch;
        // A coordinator that is cut off asks only itself.
        if (message[0] === Tag.promise && fields.body !== null && keysOf(this.transaction(fields)).length === 0) {
          this.transaction(fields).epoch = Math.max(1, fieldsOf(message).epoch);
        }
        if (fields.body !== null) this.#learnBody(fields, fields.body);
        if ('decision' in fields) this.#learnDecision(fields, fields.decision);
        return;
      }
      case Tag.finished: {
        const fields = fieldsOf(message);
        // That a node keeps no commit of that name does not say that there was none.
        if (fields.outcome !== ABORT) this.#learnDecision(fields, fields.outcome);
        return;
      }
      default:
    }
  }

  #greeted(from: string, to: string, { nodeId, storeId, incarnation, rebornAt, nonce }: Fields<Hello | Welcome>): void {
    // What was asked in an earlier session is not answered any more.
    for (const question of this.#questions.keys()) {
      if (question.startsWith(`${from}>${to}:`) || question.startsWith(`${to}>${from}:`)) this.#questions.delete(question);
    }
    if (nodeId === null) return;
    const name = [storeId, incarnation, rebornAt, nonce].join(':');
    const before = this.#incarnations.get(from);
    if (before?.name === name) return;
    const isReborn = rebornAt > 0 && before?.rebornAt !== rebornAt;
    const rebornAtMs = isReborn ? this.nowMs : rebornAt > 0 ? (before?.rebornAtMs ?? -1) : -1;
    this.#incarnations.set(from, { name, rebornAt, rebornAtMs });
    if (isReborn) for (const tell of this.onReborn) tell(from);
  }

  #learnBody(id: TxnId, bytes: Uint8Array): void {
    const transaction = this.transaction(id);
    if (transaction.writes.length + transaction.reads.length > 0) return;
    const { reads, writes, ranges, others, writeOffsets } = contentOf(bytes);
    transaction.others = others.map((number) => formatTxnId({ node: id.node, incarnation: id.incarnation, number }));
    for (const other of transaction.others) this.#batches.set(other, transaction);
    transaction.reads = reads;
    transaction.ranges = ranges;
    transaction.writes = writes.map(([key]) => key);
    transaction.writeOffsets = writeOffsets;
    writes.forEach(([key, value], i) => {
      if (value === null) getOrAdd(this.#deletions, key, () => []).push([transaction, writeOffsets[i] ?? 0]);
    });
  }

  #learnDecision(id: TxnId, decision: Decision): void {
    const transaction = this.transaction(id);
    if (decision === UNDECIDED || transaction.decision !== UNDECIDED) return;
    transaction.decision = decision;
    this.undecided.delete(transaction);
    if (decision === ABORT) return;
    for (const [key, version] of versionsOf(transaction)) this.committed.set(key, Math.max(version, this.committed.get(key) ?? 0));
    for (const tell of this.onCommitted) tell(transaction);
  }
}
