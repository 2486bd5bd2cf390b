/** `npm run bench -- order-entry` runs an application with the transactions of TPC-C, in turns with replicated PostgreSQL. */
import type { Command } from 'commander';
import type * as client from '../../client/index.ts';
import { fourthRelease, load, released, whyMissing } from '../../test/compat/released.ts';
import { whole, words } from '../options.ts';
import { presentCheckout } from '../runner/builds.ts';
import { benchmark, requireAvailable, type BenchmarkRun } from '../runner/command.ts';
import { steadyOption } from '../runner/warm-up.ts';
import { postgres } from '../targets/postgres.ts';
import { startPostgres } from '../workflows/postgres.ts';
import { OrderEntry } from './application.ts';
import { Contender, type Load } from './contender.ts';
import { contest } from './contest.ts';
import { Inputs, perform, upTo, usualSizes, type Application } from './inputs.ts';
import { SqlOrderEntry } from './postgres.ts';
import { isolations, serverSettings, type Isolation } from './sql.ts';

const targets = ['plain', 'tuned', 'plain-0.4.0', 'tuned-0.4.0', 'serializable', 'committed'] as const;
type Target = (typeof targets)[number];

type Count = 'warehouses' | 'items' | 'nodes' | 'handles' | 'callers' | 'rounds' | 'seconds' | 'warmUp';
type Options = Readonly<Record<Count, number>> & { readonly target: readonly Target[] };

const isPostgres = (target: Target): target is Isolation => target in isolations;
const isReleased = (target: Target): boolean => target.endsWith('-0.4.0');

export function loadOf(handles: readonly Application[], inputs: Inputs): Load {
  const acknowledged = { orders: 0, cents: 0 };
  return {
    fill: () => handles[0]!.load(),
    draw(caller) {
      const call = inputs.draw();
      const run = async (onRun: () => void): Promise<void> => {
        await perform(handles[caller % handles.length]!, call, onRun);
        if (call.kind === 'newOrder') acknowledged.orders++;
        if (call.kind === 'payment') acknowledged.cents += call.input.cents;
      };
      return { kind: call.kind, run };
    },
    async faults() {
      const stored = await handles[0]!.audit();
      const wrongTotals = (['orders', 'cents'] as const)
        .filter((total) => stored[total] !== acknowledged[total])
        .map((total) => `${stored[total]} ${total} are stored, but ${acknowledged[total]} were acknowledged`);
      return [...stored.broken.map((what) => `the ${what} are inconsistent`), ...wrongTotals];
    },
  };
}

async function start(target: Target, options: Options, run: BenchmarkRun): Promise<Contender> {
  const inputs = new Inputs({ ...usualSizes, warehouses: options.warehouses, items: options.items });
  if (isPostgres(target)) {
    const { pool, pids } = await startPostgres(run, 2, { connections: options.callers, settings: serverSettings });
    return new Contender(target, pids, loadOf([new SqlOrderEntry(pool, target, inputs)], inputs));
  }
  const checkout = isReleased(target) ? (await released(fourthRelease)).directory : presentCheckout;
  const library = await load<typeof client>({ directory: checkout }, 'client/index.js');
  const { cluster } = await run.site({ checkout, size: options.nodes });
  const style = target.startsWith('tuned') ? 'tuned' : 'plain';
  const handles = upTo(options.handles).map(
    async () => new OrderEntry(library, run.own(await library.connect({ nodes: cluster.urls })), style, inputs),
  );
  return new Contender(target, cluster.pids, loadOf(await Promise.all(handles), inputs));
}

async function compare(options: Options, run: BenchmarkRun): Promise<void> {
  const { target: chosen } = options;
  requireAvailable(
    chosen.some(isPostgres) ? postgres.missing() : null,
    chosen.some(isReleased) ? whyMissing(fourthRelease) : null,
  );
  await contest(options, run, (target) => start(target, options, run));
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
