/**
 * Builds this node's handshake messages and decides which peers to accept.
 *
 * A node's disk identifies it, provided that the identity is consistent with what is known of that node (identity.ts).
 * A node that has lost state is refused with the known incarnation, so that it can rejoin as a node that lost its data.
 * While the known node is connected, another with the same name is only asked to wait, because a second process may
 * have been started by mistake.
 */
import { addNames, fieldsOf, namesOf } from '../../client/wire/messages/fields.ts';
import { whyRemoved } from '../../client/wire/placement/full-view.ts';
import { levelOfLevelReports } from '../../client/wire/release.ts';
import { namesInHello, withNames } from '../../client/wire/transport/handshake-codec.ts';
import { Tag, type Hello, type Refuse, type Welcome } from '../../client/wire/messages/messages.ts';
import { refusal } from '../../client/wire/transport/session.ts';
import { validateView } from '../../client/wire/placement/view-check.ts';
import { withoutList } from '../../client/wire/placement/view.ts';
import type { Candidate } from './cluster-identity.ts';
import { mayCome, type KnownIdentity, type NodeIdentity } from './identity.ts';
import type { Levels } from './levels.ts';
import type { PlacementAgreement } from './placement-agreement.ts';
import type { Topology } from './topology.ts';

export interface HandshakesOptions {
  readonly topology: Topology;
  readonly identity: NodeIdentity;
  /** This node's advertised address. */
  readonly url?: string;
  /** The position of the journal when this node started. */
  readonly openedAt: number;
  readonly levels: Pick<Levels, 'current' | 'known' | 'objectionTo' | 'met'>;
  readonly placement: Pick<PlacementAgreement, 'viewIn' | 'meet' | 'clusterIdentity'>;
  /** The newest identity of each node that this node has seen or been sent. */
  readonly histories: { latestOf(node: string): KnownIdentity | null };
}

export class Handshakes {
  readonly #options: HandshakesOptions;
  readonly #isConnected: (node: string) => boolean;
  /** Whether this node's own link to that node is in its handshake. */
  readonly #isLinking: (node: string) => boolean;

  constructor(
    options: HandshakesOptions,
    isConnected: (node: string) => boolean,
    isLinking: (node: string) => boolean,
  ) {
    this.#options = options;
    this.#isConnected = isConnected;
    this.#isLinking = isLinking;
  }

  hello(expectedNodeId: string, version: number, isKnock: boolean): Hello {
    const {
      topology,
      identity: { storeId, incarnation, rebornAt, nonce },
      url,
      openedAt,
      levels,
      placement,
    } = this.#options;
    const view = placement.viewIn(version);
    const hello: Hello = [
      Tag.hello,
      version,
      topology.view.cluster,
      topology.self,
      storeId,
      incarnation,
      rebornAt,
      nonce,
      openedAt,
      expectedNodeId,
      levels.known,
    ];
    const sentView = topology.full === null ? view : withoutList(view);
    const { announced: clusterIdentity } = placement.clusterIdentity;
    const names = { url, view: view.replicas && sentView, knocks: isKnock || undefined, clusterIdentity };
    return version === 1 ? hello : withNames(hello, names);
  }

  /** Accepts a client, or the newest incarnation of a member of this cluster. */
  judgeHello(hello: Hello): Welcome | Refuse {
    const { protocolVersion, clusterId, nodeId, expectedNodeId, level } = fieldsOf(hello);
    const {
      topology: { self },
      identity,
      openedAt,
      levels,
      placement,
    } = this.#options;
    // 0.1.0 ignores additional fields of a view.
    const isUnderrated = nodeId !== null && protocolVersion === 1 && levels.known > 1;
    const view = { ...placement.viewIn(protocolVersion), ...(isUnderrated && { speaksLater: true }) };
    if (clusterId !== null && clusterId !== view.cluster) {
      return refusal('wrong-cluster', `this is cluster ${view.cluster}, not ${clusterId}`);
    }
    if (expectedNodeId !== null && expectedNodeId !== self)
      return refusal('wrong-node', `this is node ${self}, not ${expectedNodeId}`);
    const rejection =
      nodeId === null
        ? null
        : this.#validatePeer(
            hello,
            namesInHello(hello).view,
            () => this.#rejectionOfDialer(nodeId, hello) ?? this.#rejectionOf(nodeId, hello),
          );
    if (rejection !== null) return rejection;
    const { storeId, incarnation, rebornAt, nonce } = identity;
    const welcome: Welcome = [
      Tag.welcome,
      protocolVersion,
      view.cluster,
      self,
      storeId,
      incarnation,
      rebornAt,
      nonce,
      openedAt,
      view,
      levels.known,
    ];
    const { announced: clusterIdentity } = placement.clusterIdentity;
    const named =
      protocolVersion === 1 || clusterIdentity === undefined ? welcome : addNames(welcome, { clusterIdentity });
    return nodeId === null && level >= levelOfLevelReports ? addNames(named, { clusterLevel: levels.current }) : named;
  }

  judgeWelcome(expected: string, welcome: Welcome): Refuse | null {
    const { view } = fieldsOf(welcome);
    // The peer was upgraded between refusing version 2 and this dial. A version 1 session would keep the feature level
    // from rising.
    if (this.#options.levels.known > 1 && (view as { speaksLater?: unknown } | null)?.speaksLater === true) {
      return refusal('not-ready', 'both nodes now support a later protocol version');
    }
    return this.#validatePeer(
      welcome,
      view,
      () =>
        this.#removalOf(expected, null) ??
        this.#rejectionOf(expected, welcome) ??
        this.#options.placement.meet(expected, view),
    );
  }

  /** Checks the cluster identity first: the other refusals would harm a node of another cluster. */
  #validatePeer(handshake: Hello | Welcome, peerView: unknown, otherRejection: () => Refuse | null): Refuse | null {
    const { placement, histories, topology } = this.#options;
    const { clusterIdentity } = placement;
    const { protocolVersion, clusterId, nodeId, storeId, incarnation, rebornAt, nonce, position } = fieldsOf(handshake);
    // Version 1 has no cluster identities, and a cluster that has one refuses the peer by its feature level.
    if (protocolVersion === 1 || clusterId !== topology.view.cluster) return otherRejection();
    const view = validateView(peerView);
    const peer: Candidate = {
      node: nodeId ?? '',
      storeId: storeId ?? '',
      incarnation,
      rebornAt,
      nonce,
      position,
      clusterIdentity: namesOf(handshake)['clusterIdentity'],
      view: typeof view === 'string' ? null : view,
    };
    const rejection = clusterIdentity.objectionTo(peer, histories.latestOf(peer.node)) ?? otherRejection();
    if (rejection !== null) return clusterIdentity.withProof(rejection, peer);
    clusterIdentity.accepted(peer);
    return null;
  }

  #rejectionOfDialer(node: string, hello: Hello): Refuse | null {
    const { view, full } = this.#options.topology;
    const { view: sentView, url, knocks } = namesInHello(hello);
    const theirs = validateView(sentView);
    // The peer's first message will be its newer view.
    if (typeof theirs !== 'string' && theirs.epoch > view.epoch) return this.#removalOf(node, null);
    const removal = this.#removalOf(node, typeof url === 'string' ? url : null);
    if (removal !== null) return removal;
    const member = view.members.find(({ id }) => id === node);
    if (member === undefined) return refusal('wrong-node', `node ${node} is not a member of cluster ${view.cluster}`);
    if (knocks !== true) return null;
    // If both nodes accepted, each would then end the session that the other one keeps.
    if (this.#isLinking(node)) return refusal('unreachable', `a handshake with node ${node} is in progress`);
    if (full !== null) return null;
    // A process that runs on a copy of the member's directory must not displace it.
    if (this.#isConnected(node)) return refusal('unreachable', `node ${node} is connected already`);
    return url === member.url ? null : refusal('unreachable', `the configuration has node ${node} at ${member.url}`);
  }

  #removalOf(node: string, url: string | null): Refuse | null {
    const { full, epoch } = this.#options.topology;
    const why = full && whyRemoved(full, node, url);
    return why === null ? null : refusal('removed', why, epoch);
  }

  #rejectionOf(expected: string, handshake: Hello | Welcome): Refuse | null {
    const { topology, histories, levels } = this.#options;
    const { clusterId, nodeId, storeId, incarnation, rebornAt, nonce, position, level } = fieldsOf(handshake);
    const identity = { storeId: storeId ?? '', incarnation, rebornAt, nonce };
    if (clusterId !== topology.view.cluster)
      return refusal('wrong-cluster', `this is cluster ${topology.view.cluster}, not ${clusterId}`);
    if (nodeId !== expected || nodeId === topology.self) {
      return refusal('wrong-node', `node ${nodeId} answers where ${expected} was expected`);
    }
    const rejection = levels.objectionTo(nodeId, level);
    if (rejection !== null) return rejection;
    const known = histories.latestOf(nodeId);
    if (known !== null && known.storeId !== identity.storeId && this.#isConnected(nodeId)) {
      return refusal(
        'not-ready',
        `node ${nodeId} is connected, with disk ${known.storeId}; is another process running under its name?`,
      );
    }
    if (known === null || mayCome(known, identity, position)) return null;
    const why =
      `node ${nodeId} is known with disk ${known.storeId} in incarnation ${known.incarnation}; ` +
      `now it has disk ${identity.storeId} in incarnation ${incarnation}, and has lost its later state`;
    return refusal('stale-incarnation', why, known.incarnation);
  }
}
