/**
 * Decides when a healthy node asks to be routed around like an unhealthy one (health.ts). It still votes in time, so it is not
 * evacuated, but calls are better off elsewhere. Both rules compare it with the other nodes.
 *
 * - It stalls far more than another node: its timers are late although it hardly works, so its load is not the cause.
 * - It alone is overloaded, and its processor is far busier than theirs, or a link between them is far wider than its own. Only calls show
 *   whether another node does better. If the overload follows the calls, it takes them back.
 *
 * A link that allows short bursts above its rate can pass for a wider one. Below feature level 6, the links are not compared.
 */
import { knobs } from '../../client/wire/knobs.ts';
import { levelOfLinkTests, linkTestBytesMax } from '../../client/wire/messages/healing-messages.ts';
import { Tag, type MessageOf } from '../../client/wire/messages/messages.ts';
import { isMuchSlower } from '../../client/wire/transport/delay-estimate.ts';
import type { OwnPauses } from '../own-pauses.ts';
import type { Log } from '../runtime/runtime.ts';
import type { MemberHealth } from './health.ts';
import type { PeerRecord } from './peer-records.ts';
import type { Peers } from './peers.ts';
import type { Topology } from './topology.ts';

export interface StepAsideOptions {
  readonly nowMs: () => number;
  readonly pauses: Pick<OwnPauses, 'lateMs'>;
  readonly busyShare: () => number;
  readonly log: Pick<Log, 'info'>;
  readonly topology: Pick<Topology, 'self' | 'view'>;
  readonly peers: Pick<Peers, 'records' | 'distances' | 'send'>;
  readonly levels: { readonly current: number };
  readonly health: Pick<MemberHealth, 'inputs' | 'mayBeLoad'>;
}

type Cause = 'stalling' | 'overloaded';

export class StepAside {
  readonly #options: StepAsideOptions;
  #aside: { readonly why: Cause; readonly sinceMs: number; untilMs: number } | null = null;
  #window: { readonly sinceMs: number; lateMs: number; longestMs: number };
  /** For each recent window, the share of time in which the process did not run. */
  readonly #stalledShares: number[] = Array<number>(knobs.stepAside.windows).fill(0);
  /** In the last window, whether or not load was the cause. */
  #hasPaused = false;
  #longestPauseMs = 0;
  #nextTrialAtMs = 0;
  /** Of all links together: the total, and the rate in the last window. */
  #traffic = { bytes: 0, perMs: 0 };

  constructor(options: StepAsideOptions) {
    this.#options = options;
    this.#window = { sinceMs: options.nowMs(), lateMs: 0, longestMs: 0 };
  }

  /** The recent share of time in which the process did not run; 0 unless that has lasted for some seconds. */
  get stalledShare(): number {
    if (this.#options.topology.view.replicationFactor < 3) return 0;
    const asideMs = this.#aside?.why === 'stalling' ? this.#options.nowMs() - this.#aside.sinceMs : 0;
    const isLasting = asideMs >= knobs.stepAside.holdMs || this.#stalledWindows === this.#stalledShares.length;
    return isLasting && this.#isStalling ? this.#options.peers.distances.stalledShare : 0;
  }

  /** Whether the process keeps pausing, and new calls go to other nodes. */
  get isPausingAndAvoided(): boolean {
    if (!this.#hasPaused || this.#aside?.why === 'overloaded') return false;
    const { topology, peers } = this.#options;
    return peers.distances.isUnhealthy && topology.view.replicationFactor >= 3 && this.#hasNearMajority;
  }

  tick(): void {
    const { topology, peers, pauses, log } = this.#options;
    // With fewer replicas, every commit needs this node anyway.
    if (topology.view.replicationFactor < 3) return void (peers.distances.isAside = false);
    const nowMs = this.#options.nowMs();
    this.#window.lateMs += pauses.lateMs;
    this.#window.longestMs = Math.max(this.#window.longestMs, pauses.lateMs);
    if (nowMs - this.#window.sinceMs >= knobs.stepAside.windowMs) {
      this.#endWindow(nowMs);
      if (this.#stallsMoreThanAnother) this.#stayAside('stalling', nowMs, knobs.stepAside.holdMs);
      else if (this.#aside?.why === 'overloaded') this.#judgeTrial(this.#aside, nowMs);
    }
    if (this.#aside === null) this.#tryIfWeak(nowMs);
    else if (nowMs >= this.#aside.untilMs) {
      this.#aside = null;
      log.info({}, 'this node takes calls again');
    }
    peers.distances.isAside = this.#aside !== null;
  }

  onTestLink(from: string, [, to, bytes, msMax]: MessageOf<typeof Tag.testLink>): void {
    const { peers, nowMs } = this.#options;
    const untilMs = nowMs() + msMax;
    peers.send(to, [Tag.padding, new Uint8Array(Math.min(linkTestBytesMax, bytes))]);
    peers.records.get(to)?.session?.whenHeard(() => nowMs() <= untilMs && peers.send(from, [Tag.linkIsQuick]));
  }

  onLinkIsQuick(): void {
    if (this.#isOverloadedAlone) this.#stayAside('overloaded', this.#options.nowMs(), knobs.stepAside.weakMs);
  }

  #endWindow(nowMs: number): void {
    const { peers, busyShare } = this.#options;
    const { sinceMs, lateMs, longestMs } = this.#window;
    const late = lateMs / (nowMs - sinceMs);
    const busy = busyShare();
    this.#window = { sinceMs: nowMs, lateMs: 0, longestMs: 0 };
    const bytes = this.#others.reduce((sum, { session }) => sum + session!.trafficBytes, 0);
    this.#traffic = { bytes, perMs: Math.max(1, Math.abs(bytes - this.#traffic.bytes) / (nowMs - sinceMs)) };
    this.#hasPaused = late >= knobs.stepAside.stalledShareMin;
    this.#longestPauseMs = longestMs;
    // Its own work may have delayed the timers, or have used up its quota.
    const mayBeLoad = busy > Math.min(late, 1 - late) / 2;
    this.#stalledShares.shift();
    this.#stalledShares.push(mayBeLoad ? 0 : late);
    peers.distances.busyLagMs = busy < 0.5 ? 0 : 2 * longestMs;
    peers.distances.busyShare = busy;
    peers.distances.stalledShare = this.#stalledShares.reduce((sum, share) => sum + share) / this.#stalledShares.length;
  }

  #stayAside(why: Cause, nowMs: number, forMs: number): void {
    if (this.#aside?.why !== why) {
      this.#aside = { why, sinceMs: nowMs, untilMs: nowMs };
      this.#options.log.info({ why }, 'this node steps aside');
    }
    this.#aside.untilMs = nowMs + forMs;
  }

  get #isOverloadedAlone(): boolean {
    const { topology, health } = this.#options;
    return (
      health.inputs.isOverloaded() &&
      !health.mayBeLoad(topology.self) &&
      this.#hasNearMajority &&
      // Otherwise the overload may have come with the calls of another node.
      !this.#others.some(({ asksToBeAvoided }) => asksToBeAvoided)
    );
  }

  /** All replicas write the same data, so a disk is no reason to move calls. */
  #tryIfWeak(nowMs: number): void {
    const { strain } = this.#options.peers.distances;
    const { weakAfterMs, weakMs, busyLead, ratio } = knobs.stepAside;
    if (!this.#isOverloadedAlone) this.#nextTrialAtMs = Math.max(this.#nextTrialAtMs, nowMs + weakAfterMs);
    if (nowMs < this.#nextTrialAtMs) return;
    if (strain.busyPercent > busyLead + ratio * this.#busyPercentOfOthers) this.#stayAside('overloaded', nowMs, weakMs);
    else this.#testLinkOfOthers(nowMs);
  }

  /** The links between the other nodes are idle, so only a test tells whether they would carry more. */
  #testLinkOfOthers(nowMs: number): void {
    const { peers, levels } = this.#options;
    const { testMs, ratio, holdMs } = knobs.stepAside;
    const pauseMs = Math.max(this.#longestPauseMs, this.#window.longestMs);
    // Passing the test means something only if this node's links fail it right now, and not because a process is late.
    const [one, other] = this.#others
      .filter(({ session, usualRoundTripMs }) => {
        const queueMs = session!.lastRoundTripMs - usualRoundTripMs - 2 * (pauseMs + session!.meanLag.peerMs);
        // An uneven link delays some heartbeats, and so their mean. A queue delays several in a row.
        const lastingMs = Math.min(session!.roundTripMs, session!.previousRoundTripMs);
        return queueMs > testMs / ratio && isMuchSlower(lastingMs, usualRoundTripMs);
      })
      .sort((a, b) => a.usualRoundTripMs - b.usualRoundTripMs)
      .map(({ session }) => session!);
    // One slow link may be the fault of its other end.
    if (other === undefined) return;
    if (levels.current < levelOfLinkTests) return this.onLinkIsQuick();
    this.#nextTrialAtMs = nowMs + holdMs;
    const perMs = this.#traffic.perMs / 2;
    const ms = Math.min(testMs, linkTestBytesMax / perMs);
    const msMax = ms / ratio + peers.records.of(other.peer.nodeId!).usualRoundTripMs;
    peers.send(one!.peer.nodeId!, [Tag.testLink, other.peer.nodeId!, Math.ceil(ms * perMs), Math.ceil(msMax)]);
  }

  #judgeTrial(aside: { untilMs: number }, nowMs: number): void {
    const { topology, peers, health } = this.#options;
    const { busyLead, holdMs, retryMs } = knobs.stepAside;
    // Even without the calls it is the busiest, so it is weak.
    if (peers.distances.strain.busyPercent > Math.max(this.#busyPercentOfOthers, busyLead))
      aside.untilMs = Math.max(aside.untilMs, nowMs + holdMs);
    else if (health.mayBeLoad(topology.self)) [aside.untilMs, this.#nextTrialAtMs] = [nowMs, nowMs + retryMs];
  }

  get #others(): PeerRecord[] {
    return [...this.#options.peers.records.values()].filter(({ isConnected }) => isConnected);
  }

  /** The nodes that could take the calls. */
  get #successors(): PeerRecord[] {
    return this.#others.filter(({ asksToBeAvoided }) => !asksToBeAvoided);
  }

  get #hasNearMajority(): boolean {
    const roundTrips = this.#successors.map(({ usualRoundTripMs }) => usualRoundTripMs);
    return roundTrips.length >= 2 && Math.min(...roundTrips) <= knobs.stepAside.distanceMsMax;
  }

  get #busyPercentOfOthers(): number {
    return Math.max(0, ...this.#others.map(({ session }) => session?.strain.busyPercent ?? 0));
  }

  get #stallsMoreThanAnother(): boolean {
    const limit = (100 * this.#options.peers.distances.stalledShare) / knobs.stepAside.ratio;
    return this.#isStalling && this.#successors.some(({ session }) => (session?.strain.uselessPercent ?? 0) < limit);
  }

  /** A few brief pauses can fall into half of the windows by chance, so the share of all windows counts too. */
  get #isStalling(): boolean {
    const isOften = 2 * this.#stalledWindows >= this.#stalledShares.length;
    return isOften && this.#options.peers.distances.stalledShare >= knobs.stepAside.stalledShareMin;
  }

  get #stalledWindows(): number {
    return this.#stalledShares.filter((share) => share >= knobs.stepAside.stalledShareMin).length;
  }
}
