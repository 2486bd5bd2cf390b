/** Mistakes in how replicas find out where they differ, and in what they tell each other then. */
import type { PlantedBug } from '../bug.ts';
import { needs } from '../directions.ts';

const versions = 'node/store/versions.ts';
const listing = 'node/anti-entropy/exchange-listing.ts';

export const healingBugs: readonly PlantedBug[] = [
  {
    name: 'digest-skips-overlay',
    faults: needs.absences,
    needsHealing: true,
    wrong: 'A version that replaces one in the overlay doesn’t change the digest.',
    patches: [{
      module: versions,
      find: 'this.digests.changeKey($partition, $leaf, $itemA, $itemB, $wasA, $wasB);',
      where: ['$covered: OverlayEntry | undefined'],
      replace: 'if ($covered === undefined) this.digests.changeKey($partition, $leaf, $itemA, $itemB, $wasA, $wasB);',
    }],
  },
  {
    name: 'digest-keeps-replaced',
    faults: needs.absences,
    needsHealing: true,
    wrong: 'A version that replaces another is added to the digest, and the other one not taken away: it tells what was ever here.',
    patches: [{
      module: versions,
      find: 'this.digests.changeKey($partition, $leaf, $itemA, $itemB, $wasA, $wasB)',
      replace: 'this.digests.changeKey($partition, $leaf, $itemA, $itemB, 0n, 0n)',
    }],
  },
  {
    name: 'prepared-values-travel',
    faults: needs.contention,
    wrong: 'Values are taken in with the vote, before anybody knows that they are committed, and so told to other replicas.',
    patches: [{
      module: 'node/commit/replica/ledger.ts',
      find: 'this.$lock($txn, $body);',
      where: ['const $body = this.parse($vote.body);', '$topology: Views', '$store: LedgerStore'],
      replace: `this.$lock($txn, $body);
    for (const [plantedAt, plantedIn] of $body.writePartitions.entries()) {
      if (!this.$topology.keeps(plantedIn)) continue;
      this.$store.install(plantedIn, $body.writeKeys[plantedAt]!, $txn.timestamp, $body.writeValues[plantedAt]!);
    }`,
    }],
  },
  {
    name: 'exchange-asks-first-page',
    faults: needs.absences,
    needsHealing: true,
    wrong: 'Of a leaf with more keys than fit a question only the first ones are asked about.',
    patches: [{ module: listing, find: '$end ?? $piece.cutAt', in: '#take', replace: '$end' }],
  },
  {
    name: 'exchange-hears-first-page',
    faults: needs.absences,
    needsHealing: true,
    wrong: 'An answer that tells of a part of a leaf is taken for all of it.',
    patches: [{ module: listing, find: '$i === $count - 1 ? $cutAt : null', replace: '$i < 0 ? $cutAt : null' }],
  },
  {
    name: 'exchange-trusts-newest',
    faults: needs.absences,
    needsHealing: true,
    wrong: 'What is newer than all that there is in a leaf is taken for all that is missing there.',
    patches: [{ module: 'node/anti-entropy/exchange-leaf.ts', find: 'have: packed($have)', replace: 'have: null' }],
  },
  {
    name: 'exchange-without-tombstones',
    workload: 'tokens',
    faults: needs.absences,
    needsHealing: true,
    wrong: 'An exchange tells what was written, and not what was deleted.',
    patches: [{
      module: 'node/anti-entropy/exchange-answers.ts',
      find: '$row.version > $upTo',
      where: ['$upTo: Version'],
      replace: '$row.tombstone || $row.version > $upTo',
    }],
  },
];
