/** Describes evacuations and returns for operators: what happens, why, since when, and what it waits for. */
import type { HealingAction } from '../../client/wire/messages/healing.ts';
import { healthFaults, type HealthFault } from '../../client/wire/messages/health.ts';
import { groupsIn, movesTo, type FullMember, type FullView, type Goal } from '../../client/wire/placement/full-view.ts';
import type { Absences, AbsencesOptions } from './absences.ts';
import { withheldIn } from './compromises.ts';
import { gainsOf } from './next-step.ts';
import type { Situation } from './situation.ts';

export interface MemberActionsOptions extends AbsencesOptions {
  readonly absences: Absences;
  readonly bytesPerSecondMax: number;
  /** The time of day on which the nodes agree. */
  readonly wallMs: () => number;
}

type State = Pick<HealingAction, 'state' | 'remainingMs' | 'obstacle'>;
type Described = State & Pick<HealingAction, 'kind'> & { readonly reason?: string };

function reasonFor({ out }: FullMember, fault: HealthFault | null): string {
  if (fault === null) return 'it is healthy again';
  return fault === 'unreachable' && out !== undefined ? 'it was unreachable for too long' : healthFaults[fault];
}

const doneShownMs = 3_600_000;
/** Even the moves of empty partitions take a few seconds. */
const changeMsMin = 3_000;
/** A shorter stall comes from a restart, or from reports that are a moment old. */
const stallMsMax = 5_000;
/** Unhealthy replicas slow a change down. It counts as blocked when it has taken no step for this long. */
const stepMsMax = 60_000;

const mustLast = 'the obstacle must first stay away for a while';

const blocked = (obstacle: string): State => ({ state: 'blocked', obstacle });
const cutOff: State = { state: 'waiting', obstacle: 'the members that are up are no majority' };

export class MemberActions {
  readonly #options: MemberActionsOptions;
  #actions = new Map<string, HealingAction>();
  /** Each member's last return. It outlasts the pending evacuation that shows while the member is unhealthy. */
  readonly #returns = new Map<string, HealingAction>();
  /** When this node first saw the current goal, and the moves that were left then. */
  #start: { readonly moves: number; readonly left: number; readonly atMs: number } | null = null;
  readonly #stalledAtMs = new Map<string, number>();
  #lastStep = { epoch: 0, atMs: 0 };

  constructor(options: MemberActionsOptions) {
    this.#options = options;
  }

  /** `situation` is null while the states of some members are missing. */
  update(view: FullView, situation: Situation | null, obstacles: ReadonlyMap<string, string>): HealingAction[] {
    const { health, wallMs, nowMs } = this.#options;
    const isNew = view.epoch !== this.#lastStep.epoch;
    if (isNew) this.#lastStep = { epoch: view.epoch, atMs: nowMs() };
    const before = this.#actions;
    this.#actions = new Map();
    if (isNew && view.change === null) {
      this.#start = null;
      this.#stalledAtMs.clear();
    }
    const withheld = withheldIn(view);
    for (const member of view.members) {
      const lacking = health.isHealthy(member.id) ? withheldFrom(member.id, withheld.get(member.id), situation) : null;
      const described = lacking ?? this.#describe(member, view, situation, obstacles.get(member.id));
      const isOutAgain = member.out !== undefined && this.#returns.get(member.id)?.state !== 'waiting';
      if (described === null || (described.kind === 'evacuate' && isOutAgain)) this.#returns.delete(member.id);
      if (described === null) continue;
      const { kind, state } = described;
      const last = (kind === 'return' && state !== 'waiting' ? this.#returns : before).get(member.id);
      const isSame = last?.kind === kind && last.state === state;
      // The view has the start, which is also the best estimate for an end that this node did not see.
      const sawEnd = last?.kind === kind && last.state !== 'waiting';
      const first = state === 'running' || (state === 'done' && !sawEnd) ? member.healed?.since : undefined;
      const since = isSame ? last.since : (first ?? Math.round(wallMs()));
      const reason = reasonFor(member, health.faultOf(member.id));
      const action = { node: member.id, reason, since, ...described };
      this.#actions.set(member.id, action);
      if (kind === 'return') this.#returns.set(member.id, action);
    }
    return [...this.#actions.values()];
  }

  #describe(
    member: FullMember,
    view: FullView,
    situation: Situation | null,
    obstacle: string | undefined,
  ): Described | null {
    const { health, wallMs } = this.#options;
    const { id, state, out } = member;
    if (state === 'dead' || state === 'joining') return null;
    if (!health.isHealthy(id)) {
      if (out === undefined || out === 'paused') return this.#pendingEvacuation(id, view, situation, obstacle);
      const isNamed =
        groupsIn(view).some((group) => group.includes(id)) ||
        view.moves.some(({ removed, isSettled }) => removed === id && !isSettled);
      if (!isNamed) return { kind: 'evacuate', state: 'done' };
      return { kind: 'evacuate', ...this.#progress(id, situation, situation?.partitionsOf(id) ?? []) };
    }
    if (out !== undefined) return { kind: 'return', ...this.#pendingReturn(member, situation, obstacle) };
    const last = this.#returns.get(id);
    const wasReturning = last !== undefined && last.state !== 'done';
    const awaited = wasReturning || view.change?.healing?.returning.includes(id) ? partitionsAwaitedBy(id, view) : [];
    if (awaited.length > 0) return { kind: 'return', ...this.#progress(id, situation, awaited) };
    const isRecent = last !== undefined && Math.abs(wallMs() - last.since) < doneShownMs;
    return wasReturning || isRecent ? { kind: 'return', state: 'done' } : null;
  }

  #pendingEvacuation(id: string, view: FullView, situation: Situation | null, obstacle: string | undefined): Described {
    const { topology, health, absences, maintenance, replaceAfterMs } = this.#options;
    const kind = 'evacuate';
    const remainingMs = absences.lostInMs(id);
    if (replaceAfterMs === 0)
      return { kind, state: 'waiting', obstacle: 'it is turned off (healing.replaceAfterMs is 0)' };
    if (maintenance.remainingMs(id) > 0)
      return { kind, state: 'waiting', remainingMs, obstacle: 'it is in maintenance' };
    if (obstacle !== undefined) return { kind, ...blocked(obstacle) };
    if (absences.isCutOff) return { kind, ...cutOff };
    if (topology.serving.filter((each) => health.isHealthy(each)).length < view.replicationFactor)
      return { kind, state: 'waiting', obstacle: `too few members are left for ${view.replicationFactor} replicas` };
    if (!health.isOwnFault(id, health.faultOf(id)))
      return { kind, state: 'waiting', obstacle: 'the load on the cluster may be the cause' };
    if (remainingMs > 0) return { kind, state: 'waiting', remainingMs };
    const lack = situation?.lackOfHealthyMajority([]) ?? null;
    const isOverdue = absences.uselessForMs(id) >= replaceAfterMs + stepMsMax;
    if (lack !== null) return { kind, state: isOverdue ? 'blocked' : 'waiting', obstacle: lack };
    return { kind, state: 'waiting', obstacle: 'no majority has missed it for that long' };
  }

  #pendingReturn(member: FullMember, situation: Situation | null, obstacle: string | undefined): State {
    const { topology, absences, maintenance } = this.#options;
    const { id } = member;
    const remainingMs = absences.isBack(member) ? 0 : absences.backInMs(member);
    if (maintenance.remainingMs(id) > 0) return { state: 'waiting', remainingMs, obstacle: 'it is in maintenance' };
    if (obstacle !== undefined) return blocked(obstacle);
    if (remainingMs > 0) return { state: 'waiting', remainingMs, obstacle: 'it must first stay healthy' };
    if (situation?.states.get(id)?.hasLeftovers)
      return { state: 'waiting', obstacle: 'it first deletes its outdated rows' };
    const doubting = topology.serving.filter((voter) => situation?.states.get(voter)?.back.includes(id) !== true);
    if (doubting.length === 0) return { state: 'waiting' };
    return { state: 'waiting', obstacle: `it must first stay connected to ${doubting.join(', ')}` };
  }

  #progress(id: string, situation: Situation | null, partitions: readonly number[]): State {
    const { absences, nowMs, bytesPerSecondMax } = this.#options;
    if (absences.isCutOff) return cutOff;
    if (situation === null) return { state: this.#stalledAtMs.has(id) ? 'waiting' : 'running' };
    const { view } = situation;
    const { to = view, moves = 0 } = view.change ?? {};
    const obstacle = this.#whyStalled(situation, to, partitions);
    if (obstacle !== null) {
      const sinceMs = this.#stalledAtMs.get(id) ?? nowMs();
      this.#stalledAtMs.set(id, sinceMs);
      this.#start = null;
      return { state: nowMs() - sinceMs < stallMsMax ? 'waiting' : 'blocked', obstacle };
    }
    this.#stalledAtMs.delete(id);
    if (view.change === null) return { state: 'waiting', obstacle: mustLast };
    const gains = gainsOf(view, to);
    const left = movesTo(to, view);
    if (this.#start?.moves !== moves) this.#start = { moves, left, atMs: nowMs() };
    const done = this.#start.left - left;
    const copyMs = (1_000 * Math.max(0, ...gains.values()) * situation.partitionBytes) / bytesPerSecondMax;
    const remainingMs = done > 0 ? ((nowMs() - this.#start.atMs) * left) / done : copyMs + changeMsMin;
    return { state: 'running', remainingMs: Math.round(remainingMs) };
  }

  /** Null while one of these partitions can move. */
  #whyStalled(situation: Situation, to: Goal, partitions: readonly number[]): string | null {
    const lack = situation.lackOfMajority(partitions);
    if (lack !== null) return lack;
    if (situation.blockedAt.length > 0)
      return `it waits for blocked transactions at ${situation.blockedAt.join(', ')}, which it never decides (dtp resolve)`;
    const goal = groupsIn(to);
    const movable = partitions.filter((partition) => situation.hasMajority(partition));
    const obstacles = new Set(movable.map((partition) => situation.obstacleTo(goal[partition] ?? [], partition)));
    if (obstacles.size > 0 && !obstacles.has(null)) return [...obstacles].sort().slice(0, 3).join(', and ');
    return this.#options.nowMs() - this.#lastStep.atMs < stepMsMax ? null : situation.lackOfHealthyMajority(movable);
  }
}

/** Null unless stand-ins hold these partitions for a member that could not copy them. */
function withheldFrom(id: string, partitions: readonly number[] = [], situation: Situation | null): Described | null {
  if (partitions.length === 0) return null;
  const faults = partitions.map((partition) => situation?.receiverFault(id, partition) ?? null);
  const fault = faults.find((each) => each !== null);
  const state: State = fault === undefined ? { state: 'waiting', obstacle: mustLast } : blocked(fault);
  return { kind: 'return', reason: `others hold ${partitions.length} of its partitions`, ...state };
}

/** The partitions that the goal gives the member, and of which it is not yet a settled replica. */
function partitionsAwaitedBy(id: string, view: FullView): number[] {
  const groups = groupsIn(view);
  const goal = groupsIn(view.change?.to ?? view);
  const arriving = view.moves.filter(({ added, isSettled }) => added === id && !isSettled);
  const missing = [...goal.keys()].filter((each) => goal[each]?.includes(id) && !groups[each]?.includes(id));
  return [...missing, ...arriving.map(({ partition }) => partition)];
}
