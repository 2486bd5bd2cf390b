/** Mistakes in the shortcuts of sweeps, absence checks, checkpoints and embedded reads. */
import type { PlantedBug } from '../bug.ts';

export const shortcutBugs: readonly PlantedBug[] = [
  {
    name: 'sweep-trusts-list',
    wrong: 'A listed key is removed although it has a value again.',
    patches: [
      { module: 'node/store/versions.ts', in: 'removeIfCollected', find: '!isTombstone($head)', replace: 'false' },
    ],
  },
  {
    name: 'sweep-ignores-collected',
    wrong: 'A listed key is removed although its newer tombstone is not collected.',
    patches: [
      {
        module: 'node/store/versions.ts',
        in: 'removeIfCollected',
        find: '$head.version > this.tombstones.collected($partition)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'sweep-before-table',
    wrong: 'A tombstone is removed while the table still has the older value.',
    patches: [
      {
        module: 'node/store/tombstone-sweep.ts',
        find: '$row !== undefined && looksLikeTombstone($row)',
        replace: '$row !== undefined',
      },
    ],
  },
  {
    name: 'sweep-only-by-list',
    wrong: 'Tombstones that no list has stay for ever.',
    patches: [{ module: 'node/store/tombstone-sweep.ts', find: '$unlisted > 0', replace: 'false' }],
  },
  {
    name: 'lists-below-level',
    wrong: 'Tombstone lists are written while the cluster can still roll back.',
    patches: [{ module: 'node/store/opening.ts', find: '$format.level >= levelOfTombstoneLists', replace: 'true' }],
  },
  {
    name: 'gap-outlives-checkpoint',
    wrong: 'A gap counts as confirmed after a checkpoint has written into it.',
    patches: [
      { module: 'node/store/checkpoint/checkpoint.ts', find: '$parts.versions.absence.forgetGaps();', replace: '' },
    ],
  },
  {
    name: 'gap-outlives-block',
    wrong: 'A gap counts as confirmed after a block has written into it.',
    patches: [
      { module: 'node/store/versions.ts', in: 'addedToTable', find: 'this.absence.forgetGaps();', replace: '' },
    ],
  },
  {
    name: 'gap-beyond-neighbour',
    wrong: 'A gap includes the rows after it.',
    patches: [
      { module: 'node/store/reading/family-gaps.ts', in: 'exclude', find: 'this.before = $stored;', replace: '' },
    ],
  },
  {
    name: 'replay-unbounded',
    wrong: 'A checkpoint waits however long the replay would take.',
    patches: [
      {
        module: 'node/store/checkpoint/postponement.ts',
        in: 'isReplayTooLong',
        find: 'this.$cost($journalBytes) >= this.$costMax',
        replace: 'false',
      },
    ],
  },
  {
    name: 'direct-read-of-one-replica',
    wrong: 'One of several replicas answers a read alone.',
    patches: [{ module: 'node/commit/reads/direct-reads.ts', find: '$group.members.length > 1', replace: 'false' }],
  },
  {
    name: 'direct-read-past-lock',
    wrong: 'A direct read ignores a lock.',
    patches: [
      {
        module: 'node/commit/reads/direct-reads.ts',
        find: '$ledger.locks.holderOf($key, false) !== null',
        replace: 'false',
      },
    ],
  },
  {
    name: 'direct-read-past-hold',
    wrong: 'A direct read ignores a hold.',
    patches: [
      {
        module: 'node/commit/reads/direct-reads.ts',
        find: '$ledger.heldKeys.holdOn($key, $partition, false) !== undefined',
        replace: 'false',
      },
    ],
  },
  {
    name: 'direct-read-of-damage',
    wrong: 'A direct read takes a damaged row for absent.',
    patches: [
      { module: 'node/commit/reads/direct-reads.ts', find: '$syncState.isInSync($partition)', replace: 'true' },
    ],
  },
  {
    name: 'direct-read-of-expired',
    wrong: 'A direct read returns expired values.',
    patches: [{ module: 'node/commit/reads/direct-reads.ts', find: 'hasExpiry($value)', replace: 'false' }],
  },
  {
    name: 'direct-read-while-loading',
    wrong: 'A direct read shows a partly restored database.',
    patches: [{ module: 'node/commit/reads/direct-reads.ts', find: '$loading.status !== null', replace: 'false' }],
  },
  {
    name: 'direct-read-unaudited',
    wrong: 'A direct read bypasses the audit log.',
    patches: [
      {
        module: 'node/node.ts',
        find: '$accepted.open && $identity === null && $audited === null',
        replace: '$accepted.open',
      },
    ],
  },
  {
    name: 'direct-read-overtakes',
    wrong: 'A direct read overtakes a write of its caller.',
    patches: [
      {
        module: 'client/connection/peer.ts',
        in: 'directRead',
        find: '$small.inFlight + $large.inFlight > 0',
        replace: 'false',
      },
    ],
  },
  {
    name: 'direct-reads-never-yield',
    wrong: 'A loop of direct reads blocks the event loop.',
    patches: [{ module: 'node/embedded/memory-connection.ts', find: 'isWithinSlice()', replace: 'true' }],
  },
];
