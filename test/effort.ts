/** How many cases each test tries: few in `npm test`, which runs for every change, and many in `npm run test:long`. */
const isLong = process.env['DTP_CLUSTER_PARTS'] !== undefined;
/** `npm run seeds` sets this to run the quick tests with other seeds and inputs. */
const firstSeed = Number(process.env['DTP_CLUSTER_FIRST_SEED'] ?? 0);

/** The number of seeds, inputs or rounds in `npm test` and in the long tests. */
const efforts = {
  // Whole clusters under virtual time.
  'nodes for tests of the API': [1, 3],
  'covering seeds': [1, 90],
  'seeds that failed once': [0, 100],
  'fresh seeds': [0, 1_000],
  'seeds for each size of cluster': [0, 15],
  'seeds that are run again': [1, 10],
  'seeds with rotten disks': [1, 60],
  'protocols beside that of a lost coordinator': [1, 4],
  'deaths in a founding': [4, 60],
  'protocols in rounds': [1, 4],
  'backups under faults': [2, 100],
  'scripts with large leaves': [1, 30],
  'lives of a backup series': [16, 1_000],
  'streams under faults': [3, 60],
  'idle minutes of a backup': [5, 60],
  'segments of a stream': [3_000, 100_000],
  'histories of a schema': [6, 500],
  'histories of tenants': [2, 500],
  'histories beside a release': [3, 100],
  'lookups in tenants': [2, 500],
  'indexes under faults': [3, 60],
  'ordered jobs under faults': [1, 10],
  'hostile clients': [1, 50],
  'clients that meet under faults': [3, 60],
  'transactions at once': [100, 400],
  // Clusters of real processes.
  releases: [1, 100],
  'filled examples without a space': [0, 1],
  'deaths of a coordinator': [1, 6],
  'steps at which servers are killed': [3, 10],
  'deaths of a queue worker': [2, 3],
  'loads during graceful stops': [1, 2],
  'runs of a recipe on a cluster': [1, 2],
  strangers: [150, 5_000],
  // Small cases that are tried in every event order.
  scopes: [18, 100],
  'scopes with lists': [1, 2],
  'large models': [0, 1],
  'schedules of instants': [500, 50_000],
  'stages after a conversion': [0, 1],
  // Components of a node.
  'stores under faults': [100, 5_000],
  'divided leaves': [20, 1_000],
  ledgers: [3, 500],
  'schedules of a commit': [5, 1_000],
  exchanges: [3, 300],
  'queues of keys': [200, 20_000],
  'tables of locks': [200, 20_000],
  'numbers of transactions': [100, 10_000],
  // Encodings and formats.
  keys: [500, 50_000],
  values: [500, 50_000],
  exports: [100, 10_000],
  messages: [50, 2_000],
  // Client histories for the checkers.
  'valid histories': [50, 2_000],
  'mutated histories': [20, 500],
  'small histories': [500, 20_000],
} as const satisfies Record<string, readonly [quick: number, long: number]>;

export function effort(subject: keyof typeof efforts): number {
  return efforts[subject][isLong ? 1 : 0];
}

/** Consecutive seeds, for tests that run once per seed. */
export const seedsFor = (subject: keyof typeof efforts): number[] =>
  Array.from({ length: effort(subject) }, (_, i) => firstSeed + i);

/** The same, unless a list such as `DTP_CLUSTER_LIVES=7,100-199` names other seeds. */
export function livesFor(subject: keyof typeof efforts): number[] {
  const chosen = process.env['DTP_CLUSTER_LIVES']?.split(',').flatMap((range) => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return Array.from({ length: last - first + 1 }, (_, i) => first + i);
  });
  return chosen ?? seedsFor(subject);
}

/** Options for fast-check. `npm test` uses the same inputs every time, and the long tests use new ones. */
export const seeding: { seed?: number } = isLong ? {} : { seed: firstSeed + 1 };

/** The same, with the number of inputs. */
export function inputsFor(subject: keyof typeof efforts): { numRuns: number; seed?: number } {
  return { numRuns: effort(subject), ...seeding };
}
