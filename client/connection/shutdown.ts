/** Ends a handle's calls at once, and its sessions after its last background reads. */
import type { Environment } from '../wire/environment.ts';
import { CallTimers } from './call-timers.ts';

const lastReadsMs = 1_000;

interface Sessions {
  stopDialling(): void;
  close(): void;
}

export class Shutdown {
  /** Background reads for which the sessions stay open a moment. */
  readonly lastReads = new Set<{ flush(): Promise<unknown> }>();
  /** They outlive the timers of calls. */
  readonly sessionTimers: CallTimers;
  readonly #environment: Environment;
  readonly #callTimers: CallTimers;
  #lingering: Promise<void> | undefined;

  constructor(environment: Environment, callTimers: CallTimers) {
    this.#environment = environment;
    this.#callTimers = callTimers;
    this.sessionTimers = new CallTimers(environment);
  }

  begin(sessions: Sessions): void {
    sessions.stopDialling();
    // Calls first, while their messages can still be sent; none can begin any more.
    this.#callTimers.close();
    if (this.lastReads.size === 0) this.#disconnect(sessions);
    else this.#lingering = this.#finishLastReads().then(() => this.#disconnect(sessions));
  }

  /** Resolves when the last messages have been sent. */
  sent(): Promise<void> {
    const defer = (): Promise<void> => new Promise((resolve) => this.#environment.defer(resolve));
    return this.#lingering?.then(defer) ?? defer();
  }

  #finishLastReads(): Promise<unknown> {
    return new Promise((resolve) => {
      this.sessionTimers.later(lastReadsMs, () => resolve(undefined));
      void Promise.allSettled([...this.lastReads].map((each) => each.flush())).then(resolve);
    });
  }

  #disconnect(sessions: Sessions): void {
    this.lastReads.clear();
    this.#callTimers.failRemainingCalls();
    this.#callTimers.close();
    this.sessionTimers.close();
    sessions.close();
  }
}
