/** Mistakes in the key filter, each of which reports a stored key as absent. */
import type { Patch, PlantedBug } from '../bug.ts';

function bug(name: string, wrong: string, patch: Omit<Patch, 'module'>): PlantedBug {
  return { name, wrong, patches: [{ module: 'node/store/filter/key-filter.ts', ...patch }] };
}

export const keyFilterBugs: readonly PlantedBug[] = [
  bug('filter-ignores-blocks', 'A leaf stays known although a block or a repair has changed its digest.', {
    find: '$digests.onBulkChange = $forget;',
    replace: '',
  }),
  bug('filter-misses-write-while-loading', 'A key is not added if its leaf is still being loaded.', {
    in: 'changed',
    find: '$state === $states.unknown',
    replace: '$state !== $states.known',
  }),
  bug('filter-trusts-empty-digests', 'A table counts as new although it has damaged rows.', {
    find: '$row === undefined && $digests.isAllEmpty',
    replace: '$digests.isAllEmpty',
  }),
  bug('filter-trusts-empty-table', 'A table counts as new although its digests count rows.', {
    find: '$row === undefined && $digests.isAllEmpty',
    replace: '$row === undefined',
  }),
  bug('filter-trusts-damaged-leaf', 'A leaf becomes known although its rows did not match their sums.', {
    find: '$segments.distrusted.has($partition) || $isReported',
    replace: 'false',
  }),
  bug('filter-resumes-within-segment', 'A load goes on within a segment, which is then never compared with its sum.', {
    find: 'this.$addRows($partition, $leaf, $divided?.fence($first) ?? null)',
    replace: 'this.$addRows($partition, $leaf, $first === 0 ? null : `${$divided?.fence($first)}\\0`)',
  }),
  bug('filter-forgets-longer-keys', 'A list takes a family for a single key.', {
    find: '$family !== null && $family.length < $key.length',
    replace: '$family !== null && $family.length > $key.length',
  }),
  bug('filter-cleared-but-trusted', 'The leaves stay known when the filter starts again.', {
    find: 'this.$states.fill($state.unknown);',
    replace: '',
  }),
];
