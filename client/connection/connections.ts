/**
 * Maintains a session with every member, and the newest view that any node has reported. Sessions are opened in
 * advance, so that failing over costs only a resend.
 *
 * Failure detection belongs to the session (liveness.ts). Here a member is live if its session is open.
 */
import { Addresses } from './addresses.ts';
import type { CallTimers } from './call-timers.ts';
import { ClusterChoice } from './cluster-choice.ts';
import { MemberLink } from './member-link.ts';
import type { Settings } from '../options.ts';
import { Peer } from './peer.ts';
import type { Environment } from '../wire/environment.ts';
import { fieldsOf, namesOf } from '../wire/messages/fields.ts';
import { Link, linkDefaults, type LinkOptions } from '../wire/transport/link.ts';
import { Tag, type Gather, type Hello, type Lead, type Refuse, type Welcome } from '../wire/messages/messages.ts';
import { Placement } from '../wire/placement/placement.ts';
import { releaseOf } from '../wire/release.ts';
import { Session, type SessionEnd } from '../wire/transport/session.ts';
import { validateView } from '../wire/placement/view-check.ts';
import { isSameList, type View } from '../wire/placement/view.ts';
import { withNames } from '../wire/transport/handshake-codec.ts';
import { quietHeartbeatIntervalMs } from '../wire/transport/liveness.ts';
import { SharedTimer } from '../wire/transport/shared-timer.ts';

/** While no node is connected, the seed addresses are retried at this interval. */
const seekIntervalMs = 1_000;
/** Heartbeats rest after this long without a request. */
const idleAfterMs = 400;

export interface ConnectionHandlers {
  /** A session was opened or lost, or a connection attempt failed. */
  changed(): void;
  /** The last session was lost, or there is still none. */
  disconnected(): void;
  /** A node sent a hint about which coordinator to use. */
  advised(advice: Lead | Gather): void;
}

export class Connections {
  readonly #settings: Settings;
  /**
   * Used for sessions, so that an idle handle lets the process exit. The deadline timer keeps it alive during calls.
   */
  readonly #background: Environment;
  readonly #linkOptions: LinkOptions;
  readonly #timers: CallTimers;
  readonly #handlers: ConnectionHandlers;
  /**
   * While `opening`, the link to a seed address is assumed to lead to the member that the view lists at that address.
   */
  #phase: 'opening' | 'open' | 'closed' = 'opening';
  #cluster: string | null;
  #placement: Placement | null = null;
  readonly #links = new Set<MemberLink>();
  readonly #peers = new Map<string, Peer>();
  readonly #addresses = new Addresses();
  readonly #choice = new ClusterChoice();
  /** True if the view belongs to a cluster that this handle has left. The next view replaces it, whatever its epoch. */
  #isViewForeign = false;
  #level = 0;
  #seeking = false;
  #usedAtMs = Number.NEGATIVE_INFINITY;
  /** A temporary session, opened only to get the view in its welcome message. */
  #refresh: Session | null = null;

  constructor(settings: Settings, environment: Environment, timers: CallTimers, handlers: ConnectionHandlers) {
    this.#settings = settings;
    this.#background = environment.background ?? environment;
    this.#linkOptions = {
      ...linkDefaults,
      login: settings.login,
      ...(settings.isQuiet === true
        ? { heartbeatIntervalMs: quietHeartbeatIntervalMs }
        : {
            mayRest: () => this.#isIdle(),
            restTimer: new SharedTimer(this.#background, linkDefaults.heartbeatIntervalMs),
          }),
    };
    this.#timers = timers;
    this.#handlers = handlers;
    this.#cluster = settings.cluster;
  }

  get closed(): boolean {
    return this.#phase === 'closed';
  }

  /** Null until a node has reported its view. */
  get placement(): Placement | null {
    return this.#placement;
  }

  /** The members by node ID. */
  get peers(): ReadonlyMap<string, Peer> {
    return this.#peers;
  }

  get anybodyUp(): boolean {
    for (const peer of this.#peers.values()) if (peer.session !== null) return true;
    return false;
  }

  /** The last failure of each link; null if it has not failed. */
  get failures(): { readonly url: string; readonly failure: SessionEnd | null }[] {
    return [...this.#links].map(({ link, failure }) => ({ url: link.url, failure }));
  }

  /** The reason, if there is no session and a majority of the members refuse the login. The others may be down. */
  get lockout(): string | null {
    if (this.anybodyUp) return null;
    const refusals = new Map<Peer, string>();
    for (const { peer, failure } of this.#links)
      if (peer !== null && failure?.code === 'login-failed') refusals.set(peer, failure.message);
    return 2 * refusals.size > this.#peers.size ? ([...refusals.values()].at(-1) ?? null) : null;
  }

  get clusterIdentity(): string | null {
    return this.#choice.chosen;
  }

  /** The highest feature level that a node has reported for this cluster. */
  get level(): number {
    return this.#level;
  }

  addressOf(id: string): string | undefined {
    return this.#addresses.of(id)[0];
  }

  dialGivenAddresses(): void {
    for (const url of this.#settings.nodes) this.#dial(url, null);
  }

  /** From now on, members without a session are dialled automatically. */
  opened(): void {
    this.#phase = 'open';
  }

  /**
   * Fetches the view of a node whose view differs from ours. Views arrive in welcome messages, so this opens an extra
   * session and closes it at once.
   */
  refreshView(peer: Peer | null): void {
    const entry = [...this.#links].find((each) => each.peer === peer && each.link.session !== null);
    if (this.#refresh !== null || !peer?.session || entry === undefined || this.closed) return;
    const hello = this.#hello(peer.id, peer.session.version);
    this.#refresh = Session.dial(this.#background, entry.link.url, hello, entry.link.sessionOptions, {
      judge: (welcome) => this.#validate(welcome, peer.id, entry.link.url),
      opened: (session) => {
        this.#learn(peer.id, fieldsOf(session.welcome).view);
        session.close('only the view was needed');
      },
      received: () => {},
      closed: () => {
        this.#refresh = null;
      },
    });
  }

  /** Stops opening sessions. Existing sessions can still send. */
  stopDialling(): void {
    this.#phase = 'closed';
    this.#seeking = false;
  }

  close(): void {
    this.stopDialling();
    for (const entry of this.#links) entry.link.close('the client closed its database handle');
    this.#links.clear();
    this.#refresh?.abort('the client closed its database handle');
  }

  /** A request to any node wakes all sessions, so that a call does not fail over to another node that is frozen too. */
  #isIdle(): boolean {
    const nowMs = this.#background.clock.monotonicMs();
    for (const peer of this.#peers.values()) if (peer.takeUse()) this.#usedAtMs = nowMs;
    return nowMs - this.#usedAtMs > idleAfterMs;
  }

  #hello(expectedNode: string | null, version: number): Hello {
    const { level } = releaseOf(this.#background);
    const hello: Hello = [Tag.hello, version, this.#cluster, null, null, 0, 0, 0, 0, expectedNode, level];
    return withNames(hello, { quiet: this.#settings.isQuiet });
  }

  #dial(url: string, peer: Peer | null): void {
    const hello = (entry: MemberLink) => (version: number) => this.#hello(entry.peer?.id ?? null, version);
    this.#links.add(
      new MemberLink(
        peer,
        (entry) =>
          new Link(this.#background, url, hello(entry), this.#linkOptions, {
            judge: (welcome) => this.#validate(welcome, entry.peer?.id ?? null, url),
            up: (_link, session) => this.#up(entry, session),
            received: (session, message) => {
              if (message[0] === Tag.view) return this.#follow(entry, session, fieldsOf(message).view);
              if (message[0] === Tag.raised) return this.#learnLevel(fieldsOf(message).level);
              if (message[0] === Tag.lead || message[0] === Tag.gather) this.#handlers.advised(message);
              if (message[0] !== Tag.lead) entry.peer?.received(message);
            },
            down: (_link, end) => this.#down(entry, end),
            failed: (_link, end) => this.#down(entry, end),
          }),
      ),
    );
  }

  #validate(welcome: Welcome, expectedNode: string | null, url: string): Refuse | null {
    const { clusterId, nodeId, view } = fieldsOf(welcome);
    if (this.#cluster !== null && clusterId !== this.#cluster) {
      return [Tag.refuse, 'wrong-cluster', `a node of cluster ${clusterId} answers, not of ${this.#cluster}`, 0];
    }
    if (expectedNode !== null && nodeId !== expectedNode) {
      return [Tag.refuse, 'wrong-node', `node ${nodeId} answers, not ${expectedNode}`, 0];
    }
    const checked = validateView(view);
    if (typeof checked === 'string') return [Tag.refuse, 'bad-message', checked, 0];
    const verdict = this.#choice.validate(url, welcome);
    if (verdict === 'switch') this.#leaveFormerCluster();
    if (verdict !== 'refuse') return null;
    return [
      Tag.refuse,
      'wrong-cluster',
      `node ${nodeId} belongs to another cluster named ${clusterId} than the other nodes`,
      0,
    ];
  }

  #leaveFormerCluster(): void {
    this.#isViewForeign = true;
    this.#level = 0;
    this.#handlers.disconnected();
    for (const { link } of [...this.#links]) {
      if (this.#choice.isOfOtherCluster(link.url)) link.session?.abort('it belongs to another cluster than most nodes');
      else link.hurry();
    }
  }

  #up(entry: MemberLink, session: Session): void {
    entry.failure = null;
    this.#learnLevel(namesOf(session.welcome)['clusterLevel']);
    entry.view = this.#learn(fieldsOf(session.welcome).nodeId, fieldsOf(session.welcome).view);
    if (this.#links.has(entry)) this.#claim(entry, session);
    if (!this.#links.has(entry)) return; // The node has left, or another link already reaches it.
    this.#followMajority();
    entry.peer?.up(session, this.#background.clock);
    this.#dialMissing();
    this.#handlers.changed();
    if ([...this.#peers.values()].some((peer) => peer.session === null)) return;
    for (const other of this.#links) if (other.peer === null) this.#drop(other, 'all members are reached');
  }

  #down(entry: MemberLink, end: SessionEnd): void {
    // A node that is throttling logins has not checked this one, so its last refusal still applies.
    if (end.code !== 'overloaded' || entry.failure?.code !== 'login-failed') entry.failure = end;
    if (end.code !== 'wrong-cluster') this.#forgetIdentityAt(entry);
    entry.view = null;
    this.#followMajority();
    if ([...this.#peers.values()].every((peer) => peer === entry.peer || peer.session === null))
      this.#handlers.disconnected();
    entry.peer?.down(end.message);
    if (this.#phase === 'open') this.#dialMissing();
    if (!this.#seeking) this.#seek();
    this.#handlers.changed();
  }

  /**
   * Handles a node's new view. A member that was unreachable may now be up and own partitions, so all links retry at
   * once.
   */
  #follow(entry: MemberLink, session: Session, reported: unknown): void {
    const before = this.#placement;
    entry.view = this.#learn(fieldsOf(session.welcome).nodeId, reported);
    if (this.#placement !== before) for (const { link } of this.#links) link.hurry();
  }

  #learnLevel(reported: unknown): void {
    if (typeof reported === 'number' && reported > this.#level) this.#level = reported;
  }

  /** Adopts a reported view if it is newer than ours. Its addresses are recorded in any case. */
  #learn(nodeId: string, reported: unknown): View | null {
    const view = validateView(reported);
    if (typeof view === 'string') return null;
    this.#addresses.record(nodeId, view);
    if (this.#placement !== null && view.epoch <= this.#placement.view.epoch && !this.#isViewForeign) return view;
    this.#isViewForeign = false;
    this.#cluster = view.cluster;
    this.#placement = new Placement(view);
    const urls = new Map(view.members.map(({ id, url }) => [id, url]));
    for (const id of urls.keys())
      if (!this.#peers.has(id)) this.#peers.set(id, new Peer(id, this.#timers, this.#settings.readOnly));
    for (const entry of this.#links)
      if (entry.peer !== null && !urls.has(entry.peer.id)) this.#drop(entry, 'it is no longer a member');
    for (const id of this.#peers.keys()) if (!urls.has(id)) this.#peers.delete(id);
    if (this.#phase !== 'opening') this.#dialMissing();
    return view;
  }

  /**
   * Adopts the placement that most open sessions report. A node without data may report a different one until it
   * connects to its peers, and then closes its sessions, so the majority is eventually right. A wrong placement costs
   * time but never causes a wrong result.
   */
  #followMajority(): void {
    const ours = this.#placement?.view;
    if (ours === undefined) return;
    // A cluster restored at these addresses restarts its epochs and may have a different shape.
    const isAlike = ({ partitions, members }: View): boolean =>
      partitions === ours.partitions && members.every(({ id }) => this.#peers.has(id));
    const reported = [...this.#links].flatMap(({ view }) =>
      view?.epoch === ours.epoch && isAlike(view) ? [view] : [],
    );
    const others = reported.filter((view) => !isSameList(view, ours));
    const [other] = others;
    // In a tie, a placement that is only proposed loses.
    const lead = 2 * others.length - reported.length;
    if (other !== undefined && (lead > 0 || (lead === 0 && other.isProposed !== true)))
      this.#placement = new Placement(other);
  }

  /** Makes this link the only one to the member that answered, unless that member already has a working link. */
  #claim(entry: MemberLink, session: Session): void {
    const peer = this.#peers.get(session.peer.nodeId ?? '');
    const rivals = [...this.#links].filter((other) => other !== entry && other.peer === peer);
    if (peer === undefined || rivals.some(({ link }) => link.session !== null)) {
      entry.peer = null;
      return this.#drop(entry, 'this node is reached by another link');
    }
    // The reconnect has succeeded, so the calls that wait for it must not see a failure.
    if (peer.isRedialling) for (const rival of rivals) rival.peer = null;
    for (const rival of rivals) this.#drop(rival, 'this node is reached by another link');
    entry.peer = peer;
  }

  /** Dials every reported address of each member that has no session. */
  #dialMissing(): void {
    for (const { id } of this.#placement?.view.members ?? []) {
      const peer = this.#peers.get(id) as Peer;
      if (peer.session !== null) continue;
      for (const url of this.#addresses.of(id)) {
        const entries = [...this.#links].filter(({ link }) => link.url === url);
        if (entries.some((entry) => entry.peer === peer)) continue;
        const seed = this.#phase === 'opening' ? entries.find((entry) => entry.peer === null) : undefined;
        if (seed === undefined) {
          this.#dial(url, peer);
        } else {
          seed.peer = peer;
          if (seed.failure !== null) peer.down(seed.failure.message);
        }
      }
    }
  }

  /**
   * All nodes may have moved while none was connected. Any node at a seed address can then report the new addresses.
   */
  readonly #seek = (): void => {
    this.#seeking = this.#phase === 'open' && !this.anybodyUp;
    if (!this.#seeking) return;
    this.#timers.later(seekIntervalMs, this.#seek, this.#background);
    this.#ask(this.#settings.nodes);
    // Errors are ignored: a file that is being edited is read again on the next attempt.
    this.#settings.find?.().then(
      (urls) => this.#seeking && this.#ask(urls),
      () => {},
    );
  };

  #ask(urls: readonly string[]): void {
    for (const url of urls)
      if (![...this.#links].some(({ peer, link }) => peer === null && link.url === url)) this.#dial(url, null);
  }

  #drop(entry: MemberLink, reason: string): void {
    this.#links.delete(entry);
    this.#forgetIdentityAt(entry);
    entry.link.close(reason);
    entry.peer?.down(reason);
  }

  #forgetIdentityAt(entry: MemberLink): void {
    const { url } = entry.link;
    const isStillOpen = [...this.#links].some(
      (other) => other !== entry && other.link.url === url && other.link.session !== null,
    );
    if (!isStillOpen) this.#choice.forget(url);
  }
}
