/**
 * Starts a refill for damage that a compaction has found in the table.
 *
 * No request has met that damage yet, so the node goes on serving until the cluster can do without its disk. Only then
 * does it exit as damaged, and the next process refills (refill.ts).
 */
import type { HealingAction } from '../../client/wire/messages/healing.ts';
import type { Healing } from '../config.ts';
import type { Topology } from '../membership/topology.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { damagedTable } from '../store/store-error.ts';
import { obstacleInSettings } from './refill.ts';

export interface LatentDamageOptions {
  readonly runtime: Pick<Runtime, 'refill' | 'fatal' | 'clock'>;
  readonly healing: Healing;
  readonly topology: Pick<Topology, 'self' | 'view'>;
  readonly nowMs: () => number;
}

/** The other nodes are asked again after this long. */
const retryMs = 60_000;

export class LatentDamage {
  healingActions: readonly HealingAction[] = [];
  readonly #options: LatentDamageOptions;
  #problem: string | null = null;
  #dueAtMs = 0;

  constructor(options: LatentDamageOptions) {
    this.#options = options;
  }

  found(problem: string): void {
    this.#problem = problem;
  }

  tick(): void {
    const { runtime, healing, topology, nowMs } = this.#options;
    const problem = this.#problem;
    if (problem === null || runtime.refill === undefined || nowMs() < this.#dueAtMs) return;
    this.#dueAtMs = Infinity;
    const assessed = (obstacle: string | null): void => {
      if (obstacle === null) return runtime.fatal(damagedTable(problem), { code: 'corrupt-table' });
      this.#dueAtMs = nowMs() + retryMs;
      const since = this.healingActions[0]?.since ?? Math.round(runtime.clock.wallMs());
      const reason = 'its table is corrupt';
      this.healingActions = [{ kind: 'refill', node: topology.self, state: 'blocked', reason, since, obstacle }];
    };
    const lasting = obstacleInSettings(healing, topology.view.replicationFactor);
    if (lasting === null) runtime.refill.assess(0, assessed);
    else assessed(lasting);
  }
}
