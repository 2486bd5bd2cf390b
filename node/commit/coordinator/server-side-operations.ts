/**
 * Commits with atomic operations (operations.ts). The operations are applied to the current values when the
 * commit reaches the head of the queue, and the results are committed as ordinary writes. A write that might
 * replace a row of a newer schema version (space-checks.ts) needs the current value too. A write to a tenant gets a read
 * by which the replicas validate that the tenant is not erased.
 */
import { isErasureKey } from '../../../client/formats/tenant-keys.ts';
import { AbortReason } from '../../../client/wire/messages/messages.ts';
import type { Key } from '../../../client/wire/messages/transaction.ts';
import type { Topology } from '../../membership/topology.ts';
import type { Store } from '../../store/store.ts';
import { parseBody } from '../body.ts';
import { duesOf, type Expirer } from '../reads/expirer.ts';
import { localEntries } from '../reads/local-entries.ts';
import type { ReadEntry, Reads } from '../reads/quorum-reads.ts';
import type { Batches, MemberBody } from './batches.ts';
import {
  applyOperations,
  bodyWith,
  operationKeys,
  replacesValue,
  withGuards,
  type Applied,
  type Clash,
} from './operations.ts';
import { absent, bodyBytesMax, tooLarge, type CommitSteps, type PendingCommit } from './pending-commit.ts';
import { SpaceChecks, type Guarded, type SpaceChecksOptions } from './space-checks.ts';

export interface ServerSideOperationsOptions extends SpaceChecksOptions {
  readonly topology: Topology;
  readonly store: Store;
  readonly reads: Pick<Reads, 'get' | 'confirm'>;
  readonly batches: Pick<Batches, 'uncommittedValue'>;
  readonly expiry?: Expirer;
  readonly steps: CommitSteps;
}

export class ServerSideOperations {
  readonly #options: ServerSideOperationsOptions;
  readonly #spaces: SpaceChecks;

  constructor(options: ServerSideOperationsOptions) {
    this.#spaces = new SpaceChecks(options);
    this.#options = options;
  }

  /** Starts the commit, once it has the current values that it needs. */
  run(commit: PendingCommit): void {
    const guarded = this.#spaces.check(commit);
    if (guarded === null) return;
    const marks = this.#erasureKeysOf(commit);
    // Only the replicas' check is needed. This one keeps a late writer from aborting the batches of others.
    const erased = marks.find((mark) => (localEntries([mark], this.#options)?.[0]?.value ?? null) !== null);
    if (erased !== undefined) this.#options.steps.lost(commit, { reason: AbortReason.stale, key: erased });
    else if (commit.operations === null && guarded.size + marks.length === 0) this.#options.steps.start(commit);
    else this.#apply(commit, guarded);
  }

  /** Ends a commit that has lost on the erasure mark of a tenant that it writes. Returns false for any other key. */
  endsAtErasure(commit: PendingCommit, key: Key): boolean {
    if (!isErasureKey(key) || commit.erasureKeys?.includes(key) !== true) return false;
    const { reads, answers } = this.#options;
    const answer = ([mark]: ReadEntry[]): void =>
      mark?.value === null
        ? answers.aborted(commit, AbortReason.stale, key, null)
        : this.#spaces.refuseErased(commit, key);
    reads.get([key], commit.deadlineAtMs, answer, (why) => answers.readFailed(commit, why));
    return true;
  }

  #erasureKeysOf(commit: PendingCommit): readonly Key[] {
    const { spaceRules, spaceRecords } = this.#options;
    const marks = spaceRules.erasureKeysOf(commit.body, commit.operations);
    if (marks.length === 0) return marks;
    return (commit.erasureKeys = spaceRecords().isOfRestore(commit) ? [] : marks);
  }

  #apply(commit: PendingCommit, guarded: Guarded): void {
    const { reads, batches, answers, steps } = this.#options;
    const { protocolNumber } = commit;
    const operations = commit.operations ?? [];
    const keys =
      guarded.size === 0 ? operationKeys(operations) : [...new Set([...operationKeys(operations), ...guarded.keys()])];
    const applyTo = (entryOf: (key: Key) => ReadEntry): Applied =>
      withGuards(applyOperations(operations, entryOf), guarded, entryOf);
    const own = localEntries(keys, this.#options);
    if (own !== null && (guarded.size === 0 || !isBehindReads(commit, keys, own))) {
      if (this.#deletesFirst(commit, keys, own)) return;
      const applied = applyTo(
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
          applyTo((key) => entries[keys.indexOf(key)] ?? absent),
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
    const operands = replacesValue(commit.operations ?? []) ? [] : operationKeys(commit.operations ?? []);
    for (const mark of commit.erasureKeys ?? []) applied.reads.set(mark, 0);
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
        if (staleKey !== null) steps.lost(commit, { reason: AbortReason.stale, key });
        else if (typeof reason === 'string') this.#spaces.refuseRow(commit, reason, key, value);
        else answers.aborted(commit, reason, key, value);
      },
      (why) => answers.readFailed(commit, why),
    );
  }
}

/** Whether the client has read a newer version of one of the keys than this replica has. */
function isBehindReads({ body }: PendingCommit, keys: readonly Key[], own: readonly ReadEntry[]): boolean {
  const versions = new Map(keys.map((key, i) => [key, (own[i] as ReadEntry).version]));
  return body.readKeys.some((key, i) => (versions.get(key) ?? Infinity) < (body.readVersions[i] as number));
}
