/** Decides when a goal is revised: after an obstacle has lasted for a while, and after it has been gone for a while. */
import { doubledMs } from '../../client/wire/backoff.ts';
import type { FullView } from '../../client/wire/placement/full-view.ts';
import { probation, type Absences, type AbsencesOptions } from './absences.ts';
import { improved, replanned, withoutReturns } from './next-step.ts';
import type { Situation } from './situation.ts';

export interface ReplanningOptions extends Pick<AbsencesOptions, 'replaceAfterMs' | 'probationMsMax' | 'nowMs'> {
  readonly absences: Pick<Absences, 'waitMs'>;
  readonly wallMs: () => number;
}

/** A receiver keeps its copies through a restart, or a short outage of a link. */
const stuckMsMax = 30_000;
/** By then all members have dialled one that has just started. */
const stuckMsMin = 4_000;

export class Replanning {
  readonly #options: ReplanningOptions;
  /**
   * The receivers that have been full or stalled during this change. Dropping a copy ends both, so a partition that no
   * member can take would otherwise go back and forth.
   */
  readonly #avoided = new Set<string>();
  #stuckSinceMs: number | null = null;
  #returnFailedAtMs: number | null = null;
  #improvableSinceMs: number | null = null;
  /** The recent changes that were stuck. Each doubles the wait for an improvement, so a flapping link causes no endless copies. */
  #setbacks = { count: 0, atMs: 0, includesThisChange: false };

  constructor(options: ReplanningOptions) {
    this.#options = options;
  }

  viewChanged(view: FullView): void {
    if (view.home === undefined) this.#improvableSinceMs = null;
    if (view.change !== null) return;
    this.#avoided.clear();
    this.#stuckSinceMs = this.#returnFailedAtMs = this.#improvableSinceMs = null;
    this.#setbacks.includesThisChange = false;
  }

  nextView(situation: Situation, hasCompromises: boolean): FullView | null {
    return this.#undoReturns(situation) ?? this.#replan(situation) ?? this.#improve(situation, hasCompromises);
  }

  /** A return that cannot finish leaves groups short of a replica, and would block later evacuations in them. */
  #undoReturns(situation: Situation): FullView | null {
    const { absences, nowMs, wallMs } = this.#options;
    const failed = situation.failedReturns;
    this.#returnFailedAtMs = failed.length === 0 ? null : (this.#returnFailedAtMs ?? nowMs());
    const failedMs = nowMs() - (this.#returnFailedAtMs ?? Infinity);
    // A link that is late counts as broken, so the rules that keep delays from causing an evacuation apply here too.
    const due = failed.filter((id) => failedMs >= absences.waitMs(id, 'late'));
    return due.length > 0 ? withoutReturns(situation, due, wallMs()) : null;
  }

  #replan(situation: Situation): FullView | null {
    const { replaceAfterMs, nowMs } = this.#options;
    const { view, states } = situation;
    const stuck = new Set(view.home === undefined && replaceAfterMs === 0 ? [] : situation.stuckReceivers(view));
    this.#stuckSinceMs = stuck.size === 0 ? null : (this.#stuckSinceMs ?? nowMs());
    if (this.#stuckSinceMs === null) return null;
    const failed = [...stuck].filter((id) => states.get(id)?.roomBytes === 0 || states.get(id)?.isStalled);
    for (const id of failed) this.#avoided.add(id);
    const waitMs = Math.max(stuckMsMin, Math.min(stuckMsMax, replaceAfterMs || Infinity));
    const stuckMs = failed.length > 0 ? Infinity : nowMs() - this.#stuckSinceMs;
    // Counted early, because another node's wait may end first.
    if (stuckMs >= waitMs / 2 && !this.#setbacks.includesThisChange)
      this.#setbacks = { count: this.#recentSetbacks + 1, atMs: nowMs(), includesThisChange: true };
    return stuckMs >= waitMs ? replanned(situation, this.#avoided) : null;
  }

  #improve(situation: Situation, hasCompromises: boolean): FullView | null {
    const { replaceAfterMs, probationMsMax = probation.msMax, nowMs } = this.#options;
    const next = hasCompromises ? improved(situation, this.#avoided) : null;
    this.#improvableSinceMs = next === null ? null : (this.#improvableSinceMs ?? nowMs());
    const firstMs = Math.min(probation.firstMsMax, replaceAfterMs || Infinity);
    const waitMs = doubledMs(firstMs, Math.max(0, this.#recentSetbacks - 1), probationMsMax);
    return nowMs() - (this.#improvableSinceMs ?? Infinity) >= waitMs ? next : null;
  }

  get #recentSetbacks(): number {
    const { probationMsMax = probation.msMax, nowMs } = this.#options;
    return nowMs() - this.#setbacks.atMs > 2 * probationMsMax ? 0 : this.#setbacks.count;
  }
}
