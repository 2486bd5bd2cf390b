/** Mistakes in what removes data: the collection of tombstones, the end of retention, and the scrub. */
import type { PlantedBug } from '../bug.ts';
import { needs } from '../directions.ts';

const collection = 'node/anti-entropy/tombstone-collection.ts';
const versions = 'node/store/versions.ts';
const tombstones = 'node/store/tombstones.ts';

export const collectingBugs: readonly PlantedBug[] = [
  {
    name: 'collected-without-all',
    scenario: 'unevenCollection',
    workload: 'tokens',
    faults: needs.contention,
    wrong: 'Tombstones go although a replica of the partition has not answered, or has answered otherwise.',
    patches: [{ module: collection, find: '$first !== undefined && $digests.every($isEqual)', replace: '$first !== undefined' }],
  },
  {
    name: 'collected-without-bar',
    workload: 'tokens',
    faults: needs.contention,
    wrong: 'Replicas answer for their cuts and go on voting for writes before them.',
    patches: [{
      module: collection,
      find: 'for (const $partition of $partitions) if ($topology.isMine($partition)) $ledger.raiseReadWatermark($partition, $at);',
      replace: '',
    }],
  },
  {
    name: 'collected-without-draining',
    workload: 'tokens',
    faults: needs.contention,
    wrong: 'A replica answers for its cut while a write before it, which it voted for, is undecided.',
    patches: [{ module: collection, find: '$isCutThere($partition) && !$undecided.has($partition)', replace: '$isCutThere($partition)' }],
  },
  {
    name: 'collected-comes-back',
    workload: 'tokens',
    faults: needs.contention,
    needsHealing: true,
    wrong: 'What is older than all that was collected is taken in for a key that is absent.',
    patches: [{
      module: versions,
      find: '$before.version === 0 ? this.tombstones.collected($partition) : $before.version', replace: '$before.version',
    }],
  },
  {
    name: 'collected-after-damage',
    workload: 'tokens',
    faults: needs.rot,
    needsHealing: true,
    wrong: 'A partition that has lost rows still takes absent keys for deleted ones.',
    patches: [
      { module: tombstones, in: 'forgetCollected', find: 'this.setCollected($partition, 0);', replace: '' },
      { module: tombstones, in: 'forgetCollected', find: 'this.setTableCollected($partition, 0);', replace: '' },
    ],
  },
  {
    name: 'absence-not-told',
    workload: 'tokens',
    faults: needs.contention,
    wrong: 'A majority does not tell up to when it knows that a key is absent, so who has read that at a replica which knows less '
      + 'finds it out of date again and again.',
    patches: [{
      module: 'node/commit/reads/quorum-reads.ts',
      find: '$value === null ? Math.max($version, $absentAt) : $version', replace: '$version',
    }],
  },
  {
    name: 'never-collected',
    workload: 'tokens',
    needsHealing: true,
    wrong: 'Tombstones are kept for ever.',
    patches: [{ module: collection, find: 'if ($nowMs() >= this.$nextAtMs) this.$begin();', replace: '' }],
  },
  {
    name: 'outcomes-never-forgotten',
    needsHealing: true,
    wrong: 'The outcomes of finished transactions are kept for ever.',
    patches: [{ module: 'node/commit/replica/ledger.ts', find: 'this.$retained.expire(this.$nowMs());', replace: '' }],
  },
  {
    name: 'scrub-trusts-digests',
    faults: needs.rot,
    needsHealing: true,
    wrong: 'A scrub looks at checksums alone: a row that is gone has none.',
    patches: [{ module: 'node/store/reading/branch-reading.ts', find: '$digests.branchIs($partition, $branch, $lanes)',
      replace: '$lanes.length > 0' }],
  },
];
