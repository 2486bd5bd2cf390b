/** `npm run bench -- networks`: latency in three zones or regions, against the least possible and against etcd. */
import { InvalidArgumentError, type Command } from 'commander';
import { whole, words } from '../options.ts';
import { say, table } from '../report/table.ts';
import { benchmark, requireAvailable, type BenchmarkRun } from '../runner/command.ts';
import { etcd } from '../targets/etcd.ts';
import { clients, describeFault, layouts, type Layout } from './layout.ts';
import { measureReal, startEtcd, startNodes } from './real.ts';
import { faults, missesGoal, SimulatedSites, type Cell } from './simulated.ts';

const parts = ['simulated', 'real'] as const;

interface Options {
  readonly part: readonly (typeof parts)[number][];
  readonly distances?: Layout;
  readonly calls: number;
}

async function simulated({ distances }: Options): Promise<object[]> {
  const results: (Cell & { name: string })[] = [];
  const rows = [['', 'get', 'set', 'update', 'add', 'list', 'job', 'set at 600/s']];
  const text = (cell: Cell): string =>
    `${cell.ms.toFixed(1)} (${(cell.ms / cell.limitMs).toFixed(2)})${missesGoal(cell) ? '!' : ''}`;
  for (const [place, layout] of Object.entries<Layout>(distances ? { sites: distances } : layouts)) {
    for (const fault of faults) {
      const name = `${place}, ${describeFault(fault)}`;
      const cells = await SimulatedSites.measure(layout, fault);
      results.push(...cells.map((cell) => ({ name, ...cell })));
      for (const client of clients)
        rows.push([`${name}, ${client}`, ...cells.filter((cell) => cell.client === client).map(text)]);
    }
  }
  say(`\nMean milliseconds of virtual time, and the multiple of the least possible:\n${table(rows)}`);
  const misses = results.filter(missesGoal).length;
  say(`${misses} of ${results.length} latencies exceed 1.25 times their limit, or 1.5 for jobs.`);
  if (misses > 0) process.exitCode = 1;
  return results;
}

async function real({ distances = layouts.regions, calls }: Options): Promise<object> {
  requireAvailable(etcd.missing(), process.platform === 'linux' ? null : 'Delays between real nodes need Linux.');
  say('starting and warming up dtp-cluster ...');
  const ours = await measureReal(startNodes, distances, calls);
  say('starting and warming up etcd ...');
  const theirs = await measureReal(startEtcd, distances, calls);
  const rows = ours.map(({ fault, client, setMs, getMs }, i) => [
    `${fault}, ${client}`,
    ...[setMs, theirs[i]!.setMs, getMs, theirs[i]!.getMs].map((ms) => ms.toFixed(1)),
  ]);
  say(`\nMedian milliseconds of ${calls} calls, with round trips of ${distances.join(', ')} ms. n1 leads etcd.`);
  say(table([['', 'set', 'etcd', 'get', 'etcd'], ...rows]));
  return { dtp: ours, etcd: theirs };
}

async function measure(options: Options, run: BenchmarkRun): Promise<void> {
  const results: Record<string, object> = {};
  for (const part of options.part) {
    results[part] = await { simulated, real }[part](options);
    run.write(results);
  }
}

function parseLayout(text: string): Layout {
  const [a = 0, b = 0, c = 0, ...more] = text.split(',').map(Number);
  if (more.length === 0 && [a, b, c].every((ms) => ms > 0 && ms <= 500)) return [a, b, c];
  throw new InvalidArgumentError('Three round trips of at most 500 ms expected, such as 12,65,75.');
}

export function registerNetworks(command: Command): void {
  benchmark(command, 'networks', measure)
    .description('latency in three zones or regions, healthy and with a slow member')
    .option('--part <names>', 'simulated, or real nodes beside etcd', words(parts), parts)
    .option('--distances <ms>', 'round trips n1-n2, n1-n3 and n2-n3', parseLayout)
    .option('--calls <n>', 'number of real calls for each figure', whole(1, 10_000), 15);
}
