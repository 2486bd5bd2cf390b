/** Sends a client the result of its commit: exactly one response, whatever happens afterwards. */
import type { ErrorCode } from '../../../client/wire/errors.ts';
import { addNames } from '../../../client/wire/messages/fields.ts';
import { AbortReason, Tag, type Aborted, type Message } from '../../../client/wire/messages/messages.ts';
import type { Key, Value, Version } from '../../../client/wire/messages/transaction.ts';
import type { Client } from '../client.ts';
import type { ReadFailure } from '../reads/quorum-reads.ts';
import type { BlockedView } from '../recovery/blocked.ts';
import type { CommitTrace } from './commit-trace.ts';
import type { PendingCommit } from './pending-commit.ts';
import { withResults } from '../../../client/wire/messages/results.ts';
import { operationKeys } from './operations.ts';
import type { RecentConflicts } from './contention/recent-conflicts.ts';

const tooFewReplicas = 'too few replicas are connected and in sync to form a majority: dtp status shows which';

export interface CommitAnswersOptions {
  readonly trace: CommitTrace;
  readonly conflicts: RecentConflicts;
  readonly blocked: Pick<BlockedView, 'inTheWayOf'>;
  /** Ends the commit for its client and for the commits queued behind it. */
  readonly leave: (commit: PendingCommit) => void;
}

export class CommitAnswers {
  readonly #options: CommitAnswersOptions;

  constructor(options: CommitAnswersOptions) {
    this.#options = options;
  }

  /** Sends the response unless one was sent already. The commit keeps its place in the queue. */
  tell(commit: PendingCommit, message: Message): void {
    if (commit.answered) return;
    commit.answered = true;
    this.#options.trace.answered(commit, message);
    if (message[0] === Tag.aborted) this.#options.conflicts.aborted(commit, message);
    commit.client.send(
      message[0] === Tag.aborted && commit.operations !== null ? readable(message, commit.client) : message,
    );
  }

  /** `version` is 0 for a read-only transaction, which has no commit timestamp. */
  committed(commit: PendingCommit, version: Version): void {
    const bare: Message = [Tag.committed, commit.request, version, !commit.isOverwritten];
    const answer = commit.isRecorded ? addNames(bare, { recorded: true }) : bare;
    const { wantsResults, operations, body } = commit;
    const keys = wantsResults ? operationKeys(operations ?? []).filter((key) => mayRead(commit.client, key)) : null;
    this.tell(commit, keys === null ? answer : withResults(answer, keys, body));
    this.#options.leave(commit);
  }

  aborted(commit: PendingCommit, reason: AbortReason, key: Key | null, value: Value): void {
    this.tell(commit, [Tag.aborted, commit.request, reason, key, value, 0, null]);
    this.#options.leave(commit);
  }

  /** Nothing was written. */
  failed(commit: PendingCommit, code: ErrorCode, words: string): void {
    this.tell(commit, [Tag.failed, commit.request, code, words]);
    this.#options.leave(commit);
  }

  /** Clients of all releases answer `number-void` by sending the same commit under a new number, which counts no attempt. */
  sendAgain(commit: PendingCommit): void {
    const answer: Message = [Tag.failed, commit.request, 'number-void', 'another transaction has aborted its batch'];
    this.tell(commit, addNames(answer, { resend: 0 }));
    this.#options.leave(commit);
  }

  /** The commit timed out before it was prepared. If it waited for a blocked transaction, the error names that transaction. */
  timedOut(commit: PendingCommit): void {
    const blocker = this.#options.blocked.inTheWayOf(commit.place.keys);
    if (blocker === null) this.aborted(commit, AbortReason.timeout, null, null);
    else this.failed(commit, 'deadline-exceeded', blocker);
  }

  /** A read from the replicas failed; nothing was prepared. */
  readFailed(commit: PendingCommit, why: ReadFailure): void {
    if (why === 'unavailable') this.failed(commit, 'unavailable', tooFewReplicas);
    else if (why === 'timeout') this.timedOut(commit);
    else this.aborted(commit, AbortReason.timeout, null, null);
  }
}

const mayRead = (client: Client, key: Key): boolean => client.mayRead?.(key) !== false;

/** `take` and `release` need no right to read their keys, whose values name the rows of other tenants. */
function readable([tag, request, reason, key, value, lease, fresh, ...names]: Aborted, client: Client): Aborted {
  const rows = fresh?.filter((_, i) => mayRead(client, fresh[i - (i % 3)] as Key)) ?? null;
  return [tag, request, reason, key, key === null || mayRead(client, key) ? value : null, lease, rows, ...names];
}
