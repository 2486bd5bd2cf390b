/** Planted bugs in the transition from one view to the next. */
import type { PlantedBug } from '../bug.ts';

const nextView = 'node/moves/next-view.ts';
const reporter = 'node/moves/reporter.ts';
const viewBallot = 'node/moves/view-ballot.ts';
const viewWriter = 'node/moves/view-writer.ts';
const views = 'node/moves/views.ts';

export const steeringBugs: readonly PlantedBug[] = [
  {
    name: 'successor-written-blindly',
    scenario: 'rivalOperators',
    faults: ['membership'],
    wrong: 'The next view is written without reading the current one, so a view may get two successors.',
    patches: [{ module: viewWriter, find: '[this.$first, 0, viewKey, $version]', replace: '[this.$first, 0]' }],
  },
  {
    name: 'view-key-ignores-deciders',
    faults: ['membership', 'crash-at-move'],
    wrong: 'The view’s key is written although deciders have taken over.',
    patches: [{ module: viewWriter, find: '[this.$first, 0, viewKey, $version]', replace: '[viewKey, $version]' }],
  },
  {
    name: 'deciders-choose-for-older-view',
    faults: ['membership', 'crash-at-move'],
    wrong: 'Deciders choose a successor for a view that has one in the view’s key.',
    patches: [{ module: viewWriter, find: '$views.version >= $since', replace: 'true' }],
  },
  {
    name: 'view-ballot-ignores-accepted',
    faults: ['membership', 'crash-at-move'],
    wrong: 'A ballot proposes its own view although a register has accepted another.',
    patches: [{ module: viewBallot, find: 'this.$latest ?? $propose($version)', replace: '$propose($version)' }],
  },
  {
    name: 'view-chosen-by-one-decider',
    faults: ['membership', 'crash-at-move'],
    wrong: 'One register’s acceptance chooses a view.',
    patches: [{ module: viewBallot, find: 'this.$isMajority(this.#acceptances)', replace: 'true' }],
  },
  {
    name: 'view-ballot-in-past-epoch',
    faults: ['membership', 'crash-at-move'],
    wrong: 'A ballot uses a register that has moved on to a later view.',
    patches: [{ module: viewBallot, find: '$register.epoch > $epoch', replace: 'false' }],
  },
  {
    name: 'view-used-before-durable',
    faults: ['membership', 'crash-at-move', 'failing-table'],
    wrong: 'A node acts on a view that is not on its disk yet.',
    patches: [
      { module: views, find: '$store.append($record);', replace: '' },
      { module: reporter, find: '!$store.view.isWritten', replace: 'false' },
    ],
  },
  {
    name: 'moves-again-unsettled',
    faults: ['membership'],
    wrong: 'A partition changes again before its last move is settled.',
    patches: [{ module: nextView, find: '$last === undefined || $isRidOfDead', replace: 'true' }],
  },
  {
    name: 'removal-settled-at-once',
    faults: ['membership'],
    wrong: 'After a removal, the next change may start before all remaining replicas have resynced.',
    patches: [
      { module: reporter, find: '$added === null || $added === $topology.self', replace: '$added === $topology.self' },
    ],
  },
  {
    name: 'two-removed-at-once',
    faults: ['membership'],
    wrong: 'A group drops all its surplus replicas in one step, from five to three.',
    patches: [
      {
        module: nextView,
        find: 'const $after = $groupAfter($group, $step);',
        where: ['$to.filter(($id) => $after.includes($id))'],
        replace: 'const $after = $step.added === null ? $to : $groupAfter($group, $step);',
      },
    ],
  },
  {
    name: 'settled-before-durable',
    faults: ['membership'],
    wrong: 'A move is settled while the new replica holds the received data only in memory.',
    patches: [
      { module: reporter, find: '$store.atRest($then, $isHurried);', replace: '$then(null as never, () => {});' },
    ],
  },
  {
    name: 'gone-while-needed',
    faults: ['membership'],
    wrong: 'A member is removed while a view that is still needed names it.',
    patches: [{ module: nextView, find: '$moves.map(({ removed: $removed }) => $removed)', replace: '[]' }],
  },
];
