/**
 * Single-coordinator mode: one node coordinates the transactions of all replica groups.
 *
 * By default each replica group has its own coordinator, which spreads the work evenly. Under moderate load that is
 * expensive, because each coordinator pays for frames and flushes for only a few callers. The first member then invites
 * all clients, and its message rounds (rounds.ts) carry everything. It sends clients back when its processor or a link is
 * saturated, or when there are enough commits to fill every node's rounds. Cross-group transactions stay longest: on one
 * coordinator they queue for their keys, whereas on several they abort one another.
 *
 * The invitation is only a hint: any node may coordinate any transaction.
 */
import { knobs } from '../../../../client/wire/knobs.ts';
import { Gathered, Tag } from '../../../../client/wire/messages/messages.ts';
import type { Session } from '../../../../client/wire/transport/session.ts';
import type { Topology } from '../../../membership/topology.ts';

/** Commits in flight, by whether they touch one replica group or several. */
export interface CommitLoad {
  within: number;
  across: number;
}

type Listener = Pick<Session, 'send' | 'version'>;

export interface SingleCoordinatorOptions {
  readonly topology: Pick<Topology, 'self' | 'view'>;
  readonly commits: { readonly load: CommitLoad; readonly takesWrites: boolean };
  readonly affinity: { reset(): void };
  readonly clients: { readonly sessions: Iterable<Listener> };
  readonly isStaying: (node: string) => boolean;
  readonly nowMs: () => number;
  /** The fraction of the time since the last call in which this node's event loop kept a processor busy. */
  readonly busyShare: () => number;
  readonly loadReport: { readonly isLinkSaturated: boolean };
  /** The period over which load is measured; 0 disables the mode on this node. */
  readonly windowMs: number;
  /** Fewer concurrent commits gain nothing from sharing rounds. */
  readonly crowdMin: number;
}

export class SingleCoordinatorMode {
  readonly #options: SingleCoordinatorOptions;
  #mode: Gathered = Gathered.nothing;
  #sum: CommitLoad = { within: 0, across: 0 };
  #samples = 0;
  #sinceMs: number;
  #busyWindows = 0;
  #restsUntilMs = 0;
  #loadedUntilMs = 0;

  constructor(options: SingleCoordinatorOptions) {
    this.#options = options;
    this.#sinceMs = options.nowMs();
  }

  get status(): string {
    return Object.keys(Gathered)[this.#mode] as string;
  }

  clientOpened(session: Listener): void {
    if (this.#mode !== Gathered.nothing) this.#sendMode(session);
  }

  tick(): void {
    const { commits, nowMs, windowMs } = this.#options;
    if (windowMs === 0 || !this.#isEligible) return this.#invite(Gathered.nothing);
    const { within, across } = commits.load;
    this.#sum.within += within;
    this.#sum.across += across;
    this.#samples++;
    if (nowMs() - this.#sinceMs >= windowMs) this.#invite(this.#choose());
  }

  get #isEligible(): boolean {
    const {
      topology: {
        self,
        view: { members, replicationFactor },
      },
      commits,
      isStaying,
    } = this.#options;
    if (members.length <= replicationFactor || members.length > knobs.singleCoordinator.membersMax) return false;
    // A node that this one cannot reach may be reachable for all others, which then do better without this one.
    return members[0]?.id === self && members.every(({ id }) => isStaying(id)) && commits.takesWrites;
  }

  #choose(): Gathered {
    const { topology, busyShare, loadReport, nowMs, crowdMin } = this.#options;
    const { members } = topology.view;
    const { margin, busyShareMax, busyWindowsMax, restMs, lingerMs, withinMax, acrossMax } = knobs.singleCoordinator;
    const hasAcross = this.#mode !== Gathered.nothing;
    const hasWithin = this.#mode === Gathered.everything;
    // Of the transactions that it does not attract, this node sees only its own share.
    const within = (this.#sum.within / this.#samples) * (hasWithin ? 1 : members.length);
    const across = (this.#sum.across / this.#samples) * (hasAcross ? 1 : members.length);
    const slack = hasAcross ? 1 : margin;
    this.#busyWindows = busyShare() > slack * busyShareMax ? this.#busyWindows + 1 : 0;
    const isBusy = this.#busyWindows >= (hasAcross ? busyWindowsMax : 1);
    // The mode saves only processor time, and puts all traffic on the links of one node.
    if ((isBusy && hasAcross) || loadReport.isLinkSaturated) this.#restsUntilMs = nowMs() + restMs;
    if (isBusy || nowMs() < this.#restsUntilMs) return Gathered.nothing;
    if (within + across >= crowdMin) this.#loadedUntilMs = nowMs() + lingerMs;
    if (nowMs() >= this.#loadedUntilMs || across > slack * acrossMax * members.length) return Gathered.nothing;
    return within > (hasWithin ? 1 : margin) * withinMax * members.length ? Gathered.acrossGroups : Gathered.everything;
  }

  /** Sets the mode for the next window. */
  #invite(mode: Gathered): void {
    this.#sum = { within: 0, across: 0 };
    this.#samples = 0;
    this.#sinceMs = this.#options.nowMs();
    if (mode === this.#mode) return;
    this.#mode = mode;
    if (mode === Gathered.everything) this.#options.affinity.reset();
    for (const session of this.#options.clients.sessions) this.#sendMode(session);
  }

  #sendMode(session: Listener): void {
    if (session.version > 1) session.send([Tag.gather, this.#mode]);
  }
}
