/** `npm run bench -- bulk`: the processor time per key of operations that move or delete many keys. */
import path from 'node:path';
import type { Command } from 'commander';
import { latestRelease, released } from '../../test/compat/released.ts';
import { whole, wholes, words } from '../options.ts';
import { milliseconds, number, say, table } from '../report/table.ts';
import { benchmark, type BenchmarkRun } from '../runner/command.ts';
import { Stage, type SiteOptions } from '../runner/stage.ts';
import { etcd } from '../targets/etcd.ts';
import { measureChanges, type ChangeOptions, type Phase } from './changes.ts';
import type { Cost, Costs } from './cost.ts';
import { etcdOperations, EtcdStage } from './etcd.ts';
import { fillInBulk } from './fill.ts';
import { measureLoadedRefill, type LoadedRefillOptions } from './loaded-refill.ts';
import { operations, type OperationName } from './operations.ts';
import { assertReplicated, costOn, startSite } from './site.ts';

const targets = ['present', 'released', 'etcd'] as const;
type Target = (typeof targets)[number];
const operationNames = Object.keys(operations) as OperationName[];
const figures = [...operationNames, 'changes', 'loadedRefill'] as const;

interface Options extends ChangeOptions, LoadedRefillOptions {
  readonly target: readonly Target[];
  readonly figure: readonly (typeof figures)[number][];
  readonly keys: readonly number[];
  readonly bulkLoad?: boolean;
  readonly releasedIn?: string;
  readonly profile?: string;
}

interface Run {
  readonly target: Target;
  readonly keys: number;
  readonly costs: Costs;
}

const sayCost = (name: string, cost: Cost): Cost => {
  say(`  ${name}: ${milliseconds(cost.processorMs)} of processor time in ${number(cost.seconds)} s`);
  return cost;
};

async function buildOf(target: Target, { releasedIn, profile }: Options): Promise<SiteOptions> {
  return {
    checkout: target === 'present' ? undefined : (releasedIn ?? (await released(latestRelease)).directory),
    nodeFlags: profile === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${path.resolve(profile)}`],
  };
}

async function costsOfEtcd(keys: number, names: readonly OperationName[]): Promise<Costs> {
  const stage = new EtcdStage(keys);
  const costs: Costs = {};
  try {
    await stage.fill();
    for (const name of names) {
      const operation = etcdOperations[name];
      if (operation !== undefined) costs[name] = sayCost(name, await operation(stage));
    }
    return costs;
  } finally {
    await stage.servers.stop();
  }
}

async function costsOfBuild(target: Target, keys: number, names: OperationName[], options: Options): Promise<Costs> {
  await using stage = new Stage();
  const site = await startSite(stage, keys, await buildOf(target, options));
  const isInBulk = options.bulkLoad === true && target === 'present';
  const load = (): Promise<void> => (isInBulk ? fillInBulk(site.db, keys) : site.dataset.write());
  const costs: Costs = { load: sayCost('load', await costOn(site, keys, load)) };
  for (const name of names) costs[name] = sayCost(name, await operations[name](site));
  await assertReplicated(site, keys - (costs.deleteAll?.keys ?? 0));
  return costs;
}

/** The net figure leaves out what the smallest run costs too: starting processes and compiling. */
function costsTable(runs: readonly Run[]): string {
  const perKey = ({ processorMs, keys }: Cost, base = { processorMs: 0, keys: 0 }): string =>
    number((1_000 * (processorMs - base.processorMs)) / (keys - base.keys));
  const rows = ['load', ...operationNames].flatMap((name) =>
    runs.flatMap(({ target, costs: { [name]: cost } }) => {
      if (cost === undefined) return [];
      const base = runs.find((run) => run.target === target)?.costs[name];
      return [[name, target, number(cost.keys), number(cost.seconds), perKey(cost), perKey(cost, base)]];
    }),
  );
  return table([['operation', 'target', 'keys', 'seconds', 'µs per key', 'net'], ...rows]);
}

function changesTable(changes: readonly { target: Target; phases: Phase[] }[]): string {
  const rows = changes.flatMap(({ target, phases }) =>
    phases.map(({ name, seconds, perSecond, p99Ms, errors }) => [
      name,
      target,
      number(seconds),
      number(perSecond),
      milliseconds(p99Ms),
      String(errors),
    ]),
  );
  return table([['under load', 'target', 'seconds', 'transfers/s', 'p99', 'failed calls'], ...rows]);
}

async function measure(options: Options, run: BenchmarkRun): Promise<void> {
  const missing = options.target.includes('etcd') ? etcd.missing() : null;
  if (missing !== null) say(missing);
  const present = options.target.filter((target) => target !== 'etcd' || missing === null);
  const names = operationNames.filter((name) => options.figure.includes(name));
  const runs: Run[] = [];
  for (const keys of names.length === 0 ? [] : options.keys.toSorted((a, b) => a - b)) {
    for (const target of present) {
      say(`${target} with ${number(keys)} keys ...`);
      const costs = await (target === 'etcd' ? costsOfEtcd(keys, names) : costsOfBuild(target, keys, names, options));
      runs.push({ target, keys, costs });
    }
  }
  if (runs.length > 0) say(`\n${costsTable(runs)}\n`);
  const changes = [];
  for (const target of options.figure.includes('changes') ? present.filter((each) => each !== 'etcd') : [])
    changes.push({ target, phases: await measureChanges(await buildOf(target, options), options) });
  if (options.figure.includes('loadedRefill') && present.includes('present')) {
    const phases = await measureLoadedRefill(await buildOf('present', options), Math.max(...options.keys), options);
    changes.push({ target: 'present' as const, phases });
  }
  if (changes.length > 0) say(`\n${changesTable(changes)}\n`);
  run.write({ runs, changes });
}

export function registerBulk(program: Command): void {
  benchmark(program, 'bulk', measure)
    .description('processor time per key of bulk operations, and the duration of membership changes under load')
    .option('--target <list>', `any of ${targets.join(', ')}`, words(targets), [...targets])
    .option('--figure <list>', `any of ${figures.join(', ')}`, words(figures), [...figures])
    .option(
      '--keys <list>',
      'numbers of keys; net figures leave out the cost of the smallest',
      wholes(4, 100_000_000),
      [10_000, 1_000_000],
    )
    .option('--bulk-load', 'fill the present build by a bulk load instead of transactions')
    .option('--accounts <n>', 'number of keys during the changes under load', whole(2, 100_000_000), 500)
    .option('--other-keys <n>', 'number of unused keys during those changes; omits the drain', whole(0, 100_000_000), 0)
    .option('--callers <n>', 'number of concurrent callers during those changes', whole(1, 10_000), 32)
    .option('--calm-seconds <n>', 'duration of the load before those changes', whole(1, 3_600), 10)
    .option('--rate <n>', 'transfers per second during the loaded refill; by default half the capacity', whole(1, 1e6))
    .option('--released-in <directory>', `a built checkout to use as the released target (default: ${latestRelease})`)
    .option('--profile <directory>', 'write CPU profiles of the nodes there');
}
