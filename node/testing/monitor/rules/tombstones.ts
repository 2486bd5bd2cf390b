/**
 * Tombstones are collected only when all replicas have the same data up to their timestamp and no write can be added
 * below it.
 *
 * - A replica that has reported its digest at a timestamp no longer votes at or below it, and nothing it voted for
 *   earlier commits there later.
 * - Tombstones are released for collection only after all replicas have reported the same digest.
 */
import { fieldsOf } from '../../../../client/wire/messages/fields.ts';
import { Tag, Vote } from '../../../../client/wire/messages/messages.ts';
import { formatTxnId } from '../../../../client/wire/messages/transaction.ts';
import { getOrAdd } from '../get-or-add.ts';
import type { History, Transaction } from '../history.ts';
import { Pledges } from '../pledges.ts';
import type { Findings, Observed, Rule } from '../rule.ts';

const digestBytes = 16;

export class TombstonesAreSuperfluous implements Rule {
  readonly #findings: Findings;
  readonly #history: History;
  readonly #pledges: Pledges;
  /** By node and partition, the latest timestamp at which the node reported its digest. */
  readonly #closed = new Map<string, Map<number, number>>();
  /** By partition and timestamp, each node's digest. */
  readonly #digests = new Map<string, Map<string, Uint8Array>>();
  /** By voter and transaction, the voter's entry in `#closed` when the prepare arrived. */
  readonly #closedWhenAsked = new Map<string, ReadonlyMap<number, number>>();

  constructor(findings: Findings, history: History) {
    this.#findings = findings;
    this.#history = history;
    this.#pledges = new Pledges(findings, history);
    history.onReborn.push((node) => this.#closed.delete(node));
  }

  received({ to, message }: Observed): void {
    if (message[0] === Tag.prepare)
      this.#closedWhenAsked.set(`${to} ${formatTxnId(fieldsOf(message))}`, new Map(this.#closed.get(to)));
  }

  sent({ atMs, from, to, process, message }: Observed): void {
    switch (message[0]) {
      case Tag.vote: {
        const fields = fieldsOf(message);
        if (fields.vote === Vote.ok) this.#checkVote(from, this.#history.votedPart(from, fields), fields.detail);
        return;
      }
      case Tag.barred: {
        const { at, partitions, digests } = fieldsOf(message);
        partitions.forEach((partition, i) => {
          const digest = digests.slice(i * digestBytes, (i + 1) * digestBytes);
          getOrAdd(this.#digests, `${partition} ${at}`, () => new Map<string, Uint8Array>()).set(from, digest);
          this.#findings.learn(() => {
            const closed = getOrAdd(this.#closed, from, () => new Map<number, number>());
            closed.set(partition, Math.max(at, closed.get(partition) ?? 0));
          });
        });
        const what = `answers for what it holds up to ${at}`;
        return this.#pledges.add({
          node: from,
          partitions,
          beforeMs: atMs,
          upTo: at,
          what,
          keysOf: ({ writes }) => writes,
        });
      }
      case Tag.collect: {
        const { at, partitions } = fieldsOf(message);
        for (const partition of partitions)
          this.#checkCollection(from, at, partition, this.#history.views.announcedBy(process, to));
        return;
      }
      default:
    }
  }

  #checkVote(from: string, { name, epoch, writes }: Transaction, timestamp: number): void {
    const closed = this.#closedWhenAsked.get(`${from} ${name}`);
    if (closed === undefined) return;
    this.#findings.check(() => {
      for (const key of writes) {
        const upTo = closed.get(this.#history.placement.partitionOf(key)) ?? 0;
        if (!this.#history.isReplica(from, key, epoch) || timestamp > upTo) continue;
        return this.#findings.violation(
          `${from} votes for ${name} at ${timestamp}, and has answered for what it holds up to ${upTo}`,
        );
      }
    });
  }

  #checkCollection(from: string, at: number, partition: number, epoch: number): void {
    this.#findings.check(() => {
      const reported = this.#digests.get(`${partition} ${at}`);
      const others = this.#history.views.groupOf(partition, epoch).filter((member) => member !== from);
      const digests = others.map((member) => reported?.get(member));
      const [first] = digests;
      if (digests.every((digest) => digest !== undefined && first !== undefined && Buffer.compare(digest, first) === 0))
        return;
      const what = `${from} has tombstones of partition ${partition} collected up to ${at}, and not all replicas have answered alike`;
      this.#findings.violation(what);
    });
  }
}
