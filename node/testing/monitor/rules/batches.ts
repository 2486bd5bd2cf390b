/**
 * A member of a batch is decided with the batch, even if its outcome is requested by its own ID. This holds as long as
 * no replica both votes for the batch and takes part in a ballot on the member alone: then either a majority of some
 * group has not voted for the batch, or the node that recovers the member learns of the batch.
 *
 * Whoever reports the commit of a member, to a node or to a client that queries it, reports that member's version.
 * A batch spans at most two groups, and an ordered batch only one.
 */
import { fieldsOf } from '../../../../client/wire/messages/fields.ts';
import { Tag, Vote, type Prepare } from '../../../../client/wire/messages/messages.ts';
import { ABORT, formatTxnId, type Decision } from '../../../../client/wire/messages/transaction.ts';
import { getOrAdd } from '../get-or-add.ts';
import { keysOf, type History } from '../history.ts';
import type { Findings, Observed, Rule } from '../rule.ts';

export class BatchesStayWhole implements Rule {
  readonly #findings: Findings;
  readonly #history: History;
  /** By transaction, the nodes that have promised or accepted in one of its ballots. */
  readonly #acceptors = new Map<string, Set<string>>();
  /** The transaction that a client queries, by queried process, connection and request. */
  readonly #queries = new Map<string, string>();
  /** The names of the batches that span two groups. */
  readonly acrossGroups = new Set<string>();

  constructor(findings: Findings, history: History) {
    this.#findings = findings;
    this.#history = history;
  }

  received({ process, connection, message }: Observed): void {
    if (message[0] !== Tag.resolve && message[0] !== Tag.commit) return;
    const query = `${process} ${connection} ${fieldsOf(message).request}`;
    if (message[0] === Tag.resolve) this.#queries.set(query, formatTxnId(fieldsOf(message)));
    else this.#queries.delete(query);
  }

  sent({ atMs, from, process, connection, message }: Observed): void {
    if (message[0] === Tag.prepare) {
      this.#findings.check(() => this.#checkGroups(from, message));
    } else if (message[0] === Tag.decide) {
      this.#checkVersion(from, formatTxnId(fieldsOf(message)), fieldsOf(message).decision);
    } else if (message[0] === Tag.finished) {
      this.#checkVersion(from, formatTxnId(fieldsOf(message)), fieldsOf(message).outcome);
    } else if (message[0] === Tag.committed) {
      const name = this.#queries.get(`${process} ${connection} ${fieldsOf(message).request}`);
      if (name !== undefined) this.#checkVersion(from, name, fieldsOf(message).version);
    } else if (message[0] === Tag.promise || message[0] === Tag.accepted) {
      const { name } = this.#history.transaction(fieldsOf(message));
      this.#findings.check(() => this.#checkBallot(atMs, from, name));
      this.#findings.learn(() => void getOrAdd(this.#acceptors, name, () => new Set()).add(from));
    } else if (message[0] === Tag.vote) {
      const fields = fieldsOf(message);
      if (fields.vote !== Vote.ok) return;
      const { name, others } = this.#history.transaction(fields);
      this.#findings.check(() => {
        for (const other of others) {
          if (this.#acceptors.get(other)?.has(from) !== true) continue;
          this.#findings.violation(
            `${from} votes for ${name}, and has taken part in a ballot on ${other} alone, which is in that batch`,
          );
        }
      });
    }
  }

  #checkGroups(from: string, prepare: Prepare): void {
    const { views, placement } = this.#history;
    const batch = this.#history.transaction(fieldsOf(prepare));
    if (batch.others.length === 0 || this.acrossGroups.has(batch.name)) return;
    const groups = new Set(
      keysOf(batch).map((key) => views.groupOf(placement.partitionOf(key), batch.epoch).toSorted().join()),
    );
    if (groups.size === 1) return;
    this.acrossGroups.add(batch.name);
    if (groups.size > 2) this.#findings.violation(`${from} prepares the batch ${batch.name} on ${groups.size} groups`);
    if (batch.writeOffsets.length > 0)
      this.#findings.violation(`${from} prepares the ordered batch ${batch.name} across groups`);
  }

  #checkVersion(from: string, name: string, reported: Decision): void {
    const batch = this.#history.batchOf(name);
    if (batch === undefined || reported <= ABORT) return;
    this.#findings.check(() => {
      const version = batch.decision + (batch.writeOffsets.length > 0 ? batch.others.indexOf(name) : 0);
      if (batch.decision <= ABORT || reported === version) return;
      this.#findings.violation(
        `${from} reports version ${reported} for ${name}, which has ${version} in ${batch.name}`,
      );
    });
  }

  #checkBallot(atMs: number, from: string, name: string): void {
    const batch = this.#history.batchOf(name);
    const vote = batch?.votes.get(from);
    if (batch === undefined || vote === undefined || vote.atMs >= atMs) return;
    // What it knew before it lost its data is checked by another rule (versions.ts).
    if (batch.sinceMs < (this.#history.incarnationOf(from)?.rebornAtMs ?? -1)) return;
    this.#findings.violation(
      `${from} takes part in a ballot on ${name} alone, and has voted for ${batch.name}, of which that is a part`,
    );
  }
}
