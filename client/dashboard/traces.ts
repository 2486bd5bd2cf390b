/** The traces of transactions. A busy node keeps events for only seconds, so those of the slowest are fetched early. */
import { headOf, notesOn, stepsOf } from '../cli/output/story-text.ts';
import type { Database, Trace } from '../index.ts';
import type { TraceView } from './model.ts';

const timeoutMs = 2_000;

export class Traces {
  readonly #db: Database;
  readonly #kept = new Map<string, Promise<TraceView | null>>();

  constructor(db: Database) {
    this.#db = db;
  }

  /** Keeps the traces of these transactions and no others. Each call fetches at most one. */
  keep(transactions: readonly string[]): void {
    for (const id of this.#kept.keys()) if (!transactions.includes(id)) this.#kept.delete(id);
    const id = transactions.find((each) => !this.#kept.has(each));
    if (id !== undefined)
      this.#kept.set(
        id,
        this.#fetch(id).catch(() => null),
      );
  }

  /** Null if no node has an event of it. */
  async get(transaction: string): Promise<TraceView | null> {
    // The fresh trace comes first because only that checks the user's current rights.
    const fresh = await this.#fetch(transaction);
    const kept = (await this.#kept.get(transaction)) ?? null;
    return (kept?.steps.length ?? 0) > (fresh?.steps.length ?? 0) ? kept : fresh;
  }

  async #fetch(transaction: string): Promise<TraceView | null> {
    const trace = await this.#withBatch(await this.#db.explain(transaction, { timeoutMs }));
    if (trace.events.length === 0) return null;
    const notes = notesOn(trace).filter((note) => note !== '');
    return { summary: headOf(trace)[0] ?? '', tookMs: trace.tookMs ?? null, notes, steps: stepsOf(trace) };
  }

  /** The votes of a batched transaction are recorded under the ID of its batch. */
  async #withBatch(trace: Trace): Promise<Trace> {
    const batch = trace.events.find(({ what }) => what === 'batched')?.batch;
    if (batch === undefined || batch === trace.transaction) return trace;
    const { events } = await this.#db.explain(batch, { timeoutMs });
    const shared = events.filter(({ what }) => !['requested', 'queued', 'led', 'answered'].includes(what));
    return { ...trace, events: [...trace.events, ...shared].sort((a, b) => a.atMs - b.atMs) };
  }
}
