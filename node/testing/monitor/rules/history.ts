/**
 * A replica that serves a scan at a timestamp has everything that a majority relies on it for: the writes it voted for
 * up to that timestamp, and all that committed before it lost its data or joined the partition. A client would notice a
 * gap only if the other replicas had it too.
 */
import { each } from '../../../../client/wire/messages/flat.ts';
import { RangeFlag, type Cell } from '../../../../client/wire/messages/range-messages.ts';
import { unpackRows } from '../../../../client/wire/messages/packed-rows.ts';
import type { Key, Version } from '../../../../client/wire/messages/transaction.ts';
import { getOrAdd } from '../get-or-add.ts';
import { versionsOf, type History, type Transaction } from '../history.ts';
import { keyInWords } from '../in-words.ts';
import { Pledges } from '../pledges.ts';
import type { Findings, Observed, Rule } from '../rule.ts';
import type { ScanAnswer } from '../scans.ts';

export class HistoryIsKept implements Rule {
  readonly #findings: Findings;
  readonly #history: History;
  readonly #pledges: Pledges;
  /** By key, the transactions that wrote it and when each commit was first announced. */
  readonly #commits = new Map<
    Key,
    { readonly transaction: Transaction; readonly version: Version; readonly atMs: number }[]
  >();

  constructor(findings: Findings, history: History) {
    this.#findings = findings;
    this.#history = history;
    this.#pledges = new Pledges(findings, history);
    history.onCommitted.push((transaction) => {
      for (const [key, version] of versionsOf(transaction))
        getOrAdd(this.#commits, key, () => []).push({ transaction, version, atMs: history.nowMs });
    });
  }

  sent({ from }: Observed): void {
    const { answer } = this.#history.scans;
    if (answer === null || answer.scan.limit === 0) return;
    const { scan, at, partitions, askedMs } = answer;
    if (!this.#history.views.hasHadSingles) {
      this.#pledges.add({
        node: from,
        partitions,
        beforeMs: askedMs,
        upTo: scan.isNewest ? Infinity : Math.min(at, answer.upTo + Number(answer.next !== null)),
        keysOf: ({ writes }) => writes.filter(answer.asksFor),
        what: `answers for a range at ${scan.isNewest ? 'the present' : at}`,
      });
    }
    this.#findings.check(() => this.#check(from, answer));
  }

  #check(node: string, answer: ScanAnswer): void {
    const {
      scan: { since, resume, flags },
      rows,
      upTo,
      next,
    } = answer;
    const reported = new Map<Key, Version[]>();
    for (const [key, version] of each<[Key, Version, Cell]>(unpackRows(rows), 3))
      getOrAdd(reported, key, () => []).push(version);
    const isReverse = (flags & RangeFlag.reverse) !== 0;
    for (const key of this.#commits.keys()) {
      if (!answer.asksFor(key) || (since === null && next !== null && isReverse === key < next)) continue;
      if (answer.scan.isNewest) this.#checkPresent(node, key, answer);
      const versions = reported.get(key) ?? [];
      const above = since === null ? (versions[0] ?? 0) : since + Number(key < (resume ?? ''));
      const lacking = Math.max(
        0,
        ...this.#owed(node, key, above, answer).filter((version) => !versions.includes(version)),
      );
      if (lacking === 0 || (since === null && versions.length === 0 && this.#mayLackRow(key, lacking, answer)))
        continue;
      return this.#findings.violation(
        `${node} answers up to ${upTo} without version ${lacking} of key ${keyInWords(key)}`,
      );
    }
  }

  /** The key was deleted since, and its tombstone is collected, or omitted with permission and within the reported bound. */
  #mayLackRow(key: Key, since: Version, { tombstonesOf, omittedUpTo, upTo }: ScanAnswer): boolean {
    if (this.#history.mayBeCollected(key, since)) return true;
    const mayOmit = omittedUpTo >= since && tombstonesOf?.includes(key) === false;
    return mayOmit && this.#history.mayBeDeleted(key, since, Math.min(omittedUpTo, upTo));
  }

  #checkPresent(node: string, key: Key, { at, askedMs, partitions }: ScanAnswer): void {
    const missed = this.#commits
      .get(key)
      ?.find(
        ({ version, transaction: { votes, epoch } }) =>
          version > at && (votes.get(node)?.atMs ?? Infinity) < askedMs && this.#history.isReplica(node, key, epoch),
      );
    if (missed === undefined || !partitions.includes(this.#history.placement.partitionOf(key))) return;
    const { name, decision, sinceMs } = missed.transaction;
    if (sinceMs < (this.#history.incarnationOf(node)?.rebornAtMs ?? -1)) return;
    this.#findings.violation(
      `${node} takes ${at} for the present, and has voted for ${name}, which is committed at ${decision}`,
    );
  }

  #owed(node: string, key: Key, above: Version, { at, upTo, partitions, scan }: ScanAnswer): Version[] {
    const { placement, views } = this.#history;
    const commits = this.#commits.get(key)?.filter(({ version }) => version > above && version <= upTo) ?? [];
    if (commits.length === 0 || !partitions.includes(placement.partitionOf(key))) return [];
    const came = views
      .switchesOf(placement.partitionOf(key))
      .findLast(({ added, epoch }) => added === node && epoch <= scan.epoch);
    const sinceMs = Math.max(came?.atMs ?? -1, this.#history.incarnationOf(node)?.rebornAtMs ?? -1);
    return commits
      .filter(({ transaction: { votes, epoch }, atMs }) => {
        const vote = votes.get(node);
        const hasVoted = vote !== undefined && vote.atMs > sinceMs && vote.timestamp <= at;
        return atMs < sinceMs || (hasVoted && this.#history.isReplica(node, key, epoch));
      })
      .map(({ version }) => version);
  }
}
