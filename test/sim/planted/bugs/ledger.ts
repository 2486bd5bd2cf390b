/** Mistakes in the ledger. */
import type { PlantedBug } from '../bug.ts';

const sealer = 'node/ledger/sealer.ts';
const common = { workload: 'ledger', needsHealing: true } as const;

export const ledgerBugs: readonly PlantedBug[] = [
  {
    ...common,
    name: 'sealed-at-open-timestamp',
    faults: [],
    wrong: 'The sealer continues from a timestamp that is not closed, so it skips records that commit below it.',
    patches: [
      {
        module: sealer,
        find: "({ timeline, since: upTo, resume: '' })",
        replace: "({ timeline, since: upTo + 20 * 4_096, resume: '' })",
      },
    ],
  },
  {
    ...common,
    name: 'head-written-unread',
    faults: [],
    wrong: 'The sealer replaces the head without having read it, so two sealers overwrite each other’s blocks.',
    patches: [{ module: sealer, find: '[headKey, $old.version]', replace: '[]' }],
  },
  {
    name: 'sealed-from-one-replica',
    trial: 'laggingSealer',
    wrong: 'The sealer takes the pending records from one replica, which may have missed some.',
    patches: [
      {
        module: 'node/ranges/scans.ts',
        find: 'mergePacked($answers, $wanted)',
        replace:
          "mergePacked($wanted.range.from.includes('pending') ? " +
          '[$answers.find((plantedAnswer) => plantedAnswer.rows[1] !== null) ?? $answers[0]!] : $answers, $wanted)',
      },
    ],
  },
  {
    name: 'unsealed-history-dropped',
    trial: 'lateSealer',
    wrong: 'When the history since the last seal is gone, the sealer continues from the present.',
    patches: [
      {
        module: sealer,
        find: 'this.$listAtMs = 0;',
        where: ['this.$advanced?.version === $version', "({ timeline, since: upTo, resume: '' })"],
        replace: "this.$advanced = { version: $version, cursor: { timeline, since: upTo, resume: '' } };",
      },
    ],
  },
  {
    ...common,
    name: 'recorded-writes-overwritten',
    faults: [],
    wrong: 'Operations on a recorded key follow one another in a batch, so only the last result is recorded.',
    patches: [
      { module: 'node/commit/coordinator/commits.ts', find: '$commit.mayFollow &&= !$commit.isRecorded;', replace: '' },
      { module: 'node/commit/coordinator/batches.ts', find: '~$kind', replace: '$kind' },
    ],
  },
  {
    name: 'record-not-enforced',
    trial: 'uninformedCoordinator',
    wrong: 'Replicas vote for a change without its record, from a coordinator that has not heard of the prefix.',
    patches: [
      {
        module: 'node/ledger/recorder.ts',
        in: 'allows',
        find: 'const $last = $keys.at(-1);',
        replace: 'const $last = $keys.at(-1); if ($keys.length >= 0) return true;',
      },
    ],
  },
];
