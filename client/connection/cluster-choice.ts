/**
 * Chooses between clusters of the same name, when a node of a former cluster still answers at one of the addresses.
 *
 * A handle follows the cluster identity that most addresses report, and never has sessions with two. So it moves on to a cluster that
 * was restored at its addresses, and one stray node cannot take it away.
 */
import { namesOf } from '../wire/messages/fields.ts';
import type { Welcome } from '../wire/messages/messages.ts';

export class ClusterChoice {
  #chosen: string | null = null;
  /** The identity reported at each address. */
  readonly #reported = new Map<string, string>();

  get chosen(): string | null {
    return this.#chosen;
  }

  /** A node that reports no identity is accepted: it is new, or runs 0.2.0. After `switch` the other sessions must end. */
  validate(url: string, welcome: Welcome): 'accept' | 'refuse' | 'switch' {
    const { clusterIdentity } = namesOf(welcome);
    this.forget(url);
    if (typeof clusterIdentity !== 'string' || clusterIdentity === '') return 'accept';
    this.#reported.set(url, clusterIdentity);
    this.#chosen ??= clusterIdentity;
    if (clusterIdentity === this.#chosen) return 'accept';
    if (this.#votesFor(clusterIdentity) <= this.#votesFor(this.#chosen)) return 'refuse';
    this.#chosen = clusterIdentity;
    return 'switch';
  }

  isOfOtherCluster(url: string): boolean {
    return (this.#reported.get(url) ?? this.#chosen) !== this.#chosen;
  }

  /** The address no longer answers, or is no longer dialled. */
  forget(url: string): void {
    this.#reported.delete(url);
  }

  #votesFor(identity: string): number {
    return [...this.#reported.values()].filter((each) => each === identity).length;
  }
}
