/** `npm run bench -- scale`: what more nodes give, in a model and on real processes. */
import type { Command } from 'commander';
import { measureGrowth, type GrowthFigures } from '../growth/measure.ts';
import { growthTable } from '../growth/report.ts';
import { whole, wholes, words } from '../options.ts';
import { number, say } from '../report/table.ts';
import { benchmark, type BenchmarkRun } from '../runner/command.ts';
import { measureModel, type ModelFigures, type ModelOptions } from './model.ts';
import { operationNames, type OperationName } from './operations.ts';
import { measureTenants } from './real-tenants.ts';
import { modelPicture, modelTable } from './report.ts';

const parts = ['model', 'real', 'tenants'] as const;

interface Options extends ModelOptions {
  readonly part: readonly (typeof parts)[number][];
  readonly nodes: readonly number[];
  readonly operation: readonly OperationName[];
  readonly callersPerNode: number;
  readonly accounts: number;
  readonly warmSeconds: number;
  readonly turns: number;
}

async function modelPart(options: Options): Promise<ModelFigures[]> {
  const all: ModelFigures[] = [];
  for (const operation of options.operation) {
    for (const nodes of options.nodes) {
      const figures = await measureModel(operation, nodes, options);
      say(`${operation} on ${nodes} simulated nodes: ${number(figures.perSecond)} calls/s`);
      all.push(figures);
    }
  }
  say(`\n${modelTable(all)}\n`);
  say('The counts are per call. Rates and processor times are a model: compare them only with each other.');
  return all;
}

async function realPart(options: Options, run: BenchmarkRun): Promise<GrowthFigures[]> {
  const { callersPerNode, accounts, warmSeconds, turns } = options;
  const load = {
    name: `${callersPerNode} callers per real node`,
    callersOf: (nodes: number) => callersPerNode * nodes,
  };
  const all = await measureGrowth(run, [load], {
    nodes: [3, 7],
    workload: ['transfer'],
    keys: accounts,
    valueBytes: 100,
    warmSeconds,
    turns,
    turnSeconds: 2,
  });
  say(`\n${growthTable(all)}\n`);
  return all;
}

async function measure(options: Options, run: BenchmarkRun): Promise<void> {
  const real = options.part.includes('real') ? await realPart(options, run) : [];
  const model = options.part.includes('model') ? await modelPart(options) : [];
  const tenants = options.part.includes('tenants') ? await measureTenants(run, options.warmSeconds, options.turns) : [];
  run.write({ model, real, tenants }, model.length === 0 ? {} : { svg: modelPicture(model) });
}

export function registerScale(command: Command): void {
  benchmark(command, 'scale', measure)
    .description('counts and modelled rates by number of nodes, and the cost of a transfer on real nodes')
    .option(
      '--part <list>',
      'model: simulated nodes; real, tenants: transfers or order entry on seven processes against three',
      words(parts),
      ['model'],
    )
    .option('--nodes <list>', 'model: cluster sizes', wholes(1, 64), [3, 7, 21, 48])
    .option('--operation <list>', `model: any of ${operationNames.join(', ')}`, words(operationNames), operationNames)
    .option('--calls <n>', 'model: measured calls per caller', whole(1, 1_000), 2)
    .option('--seed <text>', 'model: the seed of the simulation', 'scale')
    .option('--callers-per-node <n>', 'real: concurrent callers for each node', whole(1, 1_000), 64)
    .option('--accounts <n>', 'real: number of accounts', whole(2, 10_000_000), 10_000)
    .option('--warm-seconds <n>', 'real, tenants: processor time that each node uses to warm up', whole(0, 600), 10)
    .option('--turns <n>', 'real, tenants: number of measurements', whole(1, 100), 5);
}
