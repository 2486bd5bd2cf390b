/** Mistakes in the short path of a sole replica. */
import type { PlantedBug } from '../bug.ts';
import { needs } from '../directions.ts';

const participant = 'node/commit/replica/participant.ts';
const coordination = 'node/commit/coordinator/coordination.ts';

export const soleReplicaBugs: readonly PlantedBug[] = [
  {
    name: 'alone-before-flush',
    faults: needs.restarts,
    wrong: 'A sole replica applies and answers a commit before its record is durable.',
    patches: [
      {
        module: participant,
        find: 'this.$store.whenDurable(() => this.$during(() => { $felt; $note; if ($isNeeded) $send; }));',
        replace: 'if ($isNeeded) this.$store.whenDurable(() => this.$during(() => { $felt; $note; $send; }));',
      },
    ],
  },
  {
    name: 'alone-finished-early',
    faults: needs.restarts,
    wrong: 'A sole replica announces a commit as finished before its outcome is durable.',
    patches: [
      {
        module: participant,
        find: 'this.$store.alongWithNext(() => $coordinator.finishAlone($number));',
        replace: '$coordinator.finishAlone($number);',
      },
    ],
  },
  {
    name: 'alone-after-timeout',
    faults: needs.restarts,
    wrong: 'A sole replica commits a transaction that it has proposed to abort.',
    patches: [
      {
        module: 'node/commit/coordinator/coordinator.ts',
        in: 'decideAlone',
        find: "$coordination.phase !== 'voting'",
        replace: "$coordination.phase === 'decided'",
      },
    ],
  },
  {
    name: 'alone-with-two-replicas',
    wrong: 'A node stays on the short path after its group has gained a replica.',
    patches: [
      { module: coordination, in: 'newCoordination', find: '$members.length === 1', replace: '$members.length <= 2' },
    ],
  },
  {
    name: 'alone-under-any-protocol',
    faults: needs.restarts,
    wrong: 'A sole replica takes the short path under a protocol whose recovery aborts without a stored decision.',
    patches: [{ module: coordination, find: '$request.protocol.hasFastPath === true', replace: 'true' }],
  },
];
