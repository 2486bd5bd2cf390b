/** Clients that lost their coordinator ask here what became of their transaction, by its name. */
import { LRUCache } from 'lru-cache';
import { AbortReason, Tag, type Resolve } from '../../../client/wire/messages/messages.ts';
import { ABORT, formatTxnId, UNDECIDED, type Decision, type TxnId } from '../../../client/wire/messages/transaction.ts';
import { limits } from '../../../client/wire/limits.ts';
import type { Views } from '../../membership/topology.ts';
import type { BlockedView } from './blocked.ts';
import type { Client } from '../client.ts';
import type { Ledger } from '../replica/ledger.ts';
import { outcomeOf } from '../replica/record.ts';
import type { Recovery } from './recovery.ts';

/**
 * A coordinator may have died before we met it in that incarnation, and its clients must not wait until it is back. But a number
 * that no restarts can have come to was made up, and what is remembered of such an incarnation would stay for ever.
 */
const unmetIncarnationsMax = 1_000;
const lateAbortBytesMax = 256 * 1_024;

export interface ResolverOptions {
  readonly topology: Views;
  readonly ledger: Ledger;
  readonly recovery: Recovery;
  readonly blocked: Pick<BlockedView, 'inWords'>;
  readonly nowMs: () => number;
}

interface WaitingClient {
  readonly id: TxnId;
  readonly client: Client;
  readonly request: number;
  readonly untilMs: number;
}

export class Resolver {
  readonly #options: ResolverOptions;
  /**
   * By the names of the transactions that are being recovered, who still waits. A recovery goes on while a majority is away; a
   * client does not.
   */
  readonly #askers = new Map<string, WaitingClient[]>();
  #askerCount = 0;
  /** Queries whose answer, ABORT, came too late. It may be in no record, and the next recovery could be just as slow. */
  readonly #lateAborts = new LRUCache<string, true>({ maxSize: lateAbortBytesMax, sizeCalculation: (_value, query) => query.length });

  /** Clients that wait for an answer. */
  get askerCount(): number {
    return this.#askerCount;
  }

  constructor(options: ResolverOptions) {
    this.#options = options;
  }

  /**
   * Answers with the true outcome, now or when a recovery has found or settled it. Of what the client says the name counts; the
   * rest tells where to look first.
   */
  onResolve(client: Client, [, request, deadlineMs, node, incarnation, number, epoch, partitions]: Resolve): void {
    const { topology, ledger, recovery, nowMs } = this.#options;
    const id = { node, incarnation, number };
    const record = ledger.find(id);
    const known = record === undefined ? UNDECIDED : outcomeOf(record, number);
    if (known !== UNDECIDED) return answer(client, request, known);
    if (!topology.knows(epoch)) {
      return client.send([Tag.failed, request, 'wrong-view', `the node’s view has epoch ${topology.present.epoch}, not ${epoch}`]);
    }
    const { view, full } = topology.present;
    const isMember = [...view.members, ...full?.gone ?? []].some((member) => member.id === node);
    if (
      !isMember ||
      incarnation === 0 ||
      partitions.length === 0 ||
      partitions.some((partition) => partition >= view.partitions)
    ) {
      return client.send([Tag.failed, request, 'invalid-argument', 'the transaction names an unknown member, incarnation or partition']);
    }
    if (incarnation > (ledger.histories.latestOf(node)?.incarnation ?? 0) + unmetIncarnationsMax) {
      return client.send([Tag.failed, request, 'invalid-argument', `node ${node} cannot have reached incarnation ${incarnation}`]);
    }
    if (Math.max(recovery.activeCount, this.#askerCount) >= limits.coordinatorTransactionsMax) {
      return client.send([Tag.failed, request, 'overloaded', 'too many recoveries are in progress on this node']);
    }
    const name = formatTxnId(id);
    const query = `${name} ${epoch} ${partitions.join()}`;
    if (this.#lateAborts.has(query)) return answer(client, request, ABORT);
    const waiting: WaitingClient = { id, client, request, untilMs: nowMs() + Math.min(deadlineMs, limits.deadlineMsMax) };
    this.#askerCount++;
    const others = this.#askers.get(name);
    if (others !== undefined) {
      others.push(waiting);
      return recovery.addClaim({ id, epoch, partitions });
    }
    this.#askers.set(name, [waiting]);
    recovery.start({ id, epoch, protocolNumber: null, partitions }, 'a client asks', (decision) => this.#learn(name, query, decision));
  }

  tick(): void {
    if (this.#askers.size === 0) return;
    const now = this.#options.nowMs();
    for (const [name, waiting] of this.#askers) {
      if (waiting.every(({ untilMs }) => now < untilMs)) continue;
      for (const { id, client, request, untilMs } of waiting) {
        if (now >= untilMs) client.send([Tag.failed, request, 'outcome-unknown', this.#whyUnknown(id)]);
      }
      const left = waiting.filter(({ untilMs }) => now < untilMs);
      this.#askerCount -= waiting.length - left.length;
      this.#askers.set(name, left);
    }
  }

  #whyUnknown(id: TxnId): string {
    const blocked = this.#options.recovery.blockedAt(id);
    return blocked === null
      ? 'no majority responded before the deadline'
      : `undecided before the deadline: it is ${this.#options.blocked.inWords(blocked)}`;
  }

  #learn(name: string, query: string, decision: Decision): void {
    const waiting = this.#askers.get(name) ?? [];
    if (waiting.length === 0 && decision === ABORT) this.#lateAborts.set(query, true);
    this.#askers.delete(name);
    this.#askerCount -= waiting.length;
    for (const { client, request } of waiting) answer(client, request, decision);
  }
}

function answer(client: Client, request: number, decision: Decision): void {
  if (decision === UNDECIDED) client.send([Tag.failed, request, 'outcome-unknown', 'the outcome has expired, or was lost with a disk']);
  else if (decision === ABORT) client.send([Tag.aborted, request, AbortReason.superseded, null, null, 0, null]);
  else client.send([Tag.committed, request, decision, false]);
}
