/** Planted bugs in partial votes, and in outcome queries that former groups do not answer. */
import type { Patch, PlantedBug } from '../bug.ts';

const partialVote = 'node/commit/partial-vote.ts';
const recovery = 'node/commit/recovery/recovery.ts';

function bug(name: string, wrong: string, patch: Patch): PlantedBug {
  return { name, wrong, faults: ['membership', 'crash-at-move'], patches: [patch] };
}

export const evacuatingBugs: readonly PlantedBug[] = [
  bug('partial-vote-counts-everywhere', 'A coordinator counts a partial vote in all groups of its replica.', {
    module: 'node/commit/coordinator/coordinator.ts',
    find: 'onlyInOf($message)',
    replace: 'undefined',
  }),
  bug('partial-vote-recovered-everywhere', 'A recovery counts a partial vote in all groups of its replica.', {
    module: recovery,
    find: 'onlyInOf($message)',
    replace: 'undefined',
  }),
  bug('partial-vote-carried-as-whole', 'A checkpoint journals a partial vote again without its groups.', {
    module: 'node/commit/replica/record.ts',
    in: 'journalOf',
    find: '$txn.onlyIn',
    replace: 'undefined',
  }),
  bug('partial-vote-at-any-level', 'A replica gives partial votes to programs that take them for whole ones.', {
    module: partialVote,
    find: '$level >= $needed',
    replace: 'true',
  }),
  bug('partial-vote-for-mixed-group', 'A vote counts in a group of which only one partition is in sync.', {
    module: partialVote,
    find: '!$outOfSync.includes($group)',
    where: ['$groups.groupsOf($own.filter(($partition) => !$syncState.isInSync($partition)))'],
    replace: '$own.some((each) => $groups.groupOf(each) === $group && $syncState.isInSync(each))',
  }),
  bug('abort-announced-without-former-groups', 'Replicas are told of an abort that rests on a client’s description.', {
    module: recovery,
    in: '#answerWithoutFormerGroups',
    find: 'this.$end($attempt, ABORT);',
    where: ['this.$decide($accepted, $accepted.proposal)'],
    replace: 'this.$decide($attempt, ABORT);',
  }),
  bug('second-claim-ignored', 'A client gets an answer that rests on the description of another client.', {
    module: 'node/commit/recovery/resolver.ts',
    find: '$recovery.addClaim($claim)',
    replace: 'undefined',
  }),
  bug('forgotten-outcome-denies-commit', 'A replica that has forgotten an outcome counts as evidence of an abort.', {
    module: 'node/commit/recovery/recovery-attempt.ts',
    find: '$finishedAt.get($member) === ABORT',
    replace: 'true',
  }),
];
