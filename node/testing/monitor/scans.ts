/** Matches each scan response to its request. It checks nothing itself. */
import { fieldsOf, namesOf, type Fields } from '../../../client/wire/messages/fields.ts';
import type { KeyRange } from '../../../client/wire/placement/key-range.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { RangeFlag, type Scan, type Scanned } from '../../../client/wire/messages/range-messages.ts';
import { partsOf, rangeOf } from '../../../client/wire/placement/space-range.ts';
import type { Observed } from './rule.ts';
import type { Views } from './views.ts';

export type ScanAnswer = Fields<Scanned> & {
  readonly scan: Fields<Scan>;
  readonly askedMs: number;
  /** The keys whose tombstones must not be omitted; undefined for all. */
  readonly tombstonesOf: readonly string[] | undefined;
  readonly omittedUpTo: number;
  /** Whether the request includes the key. */
  readonly asksFor: (key: string) => boolean;
  readonly partitions: readonly number[];
};

export const partitionsIn = ({ first, end }: KeyRange): number[] =>
  Array.from({ length: end - first }, (_, i) => first + i);

/** Undefined unless the scan is limited to some keys. */
export const keysOfScan = (scan: Scan): readonly string[] | undefined => namesOf(scan)['keys'] as string[] | undefined;

export const speaksFor = ({ unsure, gone }: Fields<Scanned>, partition: number): boolean =>
  !unsure.includes(partition) && !gone.includes(partition);

export class Scans {
  /** The current message, if it is a scan response. */
  answer: ScanAnswer | null = null;
  readonly #views: Views;
  readonly #partitionOf: (key: string) => number;
  /** By process, connection and request. */
  readonly #questions = new Map<
    string,
    Pick<ScanAnswer, 'scan' | 'askedMs' | 'tombstonesOf'> & { isOfShared: boolean; keys: readonly string[] | undefined }
  >();

  constructor(views: Views, partitionOf: (key: string) => number) {
    this.#partitionOf = partitionOf;
    this.#views = views;
  }

  received({ atMs, process, connection, message }: Observed): void {
    if (message[0] !== Tag.scan) return;
    const scan = fieldsOf(message);
    const tombstonesOf = namesOf(message)['tombstonesOf'] as string[] | undefined;
    const isOfShared = 'digestsOf' in namesOf(message);
    this.#questions.set(`${process} ${connection} ${scan.request}`, {
      scan,
      askedMs: atMs,
      tombstonesOf,
      isOfShared,
      keys: keysOfScan(message),
    });
  }

  sent({ from, to, process, connection, message }: Observed): void {
    this.answer = null;
    if (message[0] !== Tag.scanned) return;
    const fields = fieldsOf(message);
    const question = this.#questions.get(`${process} ${connection} ${fields.request}`);
    if (question === undefined) return;
    const { scan, keys } = question;
    const own = (keys?.map(this.#partitionOf) ?? partitionsIn(scan)).filter((partition) =>
      (question.isOfShared ? [from, to] : [from]).every((node) =>
        this.#views.groupOf(partition, question.scan.epoch).includes(node),
      ),
    );
    const parts = partsOf(rangeOf(scan, (scan.flags & RangeFlag.wholeSpace) !== 0));
    this.answer = Object.assign(fields, question, {
      omittedUpTo: Number(namesOf(message)['omittedUpTo'] ?? 0),
      asksFor: (key: string) => keys?.includes(key) ?? parts.some((part) => key >= part.from && key < part.to),
      partitions: own.filter((partition) => speaksFor(fields, partition)),
    });
  }
}
