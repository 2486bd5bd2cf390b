/**
 * No node receives anything from a feature level that it may not support. An upgrade can be rolled back until the
 * cluster's level rises; from then on each disk records that only newer programs may open it.
 *
 * - A node that announces a level, or uses its features, has it on disk and has announced it in the same session.
 * - A node that receives the announcement answers no later request until the level is on its own disk.
 * - A node that has announced a level no longer communicates with nodes that do not support it.
 * - A disk's level never decreases.
 */
import { namesOf, fieldsOf } from '../../../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../../../client/wire/messages/messages.ts';
import {
  firstTagOfLevel3,
  firstTagOfLevel4,
  firstTagOfLevel5,
  firstTagOfLevel6,
  firstTagOfLevel7,
} from '../../../../client/wire/release.ts';
import { getOrAdd } from '../get-or-add.ts';
import type { History } from '../history.ts';
import type { Findings, Observed, Rule } from '../rule.ts';

/** A session as one of its two processes sees it. */
interface Session {
  /** The level that the peer's program supports. */
  readonly known: number;
  /** The level announced to the peer. */
  reported: number;
  /** The level that the peer announced, which was not on this node's disk at the time. */
  awaited: number;
  /** Requests that arrived after that announcement. */
  readonly late: Set<string>;
}

/** The level that introduces system keys and the messages after `raised`. */
const reservedSince = 2;
const orderedBatchesSince = 3;
const firstReservedKey = String.fromCharCode(0xff);

/** Responses that need no disk write, each with its request. */
const questionOf: { readonly [K in Tag]?: Tag } = {
  [Tag.peeked]: Tag.peek,
  [Tag.confirmed]: Tag.confirm,
  [Tag.roots]: Tag.blocks,
  [Tag.differ]: Tag.compare,
  [Tag.children]: Tag.descend,
  [Tag.listed]: Tag.list,
  [Tag.pulled]: Tag.pull,
  [Tag.logged]: Tag.logWanted,
  [Tag.divided]: Tag.divide,
  [Tag.fenced]: Tag.vouch,
  [Tag.attested]: Tag.attest,
};
const questions = new Set<Tag>(Object.values(questionOf));

const requestOf = (message: Message): number => (fieldsOf(message) as { request: number }).request;
const isReserved = (field: unknown): boolean => typeof field === 'string' && field >= firstReservedKey;

export class LevelsAreKept implements Rule {
  readonly #findings: Findings;
  readonly #history: History;
  readonly #nodes: ReadonlySet<string>;
  /** By disk, the highest level that it has had. */
  readonly #durable = new Map<string, number>();
  /** By process, the highest level that it has announced. */
  readonly #spoken = new Map<string, number>();
  /** By process, the other node and the connection. */
  readonly #sessions = new Map<string, Session>();
  /** By the same key, the level that a dialling node's program supports. */
  readonly #greeted = new Map<string, number>();

  constructor(findings: Findings, history: History) {
    this.#findings = findings;
    this.#history = history;
    this.#nodes = history.views.nodes;
  }

  received({ from, process, connection, message, directory: { level } }: Observed): void {
    if (!this.#nodes.has(from)) return;
    const name = `${process} ${from} ${connection}`;
    if (message[0] === Tag.hello) this.#greeted.set(name, fieldsOf(message).level);
    if (message[0] === Tag.welcome) this.#begin(name, fieldsOf(message).level);
    const session = this.#sessions.get(name);
    if (session === undefined) return;
    if (message[0] === Tag.raised) session.awaited = Math.max(session.awaited, fieldsOf(message).level);
    else if (session.awaited > level && questions.has(message[0]))
      session.late.add(`${message[0]} ${requestOf(message)}`);
  }

  sent(observed: Observed): void {
    const {
      from,
      to,
      process,
      connection,
      message,
      directory: { level, strange },
    } = observed;
    if (!this.#nodes.has(from) || !this.#nodes.has(to)) return;
    if (strange !== null) this.#broken(`the disk of ${from} is at level ${level}, and has the row ${strange}`);
    if (message[0] === Tag.hello || message[0] === Tag.welcome)
      this.#checkDisk(observed, fieldsOf(message).storeId ?? '');
    if (message[0] === Tag.hello || message[0] === Tag.refuse) return;
    const name = `${process} ${to} ${connection}`;
    if (message[0] === Tag.welcome) this.#begin(name, this.#greeted.get(name) ?? 0);
    const session = this.#sessions.get(name);
    if (session === undefined) return;
    const spoken = this.#spoken.get(process) ?? 0;
    if (session.known < spoken) {
      this.#broken(
        `${from} has announced level ${spoken}, but communicates with ${to}, which supports level ${session.known}`,
      );
    }
    const question = questionOf[message[0]];
    if (question !== undefined && session.awaited > level && session.late.has(`${question} ${requestOf(message)}`)) {
      this.#broken(
        `${from} answers what ${to} asked after announcing level ${session.awaited}, with level ${level} on its disk`,
      );
    }
    this.#checkUse(observed, session);
  }

  #checkUse({ from, to, process, message, directory: { level } }: Observed, session: Session): void {
    if (message[0] === Tag.raised) {
      session.reported = Math.max(session.reported, fieldsOf(message).level);
      this.#findings.learn(() => this.#spoken.set(process, Math.max(session.reported, this.#spoken.get(process) ?? 0)));
    }
    const used = message[0] === Tag.raised ? fieldsOf(message).level : this.#levelOf(message);
    if (used > level) this.#broken(`${from} uses a feature of level ${used}, with level ${level} on its disk`);
    if (used > session.known)
      this.#broken(`${from} sends a feature of level ${used} to ${to}, which supports level ${session.known}`);
    if (used > session.reported)
      this.#broken(`${from} sends a feature of level ${used} to ${to} without having announced that level`);
  }

  /** The lowest level that both sides must support for the message. */
  #levelOf(message: Message): number {
    // These came with protocol version 2 and leave nothing on disk.
    if (message[0] === Tag.stopping || message[0] === Tag.farewell || message[0] === Tag.gather) return 1;
    if (message[0] >= firstTagOfLevel7) return 7;
    if (message[0] >= firstTagOfLevel6) return 6;
    if (message[0] >= firstTagOfLevel5 || 'onlyIn' in namesOf(message)) return 5;
    if (message[0] === Tag.scan && 'keys' in namesOf(message)) return 5;
    if (message[0] >= firstTagOfLevel4) return 4;
    if (message[0] >= firstTagOfLevel3) return 3;
    if (this.#carriesOrderedBatch(message)) return orderedBatchesSince;
    if (message[0] > Tag.raised) return reservedSince;
    const names = (message as readonly unknown[]).some(
      (field) => isReserved(field) || (Array.isArray(field) && field.some(isReserved)),
    );
    return names || this.#isAboutReserved(message) ? reservedSince : 1;
  }

  #carriesOrderedBatch(message: Message): boolean {
    return message[0] === Tag.prepare && this.#history.transaction(fieldsOf(message)).writeOffsets.length > 0;
  }

  #isAboutReserved(message: Message): boolean {
    if (message[0] !== Tag.prepare && message[0] !== Tag.promise && message[0] !== Tag.decide) return false;
    const fields = fieldsOf(message);
    if (fields.body === null) return false;
    const { reads, writes } = this.#history.transaction(fields);
    return writes.some(isReserved) || reads.some(([key]) => isReserved(key));
  }

  #checkDisk({ from, directory: { level } }: Observed, disk: string): void {
    const before = getOrAdd(this.#durable, disk, () => level);
    if (level < before) this.#broken(`the disk of ${from} was at level ${before}, and is at level ${level}`);
    this.#durable.set(disk, Math.max(before, level));
  }

  #begin(name: string, known: number): void {
    this.#sessions.set(name, { known, reported: 1, awaited: 1, late: new Set() });
  }

  #broken(what: string): void {
    this.#findings.check(() => this.#findings.violation(what));
  }
}
