/**
 * An operator can apply discarded writes later, but they were computed from the definitions and index entries of their time. In a
 * versioned space or a table, `checkSpaces` allows them only if the indexes stay complete and the unique values unique.
 */
import {
  compareClaim,
  isGuardedTable,
  spaceIdOf,
  spaceIdOfKey,
  spaceNameOfId,
  tableKeyOf,
  type SpaceId,
} from '../formats/space-record.ts';
import type { Router } from '../connection/routing.ts';
import { tenantSpaceIdOf } from '../formats/tenant-keys.ts';
import { each } from '../wire/messages/flat.ts';
import type { Key, Version } from '../wire/messages/transaction.ts';
import { recordIfAny } from '../data/spaces/records.ts';

export interface SpaceFindings {
  readonly spaceOf: (key: Key) => SpaceId | undefined;
  /** None of the writes to these spaces may be made. */
  readonly outdated: Set<SpaceId | undefined>;
  /** The definitions of tables, which the commit must validate. */
  readonly reads: { readonly key: Key; readonly seen: Version }[];
}

interface DiscardedTransaction {
  readonly writes: readonly { readonly key: Key; readonly changed: boolean }[];
  readonly claims: (string | number)[];
  readonly discardedAt: Version;
}

export async function checkSpaces(
  router: Router,
  { writes, claims, discardedAt }: DiscardedTransaction,
  versionOf: (key: Key) => Promise<Version>,
): Promise<SpaceFindings> {
  const claimed = new Map(each<[string, number]>(claims, 2));
  const claimedIds = new Set<SpaceId | undefined>([...claimed.keys()].map(spaceIdOf));
  // A write to a tenant always has a claim.
  const spaceOf = (key: Key): SpaceId | undefined =>
    claimedIds.has(tenantSpaceIdOf(key)) ? tenantSpaceIdOf(key) : spaceIdOfKey(key);
  const changed = new Set(writes.filter((write) => write.changed).map(({ key }) => spaceOf(key)));
  const findings: SpaceFindings = { spaceOf, outdated: new Set(), reads: [] };
  for (const id of new Set(writes.flatMap(({ key }) => spaceOf(key) ?? []))) {
    const name = spaceNameOfId(id);
    const record = await recordIfAny(router, name);
    if (record === undefined) continue;
    const isTable = isGuardedTable(record);
    if (record.version === 0 && !isTable) continue;
    const seen = isTable ? await versionOf(tableKeyOf(id)) : 0;
    const breaksIndex = changed.has(id) && (isTable || record.indexes.length > 0);
    if (compareClaim(claimed.get(name) ?? 0, record) !== 0 || seen > discardedAt || breaksIndex)
      findings.outdated.add(id);
    else if (isTable) findings.reads.push({ key: tableKeyOf(id), seen });
  }
  return findings;
}
