/** Collects a node's healing actions for its status, and records each change of state in the log and the audit log. */
import type { AuditEvent } from '../../client/formats/audit/format.ts';
import { movesPartitions, type HealingAction } from '../../client/wire/messages/healing.ts';
import type { Log } from '../runtime/runtime.ts';

export interface HealingSource {
  /** Read in every tick, so it must be cheap. At most one action for each kind and node. */
  readonly healingActions: readonly HealingAction[];
}

export interface HealingReportOptions {
  readonly sources: readonly HealingSource[];
  /** When this process started, in milliseconds since 1970. */
  readonly startedAt: number;
  readonly log: Log;
  readonly auditLog: { record(event: AuditEvent): void };
}

const outcomes = { waiting: 'requested', running: 'requested', blocked: 'failed', done: 'done' } as const;

export class HealingReport {
  readonly #options: HealingReportOptions;
  /** Each action, as it was when it was last not waiting. */
  #states = new Map<string, HealingAction>();

  constructor(options: HealingReportOptions) {
    this.#options = options;
  }

  get actions(): HealingAction[] {
    return this.#options.sources.flatMap(({ healingActions }) => healingActions);
  }

  tick(): void {
    if (this.#states.size === 0 && this.#options.sources.every(({ healingActions }) => healingActions.length === 0))
      return;
    const before = this.#states;
    this.#states = new Map();
    for (const action of this.actions) {
      const name = `${action.kind} ${action.node}`;
      const last = before.get(name);
      // Every restart of a node causes a wait, which is not worth an entry.
      const current = action.state === 'waiting' ? last : action;
      if (current !== undefined) this.#states.set(name, current);
      if (movesPartitions(action)) this.#keepOpposite(action, before);
      if (current !== last && this.#isNews(action, last)) this.#record(action);
    }
  }

  /** When a member's health changes for a moment, the opposite action shows as pending, but the first one goes on. */
  #keepOpposite({ kind, node, state }: HealingAction, before: ReadonlyMap<string, HealingAction>): void {
    const name = `${kind === 'return' ? 'evacuate' : 'return'} ${node}`;
    const opposite = before.get(name);
    if (opposite !== undefined && (state === 'waiting' || state === 'blocked')) this.#states.set(name, opposite);
  }

  #isNews(action: HealingAction, last: HealingAction | undefined): boolean {
    const { state, since } = action;
    if (!movesPartitions(action)) return state !== last?.state;
    // The view also tells a node of what happened before it started, or while it was cut off.
    if (last === undefined) return state !== 'done' && since >= this.#options.startedAt;
    return state !== last.state || (state === 'running' && since !== last.since);
  }

  #record({ kind, node: member, state, reason, remainingMs, obstacle }: HealingAction): void {
    const { log, auditLog } = this.#options;
    const details = { kind, member, state, reason, remainingMs, obstacle };
    log[state === 'done' ? 'info' : 'warn'](details, 'self-healing');
    auditLog.record({ action: 'self-heal', outcome: outcomes[state], details });
  }
}
