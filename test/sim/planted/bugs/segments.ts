/** Mistakes in the segments of large leaves, and in the shortcuts of an exchange. */
import type { PlantedBug } from '../bug.ts';

const segments = 'node/store/segments/segments.ts';
const checkpoint = 'node/store/checkpoint/checkpoint.ts';
const ranges = 'node/anti-entropy/exchange-ranges.ts';

export const segmentBugs: readonly PlantedBug[] = [
  {
    name: 'log-ends-exchange',
    wrong: 'The end of the change log is taken for being in sync.',
    patches: [
      {
        module: 'node/anti-entropy/exchange.ts',
        find: '$current.catchUp = null;',
        replace: 'return this.#end($current);',
      },
    ],
  },
  {
    name: 'catch-up-completes-partition',
    wrong: 'A search for the versions above the start of a gap is taken for a whole comparison.',
    patches: [
      {
        module: 'node/anti-entropy/exchange-catch-up.ts',
        find: 'passed: () => {}',
        replace: 'passed: this.#options.passed',
      },
    ],
  },
  {
    name: 'log-of-copy-out-of-sync',
    wrong: 'A copy that is out of sync offers its change log.',
    patches: [
      { module: 'node/anti-entropy/exchange-log.ts', find: '$syncState.isInSync($partition)', replace: 'true' },
    ],
  },
  {
    name: 'range-equal-by-half-its-sum',
    wrong: 'A range is skipped although only 8 bytes of its sum match.',
    patches: [{ module: ranges, find: 'BigInt.asUintN(64, $total.b)', replace: '0n' }],
  },
  {
    name: 'range-equal-without-own-fence',
    wrong: 'The asker compares sums at a key that is no fence in its copy.',
    patches: [{ module: ranges, find: '$segments?.fence($index) === $key', replace: 'true' }],
  },
  {
    name: 'range-summed-beyond-bounds',
    wrong: 'The peer tells the sum of whole segments for a part that covers less.',
    patches: [{ module: ranges, find: '$isExact ? bytesOf($sums) : null', replace: 'bytesOf($sums)' }],
  },
  {
    name: 'segments-behind-checkpoint',
    wrong: 'A slice of a checkpoint has rows without their segments.',
    patches: [{ module: checkpoint, find: '$segments.putsInto($slice.puts);', replace: '' }],
  },
  {
    name: 'segments-behind-block',
    wrong: 'The batch of a block has rows without their segments.',
    patches: [
      {
        module: 'node/store/blocks/block-intake.ts',
        find: '$versions.segments.putsInto($intake.bookkeeping);',
        replace: '',
      },
    ],
  },
  {
    name: 'division-ignores-checkpoint',
    wrong: 'A division takes the entries that a running checkpoint has queued for not queued.',
    patches: [{ module: checkpoint, find: '$entry.isQueued = true;', replace: '' }],
  },
  {
    name: 'division-ignores-overlay',
    wrong: 'A division takes all entries of the overlay for queued.',
    patches: [{ module: 'node/store/overlay.ts', find: '!$placed.entry.isQueued', replace: 'false' }],
  },
  {
    name: 'segments-unchecked-at-start',
    wrong: 'Stored segments are used although they do not add up to the digest of their leaf.',
    patches: [{ module: segments, find: 'if (!$isWhole) this.reset($partition, $leaf);', replace: '' }],
  },
  {
    name: 'damaged-segments-trusted',
    wrong: 'The sums of a damaged partition prove ranges equal.',
    patches: [{ module: segments, in: 'trusted', find: 'this.distrusted.has($partition)', replace: 'false' }],
  },
  {
    name: 'segment-read-unchecked',
    wrong: 'A reader of a whole segment does not check its sum.',
    patches: [
      { module: 'node/store/segments/checked-rows.ts', find: '$sum?.equals($segment) === false', replace: 'false' },
    ],
  },
  {
    name: 'large-segment-unchecked',
    wrong: 'An exchange never reads a segment whole that is larger than a question.',
    patches: [{ module: 'node/anti-entropy/exchange-leaf.ts', find: '!$readsToEnd || $isEnough', replace: 'true' }],
  },
  {
    name: 'suspect-gap-unchecked',
    wrong:
      'Only the segments next to the last intact row are checked, and not those that a misled scan has passed over.',
    patches: [
      { module: 'node/store/reading/scan-guard.ts', in: 'reached', find: 'if ($isSuspect) $close', replace: '' },
    ],
  },
  {
    name: 'segments-below-level',
    wrong: 'Segments are written while the cluster can still roll back.',
    patches: [{ module: 'node/store/opening.ts', find: '$format.level >= levelOfSegments', replace: 'true' }],
  },
];
