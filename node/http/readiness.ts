/**
 * A node is ready when it votes and serves reads, and has been equal to all live replicas once since it started.
 *
 * In a rolling restart or replacement, the operator may continue when this node is ready: no data then depends on the
 * next node alone. A node stays ready when others fail, or one failure would take all out of service. For the same
 * reason a node that starts while all others are down becomes ready. Only a new node waits for all others, because it
 * cannot know whether the cluster is new or its own disk was lost.
 */
import { healthFaults, type HealthFault } from '../../client/wire/messages/health.ts';
import type { SyncState } from '../store/sync-state.ts';
import type { Admission } from '../store/admission.ts';
import type { OwnIdentity } from '../store/identity/own-identity.ts';

/**
 * By then every live node has dialled a starting one: links retry at least every two seconds
 * (client/wire/transport/link.ts).
 */
const arrivalMs = 3_000;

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
  /** Why the other nodes find this one unhealthy, unless the load on the cluster may explain it. */
  readonly fault?: () => HealthFault | null;
}

export class Readiness {
  readonly #options: ReadinessOptions;
  readonly #startedAtMs: number;
  #hasCaughtUp = false;

  constructor(options: ReadinessOptions) {
    this.#options = options;
    this.#startedAtMs = options.nowMs();
  }

  /** Why the node is not ready, or null if it is. */
  get objection(): string | null {
    const { syncState, ownIdentity, admission } = this.#options.store;
    if (ownIdentity.isBootstrapping)
      return 'a new cluster needs all its nodes up at the same time once; start them together';
    // Partitions that are being moved here are no reason to take the node out of service.
    const lacking = syncState.count - syncState.arrivingCount;
    if (lacking > 0) return `it is resyncing ${lacking} partitions from the other nodes`;
    if (admission.refusal !== null) return 'its disk is rejecting writes';
    const fault = this.#options.fault?.() ?? null;
    if (fault !== null && fault !== 'unreachable') return healthFaults[fault];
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
}
