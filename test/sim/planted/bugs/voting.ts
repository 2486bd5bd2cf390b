/** Mistakes in what a replica votes on, what it locks, and what it applies. */
import type { PlantedBug } from '../bug.ts';
import { needs } from '../directions.ts';

const ledger = 'node/commit/replica/ledger.ts';
const reads = 'node/commit/reads/quorum-reads.ts';

export const votingBugs: readonly PlantedBug[] = [
  {
    name: 'stale-read-accepted',
    faults: needs.contention,
    wrong: 'A replica votes OK although it holds a newer version than the transaction has read.',
    patches: [{ module: ledger, in: 'objection', find: 'if ($version > 0 && $isInSync) return $objection;', replace: '' }],
  },
  {
    name: 'reads-not-locked',
    workload: 'skew',
    faults: needs.contention,
    wrong: 'A vote locks what is written only, so two transactions that each write what the other reads both commit.',
    patches: [{ module: ledger, find: 'this.locks.lockShared($key, $txn);', replace: '' }],
  },
  {
    name: 'absent-since-when',
    workload: 'tokens',
    faults: needs.contention,
    wrong: 'Who reads an absent key and adds to it has to know since when it is absent, and operations don’t: the two never agree.',
    patches: [{
      module: 'client/transaction/footprint.ts',
      find: '$value === null && $change !== null && $changes.length > 0',
      replace: '$value === null && $change !== null && $changes.length < 0',
    }],
  },
  {
    name: 'votes-past-a-writer',
    faults: needs.contention,
    wrong: 'A replica votes OK on a read of a key that another transaction has locked for writing.',
    patches: [{
      module: ledger,
      find: 'if ($holder !== null) return $objection;', where: ['const $holder = this.locks.holderOf($key, false);'], replace: '',
    }],
  },
  {
    name: 'votes-past-a-reader',
    scenario: 'lateDecisions',
    workload: 'multi',
    faults: needs.contention,
    wrong: 'A replica votes OK on a write of a key that another transaction has locked for reading.',
    patches: [{ module: ledger, find: 'this.locks.holderOf($key, true)', replace: 'this.locks.holderOf($key, false)' }],
  },
  {
    name: 'timestamp-not-above-version',
    scenario: 'laggingReplica',
    faults: needs.contention,
    wrong: 'The timestamp voted is the one proposed, even where the replica holds a newer version: a slow clock’s write gets lost.',
    patches: [{
      module: ledger,
      find: 'Math.max($timestamp, this.$latest($partition, $key) + 1, this.readWatermark($partition) + 1)',
      replace: 'Math.max($timestamp, this.readWatermark($partition) + 1)',
    }],
  },
  {
    name: 'older-version-overwrites',
    faults: needs.contention,
    needsHealing: true,
    wrong: 'A version that comes late, from a slow outcome or a slow read, replaces a newer one.',
    patches: [{
      module: 'node/store/versions.ts',
      find: '$version <= ($before.version === 0 ? $collected : $before.version)', replace: '$version === $before.version',
    }],
  },
  {
    name: 'get-ignores-locks',
    scenario: 'lateDecisions',
    faults: needs.contention,
    wrong: 'A linearizable read doesn’t wait for the writer that holds the key, which may be committed already.',
    patches: [{ module: reads, in: 'onPeek', find: 'this.$whenUnlocked($keys, $answer);', replace: '$answer();' }],
  },
  {
    name: 'get-from-one-replica',
    scenario: 'laggingReplica',
    faults: needs.contention,
    wrong: 'A linearizable read believes the first replica that answers.',
    patches: [
      { module: reads, find: '$state.answers < $state.group.majority', replace: '$state.answers < ($state.valueAt === null ? 1 : $state.group.majority)' },
      {
        module: reads,
        find: 'if ($round.$keys.every(isComplete)) $finish', replace: 'if ($round.$keys.every((state) => state.valueAt === null)) $finish',
      },
    ],
  },
  {
    name: 'confirm-ignores-locks',
    faults: needs.contention,
    wrong: 'The check of a read-only transaction doesn’t wait for writers, so half of what one of them wrote may be seen.',
    patches: [{ module: reads, in: 'onConfirm', find: 'this.$whenUnlocked($keys, $answer);', replace: '$answer();' }],
  },
  {
    name: 'confirm-by-one-replica',
    faults: needs.contention,
    wrong: 'The check of a read-only transaction believes the first replica that answers.',
    patches: [{ module: reads, find: '!$round.$keys.every(isComplete)', replace: '$round.$keys.some((state) => state.answers < 1)' }],
  },
];
