/**
 * A cluster bootstraps with one placement and keeps it until its view has a successor.
 *
 * - No node communicates with a node whose handshake had a different placement.
 * - A node that votes for a commit has its placement on disk, and all voters have the same one.
 * - A replica list is stored only after every member has proposed it.
 * - No replica list is stored in a cluster that has run on the ring, or on a disk that the first release would open.
 */
import { fieldsOf } from '../../../../client/wire/messages/fields.ts';
import { namesInHello } from '../../../../client/wire/transport/handshake-codec.ts';
import { Tag, Vote, type Hello, type Message, type Welcome } from '../../../../client/wire/messages/messages.ts';
import { Placement } from '../../../../client/wire/placement/placement.ts';
import type { View } from '../../../../client/wire/placement/view.ts';
import type { History } from '../history.ts';
import type { Findings, Observed, Rule } from '../rule.ts';

const isGreeting = (message: Message): message is Hello | Welcome =>
  message[0] === Tag.hello || message[0] === Tag.welcome;
const isOfSession = ([tag]: Message): boolean => tag === Tag.refuse || tag === Tag.ping || tag === Tag.pong;

function viewIn(greeting: Hello | Welcome): View | undefined {
  return (greeting[0] === Tag.hello ? namesInHello(greeting).view : fieldsOf(greeting).view) as View | undefined;
}

const hasList = (greeting: Hello | Welcome): boolean => viewIn(greeting)?.replicas !== undefined;

/** A hello omits the replica list of a later view, so it does not show the sender's placement. */
const hasLaterView = (greeting: Hello | Welcome): boolean => (viewIn(greeting)?.epoch ?? 1) > 1;

export class PlacementIsOne implements Rule {
  readonly #findings: Findings;
  readonly #history: History;
  readonly #nodes: ReadonlySet<string>;
  /** Processes whose handshake had a replica list. */
  readonly #listing = new Set<string>();
  /** The process, the node whose handshake it received, and whether that had a replica list. */
  readonly #greeted = new Set<string>();
  /** Nodes that sent a replica list in a handshake, in any process. */
  readonly #proposers = new Set<string>();
  #hasWorkedOnRing = false;

  constructor(findings: Findings, history: History) {
    this.#findings = findings;
    this.#history = history;
    this.#nodes = new Set(history.placement.view.members.map(({ id }) => id));
  }

  received({ from, process, message }: Observed): void {
    if (isGreeting(message) && !hasLaterView(message)) this.#greeted.add(`${process} ${from} ${hasList(message)}`);
  }

  sent({ from, to, process, message, directory: { level, replicas } }: Observed): void {
    if (!this.#nodes.has(from) || !this.#nodes.has(to) || isOfSession(message) || this.#history.views.newest !== null)
      return;
    if (isGreeting(message) && hasLaterView(message)) return;
    const { view } = this.#history.placement;
    if (replicas !== undefined) {
      if (view.replicas === undefined) this.#history.placement = new Placement({ ...view, replicas });
      if (this.#proposers.size < this.#nodes.size)
        this.#broken(`the disk of ${from} lists replicas that not all members have proposed`);
      if (level < 2)
        this.#broken(`the disk of ${from} lists replicas, and a program of the first release would open it`);
      if (this.#hasWorkedOnRing)
        this.#broken(`the disk of ${from} lists replicas, and the cluster has worked on the ring`);
    }
    if (isGreeting(message) && hasList(message)) {
      if (!this.#listing.has(process)) this.#history.proposed.set(process, new Placement(viewIn(message) as View));
      this.#listing.add(process);
      this.#proposers.add(from);
    }
    const isListing = this.#listing.has(process);
    if (message[0] === Tag.claims && this.#hasOtherPlacement(process, to))
      this.#broken(`${from} communicates with ${to}, which has another placement`);
    if (message[0] !== Tag.vote || fieldsOf(message).vote !== Vote.ok) return;
    if (!isListing) this.#hasWorkedOnRing = true;
    else if (replicas === undefined) this.#broken(`${from} votes by a list of replicas that is not on its disk`);
  }

  /** Every session between nodes carries claims, so it is enough to check those. */
  #hasOtherPlacement(process: string, node: string): boolean {
    const isListing = this.#listing.has(process);
    return (
      this.#greeted.has(`${process} ${node} ${!isListing}`) && !this.#greeted.has(`${process} ${node} ${isListing}`)
    );
  }

  #broken(what: string): void {
    this.#findings.check(() => this.#findings.violation(what));
  }
}
