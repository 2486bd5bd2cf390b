/** `npm run bench -- order-entry` runs an application with the transactions of TPC-C, in turns with replicated PostgreSQL. */
import type { Command } from 'commander';
import type * as client from '../../client/index.ts';
import { fourthRelease, load, released, whyMissing } from '../../test/compat/released.ts';
import { whole, words } from '../options.ts';
import { number, say, table } from '../report/table.ts';
import { presentCheckout } from '../runner/builds.ts';
import { benchmark, requireAvailable, type BenchmarkRun } from '../runner/command.ts';
import { alternate, medianOf, ratiosOf, sumOf, withRange } from '../runner/rounds.ts';
import { steadyOption } from '../runner/warm-up.ts';
import { postgres } from '../targets/postgres.ts';
import { startPostgres } from '../workflows/postgres.ts';
import { OrderEntry } from './application.ts';
import { Contender, type Turn } from './contender.ts';
import { Inputs, upTo, usualSizes } from './inputs.ts';
import { isolations, serverSettings, SqlOrderEntry, type Isolation } from './postgres.ts';

const targets = ['plain', 'tuned', 'plain-0.4.0', 'tuned-0.4.0', 'serializable', 'committed'] as const;
type Target = (typeof targets)[number];

type Count = 'warehouses' | 'items' | 'nodes' | 'handles' | 'callers' | 'rounds' | 'seconds' | 'warmUp';
type Options = Readonly<Record<Count, number>> & { readonly target: readonly Target[] };

const isPostgres = (target: Target): target is Isolation => target in isolations;
const isReleased = (target: Target): boolean => target.endsWith('-0.4.0');

/** PostgreSQL has no code to compile. */
const postgresWarmUpSeconds = 5;

async function start(target: Target, options: Options, run: BenchmarkRun): Promise<Contender> {
  const inputs = new Inputs({ ...usualSizes, warehouses: options.warehouses, items: options.items });
  if (isPostgres(target)) {
    const { pool, pids } = await startPostgres(run, 2, { connections: options.callers, settings: serverSettings });
    return new Contender(target, pids, [new SqlOrderEntry(pool, target, inputs)], inputs);
  }
  const checkout = isReleased(target) ? (await released(fourthRelease)).directory : presentCheckout;
  const library = await load<typeof client>({ directory: checkout }, 'client/index.js');
  const { cluster } = await run.site({ checkout, size: options.nodes });
  const style = target.startsWith('tuned') ? 'tuned' : 'plain';
  const handles = upTo(options.handles).map(
    async () => new OrderEntry(library, run.own(await library.connect({ nodes: cluster.urls })), style, inputs),
  );
  return new Contender(target, cluster.pids, await Promise.all(handles), inputs);
}

function print(contenders: readonly Contender[], turns: readonly Turn[][]): void {
  const baseline = turns[contenders.findIndex(({ name }) => name === 'serializable')];
  const rates = turns.map((own, i) => [
    contenders[i]!.name,
    number(medianOf(own, 'perSecond')),
    baseline === undefined ? '–' : withRange(ratiosOf(own, baseline, 'perSecond')),
    ...(['serverMs', 'clientMs'] as const).map((field) => (sumOf(own, field) / sumOf(own, 'calls')).toFixed(2)),
  ]);
  say(`\n${table([['', 'calls/s', 'of serializable (range)', 'server ms a call', 'client ms a call'], ...rates])}`);
  for (const contender of contenders) {
    const rows = contender
      .figures()
      .map(({ kind, calls, runs, medianMs, p99Ms }) => [
        kind,
        number(calls),
        (runs / calls).toFixed(2),
        number(medianMs),
        number(p99Ms),
      ]);
    say(`\n${table([[contender.name, 'calls', 'runs a call', 'median ms', 'p99 ms'], ...rows])}`);
    for (const [failure, count] of contender.failures) say(`${failure}: ${count} calls`);
  }
}

async function compare(options: Options, run: BenchmarkRun): Promise<void> {
  const { target: chosen, callers, rounds, seconds, warmUp } = options;
  requireAvailable(
    chosen.some(isPostgres) ? postgres.missing() : null,
    chosen.some(isReleased) ? whyMissing(fourthRelease) : null,
  );
  const contenders: Contender[] = [];
  for (const target of chosen) {
    say(`Loading and warming up ${target}.`);
    const contender = await start(target, options, run);
    await contender.warmUp(callers, isPostgres(target) ? Math.min(warmUp, postgresWarmUpSeconds) : warmUp, run.warmUps);
    contenders.push(contender);
  }
  const turns = await alternate(contenders, { rounds }, (contender) => contender.turn(callers, seconds));
  print(contenders, turns);
  run.reportFaults((await Promise.all(contenders.map((contender) => contender.faults()))).flat());
  run.write({
    results: contenders.map((each, i) => ({
      name: each.name,
      turns: turns[i],
      kinds: each.figures(),
      failures: Object.fromEntries(each.failures),
    })),
  });
}

export function registerOrderEntry(command: Command): void {
  benchmark(command, 'order-entry', compare)
    .description('an application with the transactions of TPC-C, beside 0.4.0 and PostgreSQL with two standbys')
    .addOption(steadyOption())
    .option(
      '--target <names>',
      'styles of the application, and isolation levels of PostgreSQL',
      words(targets),
      targets,
    )
    .option(
      '--warehouses <n>',
      'number of warehouses; fewer cause more conflicts',
      whole(1, 1_000),
      usualSizes.warehouses,
    )
    .option('--items <n>', 'number of items in each warehouse', whole(15, 1_000_000), usualSizes.items)
    .option('--nodes <n>', 'number of nodes', whole(1, 15), 3)
    .option('--handles <n>', 'number of database handles, each with its own cache', whole(1, 64), 4)
    .option('--callers <n>', 'number of concurrent callers', whole(1, 256), 20)
    .option('--rounds <n>', 'number of turns of each target', whole(1, 1_000), 3)
    .option('--seconds <n>', 'length of a turn', whole(1, 3_600), 8)
    .option('--warm-up <seconds>', 'length of the warm-up of each cluster', whole(0, 3_600), 35);
}
