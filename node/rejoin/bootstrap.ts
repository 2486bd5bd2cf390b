/**
 * Bootstrap: how the nodes of a new cluster, all with empty disks, come to be in sync.
 *
 * An empty disk can't tell a new cluster from one in which this node's disk was wiped. The others can. So a new node is out of sync
 * everywhere until it is connected with all members of the view, and each has told that it durably knows this incarnation of it. If another
 * disk ever was in sync under this node's name, every member knew that disk. So a member that still has its own disk refuses the empty one,
 * and this node rejoins as one that lost its data.
 *
 * Once the members have changed, the view tells instead: it names the disk of a node that joins before it gives it anything to keep.
 * But the first change may come while a founder has yet to meet all others. That one goes on waiting: if it took its disk for a lost one,
 * it would be silent about the transactions so far, which a group of two can't decide without it.
 */
import type { Topology } from '../membership/topology.ts';
import type { SyncState } from '../store/sync-state.ts';
import type { OwnIdentity } from '../store/identity/own-identity.ts';

export interface BootstrapOptions {
  readonly topology: Topology;
  readonly store: {
    readonly syncState: SyncState;
    readonly storeId: string;
    readonly incarnation: number;
    readonly ownIdentity: Pick<OwnIdentity, 'isBootstrapping' | 'endBootstrap'>;
  };
  /**
   * Calls back when this node's placement and feature level are on its disk. It must not vote in a placement that a crash would take
   * back, and its history would lack the writes from before the level.
   */
  readonly whenPlaced: (action: () => void) => void;
  readonly log: { info(details: object, event: string): void };
  /** The cluster is new, and all its members have met. */
  readonly ended: () => void;
  /** There may have been another disk in this one's place. */
  readonly refused: (by: null, above: number, why: string) => void;
}

export class Bootstrap {
  readonly #options: BootstrapOptions;
  /** Those that are connected, and durably know this incarnation. */
  readonly #knownBy = new Set<string>();

  constructor(options: BootstrapOptions) {
    const { topology, store } = options;
    this.#options = options;
    if (!store.ownIdentity.isBootstrapping) return;
    const all = Array.from({ length: topology.view.partitions }, (_, partition) => partition);
    store.syncState.markOutOfSync(all, 'this node is new, and has not been connected with all others at once');
    this.#endIfComplete();
  }

  /** A member durably knows this incarnation of this node. */
  onKnown(from: string, storeId: string, incarnation: number): void {
    const { store } = this.#options;
    if (!store.ownIdentity.isBootstrapping || storeId !== store.storeId || incarnation !== store.incarnation) return;
    this.#knownBy.add(from);
    this.#endIfComplete();
  }

  /** To be called when the node serves, and with each view. */
  lookAtView(): void {
    const { topology, store, refused } = this.#options;
    if (!store.ownIdentity.isBootstrapping) return;
    const { member } = topology;
    if (member === undefined || member.state === 'joining') return;
    if (member.disk === store.storeId && topology.partitionsWhere((partition) => topology.keeps(partition)).length === 0) this.#end();
    else if (this.#mayBeFounder) this.#endIfComplete();
    else refused(null, 0, 'the view lists it as a member, but its disk is new');
  }

  peerDown(peer: string): void {
    this.#knownBy.delete(peer);
  }

  /** Who would know of another disk in this one's place. */
  get #witnesses(): string[] {
    const { full, view, self } = this.#options.topology;
    const members = full?.members.filter(({ state }) => state === 'in' || state === 'leaving') ?? view.members;
    return members.map(({ id }) => id).filter((id) => id !== self);
  }

  /**
   * While the first view is needed, all moves are listed. If none has brought a partition here, a founder is like one that was cut off
   * since the founding. The view names its disk if it crashed before the end of its bootstrap was durable.
   */
  get #mayBeFounder(): boolean {
    const { topology: { full, member, self }, store } = this.#options;
    if (full === null) return true;
    if (member === undefined || member.state === 'joining' || (member.disk ?? store.storeId) !== store.storeId) return false;
    return full.needed <= 1 && full.moves.every(({ added }) => added !== self) && this.#witnesses.length > 0;
  }

  #endIfComplete(): void {
    const { whenPlaced } = this.#options;
    if (this.#witnesses.every((id) => this.#knownBy.has(id))) whenPlaced(() => this.#mayBeFounder && this.#end());
  }

  #end(): void {
    const { store, log, ended } = this.#options;
    if (!store.ownIdentity.isBootstrapping) return;
    log.info({ storeId: store.storeId }, 'founded');
    store.ownIdentity.endBootstrap();
    ended();
  }
}
