/** Sessions with the other nodes: one with each at most. A new one replaces an old one that this side still believes in. */
import type { Session, Peer, SessionEnd, SessionMessage } from '../../client/wire/transport/session.ts';
import type { Delay } from '../../client/wire/transport/delay-estimate.ts';
import type { ErrorCode } from '../../client/wire/errors.ts';
import { linkDefaults } from '../../client/wire/transport/link.ts';
import { Tag, tagNames, type Hello, type Message, type Refuse, type Welcome } from '../../client/wire/messages/messages.ts';
import type { Member } from '../../client/wire/placement/view.ts';
import type { SharedTimer } from '../../client/wire/transport/shared-timer.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { Contacts } from './contacts.ts';
import { Dialer } from './dialer.ts';
import type { Outbox, Loopback } from './outbox.ts';
import { PeerRecords } from './peer-records.ts';
import type { Verdict } from './verdict.ts';
import { SlowParts } from './slow-parts.ts';
import { MeasuredDistances } from './distances.ts';
import type { NodeIdentity } from './identity.ts';
import { Handshakes, type HandshakesOptions } from './handshakes.ts';
import type { LevelListener } from './levels.ts';
import type { TunedValue } from '../../client/wire/messages/tuning.ts';

export interface PeersOptions extends HandshakesOptions {
  readonly runtime: Runtime;
  readonly loopback: Loopback;
  readonly heartbeatIntervalMs: number;
  readonly heartbeatTimer?: SharedTimer;
  /** How long this node's journal takes to flush. */
  readonly flush?: { readonly bounds: Delay };
  /** With the addresses of the configuration. */
  readonly configured?: readonly Member[];
  /** A peer says that this node is no member any more, or not at its address. */
  readonly removed?: (why: string) => void;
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
  readonly verdict: Verdict;
}

export class Peers implements Outbox, LevelListener {
  readonly contacts: Contacts;
  readonly records = new PeerRecords();
  readonly slowParts = new SlowParts(this.records);
  readonly distances: MeasuredDistances;
  readonly #options: PeersOptions;
  readonly #sessions = new Map<string, Session>();
  readonly #introductions: Handshakes;
  readonly #dialer: Dialer;
  /** Messages to other nodes so far, by tag. */
  readonly #sent: number[] = [];
  readonly counters = { peersLost: 0 };
  /** Of all sessions of this node, with clients too. */
  readonly frames = { received: 0, messagesSpared: 0 };
  #listener: PeerListener | null = null;

  readonly #toldFaults = new Map<string, string>();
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
    this.distances = new MeasuredDistances(options.topology.self, this.records);
    this.#introductions = new Handshakes(options, (node) => this.isUp(node), (node) => this.#dialer.isInHandshake(node));
    const { runtime, topology, configured = [], heartbeatIntervalMs, loopback } = options;
    this.#dialer = new Dialer({
      runtime, topology, configured, sessions: this.#sessions,
      optionsFor: (node) => ({
        ...linkDefaults, heartbeatIntervalMs, frames: this.frames, own: this.distances, mayRest: () => this.contacts.isDistant(node),
        timer: options.heartbeatTimer,
      }),
      hello: (node, version, isKnock) => this.#introductions.hello(node, version, isKnock),
      judge: (node, welcome) => this.#introductions.judgeWelcome(node, welcome),
      opened: (session) => loopback.during(() => this.opened(session)),
      received: (node, session, message) => loopback.during(() => options.received(node, session, message)),
      closed: (session, end) => loopback.during(() => this.closed(session, end)),
      failed: (node, end) => {
        // These faults do not pass by themselves.
        const isLasting = end.code === 'tls-failed' || end.code === 'wrong-node' || end.code === 'wrong-cluster' || end.code === 'wrong-version';
        const isNews = isLasting && this.#toldFaults.get(node) !== end.message;
        if (isNews) this.#toldFaults.set(node, end.message);
        runtime.log[isNews ? 'warn' : 'debug']({ peer: node, code: end.code, why: end.message }, 'peer unreachable');
        this.ended(node, end);
      },
    });
  }

  /** The listener says things by way of this, so it comes later. Precondition for every session. */
  reportTo(listener: PeerListener): void {
    this.#listener = listener;
  }

  start(): void {
    this.#dialer.start();
  }

  tick(): void {
    const flush = this.#options.flush?.bounds ?? [0, 0];
    this.distances.update(flush);
    this.slowParts.update(flush[0], this.#options.runtime.clock.monotonicMs());
    this.#dialer.look();
  }

  /** Who is no member any more has been told the view. */
  viewChanged(): void {
    this.contacts.viewChanged();
    this.distances.keepOnly(this.#options.topology.active);
    for (const [node, session] of this.#sessions) {
      if (this.#options.topology.active.includes(node)) continue;
      session.close('it is no longer a member');
      this.#lost(node, { code: null, message: 'it is no longer a member' });
    }
    for (const node of this.records.keys()) if (!this.#options.topology.active.includes(node)) this.records.delete(node);
    this.#dialer.look();
  }

  /** Also to those that this node's view does not have yet. */
  sendToAll(message: Message): void {
    for (const node of this.#sessions.keys()) this.send(node, message);
  }

  stop(): void {
    this.#dialer.stop();
    for (const session of this.#sessions.values()) session.close('the node is stopping');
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
    this.contacts.sent(to, message);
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

  get sessions(): ReadonlyMap<string, Session> {
    return this.#sessions;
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

  /** Messages that were given to sessions with other nodes so far, by the names of their tags. */
  get sent(): Record<string, number> {
    const counts: Record<string, number> = {};
    this.#sent.forEach((count, tag) => (counts[tagNames.get(tag) ?? tag] = count));
    return counts;
  }

  /** The failure detector of the connected node whose silence is tolerated longest; none without a connection. */
  get tuning(): TunedValue[] {
    return [...this.#sessions.values()].flatMap(({ tuning }) => tuning ?? []).sort((a, b) => b.value - a.value).slice(0, 1);
  }

  get status(): PeerStatus[] {
    return this.#options.topology.active
      .filter((id) => id !== this.#options.topology.self)
      .map((id) => ({
        id, up: this.isStaying(id), roundTripMs: this.#sessions.get(id)?.roundTripMs ?? 0, verdict: this.records.of(id).verdict,
      }));
  }

  /** Judges who dials us. */
  judge(hello: Hello): Welcome | Refuse {
    return this.#introductions.judgeHello(hello);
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
    this.#dialer.connected(nodeId, session);
    this.records.of(nodeId).setSession(session);
    this.#toldFaults.delete(nodeId);
    this.contacts.met(nodeId);
    this.#options.runtime.log.info({ peer: nodeId, incarnation }, 'peer up');
    // Before anything else, which may need it.
    if (levels.current > 1) session.send([Tag.raised, levels.current]);
    levels.met(nodeId, level);
    this.#listener?.met(nodeId, { storeId, incarnation, rebornAt, nonce });
    this.#listener?.peerUp(nodeId);
    if (this.#isTakingLeave) this.#takeLeaveOf(session);
  }

  /** A session ended. */
  closed(session: Session, end: SessionEnd): void {
    const { nodeId } = session.peer;
    if (nodeId !== null && this.#sessions.get(nodeId) === session) this.#lost(nodeId, end);
    this.ended(nodeId, end);
  }

  /** Why a session ended, or came to nothing: perhaps the other side knows better who this node is. */
  ended(peer: string | null, end: SessionEnd): void {
    const { code, message, detail = 0 } = end;
    if (detail === 0 || (code !== 'stale-incarnation' && code !== 'removed')) return;
    const { placement, runtime, refused, removed } = this.#options;
    const reason = placement.clusterIdentity.credibleReason(end, this.#sessions.size === 0);
    if (reason !== null) return code === 'removed' ? removed?.(reason) : refused(peer, detail, reason);
    if (this.#toldFaults.get(peer ?? '') === message) return;
    this.#toldFaults.set(peer ?? '', message);
    runtime.log.warn({ peer, code, why: message }, 'ignored a refusal from a node that may belong to another cluster');
  }

  /** A later incarnation of the node was heard of. The one that is connected is over, or it will be refused when it comes again. */
  part(node: string): void {
    const session = this.#sessions.get(node);
    const known = this.#options.histories.latestOf(node);
    if (session === undefined || known === null) return;
    if (session.peer.storeId === known.storeId && session.peer.incarnation >= known.incarnation) return;
    session.abort('a later incarnation of it is known');
    this.#lost(node, { code: null, message: 'a later incarnation of it is known' });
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

  #lost(node: string, end: SessionEnd): void {
    if (!this.#sessions.delete(node)) return;
    this.records.of(node).setSession(null);
    for (const nodes of [this.#leaving, this.#farewellsOwed, this.#farewellsAwaited]) nodes.delete(node);
    this.counters.peersLost++;
    this.#options.runtime.log.warn({ peer: node, code: end.code, why: end.message }, 'peer down');
    this.#listener?.peerDown(node);
  }
}
