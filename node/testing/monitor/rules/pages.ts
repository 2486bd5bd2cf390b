/**
 * Each page of a list is based on a majority of each of its partitions. They answered the same request for exactly that
 * timestamp, in sessions that lasted until the last of them answered. A node's response to itself is not observed, so
 * it always counts. The exception is a local answer that the client has allowed.
 */
import { fieldsOf, namesOf, type Fields } from '../../../../client/wire/messages/fields.ts';
import type { KeyRange } from '../../../../client/wire/placement/key-range.ts';
import { Tag } from '../../../../client/wire/messages/messages.ts';
import type { RangeMessage, Scan, Scanned } from '../../../../client/wire/messages/range-messages.ts';
import { isMajority } from '../commit-rules.ts';
import { getOrAdd } from '../get-or-add.ts';
import type { History } from '../history.ts';
import type { Findings, Observed, Rule } from '../rule.ts';
import { partitionsIn, speaksFor } from '../scans.ts';

interface Round {
  readonly scan: Fields<Scan>;
  readonly answers: Map<string, { readonly fields: Fields<Scanned>; readonly connection: number | undefined }>;
}

const nameOf = (process: string, { from, to, first, end }: KeyRange, at: number): string =>
  [process, at, first, end, from, to].join();

export class PagesHaveMajorities implements Rule {
  readonly #findings: Findings;
  readonly #history: History;
  /** By process, connection and request, the range that a client asked for. */
  readonly #ranges = new Map<string, RangeMessage>();
  /** By process and request. */
  readonly #rounds = new Map<string, Round>();
  /** By process and peer, the connection of the latest session. Each session begins with claims. */
  readonly #connections = new Map<string, number | undefined>();
  /** The combinations of process, range and timestamp that majorities have answered. */
  readonly #complete = new Set<string>();

  constructor(findings: Findings, history: History) {
    this.#findings = findings;
    this.#history = history;
  }

  received({ from, to, process, connection, message }: Observed): void {
    if (message[0] === Tag.range) this.#ranges.set(`${process} ${connection} ${fieldsOf(message).request}`, message);
    if (message[0] === Tag.claims || message[0] === Tag.scanned)
      this.#connections.set(`${process} ${from}`, connection);
    if (message[0] !== Tag.scanned) return;
    const fields = fieldsOf(message);
    const round = this.#rounds.get(`${process} ${fields.request}`);
    if (round === undefined) return;
    const { scan, answers } = round;
    answers.set(from, { fields, connection });
    for (const [peer, answer] of answers)
      if (answer.connection !== this.#connections.get(`${process} ${peer}`)) answers.delete(peer);
    const isAnswered = (partition: number): boolean =>
      isMajority([this.#history.views.groupOf(partition, scan.epoch)], (member) => {
        const answer = answers.get(member)?.fields;
        return member === to || (answer?.at === fields.at && speaksFor(answer, partition));
      });
    if (partitionsIn(scan).every(isAnswered)) this.#complete.add(nameOf(process, scan, fields.at));
  }

  sent({ from, process, connection, message }: Observed): void {
    if (message[0] === Tag.scan) {
      getOrAdd(this.#rounds, `${process} ${fieldsOf(message).request}`, () => ({
        scan: fieldsOf(message),
        answers: new Map(),
      }));
    }
    if (message[0] !== Tag.ranged || this.#history.views.hasHadSingles) return;
    const { request, at } = fieldsOf(message);
    const range = this.#ranges.get(`${process} ${connection} ${request}`);
    if (range === undefined || this.#complete.has(nameOf(process, fieldsOf(range), at))) return;
    if ('staleMs' in namesOf(range) && 'isLocal' in namesOf(message)) return;
    this.#findings.check(() =>
      this.#findings.violation(`${from} returns a page at ${at}, for which no majority has answered`),
    );
  }
}
