/**
 * The vote gate: who knows that a node lost its data votes only for coordinators that know it too.
 *
 * Let X lose its data, and let T be a transaction that it had voted for. When X is in sync again, every replica that helped it has
 * decided what it had voted for before (resync.ts). But T may still be waiting for votes. A vote given then, together with the one
 * that X has forgotten, could make a majority of which X knows nothing. So whoever helps X knows of the loss first, and from
 * then on votes only on what was begun by coordinators that know of it as well: these have no session with the
 * earlier incarnation of X any more, so that one never voted on it.
 *
 * A coordinator tells what it knows in its claims, in the same session as its prepares, and what counts is what it had told before
 * the prepare. What a node knows itself survives restarts. What others told need not, for they tell it in each session.
 */
import type { KnownIdentities } from './known-identities.ts';

export type DataLosses = ReadonlyMap<string, number>;

const nothing: DataLosses = new Map();

export class VoteGate {
  readonly #self: string;
  readonly #identities: Pick<KnownIdentities, 'dataLosses'>;
  readonly #isMember: (node: string) => boolean;
  readonly #told = new Map<string, DataLosses>();

  /** `isMember`: of those that are gone nobody tells any more, and no group that counts has their votes. */
  constructor(self: string, identities: Pick<KnownIdentities, 'dataLosses'>, isMember: (node: string) => boolean = () => true) {
    this.#isMember = isMember;
    this.#self = self;
    this.#identities = identities;
  }

  /** Which losses of data the node has told of in this session, as of now: the object given back does not change. */
  toldBy(node: string): DataLosses {
    return node === this.#self ? this.#identities.dataLosses : (this.#told.get(node) ?? nothing);
  }

  /** May there be a vote for a coordinator that had told this? */
  isOpenTo(told: DataLosses): boolean {
    const { dataLosses } = this.#identities;
    if (told === dataLosses) return true;
    for (const [node, rebornAt] of dataLosses) if ((told.get(node) ?? 0) < rebornAt && this.#isMember(node)) return false;
    return true;
  }

  heard(from: string, losses: DataLosses): void {
    this.#told.set(from, losses);
  }

  /** The session with the node begins, or has ended. */
  forget(node: string): void {
    this.#told.delete(node);
  }
}
