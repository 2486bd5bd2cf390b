/** Mistakes about what clients keep of values. */
import type { PlantedBug } from '../bug.ts';
import { needs } from '../directions.ts';

export const cachingBugs: readonly PlantedBug[] = [
  {
    name: 'cached-reads-unchecked',
    scenario: 'cachingClients',
    workload: 'counter',
    faults: needs.contention,
    wrong: 'What a transaction has read from its client’s cache is not checked when it commits.',
    patches: [{
      module: 'client/transaction/footprint.ts', in: 'order',
      // One key remains, because the client cannot route an empty commit.
      find: "if ($entry.read === 'seen') $reads.push($entry);",
      replace: `const plantedWrites = what === 'all' && [...this.#entries.values()].some(({ change }) => change !== null);
        if ($entry.read === 'seen' && (!$entry.isCached || ($reads.length === 0 && !plantedWrites))) $reads.push($entry);`,
    }],
  },
];
