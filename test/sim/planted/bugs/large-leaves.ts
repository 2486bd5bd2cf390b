/** Mistakes in backups, verification and repairs that leave out segments. */
import type { Patch, PlantedBug } from '../bug.ts';

const copy = 'client/backup/format2/copy-leaves.ts';
const segments = 'node/store/segments/segments.ts';
const repair = 'node/store/segments/segment-repair.ts';

const inScript = (name: string, wrong: string, patch: Patch): PlantedBug => ({
  name,
  trial: 'largeLeaves',
  wrong,
  patches: [patch],
});
const inUnitTest = (name: string, wrong: string, patch: Patch): PlantedBug => ({ name, wrong, patches: [patch] });

export const largeLeafBugs: readonly PlantedBug[] = [
  inScript('backup-trusts-version-bounds', 'A backup reads only the changed ranges, without proof for the rest.', {
    module: copy,
    find: '$reported.equals($outside)',
    in: 'matchBase',
    replace: 'true',
  }),
  inScript('backup-ranges-of-one-replica', 'A backup reads only the ranges that the first replica has changed.', {
    module: copy,
    find: '$snapshot.changesOf($layout, $leaf, $since)',
    replace:
      '$snapshot.changesOf($layout, $leaf, $since)' +
      ".then((planted) => ('rows' in planted ? planted : { replicas: planted.replicas.slice(0, 1) }))",
  }),
  inScript('backup-ranges-without-history', 'A backup takes the present rows of a changed range.', {
    module: 'node/backup/leaf-reads.ts',
    in: 'readRanges',
    find: '$wanted.at',
    replace: 'Infinity',
  }),
  inUnitTest('backup-seeks-past-block', 'The search in a base passes a block that ends with the wanted key.', {
    module: 'client/backup/format2/seek-rows.ts',
    find: '$last.get($block) < $position',
    replace: '($last.get($block) as string) <= $position',
  }),
  inScript('verify-ignores-digests', 'Parts of a page count as equal if they end at the same keys.', {
    module: 'client/admin/verify-pages.ts',
    find: '$parts[0]?.digest === $first.digest',
    replace: 'true',
  }),
  inUnitTest('verify-skips-unaligned-page', 'A page is not compared if its replicas have no part that ends alike.', {
    module: 'client/admin/verify-pages.ts',
    find: '[[$after, $next]]',
    replace: '[]',
  }),
  inUnitTest('rest-counts-overlay-tombstones', 'The digest of the unchanged ranges overlooks the overlay.', {
    module: segments,
    find: '$total = plus($total, excludedBy($entry));',
    replace: '',
  }),
  inUnitTest('block-cut-ignores-overlay', 'Segments that a block cuts count the overlay as part of the table.', {
    module: 'node/store/segments/division.ts',
    in: 'cut',
    find: '$takeOutOverlay($entries, $parts, $old.newest);',
    replace: '',
  }),
  inUnitTest('load-passes-unread-leaf', 'A bulk load counts a leaf as complete that it could not compare.', {
    module: 'node/backup/load-requests.ts',
    find: '$differing.push(...$found.unread);',
    replace: '',
  }),
  inUnitTest(
    'backup-skips-segment-sums',
    'A full backup does not compare the segments that it reads with their sums.',
    { module: 'node/store/blocks/blocks.ts', find: '$segments.at($index).newest <= $at', replace: 'false' },
  ),
  inUnitTest('repair-keeps-lost-tombstone', 'A repaired segment still counts a tombstone that it has lost.', {
    module: segments,
    find: 'minus($old.excluded as Excluded, $lost)',
    replace: '$old.excluded',
  }),
  inUnitTest('repair-without-segment-rows', 'A repair does not write the digests and segments that it has corrected.', {
    module: repair,
    find: '$versions.segments.putsInto([$digests])',
    replace: '[]',
  }),
  inUnitTest(
    'repair-trusts-misled-search',
    'A repair takes the rows that a search beside a damaged row has returned.',
    { module: repair, find: '$isMisled = true;', replace: 'return;' },
  ),
  inUnitTest('repair-forgets-lost-range', 'The history transfer after a repair leaves out the repaired segments.', {
    module: 'node/store/damage.ts',
    find: '$lost?.add($step.range);',
    replace: '',
  }),
  inUnitTest('lost-ranges-outlive-other-loss', 'A partition that may have lost anything gets only some history.', {
    module: 'node/store/sync-state.ts',
    in: 'markOutOfSync',
    find: 'this.#lost.delete($partition);',
    replace: '',
  }),
  inUnitTest('repair-forgets-unplaced-damage', 'After a restart, a repair reads no segment of a damaged partition.', {
    module: 'node/store/damage.ts',
    find: '$suspects?.filter($isSkipped) ?? $all',
    replace: '$suspects?.filter($isSkipped) ?? []',
  }),
];
