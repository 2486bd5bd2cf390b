/**
 * The coordinator's part in holds (client/formats/holds.ts). It turns a commit into the transaction that takes a hold or the one that
 * releases it, and keeps other commits waiting for held keys. Both transactions are then committed like any other.
 */
import { HoldRows, withheldIn } from '../../../client/formats/holds.ts';
import { limits } from '../../../client/wire/limits.ts';
import { decodeBody, estimatedBytes } from '../../../client/wire/messages/codec.ts';
import { addNames, namesOf } from '../../../client/wire/messages/fields.ts';
import { AbortReason, Tag, type Commit, type Message } from '../../../client/wire/messages/messages.ts';
import type { Key, Value, Version } from '../../../client/wire/messages/transaction.ts';
import { levelOfDiscardedWrites } from '../../../client/wire/placement/hold-range.ts';
import { invariant } from '../../invariant.ts';
import { heldInWords, type Hold } from '../../store/hold-index.ts';
import { encodeParsed, parseBody } from '../body.ts';
import { localEntries } from '../reads/local-entries.ts';
import type { ReadEntry } from '../reads/quorum-reads.ts';
import type { CommitAnswers } from './commit-answers.ts';
import type { CommitsOptions } from './commits-options.ts';
import { placeFor } from './key-queue.ts';
import type { CommitSteps, HoldStep, PendingCommit } from './pending-commit.ts';

export interface HeldCommitsOptions extends Pick<
  CommitsOptions,
  'topology' | 'store' | 'ledger' | 'reads' | 'recorder' | 'during' | 'nowMs'
> {
  readonly answers: CommitAnswers;
  readonly steps: CommitSteps;
  readonly isPending: (commit: PendingCommit) => boolean;
  readonly run: (commit: PendingCommit) => void;
}

/** A waiting commit keeps others from its other keys, so a hold that has lasted longer is not waited for. */
const waitMsMax = 500;
/** A release must never be too large, and the ledger can double its size. */
const bytesMax = limits.transactionBytesMax / 2;
const tooLarge = [
  'transaction-too-large',
  `a transaction that another database decides is limited to ${bytesMax} bytes, and each list counts in every partition that it covers`,
] as const;

const lacksKeyRights = 'This user may not write the keys that the transaction holds. Recover as a user who may.';

export class HeldCommits {
  readonly #options: HeldCommitsOptions;
  readonly #firstMetAtMs = new WeakMap<Hold, number>();
  /** Each with the end of its wait. */
  readonly #waiting = new Map<PendingCommit, { readonly untilMs: number }>();

  constructor(options: HeldCommitsOptions) {
    this.#options = options;
  }

  /** Precondition: a client's message has passed reserved/hold-guard.ts. */
  admit(commit: PendingCommit, message: Commit): void {
    const { hold, release, byHand, own } = namesOf(message);
    if (hold === undefined) return;
    const rows = new HoldRows(hold as Key, this.#options.topology.view.partitions);
    commit.hold = {
      rows,
      step: (release ?? 'take') as HoldStep['step'],
      isByHand: byHand === true,
      isOwn: own === true,
    };
    commit.mayFollow = commit.isRecorded = false;
    // A release must pass the commits that wait for it, and queues only behind another release of the same hold.
    if (release !== undefined) commit.place = placeFor([], [rows.head]);
  }

  /** Returns false if no hold is in the way. Otherwise the commit runs again later, or has been refused. */
  wait(commit: PendingCommit): boolean {
    // The votes enforce holds. Waiting here only avoids their refusal.
    if (this.#options.ledger.heldKeys.seemsEmpty || isReleasing(commit)) return false;
    const found = this.#inTheWayOf(commit);
    if (found === undefined) return false;
    const { ledger, nowMs, during } = this.#options;
    const [hold, key] = found;
    const metAtMs = this.#firstMetAtMs.get(hold) ?? nowMs();
    this.#firstMetAtMs.set(hold, metAtMs);
    const wait = { untilMs: Math.min(metAtMs + waitMsMax, commit.deadlineAtMs) };
    if (nowMs() >= wait.untilMs) this.#refuse(commit, hold, key);
    else {
      this.#waiting.set(commit, wait);
      const isOver = (): boolean => this.#waiting.get(commit) !== wait;
      ledger.heldKeys.whenEnded([hold], () => during(() => this.#resume(commit)), isOver);
    }
    return true;
  }

  isInTheWayOf(commit: PendingCommit): boolean {
    return !this.#options.ledger.heldKeys.seemsEmpty && this.#inTheWayOf(commit) !== undefined;
  }

  tick(): void {
    const { ledger, nowMs } = this.#options;
    ledger.heldKeys.tick();
    if (this.#waiting.size === 0) return;
    for (const [commit, { untilMs }] of [...this.#waiting]) if (nowMs() >= untilMs) this.#resume(commit);
  }

  /** Replaces the commit's writes by the rows of its hold. Returns false if it has refused the commit instead. */
  take(commit: PendingCommit, { rows }: HoldStep): boolean {
    const { topology, answers } = this.#options;
    const rangeBytes = commit.body.ranges.reduce(
      (sum, { from, to, first, end }) => sum + (from.length + to.length + 3) * (end - first),
      0,
    );
    const claims = Array.isArray(commit.names['claims']) ? commit.names['claims'] : [];
    const writes = rangeBytes > bytesMax ? null : rows.take(commit.body, (key) => this.#mayExist(key, commit), claims);
    const fits = (field: Key | Value): boolean => (field?.length ?? 0) <= limits.valueBytesMax;
    if (writes === null || estimatedBytes(writes) > bytesMax || !writes.every(fits)) {
      answers.failed(commit, ...tooLarge);
      return false;
    }
    const body = decodeBody(commit.bytes);
    body[1] = writes;
    commit.bytes = encodeParsed(body, topology.partitionOf);
    commit.body = parseBody(commit.bytes, topology.partitionOf);
    return true;
  }

  /** Reads the hold, and starts the transaction that deletes it, writes its record, and makes or discards the withheld writes. */
  release(commit: PendingCommit, hold: HoldStep): void {
    const { rows, step, isByHand } = hold;
    invariant(commit.body.writeKeys[0] === rows.record, 'a release that does not write the record of its hold');
    const { topology, answers } = this.#options;
    const isGone = (): void => answers.failed(commit, 'change-refused', 'the transaction holds no keys');
    this.#read(commit, [rows.head], ([head]) => {
      const { version, value } = head as ReadEntry;
      if (value === null) {
        // After a majority has lost its data, lock rows can be left without their head or their record.
        if (!isByHand || step !== 'rollback' || commit.body.writeValues[0] !== null) return isGone();
        const everywhere = [...new Array<number>(topology.view.partitions).keys()];
        return this.#start(commit, [rows.head, 0, rows.record, 0], rows.release(everywhere, []));
      }
      const partKeys = rows.partKeys(value);
      this.#read(commit, partKeys, (parts) => {
        if (parts.some((part) => part.version !== version)) return isGone();
        const values = [value, ...parts.map((part) => part.value)];
        const { partitions, writes } = withheldIn(values);
        if (writes.some((key, i) => i % 2 === 0 && commit.client.mayRelease?.(key as Key) === false))
          return answers.failed(commit, 'not-allowed', lacksKeyRights);
        const changes = step === 'commit' ? writes : this.#discard(hold, values);
        this.#start(commit, [rows.head, version], changes.concat(rows.release(partitions, partKeys)));
      });
    });
  }

  /** A deletion leaves no lasting trace, so a completion of discarded writes needs this to notice one. */
  #mayExist(key: Key, { body }: PendingCommit): boolean {
    const { topology, store } = this.#options;
    if (topology.isMine(topology.partitionOf(key))) return store.head(key)?.tombstone === false;
    return (body.readVersions[body.readKeys.indexOf(key)] ?? 0) > 0;
  }

  /** The node keeps the writes, because the client that rolls back may be mistaken, of an older release, or unable to read them. */
  #discard({ rows, isOwn }: HoldStep, values: readonly Value[]): (Key | Value)[] {
    if (this.#options.store.format.level < levelOfDiscardedWrites) return [];
    return rows.discard(values).concat(isOwn ? [] : rows.note());
  }

  #start(commit: PendingCommit, reads: (Key | Version)[], writes: (Key | Value)[]): void {
    const { topology, recorder, steps } = this.#options;
    // The record comes first: the client asks for a lost outcome in its partition.
    const record = [commit.body.writeKeys[0] as Key, commit.body.writeValues[0] as Value];
    commit.bytes = encodeParsed([reads, record.concat(writes)], topology.partitionOf);
    commit.body = parseBody(commit.bytes, topology.partitionOf);
    commit.isRecorded = recorder !== undefined && commit.body.writeKeys.some(recorder.covers);
    steps.start(commit);
  }

  /** The replicas validate a row that is found here. That a row is absent takes a majority. */
  #read(commit: PendingCommit, keys: readonly Key[], done: (entries: ReadEntry[]) => void): void {
    const { reads, answers } = this.#options;
    const own = localEntries(keys, this.#options);
    if (own?.every(({ value }) => value !== null) === true) done(own);
    else reads.get(keys, commit.deadlineAtMs, done, (why) => answers.readFailed(commit, why));
  }

  #inTheWayOf({ place: { keys, exclusive }, body }: PendingCommit): [Hold, Key] | undefined {
    const { ledger, topology } = this.#options;
    for (let i = 0; i < keys.length; i++) {
      const key = keys[i] as Key;
      const partition = topology.partitionOf(key);
      const hold = topology.isMine(partition)
        ? ledger.heldKeys.holdOn(key, partition, exclusive[i] === true)
        : undefined;
      if (hold !== undefined) return [hold, key];
    }
    for (const range of body.ranges) {
      const [writer] = ledger.heldKeys.writersIn(range, (_key, partition) => topology.isMine(partition));
      if (writer !== undefined) return writer;
    }
    return undefined;
  }

  #resume(commit: PendingCommit): void {
    if (this.#waiting.delete(commit) && this.#options.isPending(commit)) this.#options.run(commit);
  }

  /** A client repeats a failed commit until its deadline. A joined one gives up its row locks first, which recovery may need. */
  #refuse(commit: PendingCommit, hold: Hold, key: Key): void {
    const { answers } = this.#options;
    const held = `one of its keys is ${heldInWords(hold)}`;
    const aborted: Message = [Tag.aborted, commit.request, AbortReason.conflict, key, null, 0, null];
    if (commit.joined === 'locking') answers.tell(commit, addNames(aborted, { yielded: true, held }));
    answers.failed(commit, 'deadline-exceeded', held);
  }
}

export function isReleasing({ hold }: PendingCommit): boolean {
  return hold !== undefined && hold.step !== 'take';
}
