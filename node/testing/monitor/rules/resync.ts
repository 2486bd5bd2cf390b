/**
 * A node that lost its data is not relied on until it has resynced. A premature assurance causes visible harm only if
 * that very replica is needed next, but it is incorrect at once.
 *
 * - A node that lost its data serves a partition only after n - m + 1 other in-sync replicas have attested that it may
 *   (n replicas, majority m). A replica that has left in a move need only be intact (rejoin/sync-sources.ts).
 * - A node that reports all its votes in a partition as decided has voted for nothing there that is committed later.
 * - A node that knows of another's data loss votes only for coordinators that reported the same loss before the
 *   prepare. The same applies to nodes that request a scan.
 */
import { fieldsOf } from '../../../../client/wire/messages/fields.ts';
import { each } from '../../../../client/wire/messages/flat.ts';
import { Tag, Vote } from '../../../../client/wire/messages/messages.ts';
import { formatTxnId } from '../../../../client/wire/messages/transaction.ts';
import { getOrAdd } from '../get-or-add.ts';
import type { History, Transaction } from '../history.ts';
import { Pledges } from '../pledges.ts';
import type { Findings, Observed, Rule } from '../rule.ts';

type Claim = [node: string, disk: string, incarnation: number, rebornAt: number, nonce: number, isClear: number];

export class ResyncIsComplete implements Rule {
  readonly #findings: Findings;
  readonly #history: History;
  readonly #pledges: Pledges;
  /** By node and partition, the replicas that have attested since the node lost its data. */
  readonly #attesters = new Map<string, Set<string>>();
  /** By responder, requester and request number: the time, and the `rebornAt` of the requesting incarnation. */
  readonly #questions = new Map<string, { readonly atMs: number; readonly rebornAt: number }>();
  /** By node, the data losses of others that it knows durably; and by node and receiver, those that it has reported. */
  readonly #known = new Map<string, Map<string, number>>();
  readonly #reported = new Map<string, Map<string, number>>();
  /**
   * By voter and transaction: a node whose data loss the voter knew of at the prepare, and the coordinator had not
   * reported.
   */
  readonly #unreported = new Map<string, string | null>();

  constructor(findings: Findings, history: History) {
    this.#findings = findings;
    this.#history = history;
    this.#pledges = new Pledges(findings, history);
    history.onReborn.push((node) => {
      for (const key of this.#attesters.keys()) if (key.startsWith(`${node} `)) this.#attesters.delete(key);
      this.#known.delete(node);
    });
  }

  received({ from, to, message }: Observed): void {
    if (message[0] === Tag.claims) {
      const losses = getOrAdd(this.#reported, `${from} ${to}`, () => new Map<string, number>());
      for (const [node, , , rebornAt] of each<Claim>(fieldsOf(message).claims, 6)) losses.set(node, rebornAt);
    }
    if (message[0] !== Tag.prepare && message[0] !== Tag.scan) return;
    const reported = this.#reported.get(`${from} ${to}`);
    // No group that is still needed has votes of a former member, so no node reports its loss.
    const isGone = (node: string): boolean => this.#history.views.newest?.gone.some(({ id }) => id === node) === true;
    const unreported = [...(this.#known.get(to) ?? [])].find(
      ([node, rebornAt]) => (reported?.get(node) ?? 0) < rebornAt && !isGone(node),
    );
    const question = message[0] === Tag.scan ? `${from} ${fieldsOf(message).request}` : formatTxnId(fieldsOf(message));
    this.#unreported.set(`${to} ${question}`, unreported?.[0] ?? null);
  }

  sent({ atMs, from, to, process, message }: Observed): void {
    switch (message[0]) {
      case Tag.vouch: {
        const { rebornAt = 0 } = this.#history.incarnationOf(from) ?? {};
        this.#questions.set(`${to} ${from} ${fieldsOf(message).request}`, { atMs, rebornAt });
        return;
      }
      case Tag.drained: {
        const { request, partitions } = fieldsOf(message);
        return this.#drained(from, to, request, partitions);
      }
      case Tag.attested:
        for (const partition of fieldsOf(message).partitions) {
          if (!this.#cameAndLeftSinceLoss(from, process, partition))
            this.#speaksFor(from, partition, 'attests what it');
          getOrAdd(this.#attesters, `${to} ${partition}`, () => new Set()).add(from);
        }
        return;
      case Tag.vote: {
        const fields = fieldsOf(message);
        if (fields.vote === Vote.ok) this.#checkVote(from, this.#history.votedPart(from, fields));
        return;
      }
      case Tag.differ:
        for (const [partition, isSure] of each<[number, boolean, number, Uint8Array]>(
          fieldsOf(message).partitions,
          4,
        )) {
          if (isSure) this.#speaksFor(from, partition, 'is sure of what it');
        }
        return;
      case Tag.peeked:
      case Tag.confirmed:
        if (fieldsOf(message).refusedEpoch === 0) this.#checkAnswer(from);
        return;
      case Tag.values:
        this.#checkAnswer(from);
        return;
      case Tag.scanned:
        return this.#checkScan(from, to, fieldsOf(message).request);
      default:
    }
  }

  /** A replaced new replica attests only its votes since it came, and a loss before that has taken none of them. */
  #cameAndLeftSinceLoss(node: string, process: string, partition: number): boolean {
    const { views } = this.#history;
    const { rebornAtMs = -1 } = this.#history.incarnationOf(node) ?? {};
    const epoch = views.announcedBy(process);
    const first = views
      .at(epoch)
      ?.moves.find(
        (move) => move.partition === partition && !move.isSettled && [move.added, move.removed].includes(node),
      );
    const arrival = views.switchesOf(partition).find((each) => each.epoch === first?.epoch);
    return arrival?.added === node && rebornAtMs < arrival.atMs && !views.groupOf(partition, epoch).includes(node);
  }

  #drained(from: string, to: string, request: number, partitions: readonly number[]): void {
    const { atMs, rebornAt } = this.#questions.get(`${from} ${to} ${request}`) ?? { atMs: -1, rebornAt: 0 };
    this.#pledges.add({
      node: from,
      partitions,
      beforeMs: atMs,
      upTo: Number.POSITIVE_INFINITY,
      what: 'says that all it voted for is decided',
      keysOf: ({ reads, writes }) => [...reads.map(([key]) => key), ...writes],
    });
    // A node that sends this response knows of the loss durably.
    if (rebornAt > 0) this.#findings.learn(() => void getOrAdd(this.#known, from, () => new Map()).set(to, rebornAt));
  }

  #checkVote(from: string, { name, epoch, reads, writes }: Transaction): void {
    for (const key of [...reads.map(([read]) => read), ...writes]) {
      if (this.#history.isReplica(from, key, epoch))
        this.#speaksFor(from, this.#history.placement.partitionOf(key), 'votes on what it');
    }
    const unreported = this.#unreported.get(`${from} ${name}`) ?? null;
    if (unreported === null) return;
    const what = `${from} votes for ${name}, whose coordinator has not reported that ${unreported} has lost its data, of which it knows`;
    this.#findings.check(() => this.#findings.violation(what));
  }

  #checkScan(from: string, to: string, request: number): void {
    for (const partition of this.#history.scans.answer?.partitions ?? [])
      this.#speaksFor(from, partition, 'lists what it');
    const unreported = this.#unreported.get(`${from} ${to} ${request}`) ?? null;
    if (unreported === null) return;
    this.#findings.check(() =>
      this.#findings.violation(`${from} lists for ${to}, which has not reported that ${unreported} has lost its data`),
    );
  }

  /** A node may serve linearizable reads from other replicas' data. */
  #checkAnswer(from: string): void {
    const { answered, placement } = this.#history;
    if (answered === null || answered.isLinearizable) return;
    for (const key of answered.keys) this.#speaksFor(from, placement.partitionOf(key), 'returns what it');
  }

  #speaksFor(node: string, partition: number, what: string): void {
    const { rebornAt = 0 } = this.#history.incarnationOf(node) ?? {};
    if (rebornAt === 0) return;
    const { views } = this.#history;
    // new-replicas.ts checks which groups it must ask while the partition moves.
    const n = Math.min(
      views.groupOf(partition).length,
      ...views.switchesOf(partition).map(({ before }) => before.length),
    );
    const needed = n - (Math.floor(n / 2) + 1) + 1;
    const { size = 0 } = this.#attesters.get(`${node} ${partition}`) ?? {};
    if (size >= needed) return;
    const evidence = `${size} of ${needed} others have attested that it has resynced`;
    this.#findings.check(() =>
      this.#findings.violation(`${node} ${what} may have forgotten of partition ${partition}: ${evidence}`),
    );
  }
}
