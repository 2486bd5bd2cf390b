/**
 * Without other faults, clients do not notice a graceful stop. The node announces the stop before it refuses any
 * request, so they go elsewhere. It also answers every commit sent to it before its sessions close, so no client has to
 * ask other nodes for an outcome.
 */
import { fieldsOf, namesOf } from '../../../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../../../client/wire/messages/messages.ts';
import { formatTxnId } from '../../../../client/wire/messages/transaction.ts';
import { getOrAdd } from '../get-or-add.ts';
import type { Findings, Observed, Rule } from '../rule.ts';

export class StopsAreNotFelt implements Rule {
  readonly #findings: Findings;
  readonly #isStoppingWell: (node: string) => boolean;
  /** By client and node: the unanswered commits of the current session, by request number. */
  readonly #unanswered = new Map<string, Map<number, number>>();

  /** `isStoppingWell`: the node was asked to stop, and no fault prevents a graceful stop. */
  constructor(findings: Findings, isStoppingWell: (node: string) => boolean) {
    this.#findings = findings;
    this.#isStoppingWell = isStoppingWell;
  }

  sent({ from, to, message }: Observed): void {
    switch (message[0]) {
      case Tag.welcome:
        this.#unanswered.delete(`${to} ${from}`);
        return;
      case Tag.commit: {
        const { request, number } = fieldsOf(message);
        getOrAdd(this.#unanswered, `${from} ${to}`, () => new Map()).set(request, number);
        return;
      }
      case Tag.failed:
        // A redirect to another coordinator has the same code, but is also what a running node would answer.
        if (
          fieldsOf(message).code === 'not-ready' &&
          namesOf(message)['redirected'] !== true &&
          this.#isStoppingWell(from)
        ) {
          this.#findings.violation(`${from} stops, and refuses ${to} without having announced the stop`);
        }
        this.#unanswered.get(`${to} ${from}`)?.delete(fieldsOf(message).request);
        return;
      case Tag.committed:
      case Tag.aborted:
        this.#unanswered.get(`${to} ${from}`)?.delete(fieldsOf(message).request);
        return;
      case Tag.resolve:
        this.#check(from, message);
        return;
      default:
    }
  }

  #check(client: string, message: Extract<Message, readonly [typeof Tag.resolve, ...unknown[]]>): void {
    const { node, incarnation, number } = fieldsOf(message);
    const wasAnswered = ![...(this.#unanswered.get(`${client} ${node}`)?.values() ?? [])].includes(number);
    if (wasAnswered || !this.#isStoppingWell(node)) return;
    this.#findings.violation(
      `${node} stops, and ${client} has to ask for the outcome of ${formatTxnId({ node, incarnation, number })}`,
    );
  }
}
