/** Planted bugs in the replicas between which a partition moves. */
import type { PlantedBug } from '../bug.ts';

const answers = 'node/rejoin/resync-answers.ts';
const clientReads = 'node/commit/reads/client-reads.ts';
const evidence = 'node/rejoin/sync-sources.ts';
const ledger = 'node/commit/replica/ledger.ts';
const participant = 'node/commit/replica/participant.ts';
const reads = 'node/commit/reads/quorum-reads.ts';
const resync = 'node/rejoin/resync.ts';
const views = 'node/moves/views.ts';

export const movingBugs: readonly PlantedBug[] = [
  {
    name: 'newcomer-in-sync-at-once',
    faults: ['membership'],
    wrong: 'A new replica treats the copy that it made as a learner as complete.',
    patches: [
      {
        module: views,
        find: '$store.syncState.markArriving($partition, $isNow)',
        replace: '$store.syncState.markInSync($partition)',
      },
    ],
  },
  {
    name: 'newcomer-votes',
    faults: ['membership'],
    wrong: 'A new replica votes before its resync is complete.',
    patches: [
      {
        module: ledger,
        find: 'groupsInSync($partitions, $present, $syncState)',
        replace:
          'groupsInSync($partitions.filter((each) => $present.unsettledMoveOf(each) === undefined), $present, $syncState)',
      },
    ],
  },
  {
    name: 'newcomer-answers-peeks',
    faults: ['membership'],
    wrong: 'A new replica serves its versions before its resync is complete.',
    patches: [
      {
        module: reads,
        find: '$store.syncState.isInSync($topology.partitionOf($key))',
        replace:
          '$store.syncState.isInSync($topology.partitionOf($key)) || $store.syncState.isArriving($topology.partitionOf($key))',
      },
    ],
  },
  {
    name: 'guest-answers-reads',
    releases: 'both',
    faults: ['membership'],
    wrong: 'A node answers from its own table for a partition that it is only copying.',
    patches: [
      {
        module: clientReads,
        find: '$topology.isMine($partition) && ($isInSync || $isOld)',
        replace: '$topology.takesIn($partition) && ($isInSync || $isOld)',
      },
      { module: clientReads, find: '$topology.isMine($partition)', replace: '$topology.takesIn($partition)' },
    ],
  },
  {
    name: 'newcomer-with-one-witness',
    faults: ['membership'],
    wrong: 'A new replica completes its resync with only one replica of the previous group.',
    patches: [
      {
        module: evidence,
        find: '({ before: $before }) => $before',
        replace: '({ before: $before }) => ({ ...$before, majority: $before.members.length })',
      },
    ],
  },
  {
    name: 'witness-of-move-undrained',
    faults: ['membership'],
    wrong: 'A replica acts as a sync source for a new one while transactions that it voted for are undecided.',
    patches: [
      {
        module: answers,
        find: '[...$awaited].some($isUndecided)',
        where: ['this.$options.ledger'],
        replace: 'this.$options.topology.full === null && [...$awaited].some($isUndecided)',
      },
    ],
  },
  {
    name: 'witness-without-view',
    faults: ['membership', 'crash'],
    wrong: 'A node that was down is not sent the view, and acts as a sync source in its old view.',
    patches: [
      { module: 'node/dispatch.ts', find: 'if ($notice !== null) $peers.send($node, $notice);', replace: '' },
      { module: answers, find: '$topology.groupOf($partition).members.includes($from)', replace: 'true' },
    ],
  },
  {
    name: 'leaver-gives-no-evidence',
    needsHealing: true,
    faults: ['membership'],
    wrong: 'The removed replica is not used as a sync source, so a move may stall forever.',
    patches: [
      {
        module: answers,
        find: '$topology.vouchesFor($partition)',
        in: 'onVouch',
        replace: '$topology.isMine($partition)',
      },
    ],
  },
  {
    name: 'leaver-vouches-out-of-sync',
    faults: ['membership', 'lost-at-move', 'lost-disk'],
    wrong: 'A removed replica acts as a sync source although it is out of sync.',
    patches: [{ module: resync, find: '!$topology.vouchesFor($each)', replace: '!$topology.isMine($each)' }],
  },
  {
    name: 'reborn-asks-new-group-alone',
    faults: ['membership', 'lost-at-move'],
    wrong: 'A node that loses its disk during a move resyncs from the new group only.',
    patches: [
      {
        module: evidence,
        find: '[...$earlier, $topology.groupOf($partition)]',
        replace: '[$topology.groupOf($partition)]',
      },
    ],
  },
  {
    name: 'reborn-newcomer-asks-old-group',
    faults: ['membership', 'lost-at-move'],
    wrong:
      'A new replica that has lost its disk resyncs from the previous group only, although it may have voted ' +
      'in the new one.',
    patches: [{ module: evidence, find: '$syncState.isArriving($partition) && $isAdded', replace: '$isAdded' }],
  },
  {
    name: 'no-gate-after-change',
    scenario: 'lossAfterChange',
    faults: ['membership', 'lost-at-move', 'lost-disk', 'partition'],
    wrong:
      'After a membership change, replicas vote for coordinators that still rely on a node which has lost ' +
      'its data.',
    patches: [
      {
        module: participant,
        find: 'this.$gate?.isOpenTo($told) === false',
        where: ['$present.hasMoved($partitions, $epoch)'],
        replace: '$present.full === null && this.$gate?.isOpenTo($told) === false',
      },
    ],
  },
  {
    name: 'foreign-disk-taken-for-own',
    scenario: 'lossAfterJoin',
    faults: ['membership', 'lost-disk'],
    wrong: 'A node with an empty disk considers itself a joining node, although the view records another disk for it.',
    patches: [
      {
        module: 'node/rejoin/bootstrap.ts',
        find: '$member.disk === $store.storeId && $keepsNothing',
        replace: '$member.disk !== null',
      },
    ],
  },
  {
    name: 'votes-in-changed-group',
    faults: ['membership'],
    wrong: 'A replica votes in a group that it knows to have changed.',
    patches: [
      { module: participant, find: '$present.hasMoved($partitions, $epoch)', replace: '!$present.knows($epoch)' },
    ],
  },
  {
    name: 'answers-in-changed-group',
    faults: ['membership', 'slow-link', 'clog'],
    wrong: 'A replica serves its versions in a group that it knows to have changed.',
    patches: [{ module: reads, find: 'if (this.$hasMoved($keys, $epoch)) $refuse;', in: 'onPeek', replace: '' }],
  },
  {
    name: 'begins-though-moved',
    faults: ['membership'],
    wrong: 'A transaction starts in different groups than those that its client will query for the outcome.',
    patches: [
      ...['#start', '#turnAwayMoved'].map((method) => ({
        module: 'node/commit/coordinator/commits.ts',
        in: method,
        find: '$topology.hasMoved($partitions, $epoch)',
        replace: '$topology.hasMoved([], $epoch)',
      })),
      {
        module: 'node/commit/coordinator/batches.ts',
        find: '$topology.hasMoved($partitions, $epoch)',
        replace: '$topology.hasMoved([], $epoch)',
      },
    ],
  },
  {
    name: 'recovery-in-present-group',
    faults: ['membership', 'stalk'],
    wrong: 'A transaction is recovered in the groups that its partitions have now.',
    patches: [
      {
        module: 'node/commit/recovery/recovery-attempt.ts',
        find: '$topology.at($epoch)',
        replace: '$topology.present',
      },
    ],
  },
  {
    name: 'outcome-sought-in-present-home',
    faults: ['membership'],
    wrong: 'A client’s outcome query is answered from the current home group.',
    patches: [
      {
        module: 'node/commit/recovery/resolver.ts',
        find: '{ id: $id, epoch: $epoch, protocolNumber: null, partitions: $partitions }',
        where: ['$topology.knows($epoch)'],
        replace: '{ id: $id, epoch: $topology.present.epoch, protocolNumber: null, partitions: $partitions }',
      },
    ],
  },
  {
    name: 'locks-restored-by-present-groups',
    faults: ['membership', 'crash-at-move'],
    wrong: 'After a restart, a vote holds locks for the partitions that the node stores now.',
    patches: [{ module: ledger, find: 'this.$topology.at($txn.epoch)', replace: 'this.$topology.present' }],
  },
  {
    name: 'rows-deleted-on-leaving',
    faults: ['membership'],
    wrong: 'A replica deletes its rows as soon as it has left.',
    patches: [
      { module: 'node/moves/leftovers.ts', find: '$topology.keeps($each)', replace: '$topology.isMine($each)' },
    ],
  },
  {
    name: 'collected-while-moving',
    faults: ['membership'],
    wrong: 'Tombstones are collected in a partition that has just moved.',
    patches: [
      {
        module: 'node/anti-entropy/tombstone-collection.ts',
        find: '$topology.movesOf($partition).length === 0',
        replace: 'true',
      },
    ],
  },
];
