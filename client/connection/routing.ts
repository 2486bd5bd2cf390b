/** Which node a request goes to; and what all calls of one database handle share. */
import { Shutdown } from './shutdown.ts';
import { WriteQueues } from './write-queues.ts';
import { Cache } from '../transaction/cache.ts';
import { CallTimers, type Watched } from './call-timers.ts';
import { Connections } from './connections.ts';
import { Opening } from './opening.ts';
import type { Settings } from '../options.ts';
import type { Peer } from './peer.ts';
import { embeddedNodeId } from '../wire/embedded.ts';
import { ConflictCounts } from '../wire/conflict-counts.ts';
import type { DirectRead, Environment, Timer } from '../wire/environment.ts';
import type { DtpError } from '../wire/errors.ts';
import { fieldsOf } from '../wire/messages/fields.ts';
import { KeyAffinity } from '../wire/placement/key-affinity.ts';
import { Gathered, Tag, type Gather, type Lead } from '../wire/messages/messages.ts';
import { PairRoutes, type PairRoute } from '../wire/placement/pair-routes.ts';
import type { Placement } from '../wire/placement/placement.ts';
import type { Key } from '../wire/messages/transaction.ts';
import type { View } from '../wire/placement/view.ts';
import { Routes } from '../wire/transport/routes.ts';
import { wallMsOf } from '../wire/instants.ts';
import { timeOfVersion, type VersionLead } from '../wire/version-lead.ts';
import { RetryBudget } from './retry-budget.ts';

/** What became of the writes and transactions of a database handle so far. */
export interface ClientStats {
  /** How often a write or a transaction was begun, each repetition included. */
  readonly attempts: number;
  /** Attempts after the first of their write or transaction. */
  readonly retries: number;
  /** Commits whose coordinator was lost or could not tell their outcome, so that others were asked. */
  readonly lost: number;
  /** Those of them whose outcome was learned. */
  readonly resolved: number;
}

export class Router {
  readonly environment: Environment;
  readonly settings: Settings;
  /** Told by nodes: where transactions on contended keys had better go. */
  readonly affinity = new KeyAffinity();
  readonly cache: Cache;
  readonly retries: RetryBudget;
  readonly stats = { attempts: 0, retries: 0, lost: 0, resolved: 0 } satisfies ClientStats;
  readonly conflicts = new ConflictCounts();
  /** Why the cluster refuses the login; null if it does not. */
  lockout: string | null = null;
  /** Set while `close` stores the last changes in a backup. Commits are neither begun nor acknowledged, and end with the handle. */
  holdsCommits = false;
  /** From the latest page of a list or watch; null unless versions are ahead of the nodes' clocks. */
  versionLead: VersionLead | null = null;
  /** What was learned before this count last rose may be of a cluster that has since been restored to an earlier time. */
  disconnections = 0;
  readonly writeQueues = new WriteQueues();
  readonly shutdown: Shutdown;
  readonly #timers: CallTimers;
  readonly #connections: Connections;
  readonly #routes = new Routes((node) => this.#connections.peers.get(node)?.session ?? null);
  #pairRoutes: PairRoutes | null = null;

  /** Resolves when a member answers; rejects if none does in time, or all that answer refuse. */
  static open(settings: Settings, environment: Environment): Promise<Router> {
    return new Promise((resolve, reject) => {
      const router: Router = new Router(settings, environment, (error) => {
        if (error === null) return resolve(router);
        void router.close();
        reject(error);
      });
    });
  }

  /** How far versions are ahead of the nodes' clocks. */
  get clockLeadMs(): number {
    return this.versionLead === null ? 0 : wallMsOf(this.versionLead[1]) - this.versionLead[2];
  }

  /** The time by the nodes' clocks at which this version was current. */
  wallMsAt(version: number): number {
    return timeOfVersion(version, this.versionLead);
  }

  private constructor(settings: Settings, environment: Environment, done: (error: DtpError | null) => void) {
    this.settings = settings;
    this.environment = environment;
    this.cache = new Cache(settings.cacheBytes, () => this.nowMs());
    this.#timers = new CallTimers(environment);
    this.retries = new RetryBudget(environment, this.#timers);
    this.shutdown = new Shutdown(environment, this.#timers);
    this.#connections = new Connections(settings, environment, this.shutdown.sessionTimers, {
      changed: () => {
        this.lockout = this.#connections.lockout;
        opening.check();
      },
      // A cluster that was stopped may come back as it was at an earlier time. Versions that it will give out then may be in the cache
      // already, with values of the future that it has lost.
      disconnected: () => {
        this.cache.clear();
        this.disconnections++;
      },
      advised: (advice) => this.#advised(advice),
    });
    const opening = new Opening(this.#connections, this.#timers, settings.connectTimeoutMs, done);
    this.#connections.dialGivenAddresses();
  }

  get closed(): boolean {
    return this.#connections.closed;
  }

  /** Equal for two handles of one database. Null if no node has reported it. */
  get clusterIdentity(): string | null {
    return this.#connections.clusterIdentity;
  }

  /** Why the embedded node cannot run. Null if the database has other nodes, which can serve without it. */
  get embeddedFailure(): DtpError | null {
    const failure = this.settings.embedded?.failure ?? null;
    return failure === null || this.#connections.peers.size > 1 || this.#connections.anybodyUp ? null : failure;
  }

  get directRead(): DirectRead | undefined {
    return this.settings.embedded === undefined || this.closed ? undefined : this.#connections.peers.get(embeddedNodeId)?.directRead;
  }

  nowMs(): number {
    return this.environment.clock.monotonicMs();
  }

  get view(): View {
    return this.#placement.view;
  }

  get epoch(): number {
    return this.#placement.view.epoch;
  }

  readonly partitionOf = (key: Key): number => this.#placement.partitionOf(key);

  /** The replicas of a partition, in the order in which linearizable reads prefer them. */
  groupOf(partition: number): readonly string[] {
    return this.#placement.groupOf(partition);
  }

  /**
   * The live replica that reads from a majority soonest. One that has just returned is chosen only if there is no other, and `avoid`
   * last of all.
   */
  replicaFor(partition: number, avoid: Peer | null, preferred = this.groupOf(partition)): Peer | null {
    return this.#firstLive(this.#routes.quickestFirst('read', this.coordinatorsOf(partition), preferred), avoid);
  }

  /** Of the same replicas the one that is to coordinate transactions, by the same rule. */
  coordinatorFor(partition: number, avoid: Peer | null, preferred?: readonly string[]): Peer | null {
    return this.#firstLive(this.#routes.quickestFirst('commit', this.coordinatorsOf(partition), preferred), avoid);
  }

  /** Null unless the partitions lie in exactly two replica groups. */
  pairRouteOf(partitions: readonly number[]): PairRoute | null {
    if (partitions.length === 1 || this.view.members.length <= this.view.replicationFactor) return null;
    if (this.#pairRoutes?.placement !== this.#placement) this.#pairRoutes = new PairRoutes(this.#placement);
    return this.#pairRoutes.routeOf(partitions);
  }

  /** The node for which a write of this key waits. A later write would pass it by going to another node. */
  peerWithWriteOf(orderKey: string | undefined): Peer | null {
    if (orderKey === undefined) return null;
    for (const peer of this.#connections.peers.values()) if (peer.hasWriteOf(orderKey) && peer.takesWork) return peer;
    return null;
  }

  /** The replica that answers soonest by itself. Of equally near ones it is the coordinator, which learns outcomes first. */
  nearestFor(partition: number, avoid: Peer | null): Peer | null {
    return this.#firstLive(this.#routes.quickestFirst('answer', this.coordinatorsOf(partition)), avoid);
  }

  /** Where transactions on contended keys meet: the same node for all clients. */
  leaderFor(partition: number): Peer | null {
    return this.#firstLive(this.#routes.leadersOf(this.coordinatorsOf(partition)), null);
  }

  /** Whether this client prefers the node to the one at which all clients meet. */
  isShortcut(partition: number, peer: Peer): boolean {
    return peer !== this.leaderFor(partition) && peer === this.coordinatorFor(partition, null);
  }

  /** The node that has invited commits like one on these partitions (single-coordinator.ts), unless it is far or slow. */
  hubFor(partitions: readonly number[]): Peer | null {
    for (const peer of this.#connections.peers.values()) {
      if (peer.gathers === Gathered.nothing || !peer.takesWork || peer.isJustBack(this.nowMs())) continue;
      if (!this.#routes.isAmongQuickest('commit', this.#placement.nodes, peer.id)) return null;
      return peer.gathers === Gathered.everything || this.isAcrossGroups(partitions) ? peer : null;
    }
    return null;
  }

  isAcrossGroups(partitions: readonly number[]): boolean {
    if (partitions.length === 1) return false;
    const home = this.groupOf(partitions[0] as number);
    return partitions.some((partition) => this.groupOf(partition).some((id) => !home.includes(id)));
  }

  #firstLive(ids: readonly string[], avoid: Peer | null): Peer | null {
    const nowMs = this.nowMs();
    let justBack: Peer | null = null;
    let last: Peer | null = null;
    for (const id of ids) {
      const peer = this.#connections.peers.get(id);
      if (peer === undefined || !peer.takesWork) continue;
      if (peer === avoid) last = peer;
      else if (!peer.isJustBack(nowMs)) return peer;
      else justBack ??= peer;
    }
    return justBack ?? last;
  }

  /** The nodes that are to coordinate transactions of the partition, the first that is up. */
  coordinatorsOf(partition: number): readonly string[] {
    return this.#placement.coordinatorsOf(partition);
  }

  /** All live nodes that go on: replicas of the partition first, `last` behind all others. */
  liveNodes(partition: number, last: string): Peer[] {
    const { peers } = this.#connections;
    const ids = new Set([...this.#placement.coordinatorsOf(partition), ...peers.keys()]);
    if (ids.delete(last)) ids.add(last);
    const live: Peer[] = [];
    for (const id of ids) {
      const peer = peers.get(id);
      if (peer?.takesWork === true) live.push(peer);
    }
    return live;
  }

  /** Every member, in the view's order. */
  get members(): { readonly id: string; readonly url: string; readonly peer: Peer }[] {
    return this.view.members.map(({ id, url }) => {
      return { id, url: this.#connections.addressOf(id) ?? url, peer: this.#connections.peers.get(id) as Peer };
    });
  }

  /**
   * The cluster's feature level, as far as nodes have reported it. Nodes below level 7 report none, which counts as 0. A node reports a
   * rise before any response that depends on it, so a new cluster's level is known from its first successful response on.
   */
  get level(): number {
    return this.#connections.level;
  }

  /** Whether the program of a connected member lacks this feature level. */
  hasMemberBelow(level: number): boolean {
    return this.view.members.some(({ id }) => (this.#connections.peers.get(id)?.session?.peer.level ?? Infinity) < level);
  }

  addressOf(node: string): string | undefined {
    return this.#connections.addressOf(node);
  }

  /** Each member's state in words, for messages. */
  describeNodes(): string {
    const stateOf = (peer: Peer): string => {
      if (peer.session === null) return peer.downReason || 'has not answered yet';
      return peer.takesWork ? 'is connected' : 'is about to stop';
    };
    return this.members.map(({ id, url, peer }) => `${id} at ${url} ${stateOf(peer)}`).join('; ');
  }

  /** Expires the call at its deadline, unless it leaves before. */
  enter(call: Watched): void {
    this.#timers.enter(call);
  }

  leave(call: Watched): void {
    this.#timers.leave(call);
  }

  /** A timer that does not outlive the router. */
  later(delayMs: number, action: () => void, environment?: Environment): Timer {
    return this.#timers.later(delayMs, action, environment);
  }

  /** A write or a transaction is tried, for the nth time. */
  countAttempt(nth: number): void {
    this.stats.attempts++;
    if (nth > 1) this.stats.retries++;
  }

  /** Asks this node, which has another view than ours, what its view is. */
  refreshView(peer: Peer | null): void {
    this.#connections.refreshView(peer);
  }

  /** Ends all that is under way: calls, timers, sessions. Resolves when the last words have been sent. */
  close(): Promise<void> {
    if (!this.closed) this.shutdown.begin(this.#connections);
    const sent = this.shutdown.sent();
    const { embedded } = this.settings;
    return embedded === undefined ? sent : sent.then(() => embedded.detach());
  }

  get #placement(): Placement {
    const { placement } = this.#connections;
    if (placement === null) throw new Error('the view was requested before any node reported it');
    return placement;
  }

  #advised(advice: Lead | Gather): void {
    if (advice[0] === Tag.gather) {
      if (fieldsOf(advice).gathered === Gathered.everything) this.affinity.reset(this.nowMs());
      return;
    }
    const { keys, partition } = fieldsOf(advice);
    if (partition < this.view.partitions) this.affinity.learn(keys, partition, this.nowMs());
  }
}
