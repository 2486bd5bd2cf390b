/** Planted bugs in the conditions under which transactions share a batch across two replica groups. */
import type { Patch, PlantedBug } from '../bug.ts';
import { needs } from '../directions.ts';

function bug(name: string, wrong: string, patch: Omit<Patch, 'module'>, file = 'batches'): PlantedBug {
  return { name, wrong, faults: needs.recovery, patches: [{ module: `node/commit/coordinator/${file}.ts`, ...patch }] };
}

export const pairBatchBugs: readonly PlantedBug[] = [
  bug('pair-with-third-group', 'A member brings a third group, which the queries for the other members do not name.', {
    in: '#streamFor',
    find: '$group === undefined || $third !== undefined',
    replace: '$group === undefined',
  }),
  bug('pair-by-one-group', 'Transactions share a batch if they have one group in common.', {
    in: '#streamOfPair',
    find: '$streams.get($group)?.get($other) ?? $reversed',
    replace: '[...($streams.get($group)?.values() ?? [])][0] ?? $reversed',
  }),
  bug('pair-member-followed', 'A member leaves the key queue before its batch is decided.', {
    in: '#streamFor',
    find: '!$isFollowed && mayShareAcrossGroups($member)',
    replace: 'mayShareAcrossGroups($member)',
  }),
  bug('pair-of-any-protocol', 'A member is committed by the protocol of another.', {
    find: "$member.protocol.name === 'dtp'",
    replace: 'true',
  }),
  bug('pair-with-range', 'A batch takes a member that has listed, and drops its ranges.', {
    in: '#streamFor',
    find: '$ranges.length > 0 || $dueMs > 0',
    replace: '$dueMs > 0',
  }),
  bug('pair-with-expiry', 'A batch takes an expiry deletion, and drops the time that the replicas must check.', {
    in: '#streamFor',
    find: '$ranges.length > 0 || $dueMs > 0',
    replace: '$ranges.length > 0',
  }),
  bug('pair-with-ledger-key', 'A member writes a ledger key in a batch that has no ledger record.', {
    in: 'mayShareAcrossGroups',
    find: '$member.isRecorded !== true',
    replace: 'true',
  }),
  bug('pair-with-release', 'Other members share the right of a release to write held keys.', {
    in: 'mayShareAcrossGroups',
    find: '$member.isRelease !== true',
    replace: 'true',
  }),
  bug('pair-checks-first-move', 'A batch starts although a later member has moved to a third group.', {
    in: '#start',
    find: '$members.some($hasMoved)',
    replace: '$members.slice(0, 1).some($hasMoved)',
  }),
  bug(
    'member-blamed-for-another',
    'A member counts an attempt for the stale read of another.',
    { find: '$isOwn ? $refusal : causedByOthers', replace: '$refusal' },
    'flow/batch-aborts',
  ),
];
