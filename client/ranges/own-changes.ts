/**
 * Overlays a transaction's own writes on the pages of a list. Only writes from before the list started are included:
 * otherwise a loop that inserts ahead of itself would never end.
 */
import type { Change, Entry, Operation, Write } from '../transaction/footprint.ts';
import { baseOfOperation, withVersionAfter } from '../transaction/operation-result.ts';
import type { EncodedKey, Key } from '../keys/keys.ts';
import {
  dueMsOf,
  expiryBytes,
  ExpiryKind,
  hasExpiry,
  withExpiry,
  withExpiryOf,
  withFixedExpiry,
  withoutExpiry,
} from '../wire/values/expiry.ts';
import { each } from '../wire/messages/flat.ts';
import { contains, type KeyRange } from '../wire/placement/key-range.ts';
import { packRows, unpackRows } from '../wire/messages/packed-rows.ts';
import type { Cell, PackedRows } from '../wire/messages/range-messages.ts';
import type { Version } from '../wire/messages/transaction.ts';
import { decodeValue, encodeValue } from '../wire/values/values.ts';
import { needsValues, type RowOptions } from './rows.ts';

type FlatRow = [key: EncodedKey, version: Version, cell: Cell];

export class OwnChanges {
  readonly #isReverse: boolean;
  readonly #keysOnly: boolean;
  /** The writes that no page has reached yet. */
  readonly #changes = new Map<EncodedKey, [change: Change, changedAs: Key]>();
  /** Resolves when the earlier calls that wait for their keys' values have been applied. */
  readonly ready: Promise<unknown> | undefined;

  constructor(entries: Iterable<Entry>, range: KeyRange, options: RowOptions) {
    this.#isReverse = options.reverse === true;
    this.#keysOnly = !needsValues(options);
    const queued: Promise<void>[] = [];
    for (const entry of entries) {
      const { key, partition, queue } = entry;
      if (!contains(range, key, partition)) continue;
      if (queue === null) this.#take(entry);
      else queued.push(new Promise((resolve) => queue.calls.push(() => resolve(this.#take(entry)))));
    }
    this.ready = queued.length === 0 ? undefined : Promise.all(queued);
  }

  #take({ key, change, changedAs }: Entry): void {
    if (change !== null) this.#changes.set(key, [change, changedAs as Key]);
  }

  /** `next` is where the page ends, or null for the last page. Relative expiries count from `writtenAt`. */
  mergedWith(page: PackedRows, next: EncodedKey | null, writtenAt: Version): PackedRows {
    const reached = [...this.#changes].filter(([key]) => next === null || key < next !== this.#isReverse);
    if (reached.length === 0) return page;
    const rows = new Map([...each<FlatRow>(unpackRows(page), 3)].map((row) => [row[0], row]));
    for (const [key, [change, changedAs]] of reached) {
      this.#changes.delete(key);
      const row = rows.get(key);
      const cell = change.kind === 'write' ? this.#written(change, row) : operated(changedAs, row, change.operations);
      if (cell === null) rows.delete(key);
      else rows.set(key, [key, 0, typeof cell === 'object' ? this.#cellOf(cell, writtenAt) : cell]);
    }
    return packRows([...rows.values()].sort(([a], [b]) => (a < b === this.#isReverse ? 1 : -1)).flat());
  }

  #written({ value, expiry }: Write, row: FlatRow | undefined): Cell {
    if (expiry !== 'kept' || row === undefined || value === null) return value;
    const [, version, cell] = row;
    return typeof cell === 'object' ? withExpiryOf(cell && withFixedExpiry(cell, version), value) : cell;
  }

  #cellOf(value: Uint8Array, writtenAt: Version): Cell {
    const dueMs = dueMsOf(value, writtenAt);
    if (this.#keysOnly) return dueMs ?? 0;
    return dueMs === null ? value : withExpiry(withoutExpiry(value), ExpiryKind.at, dueMs);
  }
}

/**
 * Predicts the row after its atomic operations. The range is validated, so the commit starts from the same value. Only
 * the commit checks bounds.
 */
function operated(key: Key, row: FlatRow | undefined, operations: readonly Operation[]): Cell {
  const [, version, cell] = row ?? ['', 0, (operations[0] as Operation).operand];
  if (typeof cell !== 'object' || cell === null) return cell;
  const base = baseOfOperation(key, cell);
  const value = operations.slice(row === undefined ? 1 : 0).reduce(apply, decodeValue(withoutExpiry(base)));
  const result = withVersionAfter(encodeValue(value), base, operations);
  if (!hasExpiry(cell)) return result;
  if (row === undefined) return Buffer.concat([cell.subarray(0, expiryBytes), result]);
  return withExpiry(result, ExpiryKind.at, dueMsOf(cell, version) as number);
}

/** A value of a different type than the operand is left unchanged; the commit will refuse the operation. */
function apply(value: unknown, { kind, operand: bytes }: Operation): unknown {
  const operand = decodeValue(withoutExpiry(bytes)) as number;
  if (typeof value !== typeof operand) return value;
  if (kind === 'add') return (value as number) + operand;
  return (value as number) < operand === (kind === 'min') ? value : operand;
}
