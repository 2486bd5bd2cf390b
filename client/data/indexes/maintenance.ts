/**
 * Updates the index entries of the rows that a transaction changes, just before its commit (docs/how-features-work.md).
 *
 * That needs the old row and the entry of each unique value, but an insert finds neither. Where these have been absent lately, an
 * attempt skips the reads, and the commit validates that they are still absent.
 */
import { isDeepStrictEqual } from 'node:util';
import { perRouter } from '../../connection/per-router.ts';
import type { Index } from '../../keys/indexes.ts';
import { encodeKey, type EncodedKey, type Key } from '../../keys/keys.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import type { Stored } from '../../ranges/point-read.ts';
import { routerOf } from '../../router-of.ts';
import type { Outcome } from '../../transaction/attempt.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { joinedAttempts } from '../../transaction/turn.ts';
import type { DtpError } from '../../wire/errors.ts';
import { limits } from '../../wire/limits.ts';
import { levelOfRenewals, type Value } from '../../wire/messages/transaction.ts';
import { dueMsOf, ExpiryKind, hasExpiry } from '../../wire/values/expiry.ts';
import type { Handle } from '../handle.ts';
import { entriesMax, entriesOf, entryValue, knownEntriesOf, tooManyEntries, type Entries } from './entries.ts';
import { Claims, deleteEntries, needsHolder, requireFree, takeGlobal, takenElsewhere } from './unique.ts';
import { deleteAfterCommit } from './wide-rows.ts';

export interface ChangedRow {
  readonly space: SpaceDefinition;
  readonly row: EncodedKey;
  readonly key: Key;
  /** Those that the write maintains. */
  readonly indexes: readonly Index[];
  readonly claim: number;
}

export interface RowChange {
  readonly before: Stored;
  readonly value: Value;
  readonly entries: Entries;
  /** The values that an index of a table leaves out. */
  readonly oversized: readonly DtpError[];
  /** Its unique values are known to be free. */
  readonly isChecked: boolean;
}

interface Plan {
  readonly row: EncodedKey;
  readonly entries: Entries;
  readonly renewed: ReadonlySet<EncodedKey>;
  readonly value: Uint8Array;
}

/** After a key that existed, this many attempts must find only new keys. So at most about 3% of the calls presume wrongly. */
const attemptsAfterUpdate = 32;
/** Later attempts read, so that presumptions cannot starve a transaction. */
const presumingAttemptsMax = 2;
/** A caller who allows few attempts needs them for real conflicts. */
export const attemptsLeftMin = 5;

/** The attempts that must still find only new keys before inserts skip their reads. A space starts at 1. */
const insertWaitsOf = perRouter(() => new WeakMap<SpaceDefinition, number>());

/** By attempt: the changed rows whose entries are not written yet. */
export const changedRows = new WeakMap<object, Map<EncodedKey, Key>>();

/** Includes all indexed rows that the attempt has changed so far, or waits to change. */
export function rowsChangedBy(tx: Transaction): ReadonlyMap<EncodedKey, Key> {
  const rows = changedRows.get(tx.attempt()) ?? new Map<EncodedKey, Key>();
  const queued = tx.queuedKeys.filter(isIndexed).map((key) => [encodeKey(key), key] as const);
  return queued.length === 0 ? rows : new Map([...rows, ...queued]);
}

export function isIndexed(key: Key): boolean {
  const space = spaceOf(key);
  return space !== undefined && (space.indexes.length > 0 || space.beforeWrite !== undefined);
}

/** For the rows of one attempt: call `read` and `plan` for each, and then `write`. */
export class EntryChanges {
  readonly #db: Handle<unknown>;
  readonly #tx: Transaction;
  readonly #rowCount: number;
  /** Whether the attempt may risk a rerun to save a read. */
  readonly #mayPresume: boolean;
  readonly #claims = new Claims();
  readonly #plans: Plan[] = [];
  /** By space: whether any of the keys that were read existed. */
  readonly #existed = new Map<SpaceDefinition, boolean>();

  constructor(db: Handle<unknown>, tx: Transaction, rowCount: number) {
    const attempt = tx.attempt();
    this.#db = db;
    this.#tx = tx;
    this.#rowCount = rowCount;
    // A rerun of a joined transaction repeats its work in the other databases.
    this.#mayPresume =
      attempt.number <= presumingAttemptsMax && attempt.attemptsLeft >= attemptsLeftMin && !joinedAttempts.has(attempt);
  }

  /** An error must not rest on a presumption, so a caller whose checks depend on the old row passes `needsOldRow`. */
  async read({ space, row, key, indexes }: ChangedRow, needsOldRow: boolean): Promise<RowChange> {
    const tx = this.#tx;
    const value = await tx.pendingValue(key);
    const oversized: DtpError[] = [];
    const entries = entriesOf(space, row, value, indexes, oversized);
    const unique = [...entries].filter(needsHolder);
    for (const entry of unique) this.#claims.add(row, entry);
    const mayBeNew =
      value !== null && !needsOldRow && oversized.length === 0 && entries.size <= entriesMax && !tx.hasRead(key);
    const isNew = mayBeNew && this.#presumesNew(space, key);
    const mayBeTaken = mayBeNew ? unique.filter(([, entry]) => !this.#presumesNew(space, entry.key)) : [];
    const [before] = await Promise.all([
      isNew ? { version: 0, value: null } : tx.committedValue(key),
      ...mayBeTaken.map((entry) => requireFree(tx, space, row, entry)),
    ]);
    return { before, value, entries, oversized, isChecked: mayBeNew };
  }

  /** `isExact`: the old row is known to have exactly its entries, so those that stay need neither a check nor a write. */
  async plan({ space, row, indexes, claim }: ChangedRow, change: RowChange, isExact: boolean): Promise<void> {
    const tx = this.#tx;
    const { before, value, entries } = change;
    const oversizedBefore: DtpError[] = [];
    const former = knownEntriesOf(space, row, before.value, indexes, oversizedBefore);
    if (entries.size > Math.max(entriesMax, former.size)) throw tooManyEntries(row, entries);
    // A row may keep a value that the build of the index has left out, but no row may get a new one.
    for (const error of change.oversized)
      if (!oversizedBefore.some(({ details }) => isDeepStrictEqual(details, error.details))) throw error;
    let obsolete = [...former].filter(([encoded]) => !entries.has(encoded));
    // A lookup finds the held rows of its later pages by their held entries.
    if (isExact && keepsExpiry(before, value) && !joinedAttempts.has(tx.attempt()))
      for (const [encoded, { index }] of former) if (!index.isOfTable) entries.delete(encoded);
    if (entries.size > entriesMax) throw tooManyEntries(row, entries);
    const isWide = former.size > (this.#rowCount === 1 ? entriesMax / 2 : entriesMax);
    if (isWide && tx.footprint.keyCount + obsolete.length + entries.size > limits.transactionKeysMax) {
      await deleteAfterCommit(this.#db, tx, { space, claim, row, obsolete });
      obsolete = [];
    }
    const unchecked = change.isChecked ? [] : [...entries].filter(needsHolder);
    const renewed = new Set(unchecked.map(([encoded]) => encoded).filter((each) => former.has(each) && this.#mayRenew));
    await Promise.all([
      ...unchecked.filter(([encoded]) => !renewed.has(encoded)).map((entry) => requireFree(tx, space, row, entry)),
      // The holders are needed below, and share this round trip.
      ...obsolete.filter(needsHolder).map(([, entry]) => tx.committedValue(entry.key)),
    ]);
    await deleteEntries(tx, row, obsolete);
    this.#plans.push({ row, entries, renewed, value: entryValue(row, value) });
  }

  /** It comes after all deletions, because one row may take the unique value that another gives up. */
  write(): void {
    const tx = this.#tx;
    for (const { row, entries, renewed, value } of this.#plans)
      entries.forEach((entry, encoded) => {
        if (entry.isGlobal === true) takeGlobal(tx, encoded, value, () => takenElsewhere(entry, row));
        else if (renewed.has(encoded)) tx.footprint.renew(entry.key, value);
        else tx.writeValue(entry.key, value);
      });
  }

  /** Whether the commit can check a unique entry in place of a read. Renewals must not use up the application's operations. */
  get #mayRenew(): boolean {
    if (!this.#mayPresume || this.#tx.attempt().number > 1 || this.#tx.footprint.operationCount > 0) return false;
    return !routerOf(this.#db).hasMemberBelow(levelOfRenewals);
  }

  /** Call it for a key that the attempt will set. If it returns false, the caller must read the key. */
  #presumesNew(space: SpaceDefinition, key: Key): boolean {
    const waits = insertWaitsOf(routerOf(this.#db));
    if (this.#mayPresume && waits.get(space) === 0 && this.#tx.presumeAbsent(key)) return true;
    if (this.#existed.size === 0) this.#tx.attempt().afterOutcome((outcome) => this.#learn(waits, outcome));
    if (!this.#existed.has(space)) this.#existed.set(space, false);
    this.#tx.committedValue(key).then(
      ({ value }) => value !== null && this.#existed.set(space, true),
      () => {}, // The caller's read reports it.
    );
    return false;
  }

  /** A lost attempt proves nothing: it may have computed its key from a stale counter. */
  #learn(waits: WeakMap<SpaceDefinition, number>, { kind }: Outcome): void {
    if (kind === 'retry') return;
    for (const [space, existed] of this.#existed)
      waits.set(space, existed ? attemptsAfterUpdate : Math.max(0, (waits.get(space) ?? 1) - 1));
  }
}

/** A duration counts from the commit, so it always moves the expiry. */
function keepsExpiry(before: Stored, value: Value): boolean {
  if (value === null || (hasExpiry(value) && value[1] === ExpiryKind.after)) return false;
  return dueMsOf(value, 0) === dueMsOf(before.value, before.version);
}
