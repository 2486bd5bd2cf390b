/** What is special about the runs of the order-entry application. */
import type { Random } from '../../../node/testing/world/random.ts';
import type { ClientPlan } from './clients.ts';

/** Of the runs for which no workload, fault or release is named. */
export const orderEntryChance = 0.04;
/** Of its runs that could have the previous release beside the present one. */
export const previousReleaseChance = 0.3;
/** Shorter ticks would cost more than the application. */
export const tickIntervalMs = 30;

/** A call costs as much as five operations of the other workloads. */
const callsMax = 48;

/** Large and self-healing clusters cost several times as much for the same calls. Undefined leaves the usual choice. */
export function drawSmallCluster(random: Random): number | undefined {
  return random.chance(0.9) ? random.pick([3, 3, 3, 4]) : undefined;
}

export function withFewCalls(clients: readonly ClientPlan[]): ClientPlan[] {
  return clients.map((client) => {
    const operations = Math.min(client.operations, Math.ceil(callsMax / clients.length));
    const pauseMs = Math.round((client.pauseMs * client.operations) / operations);
    return { ...client, operations, pauseMs, burst: Math.min(client.burst, 3), abreast: Math.min(client.abreast, 3) };
  });
}
