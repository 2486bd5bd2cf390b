/** Mistakes of a node that has forgotten something, and of those who have it told again. */
import type { PlantedBug } from '../bug.ts';
import { needs } from '../directions.ts';

const ledger = 'node/commit/replica/ledger.ts';
const resyncAnswers = 'node/rejoin/resync-answers.ts';
const reads = 'node/commit/reads/quorum-reads.ts';

export const forgettingBugs: readonly PlantedBug[] = [
  {
    name: 'reborn-votes-at-once',
    faults: needs.lostDisks,
    wrong: 'A node that has lost its memory is sure of what little it has.',
    patches: [{ module: 'node/store/opening.ts', find: '$lost.isFinal !== true', replace: '$lost.above < 0' }],
  },
  {
    name: 'one-witness-is-enough',
    faults: needs.lostDisks,
    wrong: 'One other replica is enough to make a doubtful one sure again.',
    patches: [{
      module: 'node/rejoin/sync-sources.ts',
      find: '$members.length - $majority + 1', replace: 'Math.min(1, $members.length - $majority + 1)',
    }],
  },
  {
    name: 'vouches-undrained',
    faults: needs.lostDisks,
    wrong: 'A replica vouches for a partition while it does not know what became of all that it voted for there.',
    patches: [{ module: resyncAnswers, find: '$awaited === null || [...$awaited].some($isUndecided)', replace: '$awaited === null' }],
  },
  {
    name: 'gate-open-to-all',
    faults: needs.lostDisks,
    wrong: 'Who has heard that a node was reborn votes for coordinators too that still count on its former self.',
    patches: [{ module: 'node/membership/vote-gate.ts', find: '($told.get($node) ?? 0) < $rebornAt', replace: '$rebornAt < 0' }],
  },
  {
    name: 'reborn-answers-recoverers',
    faults: needs.lostDisks,
    wrong: 'A node that was reborn tells recoverers that it never voted for what its former self may have voted for.',
    patches: [{ module: ledger, find: 'this.$isForeign($id) && this.find($id) === undefined', replace: 'false' }],
  },
  {
    name: 'reborn-says-aborted',
    scenario: 'twoLostDisks',
    faults: needs.lostDisks,
    wrong: 'A node that was reborn takes for aborted what it has no outcome of, though it has lost all of them.',
    patches: [{ module: ledger, find: '$outcome === ABORT && this.$isForeign($id) ? UNDECIDED : $outcome', replace: '$outcome' }],
  },
  {
    name: 'doubtful-vouches',
    faults: needs.lostDisks,
    wrong: 'A replica that is in doubt itself counts as evidence for others.',
    patches: [
      {
        module: resyncAnswers, find: '$awaited === null && $syncState.isInSync($partition)',
        replace: '$awaited === null && !$syncState.isInSync(-1)',
      },
      {
        module: resyncAnswers,
        find: 'if ($drained.delete($partition) || $waiting.has($partition)) $waiting.set($partition, null);', replace: '',
      },
    ],
  },
  {
    name: 'lives-begin-at-one',
    faults: needs.lostDisks,
    wrong: 'The lives of an empty disk count from 1, as those of the lost one in its place did, so its transactions get names that '
      + 'were used before.',
    patches: [{ module: 'node/store/identity/next-identity.ts', find: 'incarnation: 1 + $randomUint32()', replace: 'incarnation: 1' }],
  },
  {
    name: 'fences-too-early',
    faults: needs.lostDisks,
    wrong: 'A node that is new, or was reborn just now, tells another one where its numbers stand, though it may have lived '
      + 'before, in a life with a greater number.',
    patches: [{ module: resyncAnswers, find: '$mayFence && !$charge.$isFenced', replace: '!$charge.$isFenced' }],
  },
  {
    name: 'answers-in-later-session',
    faults: needs.restarts,
    wrong: 'A read that had waited for a lock is answered in a later session, where another process may have given its number to '
      + 'another question.',
    patches: [{ module: reads, find: 'if (this.$sessionsEnded.get($from) === $session) $answer;', replace: '$answer;' }],
  },
  {
    name: 'doubtful-answers-peeks',
    faults: needs.lostDisks,
    wrong: 'A doubtful replica answers what versions it has, as if it had them all.',
    patches: [{ module: reads, find: '$keys.every(($key) => $store.syncState.isInSync($topology.partitionOf($key)))', replace: 'true' }],
  },
];
