/** Planted bugs in the copying of partitions in blocks, and in pages behind deleted keys. */
import type { PlantedBug } from '../bug.ts';

const blocks = 'node/store/blocks/blocks.ts';
const intake = 'node/store/blocks/block-intake.ts';
const index = 'node/store/blocks/deferred-index.ts';

export const copyingBugs: readonly PlantedBug[] = [
  {
    name: 'pending-block-unseen',
    trial: 'refills',
    wrong: 'Readers of the table do not see a block that is being written, so a commit takes its key for absent.',
    patches: [{ module: blocks, find: '$pendingRows.queued($rows);', replace: '$pendingRows.queued([]);' }],
  },
  {
    name: 'block-digests-in-later-batch',
    trial: 'refills',
    wrong: 'The digests of a block are written in the batch after its rows.',
    patches: [
      {
        module: blocks,
        find: '[...$rows, ...$bookkeeping, $marks.put()]',
        where: ['$tableWriter.write([...$rows, ...$bookkeeping, $marks.put()], $done)'],
        replace: '($tableWriter.write([...$rows, $marks.put()], () => {}), [...$bookkeeping, $marks.put()])',
      },
    ],
  },
  {
    name: 'index-mark-not-durable',
    trial: 'refills',
    wrong: 'A node does not remember after a crash that the keys of some blocks are not indexed.',
    patches: [
      { module: 'node/store/blocks/block-marks.ts', find: '$addBits(this.unindexed, $unindexed);', replace: '' },
    ],
  },
  {
    name: 'block-keys-not-indexed',
    trial: 'refills',
    wrong: 'The mark of a partition is cleared although its keys were not written to the index.',
    patches: [{ module: index, find: '$past.index.putsOf($keys)', replace: '[]' }],
  },
  {
    name: 'block-overwrites-overlay',
    trial: 'refills',
    wrong: 'A row of a block goes straight to the table although the overlay has a version of its key.',
    patches: [
      {
        module: intake,
        find: '$version > $tombstones.collected($partition) && $overlay.get($key) === undefined',
        replace: '$version > $tombstones.collected($partition)',
      },
    ],
  },
  {
    name: 'block-tombstones-uncounted',
    trial: 'refills',
    wrong: 'The tombstones of a block are not counted.',
    patches: [{ module: intake, find: 'if ($tombstone) this.$tombstones++;', replace: '' }],
  },
  {
    name: 'block-leaves-seem-old',
    trial: 'snapshots',
    wrong: 'A block does not raise the newest version of its leaves, so the history transfer skips its keys.',
    patches: [
      { module: 'node/store/versions.ts', find: 'this.newest.raise($partition, $leaf, $rows.newest);', replace: '' },
    ],
  },
  {
    name: 'filled-page-of-two-timestamps',
    trial: 'snapshots',
    wrong: 'The rest of a page behind deleted keys is read at a later timestamp.',
    patches: [{ module: 'node/ranges/sparse-pages.ts', find: 'isNewest: false', replace: 'isNewest: true' }],
  },
];
