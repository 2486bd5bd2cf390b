/** The methods of `Database` that inspect and operate the cluster. */
import { begin } from '../connection/begin.ts';
import type { Router } from '../connection/routing.ts';
import type { OperationOptions } from '../options.ts';
import type { MaintenanceWindow } from '../wire/messages/healing.ts';
import type { VersionedView } from '../wire/placement/full-view-codec.ts';
import type { FullView } from '../wire/placement/full-view.ts';
import { planFor, type ChangePlan } from './change-plan.ts';
import type { ChangeRequest } from './membership/change-request.ts';
import { waitForChange, type WaitForChangeOptions } from './membership/change-wait.ts';
import { compact, type Compacted, type CompactOptions } from './compact.ts';
import { InquiryCall } from './inquiry.ts';
import { maintenance, type MaintenanceRequest } from './membership/maintenance.ts';
import { newestView, propose } from './membership/members.ts';
import { OperatorDecisionCall, type Settled } from './operator-decision.ts';
import {
  keepPoint,
  pointsInquiry,
  removePoint,
  type NodeRecoveryPoints,
  type RecoveryPoint,
} from './recovery-points.ts';
import { reencrypt, type ReencryptOptions } from './reencrypt.ts';
import {
  RestartAndWait,
  restartOrder,
  type RestartAndWaitOptions,
  type Restarted,
  type RestartOrder,
} from './restart-and-wait.ts';
import { restart } from './restart.ts';
import { statusOfMembers, type NodeStatus } from './status.ts';
import { explainInquiry, recentInquiry, storyOf, summariesOf, type Story, type TransactionSummary } from './trace.ts';
import { parseTransaction } from './transaction-name.ts';
import { finishUpgrade, type Upgrade } from './upgrade.ts';
import { heal, Verifier, type Verification, type VerifyOptions } from './verify.ts';
import { usage, type Usage, type UsageOptions } from './usage.ts';

export abstract class Administration {
  readonly #router: Router;
  /** The epoch of this handle's last change of members. `waitForChange` ignores older views. */
  #proposedAt = 0;

  constructor(router: Router) {
    this.#router = router;
  }

  /** The status of every node. A node that does not answer within the timeout has `reachable: false`. */
  status(options?: OperationOptions): Promise<NodeStatus[]> {
    return statusOfMembers(this.#router, options);
  }

  /**
   * The votes, forced writes and rounds of a recent transaction, from all nodes that answer. Its name is in the result
   * of a write, in `tx.name` and in the details of errors. The story has no events if no node remembers the
   * transaction.
   */
  async explain(transaction: string, options?: OperationOptions): Promise<Story> {
    const id = parseTransaction(transaction);
    return storyOf(id, await begin(() => new InquiryCall(this.#router, options, explainInquiry(id))));
  }

  /** The latest transactions that the nodes remember, newest first: 20 by default, and 500 at most. */
  async recent(count = 20, options?: OperationOptions): Promise<TransactionSummary[]> {
    return summariesOf(await begin(() => new InquiryCall(this.#router, options, recentInquiry(count))), count);
  }

  /**
   * Decides a transaction that is blocked because its coordinator is down (`transactions.blocked` in a node's status;
   * only under 2pc and o2pc). Resolves to the final outcome, which differs from `decision` if a majority had already
   * accepted the other one.
   *
   * If the coordinator had reported the opposite outcome, its client got a wrong answer. That node stops when it
   * returns, and must be replaced.
   *
   * Rejects also with `not-blocked`, which lists what each node knows; `invalid-argument` for a commit that no majority
   * voted for; `unavailable` if a replica group has no majority; and TransactionOutcomeUnknown.
   *
   * The command for this is `dtp resolve`.
   */
  settle(transaction: string, decision: 'commit' | 'abort', options?: OperationOptions): Promise<Settled> {
    return begin(() => new OperatorDecisionCall(this.#router, transaction, decision, options));
  }

  /**
   * Creates a recovery point: a complete, consistent copy of a node's data on its own disk. The node keeps serving. The
   * name has 1 to 64 letters, digits, dots, hyphens and underscores, and starts with a letter or digit.
   *
   * Resolves when the copy is durable. `timeoutMs` applies to each request, and `signal` ends the wait but not the
   * copy. Rejects also with `point-exists`, `overloaded` while the node creates another point, `disk-full`,
   * `disk-failed`, and `outcome-unknown` if the connection is lost.
   */
  async checkpoint(node: string, name: string, options?: OperationOptions): Promise<RecoveryPoint> {
    return keepPoint(this.#router, node, name, options);
  }

  /** The recovery points of every node. A node that does not answer within the timeout has `reachable: false`. */
  recoveryPoints(options?: OperationOptions): Promise<NodeRecoveryPoints[]> {
    return begin(() => new InquiryCall(this.#router, options, pointsInquiry));
  }

  /**
   * Removes a node's recovery point, and resolves to its remaining ones. Rejects also with `point-unknown`,
   * `disk-failed`, and `outcome-unknown` if the connection is lost.
   */
  async removeRecoveryPoint(node: string, name: string, options?: OperationOptions): Promise<RecoveryPoint[]> {
    return removePoint(this.#router, node, name, options);
  }

  /**
   * Compares the contents of all replicas. Every node reads all its rows in the background. Concurrent writes do not
   * count as divergence. A node that does not answer has `reachable: false`, and `identical` is then false.
   */
  async verify(options: VerifyOptions = {}): Promise<Verification> {
    return new Verifier(this.#router, options).run();
  }

  /**
   * Starts a repair on all nodes that answer: each fetches newer rows from the others. Resolves when they have started.
   * The command for this is `dtp verify --repair`, which also waits for the end.
   */
  heal(options?: OperationOptions): Promise<void> {
    return heal(this.#router, options);
  }

  /**
   * Returns the free space in the nodes' table files to the file system, one node at a time, while they serve. Deleted
   * data stays until the history window has passed; the result says how much that is.
   *
   * Rejects with `disk-full` if a node has no room for a copy of its rows. The other nodes are still compacted.
   */
  compact(options?: CompactOptions): Promise<Compacted> {
    return compact(this.#router, options);
  }

  /** Counts keys and bytes by space, index, feature and family. It reads every row that the user may read, and gives way to other work. */
  usage(options?: UsageOptions): Promise<Usage> {
    return usage(this.#router, options);
  }

  /**
   * Rewrites the data of encrypted nodes with new data keys while they serve. Resolves when no node needs an earlier
   * key.
   */
  reencrypt(options?: ReencryptOptions): Promise<void> {
    return reencrypt(this.#router, options);
  }

  /**
   * Asks a node to exit with code 75, after which `dtp up`, `dtp node` or a service manager starts the installed
   * version. An unsupervised node stays down. Resolves to the node's status just before it stops; it returns with a
   * higher `incarnation`.
   *
   * Rejects also with `wrong-version` if the node's release lacks the request, and `outcome-unknown` if the connection
   * is lost.
   */
  async restart(node: string, options?: OperationOptions): Promise<NodeStatus> {
    return restart(this.#router, node, options);
  }

  /**
   * Restarts a node and waits until it has caught up, so that the next one in `restartOrder` can follow.
   *
   * Rejects also with `unavailable`, before the restart, if another node is down or behind; `not-returned` if the node
   * is not back in time or the signal ends the wait; and `removed` if it leaves the cluster meanwhile.
   */
  async restartAndWait(node: string, options: RestartAndWaitOptions = {}): Promise<Restarted> {
    return new RestartAndWait(this.#router, node, options).run();
  }

  /** The best order for restarting the nodes, and whether calls must wait meanwhile. */
  restartOrder(): RestartOrder {
    return restartOrder(this.#router);
  }

  /**
   * Enables the new version's features now, rather than a day after the last node was upgraded. A rollback is then
   * impossible. If a node prevents it, nothing changes, and `heldBackBy` in the result names that node.
   */
  async finishUpgrade(options?: OperationOptions): Promise<Upgrade> {
    return finishUpgrade(this.#router, await this.status(options), options);
  }

  /**
   * Suspends self-healing for some nodes, so that they keep their partitions while they are down. Resolves to all nodes
   * in maintenance; without a request, it changes nothing. Rejects also with `not-supported` below feature level 4.
   */
  maintenance(request?: MaintenanceRequest, options?: OperationOptions): Promise<readonly MaintenanceWindow[]> {
    return maintenance(this.#router, request, options);
  }

  /** The newest view that any node reports: the members, their states, the placement and the change in progress. */
  members(options?: OperationOptions): Promise<VersionedView> {
    return newestView(this.#router, options);
  }

  /**
   * What a change of members would move. Changes nothing. Rejects also with `change-refused`, the reason and what to
   * do.
   */
  async planChange(request: ChangeRequest, options?: OperationOptions): Promise<ChangePlan> {
    return planFor((await this.members(options)).view, request);
  }

  /**
   * Starts a change of members, and resolves when the cluster has agreed on it. The cluster then continues by itself
   * until the view's `change` is null.
   *
   * Rejects also with `change-refused`, `view-changed` if another change was proposed after the plan was made, and
   * `outcome-unknown`.
   */
  async changeMembers(change: ChangePlan | ChangeRequest, options?: OperationOptions): Promise<VersionedView> {
    const { proposal } = 'proposal' in change ? change : await this.planChange(change, options);
    const begun = await propose(this.#router, proposal, options);
    this.#proposedAt = begun.view.proposedAt;
    return begun;
  }

  /** Resolves to the view once the change of members has finished or was cancelled, however long that takes. */
  waitForChange(options: WaitForChangeOptions = {}): Promise<FullView> {
    return waitForChange(this.#router, options, Math.max(this.#proposedAt, this.#router.epoch));
  }
}
