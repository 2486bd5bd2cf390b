/**
 * A replica that has served a scan at a timestamp never again votes for a write at or below it, and never reports an
 * earlier clock, even after a restart. After confirming reads at a timestamp, or applying a commit that read there, it
 * keeps that timestamp closed for as long as its process runs.
 */
import { fieldsOf } from '../../../../client/wire/messages/fields.ts';
import { Tag, Vote } from '../../../../client/wire/messages/messages.ts';
import { formatTxnId, type Version } from '../../../../client/wire/messages/transaction.ts';
import { getOrAdd } from '../get-or-add.ts';
import type { History, Transaction } from '../history.ts';
import type { Findings, Observed, Rule } from '../rule.ts';
import { partitionsIn } from '../scans.ts';

export class ClosedTimestampsHold implements Rule {
  readonly #findings: Findings;
  readonly #history: History;
  /** By node or process, and by partition. */
  readonly #closed = new Map<string, Map<number, Version>>();
  /** By voter and transaction, the highest closed timestamp that applied when the prepare arrived. */
  readonly #whenAsked = new Map<string, Version>();

  constructor(findings: Findings, history: History) {
    this.#findings = findings;
    this.#history = history;
    history.onReborn.push((node) => this.#closed.delete(node));
  }

  received({ to, process, message }: Observed): void {
    if (message[0] !== Tag.prepare || this.#closed.size === 0) return;
    const { name, epoch, writes, votes } = this.#history.transaction(fieldsOf(message));
    const partitions = writes.filter((key) => this.#history.isReplica(to, key, epoch)).map(this.#partitionOf);
    const closed = [to, process].flatMap((owner) =>
      partitions.map((partition) => this.#closed.get(owner)?.get(partition) ?? 0),
    );
    if (!votes.has(to)) this.#whenAsked.set(`${to} ${name}`, Math.max(0, ...closed));
  }

  sent({ from, process, message, directory }: Observed): void {
    const {
      answered,
      scans: { answer },
    } = this.#history;
    if (answer !== null) {
      this.#checkClock(from, answer.clock, answer.at);
      this.#raise(from, answer.partitions, answer.at);
    } else if (message[0] === Tag.confirmed && answered?.at !== undefined) {
      this.#raise(process, answered.keys.map(this.#partitionOf), answered.at);
    } else if (message[0] === Tag.decided && directory.level > 1) {
      const { node, incarnation, numbers } = fieldsOf(message);
      for (const number of numbers)
        this.#applied(from, process, this.#history.transaction({ node, incarnation, number }));
    } else if (message[0] === Tag.vote) {
      const fields = fieldsOf(message);
      const closedAt = this.#whenAsked.get(`${from} ${formatTxnId(fields)}`) ?? 0;
      if (fields.vote === Vote.ok && fields.detail <= closedAt)
        this.#broken(`${from} votes for a write at ${fields.detail}`, closedAt);
    }
  }

  readonly #partitionOf = (key: string): number => this.#history.placement.partitionOf(key);

  #applied(node: string, process: string, { reads, ranges, votes, epoch, decision }: Transaction): void {
    if ((votes.get(node)?.atMs ?? -1) <= (this.#history.incarnationOf(node)?.rebornAtMs ?? -1)) return;
    const partitions = [...reads.map(([key]) => this.#partitionOf(key)), ...ranges.flatMap(partitionsIn)];
    this.#raise(
      process,
      partitions.filter((partition) => this.#history.views.groupOf(partition, epoch).includes(node)),
      decision,
    );
  }

  #checkClock(node: string, clock: number, at: Version): void {
    const closedAt = Math.max(at, ...(this.#closed.get(node)?.values() ?? []));
    if (clock < closedAt) this.#broken(`${node} knows no timestamp above ${clock}`, closedAt);
  }

  #raise(owner: string, partitions: readonly number[], at: Version): void {
    const closed = getOrAdd(this.#closed, owner, () => new Map<number, Version>());
    this.#findings.learn(() =>
      partitions.forEach((partition) => closed.set(partition, Math.max(at, closed.get(partition) ?? 0))),
    );
  }

  #broken(what: string, closedAt: Version): void {
    this.#findings.check(() => this.#findings.violation(`${what}, but has closed timestamp ${closedAt}`));
  }
}
