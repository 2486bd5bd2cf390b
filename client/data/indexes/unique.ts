/**
 * Keeps the values of an index unique. The commit validates the read of an entry, so two transactions cannot take the same value.
 * The entries of a global index name the rows of other tenants, so the coordinator checks those.
 */
import { inspect } from '../../inspect.ts';
import { globalEntryOf } from '../../formats/tenant-keys.ts';
import { otherFormOf, rowKeyIn, type IndexEntry } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey, type EncodedKey } from '../../keys/keys.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import { entryValue, storedEntriesOf, uniqueViolation } from './entries.ts';

/** The row that the entry points to. */
export async function holderOf(tx: Transaction, { index, key }: IndexEntry): Promise<EncodedKey | null> {
  return rowKeyIn(index, encodeKey(key), await tx.get(key));
}

/** The entry alone is no proof: its row may give up the value in this transaction, or have been changed without the definition. */
export async function requireFree(
  tx: Transaction,
  space: SpaceDefinition,
  row: EncodedKey,
  [encoded, entry]: readonly [EncodedKey, IndexEntry],
): Promise<void> {
  const holder = await holderOf(tx, entry);
  if (holder === null || holder === row) return;
  const value = await tx.pendingValue(decodeParts(holder));
  let isTaken = true;
  try {
    isTaken = storedEntriesOf(space, holder, value, [entry.index], []).has(encoded);
  } catch {
    // A row that this program cannot read keeps its values.
  }
  if (isTaken) throw uniqueViolation(entry, row, holder);
}

/** The unique values that the rows of one transaction take. */
export class Claims {
  readonly #rows = new Map<EncodedKey, EncodedKey>();

  /** @throws DtpError `unique-violation`. */
  add(row: EncodedKey, [encoded, entry]: readonly [EncodedKey, IndexEntry]): void {
    const other = this.#rows.get(encoded);
    if (other !== undefined && other !== row) throw uniqueViolation(entry, row, other);
    this.#rows.set(encoded, row);
  }
}

/** The transaction rejects with `refusal` if another tenant has the entry. Within the tenant, the local entry keeps a value unique. */
export function takeGlobal(
  { footprint }: Transaction,
  entry: EncodedKey,
  operand: Uint8Array,
  refusal?: () => DtpError,
): void {
  footprint.operate(footprint.reach(decodeParts(entry)), { kind: 'take', operand, min: null, max: null, refusal });
}

/** Deletes the entry if it points to the same row as `operand`. */
export function releaseGlobal({ footprint }: Transaction, entry: EncodedKey, operand: Uint8Array): void {
  footprint.operate(footprint.reach(decodeParts(entry)), { kind: 'release', operand, min: null, max: null });
}

export function takenElsewhere({ index, value }: IndexEntry, row: EncodedKey): DtpError {
  const key = decodeParts(row);
  const message = `Key ${inspect(key)}: the unique ${index.label} already has ${inspect(value)}.`;
  return new DtpError('unique-violation', message, { space: index.space, index: index.name, value, key });
}

/** The coordinator checks the holder of a global entry. */
export const needsHolder = ([, { isUnique, isGlobal }]: readonly [EncodedKey, IndexEntry]): boolean =>
  isUnique === true && isGlobal !== true;

/** Deletes entries that the row no longer has. It leaves a unique one that another row has taken. */
export async function deleteEntries(
  tx: Transaction,
  row: EncodedKey,
  entries: readonly (readonly [EncodedKey, IndexEntry])[],
): Promise<void> {
  const deletions = entries.map(async ([encoded, entry]) => {
    if (entry.isGlobal === true) return;
    if (entry.isUnique !== true || (await holderOf(tx, entry)) === row) {
      // Only with the local entry, because a release renews the copy of another row.
      if (entry.index.isGlobal) releaseGlobal(tx, globalEntryOf(encoded), entryValue(row, null));
      return tx.delete(entry.key);
    }
    // The row may have been written before the index became unique.
    const other = otherFormOf(encoded, row);
    if (other !== undefined) tx.delete(decodeParts(other));
  });
  await Promise.all(deletions);
}
