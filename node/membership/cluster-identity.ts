/**
 * Keeps clusters of the same name apart, such as a restored cluster and a node of the former one. Each would treat the
 * other's nodes as members that lost their disks, so the handshake compares the cluster identity
 * (store/identity/stored-timeline.ts) first.
 *
 * A node without an identity adopts that of the first peer it accepts, so it cannot connect two clusters. Nodes of
 * 0.2.0 send no identity. They are judged by their disks, and their refusals count only with proof that they know this
 * node.
 */
import { Tag, type Refuse } from '../../client/wire/messages/messages.ts';
import { refusal, type SessionEnd } from '../../client/wire/transport/session.ts';
import { decodeTimeline, timelineKey } from '../store/identity/stored-timeline.ts';
import type { NoticeRows } from '../store/notice-rows.ts';
import type { KnownIdentity, NodeIdentity } from './identity.ts';
import type { Topology } from './topology.ts';

export interface ClusterIdentityOptions {
  readonly topology: Pick<Topology, 'view' | 'own'>;
  readonly store: {
    readonly storeId: string;
    readonly notices: Pick<NoticeRows, 'latest'>;
    readonly format: { readonly level: number };
    readonly ownIdentity: { readonly isBootstrapping: boolean };
    readonly syncState: { readonly count: number };
  };
}

/** A peer, as its handshake describes it. */
export interface Candidate extends NodeIdentity {
  readonly node: string;
  /** Not validated yet. */
  readonly clusterIdentity: unknown;
  /** The position of its journal when it started. */
  readonly position: number;
  readonly view: { readonly epoch: number; readonly isProposed?: true } | null;
}

/** Sent by a node that has no identity yet and no in-sync data. */
const none = '';
const positionsPerSegment = 2 ** 32;
const proofPattern = / \(cluster identity \w+\)$/;

export class ClusterIdentity {
  readonly #options: ClusterIdentityOptions;
  #adopted: string | null = null;

  constructor(options: ClusterIdentityOptions) {
    this.#options = options;
  }

  get current(): string | null {
    return this.#stored ?? this.#adopted;
  }

  /**
   * The value sent in handshakes. Undefined for data from before feature level 2, whose cluster cannot be identified.
   */
  get announced(): string | undefined {
    const { format, ownIdentity, syncState } = this.#options.store;
    return this.current ?? (format.level > 1 || ownIdentity.isBootstrapping || syncState.count > 0 ? none : undefined);
  }

  get #stored(): string | null {
    const value = this.#options.store.notices.latest(timelineKey)?.value ?? null;
    return value && decodeTimeline(value).clusterIdentity;
  }

  /** Null if the peer may be of this cluster. `known` is the disk last known under its name. */
  objectionTo(peer: Candidate, known: KnownIdentity | null): Refuse | null {
    const { node, clusterIdentity } = peer;
    const { cluster, members } = this.#options.topology.view;
    // A known disk is proof enough, even if it missed a timeline that a 0.2.0 node started.
    if (this.current === null || known?.storeId === peer.storeId) return null;
    if (clusterIdentity === this.current || clusterIdentity === none) return null;
    if (typeof clusterIdentity === 'string') {
      return refusal(
        'wrong-cluster',
        `the data of node ${node} belongs to another cluster named ${cluster}: its identity is ${clusterIdentity.slice(0, 32)}, not ` +
          `${this.current}. One of the two was restored or started empty. Stop the nodes of the former one and move their data aside.`,
      );
    }
    if (!members.some(({ id }) => id === node))
      return refusal('not-ready', `node ${node} sends no cluster identity, and is not known as a member of ${cluster}`);
    if (known === null || this.#beginsAfresh(peer)) return null;
    return refusal(
      'wrong-cluster',
      `node ${node} has an unknown disk and sends no cluster identity, so its data may belong to another cluster named ${cluster}. ` +
        'Upgrade it to 0.3.0 or later, or move its data aside.',
    );
  }

  accepted({ clusterIdentity }: Candidate): void {
    if (typeof clusterIdentity === 'string' && /^[0-9a-f]{32}$/.test(clusterIdentity))
      this.#adopted ??= clusterIdentity;
  }

  /** Marks a refusal that would stop the peer, or discard its state, as coming from its own cluster. */
  withProof(rejection: Refuse, { clusterIdentity }: Candidate): Refuse {
    const [, code, message, detail] = rejection;
    if (detail === 0 || clusterIdentity !== this.current) return rejection;
    return [Tag.refuse, code, `${message} (cluster identity ${this.current})`, detail];
  }

  /** The reason of a refusal; null if the peer may be of another cluster. */
  credibleReason({ code, message }: SessionEnd, isAlone: boolean): string | null {
    const { store, topology } = this.#options;
    const hasProof =
      message.endsWith(`(cluster identity ${this.#stored})`) || message.includes(`known with disk ${store.storeId}`);
    // Obeying costs nothing then: a node that stops keeps its data, and one that is out of sync everywhere loses no vote.
    const isHarmless = code === 'removed' ? isAlone : store.syncState.count >= topology.own.length;
    return this.#stored === null || hasProof || isHarmless ? message.replace(proofPattern, '') : null;
  }

  /** A wiped node, or one that was just restored from a recovery point. */
  #beginsAfresh({ view, rebornAt, incarnation, position }: Candidate): boolean {
    if (view?.isProposed === true) return true;
    if (position % positionsPerSegment !== 0) return false;
    const { epoch } = this.#options.topology.view;
    return rebornAt === 0 ? epoch > 1 && view?.epoch === epoch : rebornAt === incarnation;
  }
}
