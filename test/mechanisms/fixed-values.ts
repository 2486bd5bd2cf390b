/** Patches that each hold one self-tuned value constant, at the value that a node starts with or at its maximum. */
import type { Patch, PlantedBug } from '../sim/planted/bug.ts';

const folder = 'node/commit/coordinator';
const pacer = 'node/anti-entropy/pacer.ts';
const patches: Record<string, Patch[]> = {
  'failure-detection': [
    { module: 'client/wire/transport/liveness.ts', in: 'heartbeat', find: 'this.$learn($interval);', replace: '' },
  ],
  'vote-wait': [
    { module: `${folder}/vote-timeout.ts`, find: 'this.$majorityMs += $change;', replace: '' },
    { module: `${folder}/vote-timeout.ts`, find: 'this.$stall.ms * 2 ** $halvings', replace: '0' },
  ],
  'batch-size': [
    { module: `${folder}/batches.ts`, find: '$stream.$membersMax = $isAborted ? $less : $more;', replace: '' },
  ],
  'round-wait': [{ module: `${folder}/rounds.ts`, find: 'this.$usualMs += $change / 8;', replace: '' }],
  'send-window': [
    {
      module: `${folder}/congestion-window.ts`,
      in: 'leave',
      find: "if ($commit.state !== 'waiting') this.$learn($load);",
      replace: '',
    },
  ],
  'repair-rate': [{ module: pacer, find: 'this.$isAlone = !this.$hasFelt;', replace: 'this.$isAlone = false;' }],
  'repair-rate-max': [{ module: pacer, find: 'this.$isAlone = !this.$hasFelt;', replace: 'this.$isAlone = true;' }],
};

export const fixedValues: PlantedBug[] = Object.entries(patches).map(([name, each]) => ({
  name,
  wrong: `Fixed ${name}.`,
  patches: each,
}));
