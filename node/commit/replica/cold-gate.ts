/**
 * Holds a node's commit messages until the rows that they need are in memory. To the protocol that is a delay on the network:
 * locks, views and versions are checked afterwards, and held messages are lost when their session ends.
 *
 * A link carries the transactions of many clients, so others may pass. Only these keep their order: messages of one transaction,
 * transactions with a common key, and marks, which must follow the outcomes that they cover.
 */
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import { ABORT, formatTxnId, type TxnId } from '../../../client/wire/messages/transaction.ts';
import type { Topology } from '../../membership/topology.ts';
import type { DataLosses, VoteGate } from '../../membership/vote-gate.ts';
import { bodyOf, type ParsedBody } from '../body.ts';
import type { Ledger } from './ledger.ts';
import { waitsForRows, type Replica } from './cold-rows.ts';

export interface ColdGateOptions {
  readonly topology: Replica['topology'] & Pick<Topology, 'self'>;
  readonly store: Replica['store'];
  readonly ledger: Pick<Ledger, 'find' | 'parse'>;
  readonly gate: Pick<VoteGate, 'toldBy'>;
  readonly waitingBody: (id: TxnId) => Uint8Array | null;
  /** `told`: the data losses that the sender had reported before the message. */
  readonly pass: (from: string, message: Message, incarnation: number, told: DataLosses) => void;
  readonly endSession: (peer: string, why: string) => void;
}

interface Held {
  readonly message: Message;
  readonly incarnation: number;
  readonly told: DataLosses;
  /** Its transaction and its keys. */
  readonly names: readonly string[];
  readonly bytes: number;
  readonly followers: Held[];
  /** How many held messages it has to follow. */
  ahead: number;
}

interface Link {
  readonly from: string;
  /** By name, the last message that has it. */
  readonly last: Map<string, Held>;
  readonly sinceMarks: Set<Held>;
  bytes: number;
}

/** Flow control normally spares a slow replica long before this. Admission bounds a node's messages to itself. */
export const heldBytesMax = 64 * 1_024 * 1_024;
const uncheckedInstallsMax = 32;
const bytesPerName = 256;

export class ColdGate {
  readonly #options: ColdGateOptions;
  readonly #links = new Map<string, Link>();

  constructor(options: ColdGateOptions) {
    this.#options = options;
  }

  /** Returns false if the message can be handled now. */
  holds(from: string, message: Message, incarnation: number): boolean {
    if (this.#links.size === 0 && message[0] !== Tag.prepare && message[0] !== Tag.decide) return false;
    const known = this.#links.get(from);
    const ahead = known === undefined ? null : this.#aheadOf(known, message);
    if (ahead === null && !this.#waitsForRows(message, () => this.#release(link, held))) return false;
    const { topology, gate, endSession } = this.#options;
    const link: Link = known ?? { from, last: new Map(), sinceMarks: new Set(), bytes: 0 };
    const names = this.#namesOf(message);
    const bytes = (bodyOf(message)?.length ?? 0) + bytesPerName * (1 + names.length);
    const told = gate.toldBy(from);
    const held: Held = { message, incarnation, told, names, bytes, followers: [], ahead: ahead?.size ?? 0 };
    for (const other of ahead ?? []) other.followers.push(held);
    for (const name of names) link.last.set(name, held);
    if (message[0] === Tag.marks) link.sinceMarks.clear();
    link.sinceMarks.add(held);
    link.bytes += bytes;
    this.#links.set(from, link);
    if (link.bytes > heldBytesMax && from !== topology.self) endSession(from, 'too many commits wait for its table');
    return true;
  }

  peerDown(peer: string): void {
    this.#links.delete(peer);
  }

  #aheadOf({ last, sinceMarks }: Link, message: Message): ReadonlySet<Held> | null {
    if (message[0] === Tag.marks) return sinceMarks;
    const ahead = this.#namesOf(message).flatMap((name) => last.get(name) ?? []);
    return ahead.length === 0 ? null : new Set(ahead);
  }

  #release(link: Link, first: Held): void {
    const free = [first];
    for (const held of free) {
      if (this.#links.get(link.from) !== link) return;
      if (this.#waitsForRows(held.message, () => this.#release(link, held))) continue;
      for (const name of held.names) if (link.last.get(name) === held) link.last.delete(name);
      for (const follower of held.followers) if (--follower.ahead === 0) free.push(follower);
      link.sinceMarks.delete(held);
      if ((link.bytes -= held.bytes) === 0) this.#links.delete(link.from);
      this.#options.pass(link.from, held.message, held.incarnation, held.told);
    }
  }

  #namesOf(message: Message): string[] {
    const id = transactionOf(message);
    if (id === null) return [];
    const body = this.#bodyOf(message);
    if (body === null) return [formatTxnId(id)];
    const ids = [id.number, ...body.others].map((number) => formatTxnId({ ...id, number }));
    return ids.concat(body.readKeys, body.writeKeys);
  }

  /** An outcome usually comes without the body, which the vote has kept, or a prepare that waits for room. */
  #bodyOf(message: Message): ParsedBody | null {
    const { ledger, waitingBody } = this.#options;
    const id = message[0] === Tag.decide ? transactionOf(message) : null;
    const vote = id && ledger.find(id);
    const bytes = vote?.state === 'prepared' ? vote.body : (bodyOf(message) ?? (id && waitingBody(id)));
    return bytes === null ? null : ledger.parse(bytes);
  }

  #waitsForRows(message: Message, retry: () => void): boolean {
    const { cold } = this.#options.store;
    const isVote = message[0] === Tag.prepare;
    const body = isVote || (message[0] === Tag.decide && message[4] !== ABORT) ? this.#bodyOf(message) : null;
    if (body === null) return false;
    // A vote has cached the versions for its outcome, unless the cache was too small.
    const isCached = bodyOf(message) === null && body.writeKeys.length <= uncheckedInstallsMax && !cold.pages.isCold;
    return !isCached && waitsForRows(this.#options, body, isVote ? 'vote' : 'install', retry);
  }
}

/** Null unless the message asks a replica to do something with a transaction. */
function transactionOf(message: Message): TxnId | null {
  switch (message[0]) {
    case Tag.prepare:
    case Tag.accept:
    case Tag.decide:
    case Tag.recover:
      return { node: message[1], incarnation: message[2], number: message[3] };
    default:
      return null;
  }
}
