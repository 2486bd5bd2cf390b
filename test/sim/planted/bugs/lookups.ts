/** Planted bugs in the short paths of `getMany`, lookups and indexed updates. */
import type { PlantedBug } from '../bug.ts';
import type { Trial } from '../hunt-run.ts';

const page = 'node/ranges/lookup-page.ts';
const lookup = 'client/data/indexes/lookup.ts';
const point = 'node/ranges/unique-entry.ts';
const unchanged = 'client/data/indexes/maintenance.ts';

const inTrial =
  (trial: Trial) =>
  (name: string, wrong: string, [module, find, replace]: readonly [string, string, string]): PlantedBug => ({
    name,
    wrong,
    trial,
    patches: [{ module, find, replace }],
  });
const seeded = inTrial('lookups');
const scripted = inTrial('lookupScripts');

export const lookupBugs: readonly PlantedBug[] = [
  seeded('lookup-many-unconfirmed', 'A node reports its copies as confirmed although one is stale.', [
    'node/commit/reads/client-reads.ts',
    '$stale === null ? $confirmed : $fallBack()',
    '$confirmed',
  ]),
  seeded('lookup-first-from-copies', 'The first row of a unique value comes from one replica.', [
    point,
    '$reads.get($keys, $deadline, $found, $fallBack)',
    'localEntries($keys, options) ? $found(localEntries($keys, options)!) : $fallBack()',
  ]),
  scripted('lookup-rows-of-other-time', 'The rows of a page are not read again when its timestamp rises.', [
    page,
    'this.$rows?.page.upTo === this.$at',
    'true',
  ]),
  scripted('lookup-entries-of-other-time', 'The entries of a page are not read again when its timestamp rises.', [
    page,
    'this.$entries.upTo < this.$at',
    'false',
  ]),
  scripted('lookup-entry-keeps-expiry', 'An update that changes the expiry leaves the entries alone.', [
    unchanged,
    '$isExact && keepsExpiry($before, $value)',
    '$isExact && $value !== null',
  ]),
  scripted('lookup-misses-rows', 'The timestamp of a page does not cover its rows.', [
    page,
    'isNewest: this.$isOpen',
    'isNewest: this.$isOpen && range.only === undefined',
  ]),
  scripted('lookup-misses-later-pages', 'The timestamp covers only the rows of the first page.', [
    page,
    '$page.next === null',
    'true',
  ]),
  scripted('lookup-goes-on-uncovered', 'A list that has skipped entries continues after its only page.', [
    lookup,
    '$decoded?.size === $limit',
    'true',
  ]),
  scripted('lookup-moved-row-uncovered', 'The only page has a row that has moved up since its timestamp was fixed.', [
    page,
    '!covered.has($key)',
    'false',
  ]),
  scripted('lookup-moved-time-uncovered', 'The only page is read again at the later timestamp of its state.', [
    lookup,
    'if ($entries.isOnlyPage) { $entries.rewindForAllPages(); return $firstPage($limit); }',
    '',
  ]),
  scripted('lookup-cursor-uncovered', 'The timestamp of a cursor covers only the rows of the first page.', [
    lookup,
    'RangeFlag.onlyPageIfNeeded',
    'RangeFlag.onlyPage',
  ]),
  scripted('lookup-counts-leftovers', 'A count includes the entries of rows that were deleted without a version.', [
    lookup,
    '!$trust.state.isClean',
    'false',
  ]),
  scripted('lookup-counts-expired', 'A count includes an entry whose row has expired.', [
    lookup,
    'summaryOf($rows).firstDueMs !== Infinity',
    'false',
  ]),
  scripted('lookup-counts-deleted-tenant', 'A count includes the entries that the deletion of a tenant has left.', [
    lookup,
    'versioning === undefined || tenant !== undefined',
    'versioning === undefined',
  ]),
  scripted('lookup-of-released-client', 'The timestamp for a released client covers only the entries.', [
    'node/ranges/client-ranges.ts',
    '!isSingleKey($range)',
    'false',
  ]),
  scripted('lookup-local-too-stale', 'A local page is fresh only for the partitions of its replica.', [
    'node/ranges/local/freshness.ts',
    'topology.own.length === topology.view.partitions',
    'true',
  ]),
  scripted('lookup-passes-held-row', 'A joined transaction holds a row without its entries.', [
    unchanged,
    '!joinedAttempts.has($tx.attempt())',
    'true',
  ]),
  scripted('lookup-first-expired', 'A point read returns a row that has expired.', [
    point,
    '$due > $clock.wallMs',
    'true',
  ]),
  scripted('lookup-entry-not-validated', 'A commit leaves out the unique entry that a lookup has read.', [
    'client/ranges/attempt-lists.ts',
    'this.$footprint.readListed($from, $version, $value)',
    'true',
  ]),
  scripted('lookup-renewal-unchecked', 'An update takes an unchanged unique value from another row.', [
    'node/commit/coordinator/operations.ts',
    'Buffer.compare($stored, $operand) !== 0',
    'false',
  ]),
];
