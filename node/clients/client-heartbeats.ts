/** How often a node sends heartbeats to its clients. */
import type { Environment } from '../../client/wire/environment.ts';
import type { HeartbeatOptions } from '../../client/wire/transport/heartbeat.ts';
import { quietHeartbeatIntervalMs } from '../../client/wire/transport/liveness.ts';
import { SharedTimer } from '../../client/wire/transport/shared-timer.ts';
import type { Caller } from './caller.ts';

/** Nothing waits for an idle client, so a dead one only occupies its connection until this many intervals have passed. */
const intervalsPerBeatAtRest = 100;

export class ClientHeartbeats {
  readonly #restTimer: SharedTimer;

  constructor(environment: Environment, intervalMs: number) {
    this.#restTimer = new SharedTimer(environment, intervalMs);
  }

  /** `isQuiet`: the client has asked for rare heartbeats. */
  optionsFor(isQuiet: boolean, caller: () => Caller | undefined): Partial<HeartbeatOptions> {
    if (isQuiet) return { heartbeatIntervalMs: quietHeartbeatIntervalMs };
    return { intervalsPerBeatAtRest, restTimer: this.#restTimer, mayRest: () => caller()?.takeUse() === false };
  }
}
