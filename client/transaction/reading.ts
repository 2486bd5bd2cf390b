/**
 * Reads of some keys under way: sent to one live replica of each, and to the next one when that is lost. A linearizable read
 * goes to the first of the key's group, so that reads spread over all nodes; what a transaction reads, it reads at its keys' coordinator.
 *
 * Keys that go to the same node travel together. When a node is lost they may belong apart, so a reading sorts its keys out
 * anew each time it starts: it keeps those that go where its first key goes, and leaves the others to a further reading.
 */
import type { Obstacle } from '../connection/call.ts';
import type { CallTrace } from '../connection/call-trace.ts';
import { isOfFirstRelease, refuseFamilies } from '../connection/first-release.ts';
import type { Exchange, Peer, Request } from '../connection/peer.ts';
import { errorOf, remedyFor } from '../connection/retry.ts';
import type { Router } from '../connection/routing.ts';
import type { Timer } from '../wire/environment.ts';
import { DtpError } from '../wire/errors.ts';
import { addNames, namesOf } from '../wire/messages/fields.ts';
import { Tag, type Message } from '../wire/messages/messages.ts';
import type { Key, Value, Version } from '../wire/messages/transaction.ts';

export interface Located {
  readonly key: Key;
  readonly partition: number;
}

/** For whom it is read. */
export interface Reader<L extends Located> {
  readonly deadlineAtMs: number;
  readonly trace?: CallTrace | null;
  /** Whether a read of so many keys is all that the transaction does, so that the node can validate it at once. */
  isOnlyRead?(keyCount: number): boolean;
  /** One more reading is under way; it ends with one call of the others, unless it is abandoned first. */
  readingBegins(reading: Reading<L>): void;
  /** Flat, as the reading's keys: version, value, ... */
  readingArrives(reading: Reading<L>, versionsAndValues: readonly (Version | Value)[]): void;
  readingFails(reading: Reading<L>, error: DtpError): void;
}

/** `get` for linearizable reads, `read` for the latest values of one replica. */
type ReadTag = typeof Tag.get | typeof Tag.read;

/** One node's chance: if it is cut off from the majority, another one may not be. */
const readAttemptMs = 2_000;

export class Reading<L extends Located> implements Exchange {
  /** The node has validated the values as the commit of a read-only transaction would. */
  isConfirmed = false;
  readonly #router: Router;
  readonly #tag: ReadTag;
  readonly #reader: Reader<L>;
  #items: readonly L[];
  #peer: Peer | null = null;
  #request: Request | null = null;
  #failures = 0;
  #timer: Timer | null = null;
  /** Why it was not answered the last time. */
  #obstacle: Obstacle | null = null;

  static start<L extends Located>(router: Router, tag: ReadTag, reader: Reader<L>, items: readonly L[]): void {
    const reading = new Reading(router, tag, reader, items);
    reader.readingBegins(reading);
    reading.#send(null);
  }

  private constructor(router: Router, tag: ReadTag, reader: Reader<L>, items: readonly L[]) {
    this.#router = router;
    this.#tag = tag;
    this.#reader = reader;
    this.#items = items;
  }

  get obstacle(): Obstacle | null {
    return this.#obstacle ?? this.#request?.obstacle ?? null;
  }

  get items(): readonly L[] {
    return this.#items;
  }

  abandon(): void {
    this.#timer?.cancel();
    this.#request?.drop();
    this.#timer = this.#peer = this.#request = null;
  }

  answered(answer: Parameters<Exchange['answered']>[0]): void {
    const peer = this.#peer;
    this.#reader.trace?.answered(this, answer);
    this.#peer = null;
    if (answer[0] === Tag.values) {
      this.#router.retries.succeeded();
      const [, , versionsAndValues] = answer;
      this.isConfirmed = namesOf(answer)['isConfirmed'] === true;
      if (versionsAndValues.length > 0 && versionsAndValues.length <= 2 * this.#items.length) return this.#arrived(versionsAndValues);
    }
    if (answer[0] !== Tag.failed)
      return this.#reader.readingFails(this, new DtpError('bad-message', `Node ${peer?.id} sent an answer that does not match the `
        + 'request.'));
    this.#obstacle = answer;
    switch (remedyFor(answer)) {
      case 'final':
        return this.#reader.readingFails(this, errorOf(answer));
      case 'refresh':
        this.#router.refreshView(peer);
        return this.#later(null);
      case 'elsewhere':
        return this.#later(peer);
      default: // A read has no effect that could be unknown.
        return this.#later(null);
    }
  }

  /** An answer holds the first of what was asked for; the rest is asked for anew. */
  #arrived(versionsAndValues: readonly (Version | Value)[]): void {
    const rest = this.#items.slice(versionsAndValues.length / 2);
    this.#items = this.#items.slice(0, versionsAndValues.length / 2);
    if (rest.length > 0) Reading.start(this.#router, this.#tag, this.#reader, rest);
    this.#items.forEach(({ key }, i) => {
      if (this.#tag === Tag.read) this.#router.cache.compare(key, versionsAndValues[2 * i] as Version);
      this.#router.cache.learn(key, versionsAndValues[2 * i] as Version, versionsAndValues[2 * i + 1] as Value);
    });
    this.#reader.readingArrives(this, versionsAndValues);
  }

  lost(): void {
    this.#reader.trace?.answered(this, null);
    this.#peer = null;
    this.#send(null);
  }

  #later(avoid: Peer | null): void {
    this.#timer = this.#router.retries.later(++this.#failures, () => this.#send(avoid));
  }

  #send(avoid: Peer | null): void {
    this.#timer = null;
    const peer = this.#peerFor(this.#items[0]!, avoid);
    if (peer === null) {
      this.#obstacle = 'unreachable';
      return this.#later(null);
    }
    if (this.#obstacle === 'unreachable') this.#obstacle = null;
    const others = this.#part(peer, avoid);
    this.#peer = peer;
    this.#reader.trace?.sent(this, 'read', peer.id);
    try {
      if (isOfFirstRelease(peer)) refuseFamilies(peer, this.#items.map(({ key }) => key));
      const compose = (request: number): Message => this.#compose(request);
      this.#request = peer.ask(this, { kind: 'read', call: this.#reader, size: this.#items.length, compose });
    } catch (error) {
      if (!(error instanceof DtpError)) throw error;
      this.#reader.readingFails(this, error);
    }
    if (others.length > 0) Reading.start(this.#router, this.#tag, this.#reader, others);
  }

  #compose(request: number): Message {
    const deadlineMs = Math.max(1, Math.ceil(Math.min(readAttemptMs, this.#reader.deadlineAtMs - this.#router.nowMs())));
    const keys: Key[] = [];
    for (const item of this.#items) keys.push(item.key);
    const message: Message = [this.#tag, request, deadlineMs, this.#router.epoch, keys];
    return this.#reader.isOnlyRead?.(keys.length) === true ? addNames(message, { confirm: true }) : message;
  }

  /** A transaction reads from one replica, because its commit validates what it has read. */
  #peerFor({ key, partition }: L, avoid: Peer | null): Peer | null {
    const router = this.#router;
    if (this.#tag === Tag.get) return router.replicaFor(partition, avoid);
    // A contended key would be stale at any other replica.
    const isContended = router.affinity.size > 0 && router.affinity.of(key, router.nowMs()) !== undefined;
    return isContended && avoid === null ? router.leaderFor(partition) : router.nearestFor(partition, avoid);
  }

  /** Keeps the keys that go to this node, returns the others. */
  #part(peer: Peer, avoid: Peer | null): readonly L[] {
    if (this.#items.length === 1) return [];
    const here: L[] = [];
    const others: L[] = [];
    // The first key chose the node, and stays even if its route has changed since.
    for (const item of this.#items) (here.length === 0 || this.#peerFor(item, avoid) === peer ? here : others).push(item);
    this.#items = here;
    return others;
  }
}
