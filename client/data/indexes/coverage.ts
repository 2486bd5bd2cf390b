/**
 * A higher schema version can have other index functions than the one that built the index, so its lookups could miss rows. Until
 * `db.migrate` has confirmed the index, `Coverage` compares the rows with their entries before the first lookup. The option `migrate`
 * can change indexed values too, but no stored fact says whether it has, so a definition with it checks a sample.
 */
import type { Router } from '../../connection/routing.ts';
import { inspect } from '../../inspect.ts';
import type { DefinedIndex } from './states.ts';
import { otherFormOf, rowKeyIn, type Index } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import { inSpace, schemaVersionFor } from '../../keys/space.ts';
import { convertedOf, decodeOf } from '../../keys/stored.ts';
import type { OperationOptions } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { NEWEST } from '../../wire/messages/range-messages.ts';
import { dueMsOf } from '../../wire/values/expiry.ts';
import type { Moment } from '../../ranges/instant.ts';
import { asking } from '../../ranges/page-call.ts';
import { readMany } from '../../ranges/read-many.ts';
import { rowsOfSpace, scan, type ScannedPage, type StoredRow } from '../spaces/scan.ts';

/** A row and its entries expire in separate commits, so a row that is about to expire proves nothing. */
const expiryMarginMs = 10_000;
/** The first lookup waits for the check, so its size is limited unless it needs all rows. */
const checkedRowsMax = 20_000;
const checkedBytesMax = 32 * 1_024 * 1_024;
/** Of the plain keys, and again of the families. */
export const sampleRows = 100;

function expiresSoon(router: Router, { value, version }: StoredRow, moment: Moment): boolean {
  return (dueMsOf(value, version) ?? Infinity) <= router.wallMsAt(moment.at) + expiryMarginMs;
}

/** `expected` has entries with their rows. */
async function firstMissed(
  router: Router,
  index: Index,
  expected: readonly (readonly [entry: EncodedKey, row: EncodedKey])[],
  moment: Moment,
  calls: OperationOptions,
): Promise<EncodedKey | undefined> {
  const absentAmong = async (some: typeof expected): Promise<typeof expected> => {
    const keys = some.map(([entry]) => entry);
    const found = await readMany(router, asking(router, calls), keys, moment);
    const holderOf = (entry: EncodedKey): EncodedKey | null =>
      rowKeyIn(index, entry, decodeOf(index.stateKey, found.get(entry)?.value ?? null));
    return some.filter(([entry, row]) => holderOf(entry) !== row);
  };
  const absent = await absentAmong(expected);
  // Lookups also accept an entry that was written with the opposite `unique`.
  return (await absentAmong(absent.map(([entry, row]) => [otherFormOf(entry, row) ?? entry, row])))[0]?.[1];
}

/** The first of these rows that a lookup with this definition would miss. */
export function firstMissedOf(
  router: Router,
  { space, index, family }: DefinedIndex,
  { rows, moment }: ScannedPage,
  calls: OperationOptions,
): Promise<EncodedKey | undefined> {
  const expected: [EncodedKey, EncodedKey][] = [];
  for (const row of rows.filter((each) => !expiresSoon(router, each, moment))) {
    try {
      const value = decodeOf(inSpace(space, decodeParts(row.key)), row.value);
      for (const [entry, { isGlobal }] of index.entriesOf(row.key, value))
        if (family === undefined || isGlobal !== true) expected.push([entry, row.key]);
    } catch {
      // The schema or the index function rejects the value, so the entries that it should have are not known.
    }
  }
  return firstMissed(router, index, expected, moment, calls);
}

/** What one handle knows about one index. */
export class Coverage {
  /** The earliest timestamp at which a check has found no missing entry. */
  #coveredAt = Infinity;
  /** The next check starts at the page where the last one has failed, so that a failing lookup stays cheap. */
  #failedAfter: EncodedKey | undefined;
  #checkOfPresent: Promise<void> | undefined;
  /** The check has left out rows. */
  isPartial = false;
  readonly needsAllRows: boolean;
  #lastCheck: Promise<unknown> = Promise.resolve();

  constructor(needsAll: boolean) {
    this.needsAllRows = needsAll;
  }

  isKnownAt({ at }: Moment): boolean {
    return at === NEWEST ? this.#coveredAt < Infinity : this.#coveredAt <= at;
  }

  require(router: Router, defined: DefinedIndex, moment: Moment): Promise<void> {
    if (moment.at !== NEWEST) return this.#checkInTurn(router, defined, moment);
    this.#checkOfPresent ??= this.#checkInTurn(router, defined, moment).finally(
      () => (this.#checkOfPresent = undefined),
    );
    return this.#checkOfPresent;
  }

  /** One check also serves the snapshots that are taken while it runs. */
  #checkInTurn(router: Router, defined: DefinedIndex, moment: Moment): Promise<void> {
    const check = this.#lastCheck.then(() =>
      this.isKnownAt(moment) ? undefined : this.#check(router, defined, moment),
    );
    this.#lastCheck = check.catch(() => {});
    return check;
  }

  async #check(router: Router, defined: DefinedIndex, moment: Moment): Promise<void> {
    let at: number;
    try {
      if (this.#failedAfter !== undefined) await this.#checkRows(router, defined, moment, this.#failedAfter);
      this.#failedAfter = undefined;
      at = await this.#checkRows(router, defined, moment, undefined);
    } catch (error) {
      if (!(error instanceof DtpError) || error.code !== 'not-allowed') throw error;
      this.isPartial = true;
      at = 0;
    }
    this.#coveredAt = Math.min(this.#coveredAt, at);
  }

  /** Resolves to the timestamp of the check. */
  async #checkRows(router: Router, defined: DefinedIndex, moment: Moment, start?: EncodedKey): Promise<number> {
    let after = start;
    let at = Math.max(0, moment.at);
    let count = 0;
    let bytes = 0;
    const { space, family } = defined;
    const isOfOption = schemaVersionFor(space).version === 1;
    const firstRows = isOfOption ? sampleRows : undefined;
    const isCompared = ({ key, value }: StoredRow): boolean =>
      !isOfOption || space.validator?.needsMigrate(convertedOf(decodeParts(key), value)) === true;
    for await (const page of scan(router, rowsOfSpace(space, family), {}, { after, moment, firstRows })) {
      const isLarge = count >= checkedRowsMax || bytes >= checkedBytesMax;
      if (isLarge && !this.needsAllRows) {
        this.isPartial = true;
        break;
      }
      const missed = await firstMissedOf(router, defined, { ...page, rows: page.rows.filter(isCompared) }, {});
      if (missed !== undefined) {
        this.#failedAfter = after;
        throw mismatchError(defined, missed);
      }
      if (count === 0) at = page.moment.at;
      after = page.rows.at(-1)?.key;
      count += page.rows.length;
      for (const { value } of page.rows) bytes += value.length;
    }
    return at;
  }
}

/** For a row whose entries are not those that the definition gives it. */
export function mismatchError({ space, index }: DefinedIndex, row: EncodedKey): DtpError {
  const key = decodeParts(row);
  const advice =
    space.versioning === undefined
      ? 'If migrate, a default or the index function has changed, db.reindex(space) rebuilds the index.'
      : 'If a default or the index function has changed, raise the version. db.migrate(space) rebuilds the index.';
  const message = `The ${index.label} lacks the values that this definition gives the row ${inspect(key)}, so a lookup could miss rows.`;
  return new DtpError('index-not-built', `${message} ${advice}`, {
    space: index.space,
    index: index.name,
    key,
    advice,
  });
}
