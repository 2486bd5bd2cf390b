/** The messages with which a cluster replaces absent members (PROTOCOL.md, *Self-healing*). */
import { limits } from '../limits.ts';
import {
  atMost,
  bool,
  bytes,
  check,
  epoch,
  message,
  name,
  orNull,
  partitionList,
  request,
  uint,
} from './field-types.ts';
import { healthFaults, type HealthFault } from './health.ts';

export const levelOfHealing = 4;
/** From this level on, nodes share what they observe, and heal members that are connected but unhealthy. */
export const levelOfHealth = 5;
export const levelOfLinkTests = 6;
export const linkTestBytesMax = 2 ** 20;

/** Maintenance that is forgotten must not turn self-healing off for good. */
export const maintenanceMsMax = 30 * 86_400_000;

const members = atMost(limits.membersMax, name);
const fault = check<HealthFault>((value) => typeof value === 'string' && Object.hasOwn(healthFaults, value));

export const healingMessages = {
  /* Between nodes */
  /** See `MemberState` in node/healing/member-state.ts. */
  health: message(
    220,
    epoch,
    ['lost', members],
    ['suspended', members],
    ['back', members],
    ['outOfSync', partitionList],
    ['hasBlocked', bool],
    ['isWritable', bool],
    ['hasLeftovers', bool],
    ['dataBytes', uint],
    ['roomBytes', orNull(uint)],
  ),
  /** An operator has asked the sender to restart. */
  restarting: message(221),
  /** See `Condition` in node/membership/peer-records.ts. A complaint is a member, its share in percent and its fault. */
  condition: message(
    248,
    ['ownFault', orNull(fault)],
    ['isOverloaded', bool],
    ['complaints', atMost(limits.membersMax, name, uint, fault)],
  ),
  /** Asks the receiver to time so many bytes of `padding` to the node `to`. It answers `linkIsQuick` if they take at most `msMax`. */
  testLink: message(310, ['to', name], ['bytes', uint], ['msMax', uint]),
  padding: message(311, ['bytes', bytes]),
  linkIsQuick: message(312),

  /* Between client and node */
  /** Suspends self-healing for these members; 0 resumes it. The answer is `statusIs`, with only `maintenance`. */
  maintain: message(222, request, ['nodes', members], ['forMs', uint]),
};
