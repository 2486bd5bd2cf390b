/**
 * Moves a node from view to view.
 *
 * A node adopts the newest view that it learns of at once, and sends it to each peer before any further message. So no
 * node receives a message from a view that it lacks. In the journal, the view precedes every promise made in it
 * (identity/stored-view.ts).
 */
import { decodeView, encodeView, type VersionedView } from '../../client/wire/placement/full-view-codec.ts';
import { fullViewOf, levelOfChanges, viewKey, type FullView } from '../../client/wire/placement/full-view.ts';
import { Tag, type Notice } from '../../client/wire/messages/messages.ts';
import type { Version } from '../../client/wire/messages/transaction.ts';
import { invariant } from '../invariant.ts';
import type { Topology } from '../membership/topology.ts';
import { Kind, type ViewRecord } from '../store/records.ts';
import type { Store } from '../store/store.ts';

export interface ViewAdoptionOptions {
  readonly topology: Topology;
  readonly store: Pick<
    Store,
    'append' | 'view' | 'syncState' | 'ownIdentity' | 'storeId' | 'format' | 'entry' | 'install'
  >;
  /** The view stored in the table. */
  readonly stored: ViewRecord | null;
  readonly nowMs: () => number;
  readonly outcomeRetentionMs: number;
}

export interface ViewListener {
  tellPeers(notice: Notice): void;
  /** False if this node cannot continue in that view and is stopping. */
  mayAdopt(view: VersionedView): boolean;
  adopted(view: VersionedView): void;
}

/** How long clients may keep using a superseded view. 0.1.0 clients learn of a new one only by being refused. */
const graceMs = 5_000;

export function viewOfRecord([, , bytes]: ViewRecord): FullView {
  const view = decodeView(bytes);
  invariant(typeof view !== 'string', 'a committed view cannot be decoded', typeof view === 'string' ? view : null);
  return view;
}

export class ViewAdoption {
  readonly #options: ViewAdoptionOptions;
  #record: ViewRecord | null;
  #listener: ViewListener | null = null;
  /** When this node left each epoch, oldest first. Nothing is known about the time before it started. */
  #left: { readonly epoch: number; readonly atMs: number }[];

  constructor(options: ViewAdoptionOptions) {
    this.#options = options;
    this.#record = options.stored;
    this.#left = [{ epoch: 0, atMs: options.nowMs() }];
  }

  reportTo(listener: ViewListener): void {
    this.#listener = listener;
  }

  get current(): VersionedView {
    return { view: fullViewOf(this.#options.topology.view), version: this.version };
  }

  get version(): Version {
    return this.#record?.[1] ?? 0;
  }

  get bytes(): Uint8Array {
    return this.#record?.[2] ?? encodeView(this.current.view);
  }

  /** Null while the node is on its initial view. */
  get notice(): Notice | null {
    return this.#record && [Tag.notice, viewKey, this.#record[1], this.#record[2]];
  }

  /**
   * The oldest epoch for which a client may still ask for an outcome. Half the retention exceeds the longest deadline.
   */
  get oldestAskedFor(): number {
    return this.#epochBefore(this.#options.outcomeRetentionMs / 2);
  }

  /** Takes in a decided view, from any source. */
  learn(version: Version, bytes: Uint8Array): void {
    const { store, topology, nowMs } = this.#options;
    if (!this.#isNewer(version)) return;
    // Copy the bytes: they may be part of a larger frame, and are kept for a long time.
    const record: ViewRecord = [Kind.view, version, new Uint8Array(bytes)];
    const view = viewOfRecord(record);
    invariant(view.epoch > topology.epoch, 'two views of one epoch', view.epoch, topology.epoch);
    this.#listener?.tellPeers([Tag.notice, viewKey, version, bytes]);
    if (this.#listener?.mayAdopt({ view, version }) === false) return;
    store.append(record);
    this.#left = [
      ...this.#left.filter(({ epoch }) => epoch >= this.oldestAskedFor),
      { epoch: topology.epoch, atMs: nowMs() },
    ];
    this.#adopt(record, view);
  }

  replay(record: ViewRecord): void {
    const [kind, version, bytes] = record;
    if (this.#isNewer(version)) this.#adopt([kind, version, new Uint8Array(bytes)], viewOfRecord(record));
  }

  /**
   * Called at startup. The key is ahead if this node stopped because of that view, and behind if its only replica was
   * restored.
   */
  compareWithKey(): void {
    const { topology, store } = this.#options;
    const partition = topology.partitionOf(viewKey);
    if (store.format.level < levelOfChanges || !topology.isMine(partition)) return;
    // The key does not have the views that deciders choose.
    if (topology.full?.deciders !== undefined) return;
    if (this.#record !== null) store.install(partition, viewKey, this.#record[1], this.#record[2]);
    const entry = store.entry(viewKey);
    if (entry?.value) this.learn(entry.version, entry.value);
  }

  /** An operator has accepted the loss of data that only this node had. All other partitions must still be resynced. */
  lossAccepted(): void {
    const {
      topology,
      store: { syncState },
    } = this.#options;
    if (topology.full === null) return;
    syncState.dismiss();
    for (const partition of topology.partitionsWhere((each) => topology.vouchesFor(each))) {
      const move = topology.unsettledMoveOf(partition);
      const wasAlone = [move?.before, topology.groupOf(partition)].some(
        (group) => group?.members.join() === topology.self,
      );
      if (!wasAlone) syncState.markOutOfSync([partition], 'it was restored from a recovery point');
      else if (move?.added === topology.self) syncState.markArriving(partition);
    }
  }

  tick(): void {
    const { topology } = this.#options;
    if (topology.clientEpochMin < topology.epoch)
      topology.clientEpochMin = Math.max(topology.clientEpochMin, this.#epochBefore(graceMs));
  }

  #isNewer(version: Version): boolean {
    return version > (this.#record?.[1] ?? 0);
  }

  #epochBefore(ms: number): number {
    const { topology, nowMs } = this.#options;
    return this.#left.find(({ atMs }) => atMs > nowMs() - ms)?.epoch ?? topology.epoch;
  }

  #adopt(record: ViewRecord, view: FullView): void {
    const { topology, store } = this.#options;
    const [, version, bytes] = record;
    const since = this.#record === null ? 1 : topology.epoch;
    // The node started with a view from another member, so it is unknown under which placement its data loss was
    // repaired.
    const isUnplaced = since !== topology.epoch && store.ownIdentity.current.rebornAt > 0;
    const had = new Set(
      isUnplaced || since < view.needed ? [] : topology.partitionsWhere((partition) => topology.vouchesFor(partition)),
    );
    // A disk named in a view is older than all later moves, so no other disk of this node can have voted in their
    // groups.
    const isNamed = since === topology.epoch && topology.member?.disk === store.storeId;
    topology.adopt(view);
    this.#record = record;
    for (const partition of topology.partitionsWhere((each) => topology.vouchesFor(each))) {
      const hasArrived = topology
        .movesOf(partition)
        .some(({ epoch, added }) => epoch > since && added === topology.self);
      if (hasArrived && isNamed) store.syncState.markArriving(partition, this.#listener !== null);
      else if (hasArrived || !had.has(partition))
        store.syncState.markOutOfSync([partition], 'the partition has moved here');
    }
    this.#listener?.adopted({ view, version });
    store.view.keep(version, bytes);
  }
}
