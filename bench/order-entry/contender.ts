/** One database under the order-entry load, and the tally of its calls. */
import { latencies, percentileMs, record } from '../load/histogram.ts';
import type { WarmUps } from '../runner/warm-up.ts';
import { processorMsOf, processorMsWith } from '../usage.ts';
import { perform, upTo, type Application, type Inputs, type Kind } from './inputs.ts';

export type Turn = Readonly<Record<'perSecond' | 'p99Ms' | 'calls' | 'serverMs' | 'clientMs', number>>;
export type KindFigures = { readonly kind: Kind | 'all' } & Readonly<
  Record<'calls' | 'runs' | 'medianMs' | 'p99Ms', number>
>;

export class Contender {
  readonly name: string;
  /** Failed calls by kind and error code, including those of the warm-up. */
  readonly failures = new Map<string, number>();
  readonly #pids: readonly number[];
  readonly #handles: readonly Application[];
  readonly #inputs: Inputs;
  readonly #acknowledged = { orders: 0, cents: 0 };
  readonly #tallies = new Map<Kind | 'all', { runs: number; readonly times: ReturnType<typeof latencies> }>();

  constructor(name: string, pids: readonly number[], handles: readonly Application[], inputs: Inputs) {
    this.name = name;
    this.#pids = pids;
    this.#handles = handles;
    this.#inputs = inputs;
  }

  async warmUp(callers: number, seconds: number, warmUps: WarmUps): Promise<void> {
    await this.#handles[0]!.load();
    const endMs = performance.now() + 1_000 * seconds;
    await warmUps.run(
      this.name,
      () => this.turn(callers, 1),
      () => performance.now() < endMs,
    );
    this.#tallies.clear();
  }

  /** The rate counts only calls that succeed within the turn: one straggler would otherwise count as idle time of all callers. */
  async turn(callers: number, seconds: number): Promise<Turn> {
    const [serverMs, clientMs] = [processorMsOf(this.#pids), processorMsWith([])];
    const endMs = performance.now() + 1_000 * seconds;
    const times = latencies();
    let [calls, inTime] = [0, 0];
    await Promise.all(
      upTo(callers).map(async (caller) => {
        for (; performance.now() < endMs; calls++) {
          const beganMs = performance.now();
          const hasSucceeded = await this.#call(this.#handles[caller % this.#handles.length]!);
          record(times, performance.now() - beganMs);
          if (hasSucceeded && performance.now() < endMs) inTime++;
        }
      }),
    );
    return {
      perSecond: inTime / seconds,
      p99Ms: percentileMs(times, 99),
      calls,
      clientMs: processorMsWith([]) - clientMs,
      serverMs: processorMsOf(this.#pids) - serverMs,
    };
  }

  figures(): KindFigures[] {
    return [...this.#tallies]
      .sort(([a], [b]) => a.localeCompare(b))
      .map(([kind, { runs, times }]) => ({
        kind,
        runs,
        calls: times.totalCount,
        medianMs: percentileMs(times, 50),
        p99Ms: percentileMs(times, 99),
      }));
  }

  async faults(): Promise<string[]> {
    const stored = await this.#handles[0]!.audit();
    const wrongTotals = (['orders', 'cents'] as const)
      .filter((total) => stored[total] !== this.#acknowledged[total])
      .map((total) => `${stored[total]} ${total} are stored, but ${this.#acknowledged[total]} were acknowledged`);
    return [...stored.broken.map((what) => `the ${what} are inconsistent`), ...wrongTotals].map(
      (fault) => `${this.name}: ${fault}`,
    );
  }

  async #call(handle: Application): Promise<boolean> {
    const [call, beganMs] = [this.#inputs.draw(), performance.now()];
    let runs = 0;
    try {
      await perform(handle, call, () => runs++);
      if (call.kind === 'newOrder') this.#acknowledged.orders++;
      if (call.kind === 'payment') this.#acknowledged.cents += call.input.cents;
      return true;
    } catch (error) {
      const failure = `${call.kind} failed with ${(error as { code?: string }).code ?? String(error)}`;
      this.failures.set(failure, (this.failures.get(failure) ?? 0) + 1);
      return false;
    } finally {
      for (const kind of ['all', call.kind] as const) {
        const tally = this.#tallies.get(kind) ?? { runs: 0, times: latencies() };
        this.#tallies.set(kind, tally);
        tally.runs += runs;
        record(tally.times, performance.now() - beganMs);
      }
    }
  }
}
