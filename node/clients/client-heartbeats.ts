/** How often a node sends heartbeats to its clients. */
import type { HeartbeatOptions } from '../../client/wire/transport/heartbeat.ts';
import { quietHeartbeatIntervalMs } from '../../client/wire/transport/liveness.ts';
import type { SharedTimer } from '../../client/wire/transport/shared-timer.ts';
import type { Caller } from './caller.ts';

/** Nothing waits for an idle client, so a dead one only occupies its connection until this many intervals have passed. */
const intervalsPerBeatAtRest = 100;

/** `isQuiet`: the client has asked for rare heartbeats. */
export function clientHeartbeatOptions(
  restTimer: SharedTimer,
  isQuiet: boolean,
  caller: () => Caller | undefined,
): Partial<HeartbeatOptions> {
  if (isQuiet) return { heartbeatIntervalMs: quietHeartbeatIntervalMs };
  return { intervalsPerBeatAtRest, restTimer, mayRest: () => caller()?.takeUse() === false };
}
