/**
 * What a node claims of itself and all others: to every peer, about every member.
 *
 * Closing incarnations. A coordinator that died can't finish its transactions, so their records would stay for ever. Each node tells the
 * others, about every member: below which incarnation it gives no votes any more (durably), and whether it still holds an undecided record
 * from below. Once all members have said "none below f", nothing from below f can change any more, anywhere, and it stays so: everybody may
 * conclude that for itself.
 *
 * The newest identities go with it, so that each is heard of also where it is not met (known-identities.ts, vote-gate.ts, bootstrap.ts).
 */
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { each } from '../../client/wire/messages/flat.ts';
import { Tag, type Claims } from '../../client/wire/messages/messages.ts';
import type { Ledger } from '../commit/replica/ledger.ts';
import type { Contacts } from '../membership/contacts.ts';
import type { NodeIdentity } from '../membership/identity.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Topology } from '../membership/topology.ts';
import { Kind } from '../store/records.ts';
import type { Store } from '../store/store.ts';

export interface ClosedIncarnationsOptions {
  readonly topology: Topology;
  readonly ledger: Ledger;
  readonly store: Pick<Store, 'whenDurable' | 'reachedAt' | 'incarnation'>;
  readonly outbox: Outbox;
  /** Runs a piece of work as an entrance from outside (see Loopback). */
  readonly during: (work: () => void) => void;
  /** Nobody is distant, unless told. */
  readonly contacts?: Pick<Contacts, 'isDistant'>;
}

/** A new identity is told to all at once. What is only repeated, and what lets records go, can wait. */
const ticksPerTurnOfDistant = 3;

interface Claim extends NodeIdentity {
  readonly about: string;
  /** The claimant has nothing undecided of the node's earlier incarnations, and never will. */
  readonly isClear: boolean;
}

/** As claims lie in a message, flat. */
type ClaimFields = [about: string, storeId: string, incarnation: number, rebornAt: number, nonce: number, isClear: number];

/** What claims say, about one node after another. */
export function claimsIn(message: Claims): Claim[] {
  return [...each<ClaimFields>(fieldsOf(message).claims, 6)].map(([about, storeId, incarnation, rebornAt, nonce, isClear]) => (
    { about, storeId, incarnation, rebornAt, nonce, isClear: isClear === 1 }
  ));
}

export class ClosedIncarnations {
  readonly #options: ClosedIncarnationsOptions;
  /** By node claimed about, then by claimant: below which incarnation it has nothing undecided and never will. */
  readonly #clearBelow = new Map<string, Map<string, number>>();
  #ticks = 0;

  constructor(options: ClosedIncarnationsOptions) {
    this.#options = options;
  }

  tick(): void {
    const { topology, contacts } = this.#options;
    const isForAll = ++this.#ticks % ticksPerTurnOfDistant === 0;
    this.tell(topology.view.members.map(({ id }) => id).filter((id) => isForAll || contacts?.isDistant(id) !== true));
  }

  /** Tells these nodes the identities that this one knows, once that is durable. Precondition: all of them were given to the journal. */
  tell(nodes: readonly string[]): void {
    const { topology, ledger, store, outbox, during } = this.#options;
    const claims: (string | number)[] = [];
    for (const { id } of topology.view.members) {
      const latest = ledger.histories.latestOf(id);
      if (latest === null) continue;
      let isClear = 1;
      for (const record of ledger.undecided) if (record.id.node === id && record.id.incarnation < latest.incarnation) isClear = 0;
      const claim: ClaimFields = [id, latest.storeId, latest.incarnation, latest.rebornAt, latest.nonce, isClear];
      claims.push(...claim);
    }
    // Until this incarnation is durable, the claims name the previous one. A peer would take the position for that one's, and
    // then refuse this node as one that has lost data.
    const namesPrevious = (ledger.histories.latestOf(topology.self)?.incarnation ?? Infinity) < store.incarnation;
    // What is decided here in memory only would be undecided again after a crash, and the others might have closed it by then.
    store.whenDurable(() => during(() => {
      for (const node of nodes) outbox.send(node, [Tag.claims, namesPrevious ? 0 : store.reachedAt, claims]);
    }));
  }

  onClaims(from: string, message: Claims): void {
    const { topology, ledger } = this.#options;
    for (const { about, incarnation, isClear } of claimsIn(message)) {
      if (!isClear) continue;
      let claimants = this.#clearBelow.get(about);
      if (claimants === undefined) this.#clearBelow.set(about, (claimants = new Map()));
      claimants.set(from, incarnation);
      // Nearly every claim can close nothing new, and going through all members for each would grow with the cube of their number.
      if (incarnation <= Math.max(1, ledger.histories.closedBelow(about))) continue;
      // A released member has no vote that counts: it drops them all when it learns the view (node.ts).
      const released = topology.full?.members.filter(({ out }) => out === 'released').map(({ id }) => id) ?? [];
      const all = topology.active.filter((id) => !released.includes(id)).map((id) => claimants.get(id) ?? 0);
      const closedBelow = Math.min(...all);
      if (closedBelow > 1 && closedBelow > ledger.histories.closedBelow(about)) ledger.enterDurably([Kind.closed, about, closedBelow]);
    }
  }
}
