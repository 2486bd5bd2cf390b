/** Reads all rows of a space, or all entries of an index, for work that may take longer than the nodes keep history. */
import type { Router } from '../../connection/routing.ts';
import { tenantMark } from '../../formats/tenant-keys.ts';
import { featureFamily } from '../../keys/feature-keys.ts';
import type { TenantFamily } from '../../keys/indexes.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import type { OperationOptions } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { limits } from '../../wire/limits.ts';
import { each } from '../../wire/messages/flat.ts';
import { unpackRows, type Cell } from '../../wire/messages/packed-rows.ts';
import { RangeFlag } from '../../wire/messages/range-messages.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import { keyBehind } from '../../wire/placement/key-range.ts';
import { ExpiryKind, withExpiry, withFixedExpiry } from '../../wire/values/expiry.ts';
import { present, type Moment } from '../../ranges/instant.ts';
import { asking } from '../../ranges/page-call.ts';
import { Pager, restOf } from '../../ranges/pages.ts';
import { isEmpty, selectionOf, type Scanned, type Selector } from '../../ranges/selector.ts';
import { TenantSpans } from './tenant-spans.ts';

export interface StoredRow {
  readonly key: EncodedKey;
  readonly version: Version;
  /** It can be written again without moving its expiry. */
  readonly value: Uint8Array;
}

export interface ScannedPage {
  /** At least one. */
  readonly rows: readonly StoredRow[];
  readonly moment: Moment;
}

export interface ScanOptions {
  /** Starts after this key. */
  readonly after?: EncodedKey | undefined;
  /** By default, each page has the data that is current when it is requested. */
  readonly moment?: Moment;
  /** The values are empty, apart from their expiry. */
  readonly keysOnly?: boolean;
}

const noValue = new Uint8Array(0);
const onlyExpiry = (dueMs: number): Uint8Array => (dueMs === 0 ? noValue : withExpiry(noValue, ExpiryKind.at, dueMs));

export type PlacedSpace = Pick<SpaceDefinition, 'name' | 'tenant'>;

/** The plain keys of a space and its families, or its rows in all tenants or in one. */
export function rowsOfSpace({ name, tenant }: PlacedSpace, family?: TenantFamily): Scanned[] {
  if (tenant === undefined) return [[name], { startsWith: [[name]] }];
  return [family === undefined ? new TenantSpans(tenant.name, [[tenant.space]]) : [family, tenant.space]];
}

/** With the local entries of all tenants. */
export function entriesOfIndexes({ name: space, tenant }: PlacedSpace, names: readonly string[]): Scanned[] {
  const shared = names.map((name) => entriesOfIndex(space, name));
  if (tenant === undefined || names.length === 0) return shared;
  const prefixes = names.map((name) => [tenantMark, tenant.space, name]);
  return [...shared, new TenantSpans(tenant.name, prefixes)];
}

export const entriesOfIndex = (space: string, name: string): Selector => ({
  startsWith: [featureFamily('index', space, name)],
});

/** The next page is requested while the caller works on one. All keys come in order, so one cursor serves all selectors. */
export async function* scan(
  router: Router,
  selectors: readonly Scanned[],
  calls: OperationOptions,
  { after, moment = present, keysOnly = false }: ScanOptions = {},
): AsyncGenerator<ScannedPage, void> {
  const selections = selectors.map((selector) => selectionOf(selector, router.view.partitions));
  for (const { range: whole, gap } of selections.sort((a, b) => (a.range.from < b.range.from ? -1 : 1))) {
    const range = after === undefined ? whole : restOf(whole, keyBehind(after), false);
    if (isEmpty(range)) continue;
    const flags = keysOnly ? RangeFlag.keysOnly : 0;
    // A scan that yields to commits would also yield to those of its own caller.
    const pager = new Pager(router, asking(router, calls), { range, gap, moment, flags, isUrgent: true });
    const read = async (): Promise<ScannedPage> => {
      pager.moment = moment;
      const packed = unpackRows((await pager.next(limits.pageRowsMax)).rows);
      const rows = [...each<[EncodedKey, Version, Cell]>(packed, 3)].map(([key, version, value]) => ({
        key,
        version,
        value: typeof value === 'number' ? onlyExpiry(value) : withFixedExpiry(value as Uint8Array, version),
      }));
      return { rows, moment: pager.moment };
    };
    for (let next: Promise<ScannedPage> | null = read(); next !== null;) {
      const page: ScannedPage = await next;
      next = pager.isDone ? null : read();
      next?.catch(() => {}); // The caller may stop before it asks for that page.
      if (page.rows.length > 0) yield page;
    }
  }
}

/** `forbidden` if the caller may not read all of these rows. */
export async function contentOfSpace(
  router: Router,
  rows: readonly Scanned[],
  moment: Moment,
  options: OperationOptions,
): Promise<'empty' | 'rows' | 'forbidden'> {
  try {
    for (const selector of rows) {
      const { range, gap } = selectionOf(selector, router.view.partitions);
      const pager = new Pager(router, asking(router, options), { range, gap, moment, flags: RangeFlag.keysOnly });
      while (!pager.isDone) if ((await pager.next(1)).count > 0) return 'rows';
    }
    return 'empty';
  } catch (error) {
    if (error instanceof DtpError && error.code === 'not-allowed') return 'forbidden';
    throw error;
  }
}
