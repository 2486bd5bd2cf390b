/**
 * The lowest ballot has at most one value, and it is a valid commit: a coordinator endorses a transaction to one replica,
 * and only that replica accepts in this ballot, at the timestamp of its OK vote, which is not below the coordinator's.
 */
import { fieldsOf, namesOf } from '../../../../client/wire/messages/fields.ts';
import { Tag, Vote } from '../../../../client/wire/messages/messages.ts';
import { ABORT, formatTxnId, type Decision } from '../../../../client/wire/messages/transaction.ts';
import { endorsedBallot } from '../commit-rules.ts';
import { decisionInWords } from '../in-words.ts';
import type { Findings, Observed, Rule } from '../rule.ts';

export class EndorsementsAreValid implements Rule {
  readonly #findings: Findings;
  /** By transaction. */
  readonly #endorsements = new Map<string, { readonly partner: string; readonly timestamp: number }>();
  /** Endorsed transactions for which no node has sent a proposal or decision yet. */
  readonly #unproposed = new Set<string>();
  /** How many endorsed transactions were committed without a second round trip. */
  commits = 0;

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  sent({ from, to, message }: Observed): void {
    if (message[0] === Tag.prepare && namesOf(message)['endorsed'] === true) {
      const name = formatTxnId(fieldsOf(message));
      if (this.#endorsements.has(name)) this.#findings.violation(`of ${name}: ${from} endorses it to a second replica`);
      this.#endorsements.set(name, { partner: to, timestamp: fieldsOf(message).timestamp });
      this.#unproposed.add(name);
    } else if (message[0] === Tag.accept || message[0] === Tag.decide) {
      const fields = fieldsOf(message);
      if (this.#unproposed.delete(formatTxnId(fields)) && message[0] === Tag.decide && fields.decision !== ABORT)
        this.commits++;
    } else if (message[0] === Tag.vote && namesOf(message)['accepted'] === true) {
      const fields = fieldsOf(message);
      this.#accepts(from, formatTxnId(fields), fields.detail, fields.vote === Vote.ok ? fields.detail : ABORT);
    } else if (message[0] === Tag.promise) {
      const fields = fieldsOf(message);
      if (fields.acceptedRound === endorsedBallot.round && fields.acceptedProposer === endorsedBallot.proposer)
        this.#accepts(from, formatTxnId(fields), fields.acceptedDecision, fields.timestamp);
    }
  }

  #accepts(replica: string, name: string, decision: Decision, vote: number): void {
    const endorsement = this.#endorsements.get(name);
    if (endorsement?.partner === replica && decision === vote && decision >= endorsement.timestamp) return;
    this.#findings.violation(
      `of ${name}: ${replica} accepts ${decisionInWords(decision)}, which no endorsement supports`,
    );
  }
}
