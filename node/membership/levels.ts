/**
 * The cluster's feature level, which determines the messages that nodes may send and the data that they may write.
 *
 * It is the lowest level that the members' programs support. It rises only after all have supported a higher one for a
 * day, so until then an upgrade can be rolled back. The node that raises it makes it durable, notifies the others and
 * only then uses it. A notified node also makes it durable before reading further messages. So nothing of a level
 * reaches a node that could still be restarted with a program that lacks it.
 *
 * The rise to level 7 also waits for older clients (older-clients.ts).
 */
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { levelledDomains } from '../../client/wire/placement/domains.ts';
import { refusal, type Session } from '../../client/wire/transport/session.ts';
import { invariant } from '../invariant.ts';
import type { Raised, Refuse } from '../../client/wire/messages/messages.ts';
import type { DirectoryFormat } from '../store/identity/directory-format.ts';
import type { NodeLevel } from '../../client/admin/status.ts';
import { levelOfRefusedClients, type OlderClients } from './older-clients.ts';
import type { Topology } from './topology.ts';

export interface LevelsOptions {
  readonly topology: Topology;
  /** The level that this node's program supports. */
  readonly known: number;
  readonly format: Pick<DirectoryFormat, 'level' | 'raise'>;
  /** How long all members must have supported a level before the cluster uses it. */
  readonly settleMs: number;
  readonly clients: { raised(level: number): void };
  readonly olderClients: OlderClients;
  readonly isBootstrapping: () => boolean;
  readonly nowMs: () => number;
  readonly log: { info(details: object, event: string): void };
}

/**
 * How long messages from peers may be paused while a new level is written. After that this node would obstruct the
 * cluster: it looks alive to peers and clients, but no request that needs the peers completes.
 */
const pauseMsMax = 2_000;

/** The sessions with other nodes. */
export interface LevelListener {
  /** The cluster's level has risen: notify the members and refuse those whose programs do not support it. */
  raised(level: number): void;
  /** Pauses messages from this node until the returned function is called. */
  hold(node: string): () => void;
  /** Checks again whether the connected nodes are acceptable. */
  judgeAgain(): void;
  isUp(node: string): boolean;
  send(node: string, message: Raised): void;
}

export class Levels {
  readonly #options: LevelsOptions;
  /** The level that each other member last reported for its program. */
  readonly #known = new Map<string, number>();
  #listener: LevelListener | null = null;
  /** The level that all members support, if it exceeds the cluster's, and since when. */
  #next: { readonly level: number; readonly sinceMs: number } | null = null;
  /** The highest level whose write has started, and the callbacks that wait for such writes. */
  #begun = 0;
  #waiting: { readonly level: number; readonly done: () => void }[] = [];
  /** Since when peers are paused because the level they announced is not durable yet; null if they are not. */
  #pausedSinceMs: number | null = null;

  constructor(options: LevelsOptions) {
    this.#options = options;
    this.#consider();
    // A sole member has supported the level for all of its stored quiet time.
    if (this.#next !== null && this.#waitsForClients && this.#others.length === 0)
      this.#next = { level: this.#next.level, sinceMs: options.nowMs() - options.olderClients.quietMs([]) };
  }

  reportTo(listener: LevelListener): void {
    this.#listener = listener;
  }

  /** The level that this node's program supports. */
  get known(): number {
    return this.#options.known;
  }

  /** The cluster's level. */
  get current(): number {
    return this.#options.format.level;
  }

  /**
   * The members that may have raised the cluster to this level without this node's knowledge: those that have not
   * connected since it started. There are none if the program of another member lacks the level.
   */
  mayHaveRaised(level: number): string[] {
    const lacking = this.#others.filter((id) => this.#knownBy(id) < level);
    return lacking.some((id) => this.#known.has(id)) ? [] : lacking;
  }

  /** Null if a program of this level may take part, and this node is able to. */
  objectionTo(node: string, known: number): Refuse | null {
    if (this.#isPausedTooLong)
      return refusal('not-ready', 'this node is still writing the cluster’s new feature level to its disk');
    // A new cluster has its regions and machines before it has a level.
    for (const { name, level, version, isUsedBy } of levelledDomains) {
      if (known >= level || !isUsedBy(this.#options.topology.view.members)) continue;
      const lack = `${name.toLowerCase()} need feature level ${level}, and the program of node ${node} supports level ${known}`;
      return refusal('wrong-version', `${lack}. Install version ${version} or later on that node.`);
    }
    if (known >= this.current) return null;
    const why = `the cluster is at feature level ${this.current}, and the program of node ${node} supports level ${known}`;
    return refusal(
      'wrong-version',
      `${why}. Install the version that the other nodes run on that node; its data is kept.`,
    );
  }

  /** A member has connected with a program of this level. */
  met(node: string, known: number): void {
    this.#known.set(node, known);
    if (this.#waitsForClients) this.#options.olderClients.met(node);
    this.#consider();
  }

  clientOpened(session: Session): void {
    if (this.#waitsForClients) this.#options.olderClients.opened(session);
  }

  clientClosed(session: Session): void {
    this.#options.olderClients.closed(session);
  }

  onRaised(from: string, message: Raised): void {
    const { level } = fieldsOf(message);
    invariant(
      level <= this.known,
      `node ${from} has raised the cluster to level ${level}, and this program supports level ${this.known}`,
    );
    if (this.#waitsForClients) this.#options.olderClients.onReport(from, message);
    if (level <= this.current) return;
    this.#pausedSinceMs ??= this.#options.nowMs();
    this.#raise(level, this.#listener?.hold(from));
  }

  /** A new cluster has no older program to roll back to, so the level rises at once. A node that joins one must wait. */
  bootstrapped(): void {
    if (this.#next !== null && this.#options.topology.full === null) this.#raise(this.#next.level);
  }

  /** Raises the level now if only the waiting period prevents it. `done` is called when the level is durable. */
  finish(done: () => void): void {
    if (this.#next === null) done();
    else this.#raise(this.#next.level, done);
  }

  /** A member that held the level back may have left, and a joining node may support less. */
  viewChanged(): void {
    this.#consider();
  }

  tick(): void {
    if (this.#isPausedTooLong) this.#listener?.judgeAgain();
    const level = this.#dueLevel;
    if (level > Math.max(this.#begun, this.current)) this.#raise(level);
    else if (this.#waitsForClients) this.#shareQuietTime();
  }

  get status(): NodeLevel {
    const { known, settleMs, olderClients } = this.#options;
    const heldBackBy = this.#others.filter((id) => this.#knownBy(id) < known);
    const agoMs = this.#waitsForClients ? olderClients.seenAgoMs : null;
    return {
      cluster: this.current,
      program: known,
      heldBackBy,
      risesInMs: this.#begun > this.current ? 0 : this.#risesInMs,
      ...(agoMs !== null && (agoMs === 0 || agoMs < settleMs) && { olderClientAgoMs: Math.round(agoMs) }),
    };
  }

  get #isPausedTooLong(): boolean {
    return this.#pausedSinceMs !== null && this.#options.nowMs() - this.#pausedSinceMs >= pauseMsMax;
  }

  /** No group needs a released member. If it returns with an older program, `objectionTo` tells it to upgrade. */
  get #others(): string[] {
    const { active, self, full } = this.#options.topology;
    const isReleased = (id: string): boolean => full?.members.find((member) => member.id === id)?.out === 'released';
    return active.filter((id) => id !== self && !isReleased(id));
  }

  #knownBy(node: string): number {
    return this.#known.get(node) ?? 0;
  }

  get #waitsForClients(): boolean {
    return this.known >= levelOfRefusedClients && Math.max(this.#begun, this.current) < levelOfRefusedClients;
  }

  /** The rest of the time for which all members must support the next level. */
  get #membersWaitMs(): number {
    const { settleMs, nowMs } = this.#options;
    return this.#next === null ? Infinity : Math.max(0, Math.round(this.#next.sinceMs + settleMs - nowMs()));
  }

  get #risesInMs(): number | null {
    const waitMs = Math.max(this.#membersWaitMs, this.#clientsWaitMs);
    return waitMs === Infinity ? null : waitMs;
  }

  get #clientsWaitMs(): number {
    const { settleMs, olderClients } = this.#options;
    if (!this.#waitsForClients || (this.#next?.level ?? 0) < levelOfRefusedClients) return 0;
    const others = this.#others;
    const quietMs = olderClients.quietMs(others);
    // A quiet time of 0 stands for a connected client, which holds the level back however short the period is.
    if (quietMs === 0 || quietMs < settleMs) return Math.max(1, Math.ceil(settleMs - quietMs));
    // A member that is cut off may be serving one.
    return others.every((id) => this.#listener?.isUp(id)) ? 0 : Infinity;
  }

  /** The level to which the cluster may rise by itself now. Clients hold back no level below their own limit. */
  get #dueLevel(): number {
    if (this.#next === null || this.#membersWaitMs > 0) return 0;
    return this.#clientsWaitMs > 0 ? levelOfRefusedClients - 1 : this.#next.level;
  }

  #shareQuietTime(): void {
    const { olderClients, isBootstrapping } = this.#options;
    if (isBootstrapping()) return;
    const others = this.#others;
    if (others.length === 0) return olderClients.store();
    for (const id of others) {
      if (this.#knownBy(id) < levelOfRefusedClients || this.#listener?.isUp(id) !== true) continue;
      const report = olderClients.reportFor(id, this.current);
      if (report !== null) this.#listener.send(id, report);
    }
  }

  #consider(): void {
    const { known, nowMs } = this.#options;
    const level = Math.min(known, ...this.#others.map((id) => this.#knownBy(id)));
    if (level <= this.current) this.#next = null;
    else if (this.#next?.level !== level) this.#next = { level, sinceMs: nowMs() };
  }

  #raise(level: number, done: () => void = () => {}): void {
    const { format, clients, log } = this.#options;
    this.#waiting.push({ level, done });
    if (level <= this.#begun) return;
    this.#begun = level;
    format.raise(level, () => {
      log.info({ clusterLevel: level }, 'the cluster’s feature level has risen');
      this.#pausedSinceMs = null;
      this.#consider();
      this.#listener?.raised(level);
      clients.raised(level);
      const waiting = this.#waiting;
      this.#waiting = waiting.filter((each) => each.level > level);
      for (const each of waiting) if (each.level <= level) each.done();
    });
  }
}
