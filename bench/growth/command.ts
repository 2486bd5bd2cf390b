/** `npm run bench -- growth`: how the cost of a call grows with the number of nodes. */
import type { Command } from 'commander';
import { whole, wholes, words } from '../options.ts';
import { say } from '../report/table.ts';
import { benchmark, type BenchmarkRun } from '../runner/command.ts';
import { steadyOption } from '../runner/warm-up.ts';
import { measureGrowth, type GrowthOptions } from './measure.ts';
import { growthPicture, growthTable } from './report.ts';

const workloads = ['put', 'get', 'transfer', 'hot', 'call', 'hot-call'] as const;
const loads = ['equal', 'proportional'] as const;

interface Options extends GrowthOptions {
  readonly callers: number;
  readonly proportionalCallers: number;
  readonly load: readonly (typeof loads)[number][];
}

async function measure(options: Options, run: BenchmarkRun): Promise<void> {
  const { nodes, callers, proportionalCallers, warmSeconds } = options;
  say(`Each node warms up for ${warmSeconds} s of processor time before it is measured.`);
  const [least = 1] = nodes;
  const kinds = {
    equal: { name: `${callers} callers`, callersOf: () => callers },
    proportional: {
      name: 'callers in proportion',
      callersOf: (size: number) => Math.round((proportionalCallers * size) / least) || 1,
    },
  };
  const chosen = options.load.map((kind) => kinds[kind]);
  const results = await measureGrowth(run, chosen, options);
  say(`\n${growthTable(results)}\n`);
  run.write({ results }, { svg: growthPicture(results) });
}

export function registerGrowth(command: Command): void {
  benchmark(command, 'growth', measure)
    .description('processor time, frames, messages and flushes per call, by number of nodes')
    .addOption(steadyOption())
    .option('--nodes <list>', 'cluster sizes; the first is the baseline', wholes(1, 64), [3, 7])
    .option('--workload <list>', `any of ${workloads.join(', ')}`, words(workloads), ['put', 'transfer'])
    .option('--callers <n>', 'number of concurrent callers under the equal load', whole(1, 10_000), 64)
    .option(
      '--proportional-callers <n>',
      'number of callers on the first cluster under the proportional load',
      whole(1, 10_000),
      256,
    )
    .option(
      '--load <list>',
      'equal: the same on all clusters; proportional: scaled by the number of nodes',
      words(loads),
      [...loads],
    )
    .option('--keys <n>', 'number of keys or accounts', whole(2, 10_000_000), 10_000)
    .option('--value-bytes <n>', 'size of each value', whole(16, 500_000), 100)
    .option('--warm-seconds <n>', 'processor time that each node uses to warm up', whole(0, 600), 10)
    .option('--turns <n>', 'number of measurements', whole(1, 100), 5)
    .option('--turn-seconds <n>', 'length of each measurement', whole(1, 600), 2);
}
