/**
 * Stretches the timeouts of the commit protocol while live nodes are slow.
 *
 * A timeout that fires because of a queue adds an abort or a recovery to that queue. So a timeout is at least a multiple of what
 * votes have lately taken. At the start of a burst no vote is late yet, but heartbeats already wait in the same queues. A dead or
 * frozen node raises neither measure, and so gets only the configured time.
 */
import { knobs } from '../../../client/wire/knobs.ts';
import type { Group } from '../../membership/topology.ts';

export interface TimeoutsOptions {
  readonly nowMs: () => number;
  /** How long the messages or flushes of a node that shows signs of life are known to wait. Undefined without a session. */
  readonly queueMs: (node: string) => number | undefined;
}

const halfLifeMsMin = 500;

export class Timeouts {
  readonly #options: TimeoutsOptions;
  #peakMs = 0;
  #peakAtMs = 0;

  constructor(options: TimeoutsOptions) {
    this.#options = options;
  }

  /** A majority has answered a request that was sent at this time. */
  answered(sinceMs: number): void {
    const nowMs = this.#options.nowMs();
    if (nowMs - sinceMs <= this.#recentMs(nowMs)) return;
    this.#peakMs = Math.min(nowMs - sinceMs, knobs.timeouts.msMax / knobs.timeouts.factor);
    this.#peakAtMs = nowMs;
  }

  /** The least time to wait for a majority of each group. */
  forMajorities(groups: readonly Group[]): number {
    const { nowMs, queueMs } = this.#options;
    let slowestMs = this.#recentMs(nowMs());
    for (const { members, majority } of groups) {
      const queues = members.flatMap((member) => queueMs(member) ?? []).sort((a, b) => a - b);
      slowestMs = Math.max(slowestMs, queues[majority - 1] ?? 0);
    }
    return Math.min(knobs.timeouts.msMax, knobs.timeouts.factor * slowestMs);
  }

  /** The least time to wait for the decision of a connected coordinator. */
  forCoordinator(node: string, groups: readonly Group[]): number {
    return this.forMajorities([{ members: [node], majority: 1 }, ...groups]);
  }

  /** A peak must last until the next answer, which may take as long. */
  #recentMs(nowMs: number): number {
    return this.#peakMs * 2 ** ((this.#peakAtMs - nowMs) / Math.max(halfLifeMsMin, this.#peakMs));
  }
}
