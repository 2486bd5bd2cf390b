/**
 * Tracks the nodes that this node works with: those that share a replica group with it, and those to which it recently
 * sent something other than a broadcast. The others are distant. They get heartbeats, marks and claims less often,
 * because that traffic grows with the square of the cluster size.
 *
 * A node that waits for another has sent it a request or a vote. So no node ever waits for a distant one. Scans for changes
 * are the exception, because idle watches repeat them. They turn to other replicas without waiting for a failure to be detected.
 */
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../client/wire/messages/messages.ts';
import { membersOf, type Topology } from './topology.ts';

export interface ContactsOptions {
  readonly topology: Pick<Topology, 'self' | 'view' | 'allGroups'>;
  readonly levels: { readonly current: number };
  readonly nowMs: () => number;
}

/** Longer than it takes to suspect an unresponsive node. */
const recentMs = 3_000;
/** In a smaller cluster there is nothing to save. */
const membersMin = 6;

const routineTags: ReadonlySet<Tag> = new Set([
  Tag.marks,
  Tag.claims,
  Tag.clockWanted,
  Tag.clockIs,
  Tag.health,
  Tag.condition,
  Tag.listen,
  Tag.heard,
  Tag.scanned,
]);

export class Contacts {
  /** Members whose health is in doubt. Rare heartbeats would miss most of their pauses. */
  watched: ReadonlySet<string> = new Set();
  readonly #options: ContactsOptions;
  #neighbours: ReadonlySet<string> = new Set();
  /** Nodes addressed since the last check. This is cheaper than reading the clock for each message. */
  readonly #addressed = new Set<string>();
  readonly #closeUntilMs = new Map<string, number>();

  constructor(options: ContactsOptions) {
    this.#options = options;
    this.viewChanged();
  }

  viewChanged(): void {
    const { self, view, allGroups } = this.#options.topology;
    const sharing = membersOf(allGroups.filter(({ members }) => members.includes(self)));
    this.#neighbours = new Set(
      view.members.length < membersMin ? view.members.map(({ id }) => id) : [self, ...sharing],
    );
  }

  sent(to: string, message: Message): void {
    if (this.#addressed.has(to) || routineTags.has(message[0])) return;
    if (message[0] !== Tag.scan || fieldsOf(message).since === null) this.#addressed.add(to);
  }

  /** A node that has just connected may have missed messages. */
  met(node: string): void {
    this.#addressed.add(node);
  }

  isDistant(node: string): boolean {
    const { levels, nowMs } = this.#options;
    if (levels.current === 1 || this.#neighbours.has(node) || this.watched.has(node)) return false;
    if (this.#addressed.delete(node)) this.#closeUntilMs.set(node, nowMs() + recentMs);
    return nowMs() >= (this.#closeUntilMs.get(node) ?? 0);
  }
}
