/**
 * Sessions with the other nodes. Of each pair one dials (the one whose id sorts first), so there is one session at most; a new one
 * replaces an old one that this side still believes in.
 *
 * A node is who its disk says it is, as long as that follows what is known of it (identity.ts). One that has forgotten is refused,
 * and told which incarnation is known, so that it can come back as a node that lost its data. While the one that is known is connected,
 * another that bears its name is only asked to wait: somebody may have started a second process by mistake.
 */
import { refusal, type Session, type Peer, type SessionEnd, type SessionMessage } from '../../client/wire/session.ts';
import type { ErrorCode } from '../../client/wire/errors.ts';
import { Link, linkDefaults } from '../../client/wire/link.ts';
import { fieldsOf } from '../../client/wire/fields.ts';
import { withView } from '../../client/wire/greeting.ts';
import { Tag, tagNames, type Hello, type Message, type Refuse, type Welcome } from '../../client/wire/messages.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { Contacts } from './contacts.ts';
import type { Outbox, Loopback } from './outbox.ts';
import { mayCome, type KnownIdentity, type NodeIdentity } from './identity.ts';
import type { LevelListener, Levels } from './levels.ts';
import type { PlacementAgreement } from './placement-agreement.ts';
import type { Topology } from './topology.ts';

export interface PeersOptions {
  readonly runtime: Runtime;
  readonly topology: Topology;
  readonly loopback: Loopback;
  /** This node's own. */
  readonly identity: NodeIdentity;
  /** How far the journal had come when it began. */
  readonly openedAt: number;
  readonly heartbeatIntervalMs: number;
  readonly levels: Pick<Levels, 'current' | 'known' | 'objectionTo' | 'met'>;
  readonly placement: Pick<PlacementAgreement, 'viewIn' | 'meet'>;
  /** Of each node, the newest identity that was ever met or heard of. */
  readonly histories: { latestOf(node: string): KnownIdentity | null };
  /** A peer knows an incarnation of this node that is neither this one nor one before it. */
  readonly refused: (by: string | null, above: number, why: string) => void;
  readonly received: (from: string, session: Session, message: SessionMessage) => void;
}

/** Who is told of sessions with other nodes. */
export interface PeerListener {
  /** A node is met with this identity, which may be the one that is known. */
  met(node: string, identity: NodeIdentity): void;
  /** Follows on `met`. */
  peerUp(node: string): void;
  peerDown(node: string): void;
}

export interface PeerStatus {
  readonly id: string;
  /** Not if it is about to stop: whoever restarts nodes is to leave the others alone meanwhile. */
  readonly up: boolean;
  readonly roundTripMs: number;
}

export class Peers implements Outbox, LevelListener {
  readonly contacts: Contacts;
  readonly #options: PeersOptions;
  readonly #sessions = new Map<string, Session>();
  readonly #links: Link[] = [];
  /** Messages to other nodes so far, by tag. */
  readonly #sent: number[] = [];
  readonly counters = { peersLost: 0 };
  /** Of all sessions of this node, with clients too. */
  readonly frames = { received: 0, messagesSpared: 0 };
  #listener: PeerListener | null = null;

  /** Those that are about to stop. */
  readonly #leaving = new Set<string>();
  /** Of these, who waits for this node's farewell. */
  readonly #farewellsOwed = new Set<string>();
  /** Those that were told that this node stops, and may still need its votes. */
  readonly #farewellsAwaited = new Set<string>();
  #isTakingLeave = false;
  #isHoldingOutcomes = false;

  constructor(options: PeersOptions) {
    this.#options = options;
    this.contacts = new Contacts({ ...options, nowMs: () => options.runtime.clock.monotonicMs() });
  }

  /** The listener says things by way of this, so it comes later. Precondition for every session. */
  reportTo(listener: PeerListener): void {
    this.#listener = listener;
  }

  start(): void {
    const { runtime, topology, heartbeatIntervalMs, loopback } = this.#options;
    for (const { id, url } of topology.view.members) {
      if (id <= topology.self) continue;
      const mayRest = (): boolean => this.contacts.isDistant(id);
      const link = new Link(
        runtime, url, (version) => this.#hello(id, version), { ...linkDefaults, heartbeatIntervalMs, frames: this.frames, mayRest },
        {
          judge: (welcome) => {
            const { clusterId, nodeId, storeId, incarnation, rebornAt, nonce, position, level, view } = fieldsOf(welcome);
            return this.#objectionTo(clusterId, nodeId, { storeId, incarnation, rebornAt, nonce }, position, id, level)
              ?? this.#options.placement.meet(id, view);
          },
          up: (_link, session) => loopback.during(() => this.opened(session)),
          received: (session, message) => loopback.during(() => this.#options.received(id, session, message)),
          down: (_link, end) =>
            loopback.during(() => {
              this.#lost(id, end);
              this.ended(id, end);
            }),
          failed: (_link, end) => {
            runtime.log.debug({ peer: id, code: end.code, why: end.message }, 'peer unreachable');
            this.ended(id, end);
          },
        },
      );
      this.#links.push(link);
    }
  }

  stop(): void {
    for (const link of this.#links) link.close('the node stops');
    for (const session of this.#sessions.values()) session.close('the node stops');
    this.#sessions.clear();
  }

  send(to: string, message: Message): boolean {
    if (to === this.#options.topology.self) {
      this.#options.loopback.push(message);
      return true;
    }
    const session = this.#sessions.get(to);
    if (session === undefined || !session.open) return false;
    if (this.#isHoldingOutcomes && message[0] === Tag.decide) session.sendAlong(message);
    else session.send(message);
    this.#sent[message[0]] = (this.#sent[message[0]] ?? 0) + 1;
    this.contacts.sent(to, message[0]);
    return true;
  }

  /** Until `releaseOutcomes`, outcomes leave only along with other messages, in their order. */
  holdOutcomes(): void {
    this.#isHoldingOutcomes = true;
  }

  releaseOutcomes(): void {
    if (!this.#isHoldingOutcomes) return;
    this.#isHoldingOutcomes = false;
    for (const session of this.#sessions.values()) session.sendQueued();
  }

  isUp(node: string): boolean {
    return node === this.#options.topology.self || this.#sessions.get(node)?.open === true;
  }

  /** It will be there when what begins now needs it: it is up, and has not said that it is about to stop. */
  isStaying(node: string): boolean {
    return this.isUp(node) && !this.#leaving.has(node);
  }

  leaves(node: string): void {
    this.#leaving.add(node);
    this.#farewellsOwed.add(node);
  }

  /** Lets those go that are about to stop, unless they are needed. */
  sayFarewells(commits: { readonly needsLeavers: boolean }): void {
    if (this.#farewellsOwed.size === 0 || commits.needsLeavers) return;
    for (const node of this.#farewellsOwed) this.send(node, [Tag.farewell]);
    this.#farewellsOwed.clear();
  }

  onFarewell(from: string): void {
    this.#farewellsAwaited.delete(from);
  }

  /** This node has taken leave, and some other has not let it go yet. */
  get isNeeded(): boolean {
    return this.#farewellsAwaited.size > 0;
  }

  /** Tells all others that this node is about to stop. */
  takeLeave(): void {
    this.#isTakingLeave = true;
    for (const session of this.#sessions.values()) this.#takeLeaveOf(session);
  }

  /** What waits for the network to the node to which most does. */
  get backlogBytes(): number {
    let most = 0;
    for (const session of this.#sessions.values()) most = Math.max(most, session.queuedBytes);
    return most;
  }

  /** Messages that were given to sessions with other nodes so far, by the names of their tags. */
  get sent(): Record<string, number> {
    const counts: Record<string, number> = {};
    this.#sent.forEach((count, tag) => (counts[tagNames.get(tag) ?? tag] = count));
    return counts;
  }

  get status(): PeerStatus[] {
    return this.#options.topology.view.members
      .filter(({ id }) => id !== this.#options.topology.self)
      .map(({ id }) => ({ id, up: this.isStaying(id), roundTripMs: this.#sessions.get(id)?.roundTripMs ?? 0 }));
  }

  /** Judges who dials us: a client, or a member of this cluster in its newest incarnation. */
  judge(hello: Hello): Welcome | Refuse {
    const {
      protocolVersion, clusterId, nodeId, storeId, incarnation, rebornAt, nonce, position, expectedNodeId, level,
    } = fieldsOf(hello);
    const { topology, identity, openedAt, levels, placement } = this.#options;
    const { self } = topology;
    const view = placement.viewIn(protocolVersion);
    if (clusterId !== null && clusterId !== view.cluster) {
      return refusal('wrong-cluster', `this is cluster ${view.cluster}, not ${clusterId}`);
    }
    if (expectedNodeId !== null && expectedNodeId !== self) return refusal('wrong-node', `this is node ${self}, not ${expectedNodeId}`);
    const objection =
      nodeId === null
        ? null
        : this.#objectionTo(clusterId ?? '', nodeId, { storeId: storeId ?? '', incarnation, rebornAt, nonce }, position, nodeId, level);
    return (
      objection ?? [
        Tag.welcome, protocolVersion, view.cluster, self, identity.storeId, identity.incarnation, identity.rebornAt, identity.nonce,
        openedAt, view, levels.known,
      ]
    );
  }

  /** A node has dialed, and told this view. It was welcomed whatever that is, for it may have to learn ours. */
  accepted(session: Session, view: unknown): void {
    const objection = this.#options.placement.meet(session.peer.nodeId as string, view);
    if (objection === null) this.opened(session);
    else session.refuse(objection[1] as ErrorCode, objection[2]);
  }

  /** A session with a node is open, whoever dialed. */
  opened(session: Session): void {
    const { nodeId, storeId, incarnation, rebornAt, nonce, level } = session.peer as Peer & { nodeId: string; storeId: string };
    const { levels } = this.#options;
    const before = this.#sessions.get(nodeId);
    if (before !== undefined) {
      before.abort('replaced by a newer session');
      this.#lost(nodeId, { code: null, message: 'replaced by a newer session' });
    }
    this.#sessions.set(nodeId, session);
    this.contacts.met(nodeId);
    this.#options.runtime.log.info({ peer: nodeId, incarnation }, 'peer up');
    // Before anything else, which may need it.
    if (levels.current > 1) session.send([Tag.raised, levels.current]);
    levels.met(nodeId, level);
    this.#listener?.met(nodeId, { storeId, incarnation, rebornAt, nonce });
    this.#listener?.peerUp(nodeId);
    if (this.#isTakingLeave) this.#takeLeaveOf(session);
  }

  /** An accepted session ended. */
  closed(session: Session, end: SessionEnd): void {
    const { nodeId } = session.peer;
    if (nodeId !== null && this.#sessions.get(nodeId) === session) this.#lost(nodeId, end);
    this.ended(nodeId, end);
  }

  /** Why a session ended, or came to nothing: perhaps the other side knows better who this node is. */
  ended(peer: string | null, { code, message, detail = 0 }: SessionEnd): void {
    if (code === 'stale-incarnation' && detail > 0) this.#options.refused(peer, detail, message);
  }

  /** A later incarnation of the node was heard of. The one that is connected is over, or it will be refused when it comes again. */
  part(node: string): void {
    const session = this.#sessions.get(node);
    const known = this.#options.histories.latestOf(node);
    if (session === undefined || known === null) return;
    if (session.peer.storeId === known.storeId && session.peer.incarnation >= known.incarnation) return;
    session.abort('a later life of it is known');
    this.#lost(node, { code: null, message: 'a later life of it is known' });
  }

  raised(level: number): void {
    // Some may have gone back to an older program while the level was being written.
    for (const [node, session] of this.#sessions) if (this.#mayStay(node, session)) session.send([Tag.raised, level]);
  }

  judgeAgain(): void {
    for (const [node, session] of this.#sessions) this.#mayStay(node, session);
  }

  /** If not, the session ends. */
  #mayStay(node: string, session: Session): boolean {
    const objection = this.#options.levels.objectionTo(node, session.peer.level);
    if (objection !== null) session.refuse(objection[1] as ErrorCode, objection[2]);
    return objection === null;
  }

  hold(node: string): () => void {
    const session = this.#sessions.get(node);
    session?.hold();
    return () => this.#options.loopback.during(() => session?.release());
  }

  /** Whoever speaks version 2 knows the word, at any level of the cluster. */
  #takeLeaveOf(session: Session): void {
    if (session.version === 1) return;
    session.send([Tag.stopping]);
    this.#farewellsAwaited.add(session.peer.nodeId as string);
  }

  #hello(expectedNodeId: string, version: number): Hello {
    const { topology, identity: { storeId, incarnation, rebornAt, nonce }, openedAt, levels, placement } = this.#options;
    const view = placement.viewIn(version);
    const hello: Hello = [
      Tag.hello, version, topology.view.cluster, topology.self, storeId, incarnation, rebornAt, nonce, openedAt, expectedNodeId,
      levels.known,
    ];
    return view.replicas === undefined ? hello : withView(hello, view);
  }

  #objectionTo(
    clusterId: string, nodeId: string, identity: NodeIdentity, position: number, expected: string, level: number,
  ): Refuse | null {
    const { topology, histories, levels } = this.#options;
    if (clusterId !== topology.view.cluster) return refusal('wrong-cluster', `this is cluster ${topology.view.cluster}, not ${clusterId}`);
    if (nodeId !== expected || nodeId === topology.self) {
      return refusal('wrong-node', `node ${nodeId} answers where ${expected} was expected`);
    }
    if (!topology.view.members.some(({ id }) => id === nodeId)) {
      return refusal('wrong-node', `node ${nodeId} is no member of cluster ${clusterId}`);
    }
    const objection = levels.objectionTo(nodeId, level);
    if (objection !== null) return objection;
    const known = histories.latestOf(nodeId);
    if (known !== null && known.storeId !== identity.storeId && this.#sessions.get(nodeId)?.open === true) {
      return refusal('not-ready', `node ${nodeId} is connected, with disk ${known.storeId}; is another process running under its name?`);
    }
    if (known === null || mayCome(known, identity, position)) return null;
    return refusal(
      'stale-incarnation',
      `node ${nodeId} is known with disk ${known.storeId} in life ${known.incarnation}; now it comes with disk ${identity.storeId} in life ${identity.incarnation}, and has forgotten what it did since`,
      known.incarnation,
    );
  }

  #lost(node: string, end: SessionEnd): void {
    if (!this.#sessions.delete(node)) return;
    for (const nodes of [this.#leaving, this.#farewellsOwed, this.#farewellsAwaited]) nodes.delete(node);
    this.counters.peersLost++;
    this.#options.runtime.log.warn({ peer: node, code: end.code, why: end.message }, 'peer down');
    this.#listener?.peerDown(node);
  }
}

