/** Planted bugs in how a node disconnects its clients during a graceful stop. */
import type { PlantedBug } from '../bug.ts';

const handover = 'node/handover.ts';

export const stoppingBugs: readonly PlantedBug[] = [
  {
    name: 'stop-before-answers',
    faults: ['stop'],
    wrong: 'Sessions are closed before the last outcomes are decided and sent.',
    patches: [
      {
        module: handover,
        find: '$tookMs < $msMax && (this.$takesWork || !$hasHeard || this.$isBusy)',
        replace: '$tookMs < $msMax && (this.$takesWork || !$hasHeard)',
      },
    ],
  },
  {
    name: 'stopping-told-too-late',
    scenario: 'busyStops',
    faults: ['stop'],
    wrong: 'Clients are notified of a stop only after the node has stopped accepting requests.',
    patches: [
      {
        module: handover,
        find: 'for (const $session of $options.clients.sessions) this.tell($session);',
        replace: ';',
      },
      {
        module: handover,
        find: 'if ($hasHeard) this.$takesWork = false;',
        where: ['this.$options.done'],
        replace: `if (this.$takesWork) {
      this.$takesWork = false;
      for (const plantedSession of this.$options.clients.sessions) this.tell(plantedSession);
    }`,
      },
    ],
  },
];
