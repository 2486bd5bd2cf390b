/** `npm run bench -- read-mostly` runs a register of subscribers, in turns with earlier releases and replicated PostgreSQL. */
import type { Command } from 'commander';
import type * as client from '../../client/index.ts';
import { fifthRelease, load, released, sixthRelease, whyMissing } from '../../test/compat/released.ts';
import { whole, words } from '../options.ts';
import { Contender } from '../order-entry/contender.ts';
import { contest, type ContestOptions } from '../order-entry/contest.ts';
import { upTo } from '../order-entry/inputs.ts';
import { serverSettings } from '../order-entry/sql.ts';
import { presentCheckout } from '../runner/builds.ts';
import { benchmark, requireAvailable, type BenchmarkRun } from '../runner/command.ts';
import { steadyOption } from '../runner/warm-up.ts';
import { postgres } from '../targets/postgres.ts';
import { startPostgres } from '../workflows/postgres.ts';
import { registerOn } from './application.ts';
import { loadOf } from './load.ts';
import { sqlRegister } from './postgres.ts';

const targets = ['versioned', 'unversioned', '0.6.0', '0.5.0', 'serializable'] as const;
type Target = (typeof targets)[number];
const releases: Partial<Record<Target, string>> = { '0.6.0': sixthRelease, '0.5.0': fifthRelease };
type Options = ContestOptions<Target> & Readonly<Record<'subscribers' | 'nodes' | 'handles', number>>;

async function start(target: Target, options: Options, run: BenchmarkRun): Promise<Contender> {
  if (target === 'serializable') {
    const { pool, pids } = await startPostgres(run, 2, { connections: options.callers, settings: serverSettings });
    return new Contender(target, pids, loadOf([sqlRegister(pool)], options.subscribers));
  }
  const release = releases[target];
  const checkout = release === undefined ? presentCheckout : (await released(release)).directory;
  const isVersioned = target === 'versioned' || target === '0.6.0';
  const library = await load<typeof client>({ directory: checkout }, 'client/index.js');
  const { cluster } = await run.site({ checkout, size: options.nodes });
  const handles = upTo(options.handles).map(async () =>
    registerOn(library, run.own(await library.connect({ nodes: cluster.urls })), isVersioned),
  );
  return new Contender(target, cluster.pids, loadOf(await Promise.all(handles), options.subscribers));
}

async function compare(options: Options, run: BenchmarkRun): Promise<void> {
  requireAvailable(
    options.target.includes('serializable') ? postgres.missing() : null,
    ...options.target.map((target) => (target in releases ? whyMissing(releases[target]) : null)),
  );
  await contest(options, run, (target) => start(target, options, run));
}

export function registerReadMostly(command: Command): void {
  benchmark(command, 'read-mostly', compare)
    .description(
      'gets, short lists and updates by a unique index, beside earlier releases and PostgreSQL with two standbys',
    )
    .addOption(steadyOption())
    .option(
      '--target <names>',
      'with or without a schema version, earlier releases, PostgreSQL',
      words(targets),
      targets,
    )
    .option('--subscribers <n>', 'number of subscribers, each with three rules', whole(1, 1_000_000), 20_000)
    .option('--nodes <n>', 'number of nodes', whole(1, 15), 3)
    .option('--handles <n>', 'number of database handles, each with its own cache', whole(1, 64), 4)
    .option('--callers <n>', 'number of concurrent callers', whole(1, 256), 20)
    .option('--rounds <n>', 'number of turns of each target', whole(1, 1_000), 3)
    .option('--seconds <n>', 'length of a turn', whole(1, 3_600), 8)
    .option('--warm-up <seconds>', 'length of the warm-up of each cluster', whole(0, 3_600), 35);
}
