/** Validates the results of `add`, `min` and `max` against the schemas of their keys. */
import type { Key } from '../../keys/keys.ts';
import { fitsRange, type NumberRange } from '../../keys/schema-range.ts';
import { spaceOf } from '../../keys/space.ts';
import { convertedOf } from '../../keys/stored.ts';
import type { Change, Entry, Operate } from '../../transaction/footprint.ts';
import { baseOfOperation, resultOf } from '../../transaction/operation-result.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { withoutExpiry } from '../../wire/values/expiry.ts';
import { decodeValue, encodeValue } from '../../wire/values/values.ts';

export class OperationChecks {
  readonly #unvalidated = new Map<Entry, Key>();
  /** By encoded key: the operations, as they were before the range of the key's schema was added to their bounds. */
  readonly #bounded = new Map<string, { readonly key: Key; readonly change: Operate }>();

  add(tx: Transaction, entry: Entry, key: Key): void {
    if (this.#unvalidated.size === 0) tx.attempt().beforeCommit('write', (closing) => this.#validate(closing));
    this.#unvalidated.set(entry, key);
  }

  /**
   * Nodes know no schemas, but they enforce bounds. Any other schema needs a read, which makes sure that the commit starts from the value
   * that was validated here.
   */
  async #validate(tx: Transaction): Promise<void> {
    const operated = [...this.#unvalidated];
    this.#unvalidated.clear();
    const checks = operated.map(async ([entry, key]) => {
      const change = entry.change as Operate;
      const bounded = boundedBy(spaceOf(key)?.validator?.range, change);
      if (bounded !== undefined) {
        this.#bounded.set(entry.key, { key, change });
        entry.change = bounded;
        return;
      }
      await checkByReading(tx, key, change);
    });
    await Promise.all(checks);
  }

  /** Throws `value-invalid` if the bound that an operation crossed from this value was that of the key's schema. */
  blameSchema(encoded: string | null, found: unknown): void {
    const { key, change } = this.#bounded.get(encoded ?? '') ?? {};
    if (key === undefined || change === undefined) return;
    const last = { ...change, operations: change.operations.slice(-1) };
    const result = resultOf(found === undefined ? undefined : { value: found }, last);
    if (result !== undefined) spaceOf(key)?.validator?.checkResult(key, result, found);
  }
}

/** Validates what the operations make of the key's committed value. */
export async function checkByReading(tx: Transaction, key: Key, change: Change | null): Promise<void> {
  const base = baseOfOperation(key, (await tx.committedValue(key)).value);
  const before = base === null ? undefined : { value: convertedOf(key, base) };
  const result = resultOf(before, change);
  if (result !== undefined) spaceOf(key)?.validator?.checkResult(key, result, before?.value);
}

/**
 * The same operations, with the range as bounds of the last one. Undefined if that would not keep a value in the range: an operand
 * has another type, or is a fraction where only integers fit.
 */
function boundedBy(range: NumberRange | undefined, { operations }: Operate): Operate | undefined {
  const last = operations.at(-1);
  if (range === undefined || last === undefined) return undefined;
  if (!operations.every(({ operand }) => fitsRange(range, decodeValue(withoutExpiry(operand))))) return undefined;
  const { min, max } = range;
  const raisesMin = min !== undefined && (last.min === null || (decodeValue(last.min) as number) < min);
  const lowersMax = max !== undefined && (last.max === null || (decodeValue(last.max) as number) > max);
  const bounds = { min: raisesMin ? encodeValue(min) : last.min, max: lowersMax ? encodeValue(max) : last.max };
  return { kind: 'operate', operations: [...operations.slice(0, -1), { ...last, ...bounds }] };
}
