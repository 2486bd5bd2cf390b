/**
 * Commits with atomic operations (operations.ts). The operations are applied to the current values when the
 * commit reaches the head of the queue, and the results are committed as ordinary writes.
 */
import { AbortReason } from '../../../client/wire/messages/messages.ts';
import type { Key, Operations } from '../../../client/wire/messages/transaction.ts';
import type { Topology } from '../../membership/topology.ts';
import type { Store } from '../../store/store.ts';
import { parseBody } from '../body.ts';
import { duesOf, type Expirer } from '../reads/expirer.ts';
import { localEntries } from '../reads/local-entries.ts';
import type { ReadEntry, Reads } from '../reads/quorum-reads.ts';
import type { Batches, MemberBody } from './batches.ts';
import type { CommitAnswers } from './commit-answers.ts';
import { applyOperations, bodyWith, operationKeys, replacesValue, type Applied, type Clash } from './operations.ts';
import { absent, bodyBytesMax, tooLarge, type CommitSteps, type PendingCommit } from './pending-commit.ts';

export interface ServerSideOperationsOptions {
  readonly topology: Topology;
  readonly store: Store;
  readonly reads: Pick<Reads, 'get' | 'confirm'>;
  readonly batches: Pick<Batches, 'uncommittedValue'>;
  readonly expiry?: Expirer;
  readonly answers: CommitAnswers;
  readonly steps: CommitSteps;
}

export class ServerSideOperations {
  readonly #options: ServerSideOperationsOptions;

  constructor(options: ServerSideOperationsOptions) {
    this.#options = options;
  }

  run(commit: PendingCommit, operations: Operations): void {
    const { reads, batches, answers, steps } = this.#options;
    const { protocolNumber } = commit;
    const keys = operationKeys(operations);
    const own = localEntries(keys, this.#options);
    if (own !== null) {
      if (this.#deletesFirst(commit, keys, own)) return;
      const applied = applyOperations(
        operations,
        (key) => batches.uncommittedValue(key, protocolNumber) ?? own[keys.indexOf(key)] ?? absent,
      );
      // A failure must be based on committed values.
      if (applied.clash !== null && steps.waitForBatch(commit, null)) return;
      for (const key of keys)
        if (batches.uncommittedValue(key, protocolNumber) !== undefined) applied.reads.delete(key);
      return this.#start(commit, applied);
    }
    if (steps.waitForBatch(commit, null)) return;
    reads.get(
      keys,
      commit.deadlineAtMs,
      (entries) => {
        if (this.#deletesFirst(commit, keys, entries)) return;
        this.#start(
          commit,
          applyOperations(operations, (key) => entries[keys.indexOf(key)] ?? absent),
        );
      },
      (why) => answers.readFailed(commit, why),
    );
  }

  /** An operation treats an expired value as absent. */
  #deletesFirst(commit: PendingCommit, keys: readonly Key[], entries: readonly ReadEntry[]): boolean {
    const { expiry, answers, steps } = this.#options;
    const dues = duesOf(keys, entries);
    if (dues.length === 0 || !commit.deletesDue || expiry === undefined) return false;
    const again = (deletesDue: boolean): void => steps.enterQueue(Object.assign(commit, { deletesDue }));
    const isDeleting = expiry.deletes(dues, commit.deadlineAtMs, again, (code, why) =>
      answers.failed(commit, code, why),
    );
    if (isDeleting) steps.stepAside(commit);
    return isDeleting;
  }

  #start(commit: PendingCommit, applied: Applied): void {
    const { topology, answers, steps } = this.#options;
    if (applied.clash !== null) return this.#confirmClash(commit, applied.clash);
    // Nothing in the batch may follow a replaced value: the key must hold it at the commit's version.
    const operands = replacesValue(commit.operations ?? []) ? [] : [...applied.writes.keys()];
    const bytes = bodyWith(commit.body, applied, topology.partitionOf);
    if (typeof bytes === 'string') return steps.lost(commit, { reason: AbortReason.stale, key: bytes });
    // The stored value may be far larger than the operand, and too large for any message.
    if (bytes.length > bodyBytesMax) return answers.failed(commit, ...tooLarge);
    commit.bytes = bytes;
    const body: MemberBody = { ...parseBody(bytes, topology.partitionOf), operands };
    commit.body = body;
    steps.start(commit);
  }

  /** Reporting a violated bound reveals the value as a read does, so the value must be confirmed as the newest. */
  #confirmClash(commit: PendingCommit, { reason, key, value, version }: Clash): void {
    const { reads, answers, steps } = this.#options;
    reads.confirm(
      [key],
      [version],
      commit.deadlineAtMs,
      (staleKey) => {
        if (staleKey === null) answers.aborted(commit, reason, key, value);
        else steps.lost(commit, { reason: AbortReason.stale, key });
      },
      (why) => answers.readFailed(commit, why),
    );
  }
}
