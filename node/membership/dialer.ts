/**
 * Decides which node dials which. In each pair, the node whose ID sorts first maintains a link, to the address in its
 * configuration or else in the view.
 *
 * That is not enough: a DNS cache may have the former address of a restarted node, and after a membership change the
 * dialling node may not know the other one. So a node that lacks a session also knocks (dials once) every second at each
 * address that no link tries. The response also shows a node that is never dialled why it is not.
 */
import type { Environment } from '../../client/wire/environment.ts';
import { Link, type LinkOptions } from '../../client/wire/transport/link.ts';
import type { Hello, Refuse, Welcome } from '../../client/wire/messages/messages.ts';
import { releaseOf } from '../../client/wire/release.ts';
import { Session, type SessionEnd, type SessionMessage } from '../../client/wire/transport/session.ts';
import type { Member } from '../../client/wire/placement/view.ts';
import type { Topology } from './topology.ts';

export interface DialerOptions {
  readonly runtime: Environment;
  readonly topology: Topology;
  readonly configured: readonly Member[];
  /** The open sessions, whichever side dialled. */
  readonly sessions: ReadonlyMap<string, Session>;
  readonly optionsFor: (node: string) => LinkOptions;
  readonly hello: (node: string, version: number, isKnock: boolean) => Hello;
  readonly judge: (node: string, welcome: Welcome) => Refuse | null;
  readonly opened: (session: Session) => void;
  readonly received: (node: string, session: Session, message: SessionMessage) => void;
  readonly closed: (session: Session, end: SessionEnd) => void;
  readonly failed: (node: string, end: SessionEnd) => void;
}

const knockIntervalMs = 1_000;
const notNeeded = 'the peer is connected another way or is no longer needed';

export class Dialer {
  readonly #options: DialerOptions;
  readonly #links = new Map<string, Link>();
  /** Unanswered knocks. */
  readonly #knocks = new Map<string, Session>();
  /** By node, the time of the last session or knock. */
  readonly #triedAtMs = new Map<string, number>();
  readonly #knockCounts = new Map<string, number>();
  readonly #membersAtStart: readonly Member[];
  #isRunning = false;

  constructor(options: DialerOptions) {
    this.#options = options;
    this.#membersAtStart = options.topology.view.members;
  }

  start(): void {
    const { topology, runtime } = this.#options;
    this.#isRunning = true;
    if (topology.full === null)
      for (const node of topology.active) this.#triedAtMs.set(node, runtime.clock.monotonicMs());
    this.look();
  }

  stop(): void {
    this.#isRunning = false;
    for (const dial of [...this.#links.values(), ...this.#knocks.values()]) dial.close('the node is stopping');
  }

  /** Call periodically and after a view change. */
  look(): void {
    const {
      topology: { self, active },
      sessions,
    } = this.#options;
    if (!this.#isRunning) return;
    for (const [node, link] of this.#links) {
      if (!sessions.has(node) && link.url !== this.#addressesOf(node)[0]) this.#unlink(node);
    }
    for (const node of active) {
      if (node > self && !sessions.has(node) && !this.#links.has(node)) this.#link(node);
      if (node !== self) this.#knockIfDue(node);
    }
  }

  isInHandshake(node: string): boolean {
    return this.#links.get(node)?.isInHandshake === true;
  }

  /** Ends the other dials to a node that has just connected, because they would replace its session. */
  connected(node: string, session: Session): void {
    this.#knocks.get(node)?.close(notNeeded);
    if (this.#links.get(node)?.session !== session) this.#unlink(node);
  }

  #unlink(node: string): void {
    this.#links.get(node)?.close(notNeeded);
    this.#links.delete(node);
  }

  #addressesOf(node: string): string[] {
    const {
      topology: { view, full, active },
      configured,
    } = this.#options;
    const former = full?.members.find(({ id }) => id === node)?.formerUrls ?? [];
    const written = configured.find(({ id, url }) => id === node && !former.includes(url))?.url;
    const inView = view.members.find(({ id }) => id === node)?.url;
    if (inView === undefined || !active.includes(node)) return [];
    // A stored address never overrides the configuration: the disk may be a copy, with the original cluster running
    // there.
    const isNews = !this.#membersAtStart.some(({ id, url }) => id === node && url === inView);
    return [...new Set([written ?? inView, ...(isNews ? [inView] : [])])];
  }

  #link(node: string): void {
    const { runtime, optionsFor, hello, judge, opened, received, closed, failed } = this.#options;
    const [url] = this.#addressesOf(node) as [string];
    let current: Session;
    this.#links.set(
      node,
      new Link(runtime, url, (version) => hello(node, version, false), optionsFor(node), {
        judge: (welcome) => judge(node, welcome),
        up: (_link, session) => opened((current = session)),
        received: (session, message) => received(node, session, message),
        down: (_link, end) => closed(current, end),
        failed: (_link, end) => failed(node, end),
      }),
    );
  }

  #knockIfDue(node: string): void {
    const { runtime, topology, sessions } = this.#options;
    const nowMs = runtime.clock.monotonicMs();
    if (this.#knocks.has(node) || sessions.has(node)) this.#triedAtMs.set(node, nowMs);
    if (nowMs - (this.#triedAtMs.get(node) ?? Number.NEGATIVE_INFINITY) < knockIntervalMs) return;
    const urls = this.#addressesOf(node).slice(node > topology.self ? 1 : 0);
    const count = this.#knockCounts.get(node) ?? 0;
    this.#triedAtMs.set(node, nowMs);
    this.#knockCounts.set(node, count + 1);
    if (urls.length > 0 && releaseOf(runtime).protocolVersion > 1)
      this.#knock(node, urls[count % urls.length] as string);
  }

  #knock(node: string, url: string): void {
    const { runtime, optionsFor, hello, judge, opened, received, closed, failed } = this.#options;
    this.#knocks.set(
      node,
      Session.dial(runtime, url, hello(node, releaseOf(runtime).protocolVersion, true), optionsFor(node), {
        judge: (welcome) => judge(node, welcome),
        opened: (session) => {
          this.#knocks.delete(node);
          opened(session);
        },
        received: (session, message) => received(node, session, message),
        closed: (session, end) => {
          if (session.wasOpen) return closed(session, end);
          this.#knocks.delete(node);
          failed(node, end);
        },
      }),
    );
  }
}
