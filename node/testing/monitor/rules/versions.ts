/**
 * The version that a replica reports for a key never decreases.
 *
 * Quorums rely on this: any two majorities share a replica, which must not hold an older version than before. A client
 * sees harm only if the other replicas of its majority also lag, which anti-entropy repairs within milliseconds. But
 * the response itself is wrong, and can be observed. A replica must know:
 *
 * - within one incarnation, every version that it has reported, because its store only replaces versions with newer
 *   ones;
 * - in all incarnations, every commit that it voted OK on, because it holds the lock until it has the version, and both
 *   are durable;
 * - after a data loss, every earlier commit, because it cannot know which it voted for. It answers nothing until it has
 *   resynced.
 *
 * A response may wait for locks and a vote for the disk, so each is checked against what was required when its request
 * arrived. To a reader a deleted key is the same as one that never existed, and its tombstone may be gone, so version 0
 * is correct where the key may have been deleted. Refusals by an out-of-sync replica are not checked, nor are its
 * anti-entropy listings.
 *
 * A node that serves a linearizable read must know every commit that had been announced when the request arrived.
 */
import { fieldsOf, namesOf } from '../../../../client/wire/messages/fields.ts';
import { each } from '../../../../client/wire/messages/flat.ts';
import { Tag, Vote } from '../../../../client/wire/messages/messages.ts';
import { ABORT, UNDECIDED, type Key, type Value, type Version } from '../../../../client/wire/messages/transaction.ts';
import { getOrAdd } from '../get-or-add.ts';
import { versionsOf, type History, type Question, type Transaction } from '../history.ts';
import { keyInWords } from '../in-words.ts';
import type { Findings, Observed, Rule } from '../rule.ts';

/** By key, the oldest version that the replica may report. */
type Versions = Map<Key, Version>;

interface Replica {
  /** The incarnation in which it reported the versions in `reported`. */
  incarnation: string;
  reported: Versions;
  /** The commits that it voted for, and those that it must resync before it answers again. */
  readonly voted: Versions;
  /** The subset that it reported as applied, which even reads that do not wait for locks must see. */
  readonly applied: Versions;
}

/** How a replica read the versions of a response: with tombstones, without them, or without waiting for locks. */
type Source = 'tombstones' | 'values' | 'unlocked values';

const raise = (versions: Versions, key: Key, version: Version): void => {
  if (version > (versions.get(key) ?? 0)) versions.set(key, version);
};

export class VersionsOnlyRise implements Rule {
  readonly #findings: Findings;
  readonly #history: History;
  readonly #replicas = new Map<string, Replica>();
  /** What the replica had to know when the request arrived, key by key. */
  readonly #neededIfConfirmed = new WeakMap<Question, Version[]>();
  readonly #neededByQuestion = new WeakMap<Question, readonly Version[]>();
  /** By voter and transaction, what the voter had to know when the prepare arrived. */
  readonly #neededByVote = new Map<string, ReadonlyMap<Key, Version>>();

  constructor(findings: Findings, history: History) {
    this.#findings = findings;
    this.#history = history;
    history.onCommitted.push((transaction) => {
      findings.learn(() => transaction.votes.forEach((_vote, voter) => this.#learnCommit(voter, transaction, 'voted')));
    });
    history.onReborn.push((node) => {
      const { voted, applied } = this.#replica(node);
      for (const [key, version] of history.committed) {
        if (!history.isReplica(node, key)) continue;
        raise(voted, key, version);
        raise(applied, key, version);
      }
    });
  }

  /** Records what the replica must know when a request arrives. What it learns before it responds does not count. */
  received({ from, to, message }: Observed): void {
    switch (message[0]) {
      case Tag.prepare: {
        const { name, epoch, reads, writes } = this.#history.transaction(fieldsOf(message));
        const keys = [...reads.map(([key]) => key), ...writes].filter((key) => this.#history.isReplica(to, key, epoch));
        this.#neededByVote.set(`${to} ${name}`, new Map(keys.map((key) => [key, this.#needed(to, key, 'voted')])));
        return;
      }
      case Tag.peek:
      case Tag.confirmAt:
      case Tag.confirm:
      case Tag.read:
      case Tag.get: {
        const question = this.#history.questionOf(from, to, fieldsOf(message).request);
        if (question === null) return;
        const needed = question.keys.map((key) => {
          return question.isLinearizable ? (this.#history.committed.get(key) ?? 0) : this.#needed(to, key, 'voted');
        });
        this.#neededByQuestion.set(question, needed);
        if ('confirm' in namesOf(message))
          this.#neededIfConfirmed.set(
            question,
            question.keys.map((key) => this.#history.committed.get(key) ?? 0),
          );
        return;
      }
      default:
    }
  }

  sent({ from, message }: Observed): void {
    switch (message[0]) {
      case Tag.vote: {
        const fields = fieldsOf(message);
        if (fields.vote === Vote.ok) this.#checkVote(from, this.#history.votedPart(from, fields), fields.detail);
        return;
      }
      case Tag.promise:
        return this.#checkMemory(from, this.#history.transaction(fieldsOf(message)), 'says what it voted on');
      case Tag.accepted:
        return this.#checkMemory(from, this.#history.transaction(fieldsOf(message)), 'says that it accepted');
      case Tag.finished: {
        const fields = fieldsOf(message);
        if (fields.outcome === ABORT)
          this.#checkMemory(from, this.#history.transaction(fields), 'says that it knows of no commit of');
        return;
      }
      case Tag.decided: {
        const { node, incarnation, numbers } = fieldsOf(message);
        for (const number of numbers) {
          const transaction = this.#history.transaction({ node, incarnation, number });
          if (transaction.votes.has(from)) this.#findings.learn(() => this.#learnCommit(from, transaction, 'applied'));
        }
        return;
      }
      case Tag.listed: {
        const { news, others } = fieldsOf(message);
        for (const [key, version] of each<[Key, Version, Value]>(news, 3)) this.#learnReported(from, key, version);
        for (const [key, version] of each<[Key, Version, number]>(others, 3)) this.#learnReported(from, key, version);
        return;
      }
      case Tag.pulled:
        for (const [key, version] of each<[Key, Version, Value]>(fieldsOf(message).entries, 3))
          this.#learnReported(from, key, version);
        return;
      default:
        if (this.#history.answered !== null) this.#checkReply(from, this.#history.answered, message);
    }
  }

  #checkReply(from: string, question: Question, message: Observed['message']): void {
    if (message[0] === Tag.confirmed) {
      const { refusedEpoch, staleKey } = fieldsOf(message);
      if (refusedEpoch === 0 && staleKey === null) this.#checkAnswer(from, question, question.versions, 'values');
    } else if (message[0] === Tag.peeked) {
      const { refusedEpoch, versionsAndValues } = fieldsOf(message);
      if (refusedEpoch !== 0) return;
      const versions = [...each<[Version, Value]>(versionsAndValues, 2)].map(([version]) => version);
      this.#checkAnswer(from, question, versions, 'tombstones');
      versions.forEach((version, i) => this.#learnReported(from, question.keys[i] as Key, version));
    } else if (message[0] === Tag.values) {
      const entries = [...each<[Version, Value]>(fieldsOf(message).versionsAndValues, 2)];
      if (question.isLinearizable) return this.#checkLinearizable(from, question, entries);
      this.#checkAnswer(
        from,
        question,
        entries.map(([version]) => version),
        'unlocked values',
      );
      // For an absent key, a reader gets the timestamp up to which its absence is known, which need not be a version.
      entries.forEach(
        ([version, value], i) => value === null || this.#learnReported(from, question.keys[i] as Key, version),
      );
    }
  }

  #checkAnswer(from: string, question: Question, versions: readonly Version[], source: Source): void {
    // A read that does not wait for locks must see only what is applied.
    const needed = source === 'unlocked values' ? undefined : this.#neededByQuestion.get(question);
    this.#findings.check(() =>
      versions.forEach((version, i) => {
        const key = question.keys[i] as Key;
        const least = Math.max(needed?.[i] ?? 0, this.#needed(from, key, 'applied'));
        this.#checkVersion(from, key, version, least, source === 'tombstones');
      }),
    );
  }

  /**
   * Commits after the request need not be included. An absent key reports the timestamp up to which its absence is
   * known.
   */
  #checkLinearizable(from: string, question: Question, entries: readonly (readonly [Version, Value])[]): void {
    const needed = this.#neededIfConfirmed.get(question) ?? this.#neededByQuestion.get(question);
    // The response may have fewer entries than requested; the client requests the rest again.
    this.#findings.check(() =>
      entries.forEach(([version, value], i) => {
        this.#checkVersion(from, question.keys[i] as Key, value === null ? 0 : version, needed?.[i] ?? 0, false);
      }),
    );
  }

  #checkVersion(from: string, key: Key, version: Version, needed: Version, withTombstones: boolean): void {
    if (version >= needed) return;
    const mayBeAbsent = withTombstones
      ? this.#history.mayBeCollected(key, needed)
      : this.#history.mayBeDeleted(key, needed);
    if (version === 0 && mayBeAbsent) return;
    this.#findings.violation(`${from} returns version ${version} of key ${keyInWords(key)}, but must know ${needed}`);
  }

  #checkVote(from: string, transaction: Transaction, timestamp: number): void {
    this.#findings.learn(() => this.#learnCommit(from, transaction, 'voted'));
    const needed = this.#neededByVote.get(`${from} ${transaction.name}`);
    if (needed === undefined) return;
    this.#findings.check(() => {
      for (const [key, version] of transaction.reads)
        this.#checkVersion(from, key, version, needed.get(key) ?? 0, false);
      for (const key of transaction.writes) {
        const known = needed.get(key) ?? 0;
        if (timestamp > known) continue;
        this.#findings.violation(
          `${from} votes for version ${timestamp} of key ${keyInWords(key)}, but must know ${known}`,
        );
      }
    });
    this.#checkMemory(from, transaction, 'votes on');
  }

  /** A node must not answer for a transaction that began before it lost its data. */
  #checkMemory(from: string, { name, sinceMs }: Transaction, what: string): void {
    const { rebornAtMs = -1 } = this.#history.incarnationOf(from) ?? {};
    if (sinceMs >= rebornAtMs) return;
    this.#findings.check(() =>
      this.#findings.violation(`${from} ${what} ${name}, and has lost its data since that began`),
    );
  }

  #learnReported(from: string, key: Key, version: Version): void {
    const { reported } = this.#replica(from);
    this.#findings.learn(() => raise(reported, key, version));
  }

  #learnCommit(replica: string, transaction: Transaction, as: 'voted' | 'applied'): void {
    const { decision, epoch, votes } = transaction;
    if (decision === UNDECIDED || decision === ABORT || !votes.has(replica)) return;
    const versions = this.#replica(replica)[as];
    for (const [key, version] of versionsOf(transaction))
      if (this.#history.isReplica(replica, key, epoch)) raise(versions, key, version);
  }

  #needed(node: string, key: Key, as: 'voted' | 'applied'): Version {
    const replica = this.#replica(node);
    return Math.max(replica.reported.get(key) ?? 0, replica[as].get(key) ?? 0);
  }

  /** The node's state in its current incarnation. */
  #replica(node: string): Replica {
    const incarnation = this.#history.incarnationOf(node)?.name ?? '';
    const replica = getOrAdd<string, Replica>(this.#replicas, node, () => {
      return { incarnation, reported: new Map(), voted: new Map(), applied: new Map() };
    });
    if (replica.incarnation !== incarnation) Object.assign(replica, { incarnation, reported: new Map() });
    return replica;
  }
}
