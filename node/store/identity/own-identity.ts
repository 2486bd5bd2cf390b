/** Which incarnation of the node this is, and whether the others know it: it may be new, or refused because the disk has lost data. */
import { invariant } from '../../invariant.ts';
import type { SyncState } from '../sync-state.ts';
import { incarnationPut, lostPut, removalOf, type Lost, type QuietTime } from '../meta.ts';
import type { OpenedIdentity } from './next-identity.ts';
import type { TableWriter } from '../checkpoint/table-writer.ts';

/** What is particular about how a store begins. */
interface Beginning {
  readonly isBootstrapping: boolean;
  readonly isRewritten: boolean;
  readonly quiet: QuietTime | null;
  /** Runs the action once the journal has a durable record. */
  readonly whenJournaled: (action: () => void) => void;
}

export class OwnIdentity {
  readonly current: OpenedIdentity;
  /** What the previous incarnation has stored. It lapses unless this one stores it again. */
  readonly quiet: QuietTime | null;
  readonly #syncState: SyncState;
  readonly #table: TableWriter;
  readonly #whenJournaled: Beginning['whenJournaled'];
  #isBootstrapping: boolean;
  #restartsBootstrapping: boolean;
  #isRewritten: boolean;

  constructor(identity: OpenedIdentity, beginning: Beginning, syncState: SyncState, table: TableWriter) {
    const { isBootstrapping, isRewritten, whenJournaled } = beginning;
    this.#whenJournaled = whenJournaled;
    this.current = identity;
    this.quiet = beginning.quiet;
    this.#isBootstrapping = isBootstrapping;
    this.#restartsBootstrapping = isBootstrapping;
    this.#isRewritten = isRewritten;
    this.#syncState = syncState;
    this.#table = table;
  }

  /** The store was new, and the others have not confirmed yet that the cluster is new too. */
  get isBootstrapping(): boolean {
    return this.#isBootstrapping;
  }

  /** The same by the table, which a crash would go back to. */
  get restartsBootstrapping(): boolean {
    return this.#restartsBootstrapping;
  }

  /** All others confirm it: there never was another disk in place of this one, so there is nothing that this one lacks. */
  endBootstrap(): void {
    invariant(this.#isBootstrapping, 'a store that was not new is taken for in sync as if it were');
    this.#isBootstrapping = false;
    this.#syncState.dismiss();
    // From then on an empty journal counts as lost (next-identity.ts).
    this.#whenJournaled(() => {
      this.#table.write([removalOf('unfounded'), this.#syncState.put()], () => (this.#restartsBootstrapping = false));
    });
  }

  /**
   * The node was put back to an earlier state, and nobody had what came after: the history of the cluster's data is another one, and who
   * has seen the former is still to be told.
   */
  get isRewritten(): boolean {
    return this.#isRewritten;
  }

  storeQuiet(quiet: QuietTime | null): void {
    this.#table.write([incarnationPut(this.current.incarnation, quiet)], () => {});
  }

  endRewriting(): void {
    this.#isRewritten = false;
    this.#table.write([removalOf('rewritten')], () => {});
  }

  /**
   * Others know of things that this node did and its disk does not: whoever opens the store next begins as a node that lost its data.
   * Durable when `done` comes.
   */
  lose(lost: Lost, done: () => void): void {
    this.#table.write([lostPut(lost)], done);
  }
}
