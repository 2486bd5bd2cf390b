/** Planted bugs in the replacement of absent members. */
import type { Patch, PlantedBug } from '../bug.ts';

const nextStep = 'node/healing/next-step.ts';
const absences = 'node/healing/absences.ts';
const nextView = 'node/moves/next-view.ts';
const standIns = 'client/wire/placement/stand-ins.ts';

const bug = (name: string, script: string, wrong: string, patch: Patch): PlantedBug => ({
  name,
  wrong,
  trial: 'selfHealing',
  script,
  patches: [patch],
});

export const replacingBugs: readonly PlantedBug[] = [
  bug('evacuates-without-majority', 'others have none', 'An evacuation counts on partitions that have no majority.', {
    module: 'node/healing/situation.ts',
    find: '2 * $voters > $group.length',
    replace: 'true',
  }),
  bug('evacuates-onto-full-disk', 'full disks', 'A member whose disk is nearly full gets partitions.', {
    module: standIns,
    find: 'this.$countsOf($id).room < 1',
    replace: 'false',
  }),
  bug('evacuates-absent-zone', 'absent zone', 'A zone whose members are all absent is evacuated.', {
    module: nextStep,
    find: '$machines.size > 1',
    replace: 'false',
  }),
  bug('stand-in-ignores-zones', 'absent zone', 'A stand-in is chosen without regard to zones.', {
    module: standIns,
    find: '$spread.addedBy($id, $group)',
    replace: '0',
  }),
  bug('one-voter-evacuates', 'some reach', 'One member that misses another is enough to evacuate it.', {
    module: nextStep,
    find: '2 * $length > $voters.length',
    replace: '$length > 0',
  }),
  bug('returns-partly-reachable', 'some reach', 'A member gets its share back although another one cannot reach it.', {
    module: nextStep,
    find: 'return this.$voters.some($doubts);',
    replace: 'return false;',
  }),
  bug('flapping-is-forgiven', 'flapping', 'Repeated evacuations do not delay a return.', {
    module: absences,
    find: '$healed.evacuations - 1',
    replace: '0',
  }),
  bug(
    'restart-causes-evacuation',
    'restarts',
    'A member that has announced its stop is awaited no longer than any other.',
    { module: absences, find: '$grace.ms - $grace.usedMs', replace: '0' },
  ),
  bug('isolation-counts-as-absence', 'restarts', 'A node counts the absence of others while it is cut off itself.', {
    module: absences,
    find: '2 * $reached <= $topology.serving.length',
    replace: 'false',
  }),
  bug('maintenance-by-wall-clock', 'maintenance', 'Maintenance lasts longer when the clocks go back.', {
    module: 'node/healing/maintenance.ts',
    find: '$nowMs() - $known.learnedAtMs',
    replace: '0',
  }),
  bug('cleaned-up-while-replica', 'paused', 'Old views are cleaned up without a member that is still a replica.', {
    module: 'client/wire/placement/full-view.ts',
    find: '$count > limits.movesMax',
    replace: 'true',
  }),
  bug('clean-up-awaits-evacuated', 'lost in turn', 'Clean-up waits for a member that holds no partition.', {
    module: nextView,
    find: '$isUnreleased($member) && $named.has($member.id) && !$awaited.includes($member)',
    replace: '$isUnreleased($member) && !$awaited.includes($member)',
  }),
  bug(
    'returns-with-obsolete-votes',
    'lost in turn',
    'A member keeps votes that the cluster has cleaned up without it.',
    { module: 'node/node.ts', find: '[...this.$ledger.undecided].some($isObsolete)', replace: 'false' },
  ),
];
