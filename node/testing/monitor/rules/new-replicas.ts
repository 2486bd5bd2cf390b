/**
 * A new group has everything that the previous one committed. Evidence from a group of n replicas with majority m means
 * attestations from n - m + 1 of them, each of which knew of the move before it was asked.
 *
 * - A new replica does not vote, answer or attest until it has evidence from the group before each unsettled move.
 * - A move is settled only when the new replica has that evidence on disk; after a removal, when all remaining replicas
 *   have it, counting themselves. Members that are out need not, if a majority has it.
 * - A node that loses its data before the move is settled needs evidence from both groups.
 * - A node that starts in a view which names a different disk for it knows that it has lost its data.
 */
import { fieldsOf, type Fields } from '../../../../client/wire/messages/fields.ts';
import type { FullView } from '../../../../client/wire/placement/full-view.ts';
import { namesInHello } from '../../../../client/wire/transport/handshake-codec.ts';
import { Tag, Vote, type Hello, type ReportMessage } from '../../../../client/wire/messages/messages.ts';
import type { Key } from '../../../../client/wire/messages/transaction.ts';
import { getOrAdd } from '../get-or-add.ts';
import { keysOf, type History } from '../history.ts';
import type { Findings, Observed, Rule } from '../rule.ts';
import type { Switch } from '../views.ts';

interface Attestation {
  readonly source: string;
  /** The newest epoch that the requester had sent to the source. */
  readonly epoch: number;
  readonly atMs: number;
}

const isEvidence = (group: readonly string[], sources: readonly string[]): boolean =>
  2 * group.filter((id) => sources.includes(id)).length >= group.length;

export class NewReplicasHaveEvidence implements Rule {
  readonly #findings: Findings;
  readonly #history: History;
  /** The epoch, by requester, responder and request number. */
  readonly #questions = new Map<string, number>();
  /** By node and partition. */
  readonly #attestations = new Map<string, Attestation[]>();
  /** Processes that have sent anything. */
  readonly #started = new Set<string>();

  constructor(findings: Findings, history: History) {
    this.#findings = findings;
    this.#history = history;
    history.views.onSettled.push((settled, view) => this.#checkSettled(settled, view));
  }

  sent(observed: Observed): void {
    const { atMs, from, to, process, message } = observed;
    const { views, answered } = this.#history;
    if (message[0] === Tag.hello && !this.#started.has(process)) this.#checkDisk(from, message);
    this.#started.add(process);
    if (views.newest === null) return;
    switch (message[0]) {
      case Tag.vouch:
        this.#questions.set(`${from} ${to} ${fieldsOf(message).request}`, views.announcedBy(process, to));
        return;
      case Tag.attested: {
        const { request, partitions } = fieldsOf(message);
        const epoch = this.#questions.get(`${to} ${from} ${request}`) ?? 1;
        for (const partition of partitions) {
          this.#speaksFor(from, partition, epoch, 'attests');
          getOrAdd(this.#attestations, `${to} ${partition}`, () => []).push({ source: from, epoch, atMs });
        }
        return;
      }
      case Tag.report:
        return this.#checkReport(observed, fieldsOf(message));
      case Tag.vote: {
        const transaction = this.#history.votedPart(from, fieldsOf(message));
        if (fieldsOf(message).vote === Vote.ok)
          this.#speaksOf(from, keysOf(transaction), transaction.epoch, 'votes on');
        return;
      }
      case Tag.peeked:
      case Tag.confirmed:
        if (answered !== null && fieldsOf(message).refusedEpoch === 0)
          this.#speaksOf(from, answered.keys, answered.epoch, 'answers for');
        return;
      case Tag.scanned: {
        const { answer } = this.#history.scans;
        return answer?.partitions.forEach((partition) => this.#speaksFor(from, partition, answer.scan.epoch, 'lists'));
      }
      default:
    }
  }

  #checkDisk(node: string, hello: Hello): void {
    const { storeId, rebornAt } = fieldsOf(hello);
    const epoch = (namesInHello(hello).view as Partial<FullView> | undefined)?.epoch ?? 1;
    const disk = this.#history.views.at(epoch)?.members.find(({ id }) => id === node)?.disk ?? storeId;
    if (disk === storeId || rebornAt > 0) return;
    this.#findings.check(() =>
      this.#findings.violation(`${node} knows of no loss, and its view of epoch ${epoch} names another disk`),
    );
  }

  #speaksOf(node: string, keys: readonly Key[], epoch: number, what: string): void {
    const { placement, views } = this.#history;
    for (const partition of new Set(keys.map((key) => placement.partitionOf(key)))) {
      if (views.groupOf(partition, epoch).includes(node)) this.#speaksFor(node, partition, epoch, what);
    }
  }

  #speaksFor(node: string, partition: number, epoch: number, what: string): void {
    const switches = this.#history.views.switchesOf(partition).filter((each) => each.epoch <= epoch);
    const last = switches.at(-1);
    if (last === undefined || last.isSettled) return;
    const words = `${node} ${what} partition ${partition}, which has moved in epoch ${last.epoch},`;
    if (last.added === node) {
      for (const { before } of switches.filter(({ isSettled }) => !isSettled))
        this.#demand(before, [node, ...this.#sources(node, last)], words);
    }
    const { rebornAtMs = -1 } = this.#history.incarnationOf(node) ?? {};
    if (rebornAtMs <= last.atMs || !last.after.includes(node)) return;
    const since = (this.#attestations.get(`${node} ${partition}`) ?? []).filter(({ atMs }) => atMs >= rebornAtMs);
    // It may have resynced before it learned of the move.
    if (since.some((attestation) => attestation.epoch < last.epoch)) return;
    for (const group of [last.before, last.after])
      this.#demand(
        group,
        since.map(({ source }) => source),
        `${words} after a loss,`,
      );
  }

  #checkReport(
    { from, process, directory: { doubtful = '' } }: Observed,
    { epoch, unsettled }: Fields<ReportMessage>,
  ): void {
    const { views } = this.#history;
    if (views.announcedBy(process) !== epoch) return;
    for (const { partition, added, isSettled } of views.at(epoch)?.moves ?? []) {
      if (isSettled || added !== from || unsettled.includes(partition)) continue;
      // A new replica that was replaced before it settled has nothing to report.
      if (!views.groupOf(partition, epoch).includes(from)) continue;
      if (((Buffer.from(doubtful, 'base64')[partition >> 3] ?? 0) & (1 << (partition & 7))) === 0) continue;
      this.#findings.check(() =>
        this.#findings.violation(`${from} reports partition ${partition} as settled, unlike its disk`),
      );
    }
  }

  #checkSettled(settled: Switch, { members, epoch: settledIn }: FullView): void {
    const { epoch, partition, before } = settled;
    // If the new replica was replaced before it settled, its successor needs the evidence from the same group.
    const last = this.#history.views.switchesOf(partition).findLast((each) => each.epoch < settledIn) ?? settled;
    const isGone = settled.added !== null && !members.some(({ id, state }) => id === settled.added && state !== 'dead');
    const { added, after } = isGone || settled.added === null || last.epoch < epoch ? settled : last;
    const complete = after.filter((node) => isEvidence(before, [node, ...this.#sources(node, settled)]));
    const isExcused = (node: string): boolean =>
      2 * complete.length > after.length && members.some(({ id, out }) => id === node && out !== undefined);
    for (const node of added === null ? after.filter((each) => !isExcused(each)) : [added]) {
      if (!members.some(({ id, state }) => id === node && state !== 'dead')) continue;
      const words = `the move of partition ${partition} in epoch ${epoch} is settled, and ${node} is`;
      this.#demand(before, [node, ...this.#sources(node, settled)], words);
    }
  }

  #sources(node: string, { partition, epoch }: Switch): string[] {
    return (this.#attestations.get(`${node} ${partition}`) ?? [])
      .filter((each) => each.epoch >= epoch)
      .map(({ source }) => source);
  }

  #demand(group: readonly string[], sources: readonly string[], words: string): void {
    if (isEvidence(group, sources)) return;
    const has = group.filter((id) => sources.includes(id)).join() || 'none';
    this.#findings.check(() =>
      this.#findings.violation(`${words} without evidence from ${group.join()}: it has that of ${has}`),
    );
  }
}
