/**
 * One node's own judgement of which members are lost, and which are back: the measure of health (membership/health.ts)
 * over a long time.
 *
 * Time counts only while this node reaches a majority. So neither a wrong clock, nor a pause of this process, nor an
 * outage of the whole network counts against another member.
 */
import { isOutage, type HealthFault } from '../../client/wire/messages/health.ts';
import type { FullMember } from '../../client/wire/placement/full-view.ts';
import type { MemberHealth } from '../membership/health.ts';
import type { Peers } from '../membership/peers.ts';
import type { Topology } from '../membership/topology.ts';
import type { Maintenance } from './maintenance.ts';
import type { Verdicts } from './member-state.ts';
import { SharedSymptoms } from './shared-symptoms.ts';

export interface AbsencesOptions {
  readonly topology: Topology;
  readonly peers: Pick<Peers, 'isUp'>;
  readonly health: MemberHealth;
  readonly maintenance: Pick<Maintenance, 'remainingMs' | 'changedAt'>;
  readonly replaceAfterMs: number;
  readonly replaceZoneAfterMs: number;
  /** Only simulations shorten this. */
  readonly probationMsMax?: number;
  readonly nowMs: () => number;
}

/** The least time for which a member is awaited, so that no restart causes an evacuation however short the setting is. */
const graceMs = {
  /** This node has just started, and the member may not have dialled it yet. */
  unmet: 5_000,
  stopping: 30_000,
  restarting: 600_000,
} as const;
/** After a requested restart, delays are excused for this long. A new process has cold caches and must catch up. */
const warmUpMs = 60_000;
/** However short the setting is, a few late answers on a jittery network evacuate nothing. */
const delayedMsMin = 5_000;
/**
 * A symptom must last `factor` times as long as it recently did on most other members. Their episodes end and a hang
 * does not, so this only postpones the evacuation of a member that is really sick.
 */
const shared = { factor: 4, memoryMsMin: 60_000, memoryInWaits: 2 } as const;
/** A member whose restarts have taken this much longer than it has run in between is in a loop, and gets no grace. */
const restartDebtMsMax = 120_000;

/**
 * How long a member must stay healthy to get its share back. Each evacuation multiplies that, which ends flapping. A
 * delay undoes `delayCost` times its length, so a member that is late a third of the time never passes.
 */
export const probation = { firstMsMax: 60_000, factor: 4, msMax: 86_400_000, delayCost: 2 } as const;

/** A period, up to now, in which a member was useless most of the time. */
interface BadPeriod {
  readonly lengthMs: number;
  /** By how much the useless time exceeds the useful time. The period ends when this reaches 0. */
  readonly excessMs: number;
}

const none: BadPeriod = { lengthMs: 0, excessMs: 0 };

/** The period ends once the member was useful for half of the last `waitMs`. */
function extended(period: BadPeriod, ms: number, isUseless: boolean, waitMs: number): BadPeriod {
  const excessMs = Math.min(waitMs / 2, period.excessMs + (isUseless ? ms : -ms));
  return excessMs > 0 ? { lengthMs: period.lengthMs + ms, excessMs } : none;
}

interface History {
  bad: BadPeriod;
  /** The same without outages, for the wait of `delayedMsMin`. With a shorter `replaceAfterMs`, one timely answer ends `bad`. */
  delayed: BadPeriod;
  /** As it was when the last session ended. A member that is back within its grace period continues from there. */
  badBeforeAbsence: BadPeriod;
  provenMs: number;
  /** When the member last passed a probation, and for which of its evacuations. */
  passed: { readonly atMs: number; readonly since: number | undefined } | null;
  restartDebtMs: number;
  warmUpLeftMs: number;
  grace: { readonly ms: number; usedMs: number };
}

export class Absences {
  readonly #options: AbsencesOptions;
  readonly #histories = new Map<string, History>();
  readonly #symptoms: SharedSymptoms;
  #isCutOff = true;

  constructor(options: AbsencesOptions) {
    this.#options = options;
    const memoryMs = Math.max(shared.memoryMsMin, shared.memoryInWaits * options.replaceAfterMs);
    this.#symptoms = new SharedSymptoms(memoryMs, options.nowMs);
    options.health.onJudged = (id, ms, fault) => this.#add(id, ms, fault);
  }

  peerUp(node: string): void {
    const history = this.#historyOf(node);
    if (this.#excusedMs(node) > 0) history.bad = history.badBeforeAbsence;
    if (history.grace.ms === graceMs.stopping && this.#options.maintenance.remainingMs(node) === 0)
      history.restartDebtMs += Math.min(history.grace.ms, history.grace.usedMs);
    if (history.grace.ms === graceMs.restarting) history.warmUpLeftMs = warmUpMs;
    history.grace = { ms: 0, usedMs: 0 };
  }

  peerDown(node: string): void {
    const history = this.#historyOf(node);
    history.badBeforeAbsence = history.bad;
    history.provenMs = history.grace.usedMs = 0;
  }

  announced(node: string, what: 'stopping' | 'restarting'): void {
    const history = this.#historyOf(node);
    // A supervisor that keeps restarting a node stops it cleanly each time.
    if (what === 'stopping' && history.restartDebtMs >= restartDebtMsMax) return;
    history.grace = { ms: Math.max(history.grace.ms, graceMs[what]), usedMs: 0 };
  }

  /** Call several times a second. */
  look(): void {
    const { topology, peers, health, maintenance, nowMs } = this.#options;
    let reached = 0;
    for (const id of topology.serving) if (peers.isUp(id)) reached++;
    // One broken link to a member that the others reach is no outage of the network.
    if (reached < topology.serving.length && topology.serving.some((id) => !peers.isUp(id) && health.isHealthy(id)))
      reached++;
    // With half of the serving members down, healing would never start. So a member that could return breaks the tie.
    const couldReturn = (id: string): boolean =>
      peers.isUp(id) && health.isHealthy(id) && maintenance.remainingMs(id) === 0;
    if (2 * reached === topology.serving.length && topology.out.some(couldReturn)) reached++;
    this.#isCutOff = 2 * reached <= topology.serving.length;
    this.#symptoms.keepOnly(topology.serving);
    for (const member of topology.full?.members ?? []) {
      if (member.out === undefined) continue;
      const history = this.#historyOf(member.id);
      if (this.backInMs(member) === 0) Object.assign(history, { bad: none, delayed: none });
      if (!health.isHealthy(member.id)) history.passed = null;
      else if (this.#passes(member)) history.passed = { atMs: nowMs(), since: member.healed?.since };
    }
  }

  /** This node reaches no majority, so it cannot tell what the others are doing. */
  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  get verdicts(): Verdicts {
    const { topology, health, maintenance, replaceAfterMs, replaceZoneAfterMs } = this.#options;
    const out = topology.full?.members.filter((member) => member.out !== undefined) ?? [];
    const idsOf = (holds: (member: FullMember) => boolean): string[] => out.filter(holds).map(({ id }) => id);
    const replaceable = [...topology.serving, ...idsOf((member) => member.out === 'paused')];
    const lost = replaceable.filter(
      (id) => health.isOwnFault(id, health.observedFaultOf(id)) && this.lostInMs(id) === 0,
    );
    return {
      lost,
      longLost: lost.filter((id) => this.uselessForMs(id) >= (replaceZoneAfterMs || Infinity)),
      suspended: idsOf(
        ({ id, out: phase }) => phase === 'evacuating' && (replaceAfterMs === 0 || maintenance.remainingMs(id) > 0),
      ),
      back: idsOf((member) => this.isBack(member)),
    };
  }

  /**
   * A return needs the verdicts of all nodes, and on a jittery network one of them nearly always sees a delay. So a passed
   * probation outlasts delays for a while, until most nodes find the member unhealthy.
   */
  isBack(member: FullMember): boolean {
    const { health, maintenance, nowMs } = this.#options;
    const { passed } = this.#historyOf(member.id);
    if (this.#passes(member)) return true;
    if (passed === null || passed.since !== member.healed?.since || maintenance.remainingMs(member.id) > 0)
      return false;
    return nowMs() - passed.atMs < probation.firstMsMax && !isOutage(health.observedFaultOf(member.id));
  }

  #passes(member: FullMember): boolean {
    return this.#options.health.observedFaultOf(member.id) === null && this.backInMs(member) === 0;
  }

  /** The time until a member that stays unhealthy counts as lost; infinite if self-healing is off. */
  lostInMs(node: string): number {
    const fault = this.#options.health.observedFaultOf(node);
    const warmUpLeftMs = isOutage(fault) ? 0 : this.#historyOf(node).warmUpLeftMs;
    return Math.ceil(Math.max(this.#excusedMs(node), warmUpLeftMs, this.waitMs(node, fault) - this.uselessForMs(node)));
  }

  /** How long this fault must last before it takes the member out. */
  waitMs(node: string, fault: HealthFault | null): number {
    const { topology, replaceAfterMs } = this.#options;
    if (replaceAfterMs === 0) return Infinity;
    const others = topology.serving.filter((id) => id !== node);
    const sharedMs = this.#symptoms.sharedMs(others, fault);
    return Math.max(replaceAfterMs, isOutage(fault) ? 0 : delayedMsMin, shared.factor * sharedMs);
  }

  /** For how long the member has been useless most of the time. */
  uselessForMs(node: string): number {
    const { bad, delayed } = this.#historyOf(node);
    return Math.max(bad.lengthMs, isOutage(this.#options.health.observedFaultOf(node)) ? 0 : delayed.lengthMs);
  }

  /** The time until a healthy member that is out counts as back. */
  backInMs({ id, healed }: FullMember): number {
    const { maintenance, replaceAfterMs, probationMsMax = probation.msMax } = this.#options;
    // After maintenance, an operator has repaired whatever made the member flap.
    const repeats = healed === undefined || maintenance.changedAt(id) > healed.since ? 0 : healed.evacuations - 1;
    const firstMs = Math.min(probation.firstMsMax, replaceAfterMs || Infinity);
    const probationMs = Math.min(probationMsMax, firstMs * probation.factor ** repeats);
    return Math.max(maintenance.remainingMs(id), Math.ceil(probationMs - this.#historyOf(id).provenMs));
  }

  /** Whether the member has been healthy for so long that its earlier evacuations do not count. */
  isSteady(node: string): boolean {
    const { topology, probationMsMax = probation.msMax } = this.#options;
    return node !== topology.self && this.#historyOf(node).provenMs > 2 * probationMsMax;
  }

  #add(node: string, ms: number, fault: HealthFault | null): void {
    const { health, replaceAfterMs } = this.#options;
    if (this.#isCutOff) return;
    const history = this.#historyOf(node);
    const isUseless = health.isOwnFault(node, fault);
    // An excused delay must not shorten the wait for an outage that follows it.
    const isWarmingUp = isUseless && !isOutage(fault) && history.warmUpLeftMs > 0;
    if (!isWarmingUp) history.bad = extended(history.bad, ms, isUseless, replaceAfterMs);
    if (!isOutage(fault)) history.delayed = extended(history.delayed, ms, isUseless, delayedMsMin);
    if (isUseless && fault !== null) this.#symptoms.add(node, fault, this.uselessForMs(node));
    // A long flush is nobody's fault while all disks stall together, or while load explains it.
    const flushMs = health.flushMsOf(node) ?? 0;
    if (Number.isFinite(flushMs)) this.#symptoms.add(node, 'slow-disk', flushMs);
    history.grace.usedMs += ms;
    history.warmUpLeftMs = Math.max(0, history.warmUpLeftMs - ms);
    // The debt stays while the member is mostly useless, or every other stop would be excused again.
    if (fault === null && history.bad === none) history.restartDebtMs = Math.max(0, history.restartDebtMs - ms);
    if (fault === null) history.provenMs += ms;
    else if (health.observedFaultOf(node) !== null) history.provenMs = 0;
    else history.provenMs = Math.max(0, history.provenMs - probation.delayCost * ms);
  }

  #excusedMs(node: string): number {
    const { grace } = this.#historyOf(node);
    return Math.max(this.#options.maintenance.remainingMs(node), grace.ms - grace.usedMs);
  }

  #historyOf(node: string): History {
    let history = this.#histories.get(node);
    if (history === undefined) {
      history = {
        bad: none,
        delayed: none,
        badBeforeAbsence: none,
        provenMs: 0,
        passed: null,
        restartDebtMs: 0,
        warmUpLeftMs: 0,
        grace: { ms: graceMs.unmet, usedMs: 0 },
      };
      this.#histories.set(node, history);
    }
    return history;
  }
}
