/**
 * A node is ready when it votes and serves reads, and has been equal to all connected replicas once since it started.
 *
 * In a rolling restart or replacement, the operator may continue when this node is ready: no data then depends on the
 * next node alone. A node stays ready when others fail, or one failure would take all out of service.
 *
 * A starting node cannot tell a peer that is down from one whose address is stale. So a probe can also ask for a majority,
 * which knows the difference. That is not the default, because a script may wait for each node before it starts the next.
 */
import { healthFaults, type HealthFault } from '../../client/wire/messages/health.ts';
import type { SyncState } from '../store/sync-state.ts';
import type { Admission } from '../store/admission.ts';
import type { OwnIdentity } from '../store/identity/own-identity.ts';
import { levelOfHealth } from '../../client/wire/messages/healing-messages.ts';

/** By then every live node has dialled a starting one: links retry at least every two seconds (client/wire/transport/link.ts). */
const arrivalMs = 3_000;
/** Where peers do not report whom they miss, a node waits this long for an absent one. It outlasts a DNS cache of 60 s. */
const unreportedAbsenceMs = 75_000;

export interface ReadinessOptions {
  readonly nowMs: () => number;
  readonly store: {
    readonly syncState: Pick<SyncState, 'count' | 'arrivingCount'>;
    readonly ownIdentity: Pick<OwnIdentity, 'isBootstrapping'>;
    readonly admission: Pick<Admission, 'refusal'>;
  };
  /** The anti-entropy state with each node that shares partitions with this one. */
  readonly agreements: () => readonly { readonly id: string; readonly lastAgreementMs: number | null }[];
  readonly isUp: (node: string) => boolean;
  /** Whether the first node reports that it has no session with the second. */
  readonly misses: (observer: string, node: string) => boolean;
  readonly topology: {
    readonly self: string;
    readonly currentGroups: readonly { readonly members: readonly string[]; readonly majority: number }[];
    readonly out: readonly string[];
  };
  readonly levels: { readonly current: number };
  /** Why the other nodes find this one unhealthy, unless the load on the cluster may explain it. */
  readonly fault?: () => HealthFault | null;
}

export class Readiness {
  readonly #options: ReadinessOptions;
  readonly #startedAtMs: number;
  #hasCaughtUp = false;
  #hasJoinedMajority = false;

  constructor(options: ReadinessOptions) {
    this.#options = options;
    this.#startedAtMs = options.nowMs();
  }

  /** The result must not depend on whether a probe came before a peer failed. */
  tick(): void {
    if (!this.#hasJoinedMajority) this.#hasJoinedMajority = this.objection(true) === null;
  }

  /** Why the node is not ready, or null if it is. */
  objection(needsMajority: boolean): string | null {
    const { syncState, ownIdentity, admission } = this.#options.store;
    if (ownIdentity.isBootstrapping)
      return 'a new cluster needs all its nodes up at the same time once; start them together';
    // Partitions that are being moved here are no reason to take the node out of service.
    const lacking = syncState.count - syncState.arrivingCount;
    if (lacking > 0) return `it is resyncing ${lacking} partitions from the other nodes`;
    if (admission.refusal !== null) return 'its disk is rejecting writes';
    const fault = this.#options.fault?.() ?? null;
    if (fault !== null && fault !== 'unreachable') return healthFaults[fault];
    if (this.#hasJoinedMajority) return null;
    if (needsMajority) return this.#joinMajority();
    return this.#hasCaughtUp ? null : this.#catchUp();
  }

  #catchUp(): string | null {
    const { agreements, isUp, nowMs } = this.#options;
    const all = agreements();
    const behind = all.filter(({ id, lastAgreementMs }) => isUp(id) && lastAgreementMs === null).length;
    if (behind > 0) return `it is being compared with ${behind} of the other nodes`;
    const isEarly = nowMs() - this.#startedAtMs < arrivalMs;
    if (isEarly && !all.every(({ id }) => isUp(id))) return 'it has just started, and other nodes may still connect';
    this.#hasCaughtUp = true;
    return null;
  }

  #joinMajority(): string | null {
    const { agreements, isUp, misses, topology, levels, nowMs } = this.#options;
    const { self, currentGroups, out } = topology;
    if (currentGroups.some(({ members, majority }) => members.includes(self) && members.filter(isUp).length < majority))
      return 'it is not connected to a majority of the replicas';
    const all = agreements();
    const connected = all.filter(({ id }) => isUp(id));
    const behind = connected.filter(({ id, lastAgreementMs }) => lastAgreementMs === null || misses(id, self)).length;
    if (behind > 0) return `it is being compared with ${behind} of the other nodes`;
    const isDown = (node: string): boolean =>
      levels.current < levelOfHealth
        ? nowMs() - this.#startedAtMs >= unreportedAbsenceMs
        : connected.every(({ id }) => misses(id, node));
    const awaited = all.filter(({ id }) => !isUp(id) && !out.includes(id) && !isDown(id)).length;
    if (awaited > 0) return `it is not connected to ${awaited} of the other nodes, which may be running`;
    this.#hasJoinedMajority = true;
    return null;
  }
}
