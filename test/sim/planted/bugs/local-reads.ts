/** Planted bugs in reads with `staleMs`. */
import type { PlantedBug } from '../bug.ts';

const freshness = 'node/ranges/local/freshness.ts';
const reads = 'node/ranges/local/local-reads.ts';
const cutOff = { workload: 'stale', faults: ['bridge', 'isolate', 'partition', 'pause', 'clog'] };

export const localReadBugs: readonly PlantedBug[] = [
  {
    name: 'local-read-of-any-age',
    ...cutOff,
    wrong: 'A replica answers alone however old its last scan is.',
    patches: [{ module: freshness, find: '$known.samples.find($isFresh)', replace: '$known.samples.at(-1)' }],
  },
  {
    name: 'age-from-end-of-scan',
    scenario: 'lateAnswers',
    ...cutOff,
    wrong: 'The age of a scan counts from its answer instead of its request.',
    patches: [
      {
        module: freshness,
        find: '$known.samples.push($sample)',
        replace:
          '$known.samples.push({ ...$sample, monotonicMs: machineClock.monotonicMs(), wallMs: machineClock.wallMs() })',
      },
    ],
  },
  {
    name: 'local-read-without-digests',
    ...cutOff,
    wrong: 'A replica assumes that it has all writes from before its first scan.',
    patches: [{ module: freshness, find: '$members.filter($agrees).length < $majority', replace: 'false' }],
  },
  {
    name: 'missed-changes-skipped',
    ...cutOff,
    wrong: 'A replica does not fetch the values of the changes that it has missed.',
    patches: [
      {
        module: freshness,
        find: "if (typeof $cell === 'number') return false;",
        replace: "if (typeof $cell === 'number') continue;",
      },
    ],
  },
  {
    name: 'local-read-of-two-timestamps',
    ...cutOff,
    wrong: 'Replicas of different groups each answer at their own timestamp.',
    patches: [{ module: reads, find: '$answer.changedAt > $at || $answer.at < $at', replace: 'false' }],
  },
];
