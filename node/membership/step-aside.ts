/**
 * Decides when a healthy node asks to be routed around like an unhealthy one (health.ts). It still votes in time, so it is not
 * evacuated, but calls are better off elsewhere.
 *
 * - It stalls: its timers are late although it hardly works, so its load is not the cause.
 * - It alone is overloaded or saturated. Nothing tells a weak machine from too many calls while the others have no calls, so it tries. If
 *   the overload follows the calls, it takes them back and does not try again for a long time.
 */
import type { Strain } from '../../client/wire/transport/delay-report.ts';
import type { Log } from '../runtime/runtime.ts';
import type { MemberHealth } from './health.ts';
import type { Peers } from './peers.ts';
import type { Topology } from './topology.ts';

export interface StepAsideOptions {
  readonly nowMs: () => number;
  readonly tickIntervalMs: number;
  readonly busyShare: () => number;
  readonly log: Pick<Log, 'info'>;
  readonly topology: Pick<Topology, 'self' | 'view'>;
  readonly peers: Pick<Peers, 'sessions' | 'distances' | 'slowParts' | 'sentBytesPerLink'>;
  readonly health: Pick<MemberHealth, 'inputs' | 'mayBeLoad'>;
}

type State =
  | { readonly kind: 'serving' }
  | { readonly kind: 'stalling' | 'overloaded'; readonly sinceMs: number; untilMs: number };

const windowMs = 1_000;
/** Timers are this late in an idle process too. */
const timerSlackMs = 3;
/** One long pause fills one window, however long it is. */
const stalls = { shareMin: 0.08, windowsMin: 3, ofWindows: 6, reportedAfterMs: 5_000 } as const;
/** `verdictMs` lets a node that cannot follow the new coordinator become unhealthy. No trial sends calls to another region. */
const trial = { afterMs: 3_000, verdictMs: 5_000, pauseMs: 600_000, distanceMsMax: 10 } as const;
/** In percent. With equal processors, the other replicas are about half as busy as their coordinator. */
const processor = { saturated: 70, ratio: 2.5, lead: 20, idle: 10 } as const;
/** Heartbeats wait this long on an uncongested link: a minimum, a share of the round trip, and more in a busy process. */
const queueing = { msMin: 1, jitterShare: 0.25, msPerBusyPercent: 0.2 } as const;
/** A link is congested while this share of its recent heartbeats has waited longer. Without traffic, that is only jitter. */
const congestion = { shareMin: 0.3, decayMs: 1_500, bytesMin: 2_048 } as const;
/** How long calls stay away. The time doubles if the cause returns soon after them. */
const holds = { stalling: 5_000, overloaded: 60_000, factorMax: 16, forgottenAfterMs: 60_000 } as const;

/** Whether the first is at a limit from which the second is far. */
function isLopsided(one: Strain, other: Strain): boolean {
  if (one.isCongested && !other.isCongested && other.busyPercent < processor.saturated) return true;
  return one.busyPercent > processor.lead + processor.ratio * other.busyPercent;
}

export class StepAside {
  readonly #options: StepAsideOptions;
  #state: State = { kind: 'serving' };
  #tickedAtMs: number;
  #window = { ms: 0, lateMs: 0, longestGapMs: 0 };
  /** The share of recent heartbeats that have waited, for each session. */
  readonly #queuedShares = new WeakMap<object, number>();
  #stalledShares: number[] = [];
  /** Of the last window, whether or not load was the cause. */
  #lateShare = 0;
  /** When this node was last not the only overloaded one. */
  #sharedAtMs: number;
  #sentBytes = 0;
  #nextTrialAtMs = 0;
  #returnedAtMs = -Infinity;
  #holdFactor = 1;

  constructor(options: StepAsideOptions) {
    this.#options = options;
    this.#tickedAtMs = this.#sharedAtMs = options.nowMs();
  }

  /** The recent share of time in which the process did not run; 0 unless that has kept calls away for some seconds. */
  get stalledShare(): number {
    const state = this.#state;
    if (state.kind !== 'stalling' || !this.#isStalling || this.#tickedAtMs - state.sinceMs < stalls.reportedAfterMs)
      return 0;
    return this.#stalledShares.reduce((sum, share) => sum + share) / this.#stalledShares.length;
  }

  /** Whether the process keeps pausing, and new calls go to other nodes. */
  get isPausingAndAvoided(): boolean {
    const { topology, peers } = this.#options;
    if (this.#lateShare < stalls.shareMin || this.#state.kind === 'overloaded') return false;
    return peers.distances.isUnhealthy && topology.view.replicationFactor >= 3 && this.#hasSuccessors();
  }

  tick(): void {
    const { topology, peers, health, nowMs } = this.#options;
    // With fewer replicas, every commit needs this node anyway.
    if (topology.view.replicationFactor < 3) this.#state = { kind: 'serving' };
    else this.#advance(nowMs(), health.mayBeLoad(topology.self));
    peers.distances.reportAside(this.#state.kind !== 'serving');
  }

  /** Whether two other nodes could take the calls, one of them near. */
  #hasSuccessors(): boolean {
    const { sessions, slowParts } = this.#options.peers;
    const healthy = [...sessions].filter(([, { isUnhealthy }]) => !isUnhealthy);
    return healthy.length >= 2 && healthy.some(([peer]) => slowParts.usualMsTo(peer) <= trial.distanceMsMax);
  }

  #advance(nowMs: number, isOverloadedElsewhere: boolean): void {
    const { peers, health } = this.#options;
    const state = this.#state;
    this.#measure(nowMs);
    const { strain } = peers.distances;
    // If the processor is the limit, the other replicas' share of the same writes shows whether theirs are quicker.
    const mayBeWeak = health.inputs.isOverloaded() && strain.busyPercent < processor.saturated;
    const isStrained = mayBeWeak || isLopsided(strain, this.#strainOfOthers);
    if (!isStrained || isOverloadedElsewhere || !this.#hasSuccessors()) this.#sharedAtMs = nowMs;
    // The strain has come with the calls of another node, so a trial of this one would only pass it on.
    if (isStrained && [...peers.sessions.values()].some(({ isUnhealthy }) => isUnhealthy))
      this.#nextTrialAtMs = nowMs + trial.pauseMs;
    if (state.kind !== 'stalling' && this.#isStalling) return this.#leave('stalling', nowMs);
    if (state.kind === 'serving') return this.#isTrialDue(nowMs) ? this.#leave('overloaded', nowMs) : undefined;
    if (state.kind === 'overloaded') this.#judgeTrial(state, nowMs, isOverloadedElsewhere);
    else if (this.#isStalling) state.untilMs = nowMs + this.#holdFactor * holds.stalling;
    if (nowMs < state.untilMs) return;
    this.#state = { kind: 'serving' };
    this.#returnedAtMs = this.#sharedAtMs = nowMs;
    this.#options.log.info({}, 'this node takes calls again');
  }

  #judgeTrial(state: { untilMs: number }, nowMs: number, isOverloadedElsewhere: boolean): void {
    const [own, other] = [this.#options.peers.distances.strain, this.#strainOfOthers];
    // Even without the calls it is the busiest, so it is weak.
    if (own.busyPercent > Math.max(other.busyPercent, processor.idle))
      state.untilMs = Math.max(state.untilMs, nowMs + trial.verdictMs);
    else if (isOverloadedElsewhere || other.isCongested || isLopsided(other, own)) {
      state.untilMs = Math.min(state.untilMs, nowMs + trial.verdictMs);
      this.#nextTrialAtMs = nowMs + trial.pauseMs;
    }
  }

  /** The worst that any other node reports. */
  get #strainOfOthers(): Strain {
    const worst = { busyPercent: 0, isCongested: false };
    for (const { strain } of this.#options.peers.sessions.values()) {
      worst.busyPercent = Math.max(worst.busyPercent, strain.busyPercent);
      worst.isCongested ||= strain.isCongested;
    }
    return worst;
  }

  /** One slow link may be the fault of its other end. */
  get #hasCongestedLinks(): boolean {
    const congested = [...this.#options.peers.sessions.values()].filter((session) => {
      const isQueueing = (this.#queuedShares.get(session) ?? 0) > congestion.shareMin;
      return isQueueing && !session.isUnhealthy && session.strain.busyPercent < processor.saturated;
    });
    return congested.length >= 2;
  }

  /** A round trip that is steadily longer is a distance, which routing measures. */
  #measureLinks(): void {
    const { peers, tickIntervalMs } = this.#options;
    for (const [peer, session] of peers.sessions) {
      const usualMs = Math.max(session.distance[0], peers.slowParts.usualMsTo(peer));
      const busyMs =
        queueing.msPerBusyPercent * Math.max(peers.distances.strain.busyPercent, session.strain.busyPercent);
      const hasWaited = session.lastRoundTripMs - usualMs > queueing.msMin + queueing.jitterShare * usualMs + busyMs;
      const share = this.#queuedShares.get(session) ?? 0;
      this.#queuedShares.set(session, share + ((Number(hasWaited) - share) * tickIntervalMs) / congestion.decayMs);
    }
  }

  get #isStalling(): boolean {
    return this.#stalledShares.filter((share) => share >= stalls.shareMin).length >= stalls.windowsMin;
  }

  #isTrialDue(nowMs: number): boolean {
    return nowMs - this.#sharedAtMs >= trial.afterMs && nowMs >= this.#nextTrialAtMs;
  }

  #leave(kind: 'stalling' | 'overloaded', nowMs: number): void {
    const isRelapse = nowMs - this.#returnedAtMs < holds.forgottenAfterMs;
    this.#holdFactor = isRelapse ? Math.min(holds.factorMax, 2 * this.#holdFactor) : 1;
    this.#state = { kind, sinceMs: nowMs, untilMs: nowMs + this.#holdFactor * holds[kind] };
    this.#options.log.info({ why: kind }, 'this node steps aside');
  }

  #measure(nowMs: number): void {
    const { tickIntervalMs, busyShare } = this.#options;
    const gapMs = nowMs - this.#tickedAtMs;
    this.#tickedAtMs = nowMs;
    this.#window.ms += gapMs;
    this.#window.longestGapMs = Math.max(this.#window.longestGapMs, gapMs);
    this.#window.lateMs += Math.max(0, gapMs - tickIntervalMs - timerSlackMs);
    this.#measureLinks();
    if (this.#window.ms < windowMs) return;
    const [late, busy] = [this.#window.lateMs / this.#window.ms, busyShare()];
    this.#options.peers.distances.busyLagMs =
      busy < 0.5 ? 0 : 2 * Math.max(0, this.#window.longestGapMs - tickIntervalMs);
    const { sentBytesPerLink } = this.#options.peers;
    const isSending = sentBytesPerLink - this.#sentBytes > congestion.bytesMin;
    this.#sentBytes = sentBytesPerLink;
    // If this process is late itself, all its links look slow.
    const isCongested = late < stalls.shareMin / 4 && busy < 0.5 && isSending && this.#hasCongestedLinks;
    this.#options.peers.distances.strain = { busyPercent: Math.round(100 * busy), isCongested };
    this.#lateShare = late;
    // Its own work may have delayed the timers, or have used up its quota.
    const mayBeLoad = busy > Math.min(late, 1 - late) / 2;
    this.#stalledShares = [...this.#stalledShares, mayBeLoad ? 0 : late].slice(-stalls.ofWindows);
    this.#window = { ms: 0, lateMs: 0, longestGapMs: 0 };
  }
}
