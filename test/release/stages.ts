/** The stages of `npm run release-check` and `npm run nightly`. */
export type Command = readonly [program: string, ...args: string[]];

export interface Stage {
  readonly name: string;
  /** A stage of seeds runs for this long. Any other stage is expected to need about this long. */
  readonly minutes: number;
  readonly command: (minutes: number) => Command;
  /** Two such stages run at once. None of them may depend on real time. */
  readonly usesOneCore?: true;
  /** What the stage counts. */
  readonly unit: 'tests' | 'seeds' | 'audits';
}

export interface Check {
  readonly stages: readonly Stage[];
  readonly minutesMax: number;
}

const script = (name: string, ...args: string[]): Command => ['npm', 'run', name, '--', ...args];

function tests(name: string, minutes: number, command: Command): Stage {
  return { name, minutes, unit: 'tests', command: () => command };
}

function seeds(name: string, minutes: number, command: Command = script('seeds', name)): Stage {
  return {
    name,
    minutes,
    unit: 'seeds',
    usesOneCore: true,
    command: (given) => [...command, '--minutes', given.toFixed(2)],
  };
}

function soak(minutes: number): Stage {
  return {
    name: 'soak',
    minutes,
    unit: 'audits',
    command: (given) => script('bench', 'soak', '--minutes', String(Math.ceil(given))),
  };
}

const realProcesses = [
  'test/cluster/runbook.long.test.ts',
  'test/cluster/lost-disk.long.test.ts',
  'test/cluster/partition.long.test.ts',
  'test/cluster/queues/kills.integration.test.ts',
  'test/cluster/workflows/kills.long.test.ts',
  'test/cluster/members/deaths.long.test.ts',
];

export const releaseCheck: Check = {
  minutesMax: 150,
  stages: [
    tests('ci', 25, ['.ci/run']),
    tests('upgrade', 4, script('test:long', 'releases', 'test/compat/busy-upgrade.long.test.ts')),
    tests('install', 5, script('test:long', 'tools', 'test/install/from-git.long.test.ts')),
    tests('processes', 22, script('test:long', 'processes', 'members', ...realProcesses)),
    soak(12),
    // In this order, both cores finish at the same time.
    seeds('cluster', 44),
    {
      ...tests('orders', 22, script('test:long', 'orders', 'test/sim/explore/program.long.test.ts')),
      usesOneCore: true,
    },
    seeds('comparison', 22, script('sim:ordinary')),
    seeds('backups', 12),
    seeds('workflows', 12),
    seeds('properties', 8),
    seeds('schemas', 8),
    seeds('joins', 6),
    seeds('lookups', 6),
  ],
};

const minutesOfLongParts = {
  tools: 60,
  hunts: 30,
  orders: 60,
  seeds: 280,
  members: 35,
  releases: 25,
  containers: 60,
  processes: 90,
  properties: 75,
};

export const nightly: Check = {
  minutesMax: Infinity,
  stages: [
    soak(30),
    ...Object.entries(minutesOfLongParts).map(([part, minutes]) => tests(part, minutes, script('test:long', part))),
  ],
};
