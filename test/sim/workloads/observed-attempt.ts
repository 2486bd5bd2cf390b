/**
 * Stands between an application and its transaction or snapshot, and records what the application sees. That may differ from
 * what the client tells the nodes, which is all that the other checkers know.
 */
import { inspect, isDeepStrictEqual } from 'node:util';
import type { Key, Selector, Transaction } from '../../../client/index.ts';
import { encodeKey, type EncodedKey } from '../../../client/keys/keys.ts';
import type { Row, RowOptions } from '../../../client/ranges/rows.ts';
import { select } from '../../../client/ranges/selector.ts';
import type { Version } from '../../../client/wire/messages/transaction.ts';
import { decodeValue } from '../../../client/wire/values/values.ts';
import type { Commits } from '../../../node/testing/checker/commits.ts';
import type { ReadRegister, WriteRegister } from '../../../node/testing/checker/history.ts';
import * as words from '../story/parts.ts';
import { isInGap } from '../../../client/ranges/gap.ts';

export type Access = ReadRegister | WriteRegister;
type Pair = readonly [key: EncodedKey, value: unknown];
type Source = Pick<Transaction, 'getMany' | 'list'> & Partial<Pick<Transaction, 'set' | 'delete' | 'add'>>;

/** Precondition: the application reads nothing that the same attempt has written. */
export class ObservedAttempt {
  /** Each object that the attempt writes has this as `by`, so a read tells which attempt wrote it. */
  readonly id: number;
  /** Of the rows that are objects, for the serializability checker. The initial rows count as null. */
  readonly accesses: Access[] = [];
  readonly #source: Source;
  readonly #values: Pair[] = [];
  readonly #lists: { readonly selector: Selector; readonly options: RowOptions; readonly rows: Pair[] }[] = [];

  constructor(id: number, source: Source) {
    this.id = id;
    this.#source = source;
  }

  async get(key: Key): Promise<unknown> {
    return (await this.getMany([key]))[0];
  }

  async getMany(keys: readonly Key[]): Promise<unknown[]> {
    const values = await this.#source.getMany(keys);
    this.#values.push(...keys.map((key, i) => this.#saw(key, values[i])));
    return values;
  }

  list(selector: Selector, options: RowOptions = {}): { toArray(): Promise<Row[]> } {
    const toArray = async (): Promise<Row[]> => {
      const rows = await this.#source.list(selector, options).toArray();
      this.#lists.push({ selector, options, rows: rows.map(({ key, value }) => this.#saw(key, value)) });
      return rows;
    };
    return { toArray };
  }

  async count(selector: Selector): Promise<number> {
    return (await this.list(selector).toArray()).length;
  }

  set(key: Key, value: unknown): void {
    if (typeof value !== 'object') return this.#source.set?.(key, value);
    this.accesses.push({ type: 'write', key: JSON.stringify(key), value: this.id });
    this.#source.set?.(key, { ...value, by: this.id });
  }

  delete(key: Key): void {
    this.#source.delete?.(key);
  }

  add(key: Key, delta: number): void {
    this.#source.add?.(key, delta);
  }

  /** The first read that differs from the committed state at the timestamp. */
  differenceAt(commits: Commits, at: Version): string | undefined {
    for (const [key, value] of this.#values) {
      const stored = commits.writeAt(key, at)?.value;
      const expected = stored ? decodeValue(stored) : undefined;
      if (!isDeepStrictEqual(value, expected))
        return `${words.key(key)} as ${brief(value)} instead of ${brief(expected)}`;
    }
    for (const { selector, options, rows } of this.#lists) {
      const all = rowsAt(commits, selector, at);
      const expected = (options.reverse === true ? all.reverse() : all).slice(0, options.limit);
      if (!isDeepStrictEqual(rows, expected)) return `the list ${brief(rows)} instead of ${brief(expected)}`;
    }
    return undefined;
  }

  #saw(key: Key, value: unknown): Pair {
    if (typeof value === 'object')
      this.accesses.push({ type: 'read', key: JSON.stringify(key), value: (value as { by?: number }).by ?? null });
    return [encodeKey(key), value];
  }
}

const brief = (value: unknown): string =>
  inspect(value, { breakLength: Infinity, maxStringLength: 30, maxArrayLength: 8 });

/** A lookup's result is computed from the rows, so a missing index entry shows as a difference. */
function rowsAt(commits: Commits, selector: Selector, at: Version): Pair[] {
  const { range, gap, lookup } = select(selector, commits.partitions);
  if (lookup === undefined)
    return commits
      .rowsAt(range, at)
      .filter(({ key }) => !isInGap(key, gap))
      .map(({ key, value }) => [key, decodeValue(value as Uint8Array)]);
  const { name } = lookup.space;
  return [...rowsAt(commits, [name], at), ...rowsAt(commits, { startsWith: [[name]] }, at)]
    .flatMap((row) => [...lookup.index.entriesOf(...row).keys()].map((entry) => ({ entry, row })))
    .filter(({ entry }) => entry >= range.from && entry < range.to)
    .sort((a, b) => (a.entry < b.entry ? -1 : 1))
    .map(({ row }) => row);
}
