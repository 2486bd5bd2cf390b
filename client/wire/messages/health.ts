/** The health of members, as nodes report it to each other and in their status (node/membership/health.ts). */

/** Why a member gives no timely, durable votes. */
export const healthFaults = {
  unreachable: 'it cannot be reached',
  unstable: 'it keeps restarting or losing its connections',
  late: 'it answers late',
  lagging: 'it cannot keep up with the writes',
  'slow-disk': 'its disk is too slow',
  'failed-disk': 'its disk hangs or rejects writes',
  'stalled-resync': 'its resync makes no progress',
} as const;

export type HealthFault = keyof typeof healthFaults;

/** Whether the member gives no votes at all. The other faults delay its votes, and load can cause them too. */
export function isOutage(fault: HealthFault | null): boolean {
  return fault === 'unreachable' || fault === 'failed-disk' || fault === 'stalled-resync';
}

export interface UnhealthyMember {
  /** The member's ID. */
  readonly node: string;
  /** The recent share of time in which it gave timely, durable votes to a majority, from 0 to 1. */
  readonly share: number;
  /** Why it counts as unhealthy. */
  readonly fault: HealthFault;
}
