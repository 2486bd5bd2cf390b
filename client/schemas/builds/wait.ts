/** One call's wait for a comparison or a turn, which goes on after the call has ended. */
import { Call } from '../../connection/call.ts';
import type { Router } from '../../connection/routing.ts';
import { inspect } from '../../inspect.ts';
import type { OperationOptions } from '../../options.ts';
import { statementAdvice } from './comparison.ts';

/** The wait ends before the transaction does, whose own error would not name the remedy. */
export function withinAttempt(tx: { attempt(): { remainingMs: number; signal: AbortSignal } }): OperationOptions {
  const { remainingMs, signal } = tx.attempt();
  return { timeoutMs: Math.max(1, Math.floor(0.95 * remainingMs)), signal };
}

export class BuildWait<R> extends Call<R> {
  protected readonly inFlight = false;
  protected readonly obstacle = null;
  readonly #space: string;
  readonly #work: () => Promise<R>;

  constructor(router: Router, space: string, { timeoutMs, signal }: OperationOptions, work: () => Promise<R>) {
    super(router, { timeoutMs, signal });
    this.#space = space;
    this.#work = work;
  }

  protected start(): void {
    this.#work().then(this.succeed.bind(this), this.fail.bind(this));
  }

  protected release(): void {}

  protected details(): Record<string, unknown> {
    return { space: this.#space };
  }

  protected override get remark(): string {
    const cause = `Another build of the index functions has written space ${inspect(this.#space)}, and this one is still being compared.`;
    return ` ${cause} To wait for that, call db.migrate(space) when the program starts. ${statementAdvice}`;
  }
}
