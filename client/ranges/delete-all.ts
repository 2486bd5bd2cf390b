/**
 * Deletes a range in batches. Each page lists current data, so the call needs no history however long it runs.
 * Sequences stay, because running clients still have blocks of their numbers.
 *
 * Nodes store keys in the order of their hashes. So the keys of many pages are sorted in that order first: a batch then
 * involves few partitions and one replica group, and a checkpoint rewrites few pages of the table.
 */
import { hasSequenceMark } from '../formats/sequence-mark.ts';
import { isErasureKey } from '../formats/tenant-keys.ts';
import { inspect } from '../inspect.ts';
import { decodeParts } from '../keys/key-parts.ts';
import { encodeKey, type EncodedKey, type Key, type KeyPart } from '../keys/keys.ts';
import { inSpace } from '../keys/space.ts';
import { flagOf, invalid, refuseUnknown, type WriteOptions } from '../options.ts';
import type { Router } from '../connection/routing.ts';
import type { FlatRows } from '../transaction/carried.ts';
import type { Transaction } from '../transaction/transaction.ts';
import { DtpError } from '../wire/errors.ts';
import { familyOf } from '../wire/placement/families.ts';
import { isFeatureKey } from '../wire/placement/feature-range.ts';
import { endOfKeys } from '../wire/placement/key-range.ts';
import { limits } from '../wire/limits.ts';
import { inTableOrder } from '../wire/placement/table-order.ts';
import { each } from '../wire/messages/flat.ts';
import { unpackRows, type Cell } from '../wire/messages/packed-rows.ts';
import type { Value, Version } from '../wire/messages/transaction.ts';
import { RangeFlag } from '../wire/messages/range-messages.ts';
import { present } from './instant.ts';
import { findOtherType } from './other-types.ts';
import { asking } from './page-call.ts';
import { Pager } from './pages.ts';
import { select, type Selection, type Selector } from './selector.ts';
import { inHalves, inParallel, inSlices } from './steps.ts';
import { reportingProgress, type Progress } from '../partial-work.ts';

/** `timeoutMs` applies to each batch. */
export interface DeleteAllOptions extends WriteOptions {
  /** Only count the keys that would be deleted. */
  dryRun?: boolean | undefined;
  /** Confirms a selector that is usually a mistake: `[]`, undefined conditions, or a bound of another type than some keys. */
  everything?: boolean | undefined;
  /** Called after each batch with the number of keys deleted so far. */
  onProgress?: ((deleted: number) => void) | undefined;
}

/** `value` is null unless the values are kept. */
interface Listed {
  readonly key: EncodedKey;
  readonly version: Version;
  readonly value: Value;
}

type Run = (fn: (tx: Transaction) => void, options: WriteOptions) => Promise<void>;

const optionNames: Record<keyof DeleteAllOptions, true> = {
  dryRun: true,
  everything: true,
  onProgress: true,
  timeoutMs: true,
  signal: true,
  protocol: true,
};
/** Kept small, because a transaction that needs one key of a batch waits for the whole batch. */
const stepKeysMax = 500;
const batchesAtOnce = 4;
/** The keys that are sorted together. The first windows are small, so that the deletion starts at once. */
const windowGrowth = 32;
const windowBytesMax = 32 * 1_024 * 1_024;
const rowOverheadBytes = 100;

export async function deleteAll(
  router: Router,
  run: Run,
  selector: Selector,
  options: DeleteAllOptions = {},
): Promise<number> {
  const { dryRun, everything, onProgress, calls } = deleteOptionsOf(options);
  if (dryRun) return countDeletable(router, selector, calls);
  const selection = select(selector, router.view.partitions);
  const { range, space, tenant } = selection;
  // Also guards the range of all string keys, which an accidentally empty variable would select.
  if (range.from <= encodeKey('') && range.to >= `\x02${endOfKeys}` && !everything) {
    const message =
      'selector: this would delete every key, or all that begin with a string. If that is intended, add { everything: true }.';
    throw new DtpError('invalid-argument', message, { argument: 'selector', value: selector });
  }
  if (!everything) refuseMissingValues(selector);
  const otherType = everything ? undefined : await findOtherType(router, selection, calls);
  if (otherType !== undefined) {
    const message =
      `selector: ${otherType}. Nothing was deleted. ` +
      'Give both bounds, of the same type as the keys to delete. To delete keys of all types, add { everything: true }.';
    throw new DtpError('invalid-argument', message, { argument: 'selector', value: selector });
  }
  // The values name the index entries to delete, and a list gets them for less than the transactions would.
  const keepsValues = (space?.indexes.length ?? 0) > 0;
  const pager = pagerOf(router, selection, calls);
  let deleted = 0;
  let uncertain = 0;
  const batchKeys = Math.ceil(stepKeysMax / (1 + (space?.indexes.length ?? 0)));
  const typed = (parts: KeyPart[]): Key => inSpace(space ?? tenant?.spaces.get(parts[1]), parts);
  const deleteIn = (tx: Transaction, rows: readonly Listed[]): void => {
    if (keepsValues && tx.attempt().number === 1) tx.footprint.offer(flatRowsOf(rows));
    for (const { key } of rows) tx.delete(typed(decodeParts(key)));
  };
  const deleteSome = async (rows: readonly Listed[]): Promise<void> => {
    await run((tx) => deleteIn(tx, rows), calls).catch((error: unknown) => {
      if (error instanceof DtpError && !error.definite) uncertain += rows.length;
      throw error;
    });
    deleted += rows.length;
    onProgress?.(deleted);
  };
  const deletePages = async (): Promise<number> => {
    for (let keysMax = stepKeysMax; !pager.isDone; keysMax *= windowGrowth) {
      const listed = await nextRows(pager, selection, keysMax, keepsValues);
      const rows = inTableOrder(listed, router.view.partitions, ({ key }) => key);
      refuseErasures(rows, everything && familyOf(range.from) === familyOf(range.to) ? familyOf(range.from) : null);
      await inParallel(inSlices(rows, batchKeys), batchesAtOnce, (batch) => inHalves(batch, deleteSome));
    }
    return deleted;
  };
  return reportingProgress(deletePages, () => deletionProgress(deleted, uncertain));
}

/** `uncertain` counts the keys of transactions whose outcome is unknown. */
export function deletionProgress(deleted: number, uncertain = 0): Progress {
  const summary = `deleteAll deleted ${deleted} of the keys${uncertain === 0 ? '' : `, and perhaps ${uncertain} more`}`;
  return { hasChanged: deleted + uncertain > 0, summary, counts: { deleted } };
}

/** A program that empties the plain keys of a space may not mean its families too. */
function refuseFamilies({ space, bounds }: Selection, lastKey = ''): void {
  if ([lastKey, ...bounds.map(([, key]) => key)].every((key) => familyOf(key) === null)) return;
  const message =
    `selector: the space ${inspect(space?.name)} has families. Nothing was deleted. ` +
    'Pass space.all to delete them too, or space.prefix() to delete only the plain keys.';
  throw new DtpError('invalid-argument', message, { argument: 'selector', space: space?.name });
}

/** Deleting its mark opens an erased tenant to late writers. `confirmed` is the one tenant for which the caller wants that. */
function refuseErasures(rows: readonly Listed[], confirmed: EncodedKey | null): void {
  const mark = rows.find(({ key }) => isErasureKey(key) && familyOf(key) !== confirmed)?.key;
  if (mark === undefined) return;
  const [tenant] = decodeParts(mark);
  const message = `The tenant ${inspect(tenant)} is erased, and deleting this range would open it to writes again.`;
  const advice = `If that is intended, delete the prefix ${inspect([tenant])} with the option everything.`;
  throw new DtpError('tenant-erased', message, { tenant, advice });
}

/** A variable that is accidentally undefined must not widen the range. */
function refuseMissingValues(selector: Selector): void {
  const missing = Object.entries(selector).filter(([, value]) => value === undefined);
  if (missing.length === 0) return;
  const message =
    `selector: no value for ${missing.map(([name]) => name).join(' or ')}. Nothing was deleted. ` +
    'To delete without that condition, leave it out, or add { everything: true }.';
  throw new DtpError('invalid-argument', message, { argument: 'selector', value: selector });
}

export async function countDeletable(router: Router, selector: Selector, calls: WriteOptions): Promise<number> {
  const selection = select(selector, router.view.partitions);
  const pager = pagerOf(router, selection, calls);
  let count = 0;
  while (!pager.isDone) count += (await nextRows(pager, selection, limits.pageRowsMax, false)).length;
  return count;
}

/** Only its value shows that a key is a sequence. Features have none. */
function pagerOf(router: Router, { range, gap, isBareSpace }: Selection, calls: WriteOptions): Pager {
  // In reverse, families come first. So the first rows of a bare space show whether it has any.
  const flags = (isFeatureKey(range.from) ? RangeFlag.keysOnly : 0) | (isBareSpace === true ? RangeFlag.reverse : 0);
  return new Pager(router, asking(router, calls), { range, gap, moment: present, flags });
}

async function nextRows(pager: Pager, selection: Selection, rowsMax: number, keepsValues: boolean): Promise<Listed[]> {
  const rows: Listed[] = [];
  for (let bytes = 0; !pager.isDone && rows.length < rowsMax && bytes < windowBytesMax;) {
    pager.moment = present;
    const page = await pager.next(Math.min(limits.pageRowsMax, rowsMax - rows.length));
    for (const [key, version, cell] of each<[EncodedKey, Version, Cell]>(unpackRows(page.rows), 3)) {
      const stored = cell instanceof Uint8Array ? cell : null;
      if (hasSequenceMark(stored)) continue;
      const value = keepsValues ? stored : null;
      rows.push({ key, version, value });
      bytes += rowOverheadBytes + key.length + (value?.length ?? 0);
    }
  }
  if (selection.isBareSpace === true) refuseFamilies(selection, rows[0]?.key);
  return rows;
}

const flatRowsOf = (rows: readonly Listed[]): FlatRows =>
  rows.flatMap(({ key, version, value }) => [key, version, value]);

interface CheckedOptions extends Pick<DeleteAllOptions, 'onProgress'> {
  readonly dryRun: boolean;
  readonly everything: boolean;
  /** For each step. */
  readonly calls: WriteOptions;
}

export function deleteOptionsOf(options: DeleteAllOptions): CheckedOptions {
  refuseUnknown(options, optionNames, 'the options of deleteAll');
  const { dryRun, everything, onProgress, ...calls } = options;
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalid('onProgress', 'a function', onProgress);
  return { dryRun: flagOf('dryRun', dryRun), everything: flagOf('everything', everything), onProgress, calls };
}
