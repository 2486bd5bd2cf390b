/** `db.usage`: finds out what fills the database, by reading all keys that the caller may read. */
import { isUnder, rightsOf } from './own-rights.ts';
import type { Router } from '../connection/routing.ts';
import { isIndexKey } from '../formats/space-record.ts';
import { tenantIdOf, tenantMark } from '../formats/tenant-keys.ts';
import { featurePrefix } from '../keys/feature-keys.ts';
import type { EncodedKey } from '../keys/keys.ts';
import { encodePrefix } from '../keys/prefix.ts';
import { requireTenant, type SelectedTenant } from '../keys/tenant-selector.ts';
import type { TenantSelector } from '../keys/tenant.ts';
import { checkOptions, checkRange, invalid, type OperationOptions } from '../options.ts';
import { present } from '../ranges/instant.ts';
import { asking } from '../ranges/page-call.ts';
import { Pager } from '../ranges/pages.ts';
import { TenantSpans } from '../data/spaces/tenant-spans.ts';
import { DtpError } from '../wire/errors.ts';
import { limits } from '../wire/limits.ts';
import { RowReader } from '../wire/messages/packed-rows.ts';
import { RangeFlag } from '../wire/messages/range-messages.ts';
import { keyRange } from '../wire/placement/key-range.ts';
import { listedMax, UsageTally } from './usage-tally.ts';
import type { FamilyUsage, FeatureUsage, IndexUsage, Size, SpaceUsage, TenantUsage } from './usage-tally.ts';

/** `timeoutMs` applies to each page. */
export interface UsageOptions extends OperationOptions {
  /** Reads only the space of this name, and its indexes. By default, everything is read. */
  space?: string | undefined;
  /** Reads only this tenant, without its entries in global indexes. By default, all tenants are read. */
  tenant?: TenantSelector | undefined;
  /** How many of the largest families and tenants to list; by default 10, and at most 1,000. */
  families?: number | undefined;
  /** Called after each page with the totals so far. */
  onProgress?: ((total: Size) => void) | undefined;
}

/** Each list has the largest entries first, and at most 1,000. */
export interface Usage extends Size {
  /** The rows of each space, plain and in families, without its indexes. */
  readonly spaces: readonly SpaceUsage[];
  /** The entries of each index. */
  readonly indexes: readonly IndexUsage[];
  /** The rows of queues, workflows and other features. */
  readonly features: readonly FeatureUsage[];
  /** What is in none of those three lists, such as keys that are a single string. */
  readonly other: Size;
  /** The largest families of the application. Their keys also count for their spaces. */
  readonly families: readonly FamilyUsage[];
  /** The largest tenants, with their rows and local index entries. Those also count for spaces such as `org/ticket`. */
  readonly tenants: readonly TenantUsage[];
  /** False if the user may read only a part of the keys. The figures are then those of that part. */
  readonly isComplete: boolean;
}

const optionNames = { space: true, tenant: true, families: true, onProgress: true, timeoutMs: true, signal: true };

export async function usage(router: Router, options: UsageOptions = {}): Promise<Usage> {
  checkOptions(options, optionNames, 'the options of usage');
  const { space, tenant, families = 10, onProgress, ...calls } = options;
  if (space !== undefined && typeof space !== 'string') throw invalid('space', 'the name of a space', space);
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalid('onProgress', 'a function', onProgress);
  checkRange('families', families, 1, listedMax);
  const selected = tenant === undefined ? undefined : requireTenant('tenant', tenant);
  const { readable, tenantNames } = await rightsOf(router, calls);
  const tally = new UsageTally(families, tenantNames);
  const { wanted, only } = scopeOf(space, selected, tenantNames);
  const prefixes = within(wanted, readable);
  if (prefixes.length === 0) throw new DtpError('not-allowed', 'This user may read none of these keys.');
  for (const prefix of prefixes) await scan(router, prefix, tally, calls, only, () => onProgress?.({ ...tally.total }));

  const spaces = tally.spaces.sorted;
  for (const each of spaces.filter((found) => tally.withoutPlainKeys.has(found))) {
    const plain = new UsageTally(1);
    for (const prefix of within([encodePrefix([each.space])], readable)) await scan(router, prefix, plain, calls);
    each.keys += plain.spaces.sorted[0]?.keys ?? 0;
    each.bytes += plain.spaces.sorted[0]?.bytes ?? 0;
  }
  const lists = {
    spaces: spaces.sort((a, b) => b.bytes - a.bytes),
    indexes: tally.indexes.sorted,
    features: tally.features.sorted,
  };
  const rest = (field: keyof Size): number =>
    Math.max(
      0,
      Object.values(lists)
        .flat()
        .reduce((left, each) => left - each[field], tally.total[field]),
    );
  return {
    ...tally.total,
    ...lists,
    other: { keys: rest('keys'), bytes: rest('bytes') },
    families: tally.families.sorted,
    tenants: tally.tenants.sorted,
    isComplete: wanted.every((prefix) => prefixes.includes(prefix)),
  };
}

/** `only` is set for a space in tenants, whose keys lie between those of other spaces. */
function scopeOf(
  space: string | undefined,
  tenant: SelectedTenant | undefined,
  tenantNames: ReadonlySet<string>,
): { wanted: EncodedKey[]; only?: TenantSpans } {
  if (space === undefined) return { wanted: [tenant?.encoded ?? ''] };
  const name = (tenant?.family[0] as string | undefined) ?? tenantIdOf(space);
  if (name === undefined || (tenant === undefined && !tenantNames.has(name)))
    return { wanted: [[space], [[space]], featurePrefix('index', space)].map(encodePrefix) };
  const own = tenantIdOf(space) === name ? space.slice(name.length + 1) : space;
  const only = new TenantSpans(name, [[own], [tenantMark, own]]);
  return {
    wanted: tenant === undefined ? [only.from, encodePrefix(featurePrefix('index', space))] : [tenant.encoded],
    only,
  };
}

/** The prefixes of the keys that both lists cover, in key order and without overlaps. */
export function within(wanted: readonly EncodedKey[], readable: readonly EncodedKey[]): EncodedKey[] {
  const common = wanted.flatMap((a) => readable.flatMap((b) => (isUnder(a, b) ? [b] : isUnder(b, a) ? [a] : [])));
  const prefixes: EncodedKey[] = [];
  for (const prefix of common.sort())
    if (prefixes.length === 0 || !isUnder(prefixes.at(-1) as EncodedKey, prefix)) prefixes.push(prefix);
  return prefixes;
}

/** Each page reads current data, so the scan needs no history. The nodes slow bulk reads down while they have other work. */
async function scan(
  router: Router,
  prefix: EncodedKey,
  tally: UsageTally,
  options: OperationOptions,
  only?: TenantSpans,
  onPage?: () => void,
): Promise<void> {
  const range = keyRange(prefix, `${prefix}\xff`, router.view.partitions);
  // As an urgent scan, it does not hold the history of its pages.
  const pager = new Pager(router, asking(router, options), {
    range,
    moment: present,
    flags: RangeFlag.bulk,
    isUrgent: true,
  });
  while (!pager.isDone) {
    pager.moment = present;
    const { rows } = await pager.next(limits.pageRowsMax);
    for (const row = new RowReader(rows); row.hasRow; row.advance())
      if (typeof row.bareCell === 'number' && (only?.has(row.key) !== false || isIndexKey(row.key)))
        tally.add(row.key, row.valueEnd - row.valueAt);
    onPage?.();
  }
}
