/** `npm run bench -- tables` loads, reads, migrates and deletes a whole table, beside 0.6.0 and replicated PostgreSQL. */
import type { Command } from 'commander';
import type * as client from '../../client/index.ts';
import { load, released, sixthRelease, whyMissing } from '../../test/compat/released.ts';
import { hasCheckpointed } from '../bulk/site.ts';
import { whole, words } from '../options.ts';
import { say, table } from '../report/table.ts';
import { presentCheckout } from '../runner/builds.ts';
import { benchmark, requireAvailable, type BenchmarkRun } from '../runner/command.ts';
import { callTimeoutMs, Stage } from '../runner/stage.ts';
import { postgres } from '../targets/postgres.ts';
import { startPostgres } from '../workflows/postgres.ts';
import { describe, lightCallsPerSecond, measure, type Result, type Results, type Side } from './measure.ts';
import { clusterSteps, goals, isRead, sqlSteps, stepNames, withNeeded, type StepName } from './steps.ts';

const targets = ['present', '0.6.0', 'postgres'] as const;
type Target = (typeof targets)[number];

interface Options {
  readonly target: readonly Target[];
  readonly step: readonly StepName[];
  readonly rows: number;
  readonly released?: string;
  readonly light?: true;
}

type Compared = Partial<Record<Target, Results>>;

const lightAccounts = 1_000;

async function start(target: Target, options: Options, stage: Stage): Promise<Side> {
  if (target === 'postgres') {
    const { pool, pids } = await startPostgres(stage, 2, { connections: 1, settings: ['shared_buffers=256MB'] });
    const isSettled = (): Promise<boolean> => pool.query('checkpoint').then(() => true);
    return { steps: await sqlSteps(pool, options.rows), pids, isSettled };
  }
  const isPresent = target === 'present';
  const checkout = isPresent ? presentCheckout : (options.released ?? (await released(sixthRelease)).directory);
  const library = await load<typeof client>({ directory: checkout }, 'client/index.js');
  const site = await stage.site({ checkout });
  const db = stage.own(await library.connect({ nodes: site.cluster.urls, timeoutMs: callTimeoutMs }));
  return {
    steps: clusterSteps(library, db, options.rows, isPresent),
    pids: site.cluster.pids,
    isSettled: () => hasCheckpointed(site),
    light: options.light && (await stage.load(site.cluster, 'transfer', lightAccounts)),
  };
}

const totalUs = (result: Result | undefined): number => (result ? result.serversUs + result.clientUs : NaN);
const shareOf = (compared: Compared, name: StepName): number =>
  totalUs(compared.present?.[name]) / totalUs(compared['0.6.0']?.[name]);

function print(compared: Compared, names: readonly StepName[]): void {
  const sides = Object.entries(compared);
  const header = ['', ...sides.flatMap(([target]) => [`${target}: s`, 'µs a row, servers + client']), 'share', 'goal'];
  const rows = names.map((name) => {
    const share = shareOf(compared, name);
    const judged = Number.isNaN(share) ? [] : [share.toFixed(2), goals[name].toFixed(2)];
    return [name, ...sides.flatMap(([, results]) => describe(results[name]!)), ...judged];
  });
  say(`\n${table([header, ...rows])}`);
}

function faultsOf(compared: Compared, name: StepName, { light: hasLight }: Options): string[] {
  const answers = Object.values(compared).map((results) => results[name]?.answer);
  if (new Set(answers).size > 1) return [`${name}: the answers differ: ${answers.join(', ')}`];
  const share = shareOf(compared, name);
  if (!hasLight) return share > goals[name] ? [`${name}: ${share.toFixed(2)} of 0.6.0, above ${goals[name]}`] : [];
  const { errors = 0, p99Ms = NaN } = compared.present?.[name]?.light ?? {};
  if (errors > 0) return [`${name}: ${errors} calls of the light client failed`];
  const isSlower = p99Ms > (compared['0.6.0']?.[name]?.light?.p99Ms ?? Infinity);
  return isSlower ? [`${name}: the p99 of the light client is higher than with 0.6.0`] : [];
}

async function compare(options: Options, run: BenchmarkRun): Promise<void> {
  requireAvailable(
    options.target.includes('postgres') ? postgres.missing() : null,
    options.target.includes('0.6.0') && options.released === undefined ? whyMissing(sixthRelease) : null,
  );
  const names = withNeeded(options.step).filter((name) => !options.light || !isRead(name));
  const compared: Compared = {};
  for (const target of options.target) {
    await using stage = new Stage();
    compared[target] = await measure(target, await start(target, options, stage), names, options.rows);
  }
  print(compared, names);
  const chosen = names.filter((name) => options.step.includes(name));
  run.reportFaults(chosen.flatMap((name) => faultsOf(compared, name, options)));
  run.write({ results: compared });
}

export function registerTables(command: Command): void {
  benchmark(command, 'tables', compare)
    .description('loads, lists, migrations and deletions of a table, beside 0.6.0 and PostgreSQL with two standbys')
    .option('--target <names>', 'the databases to compare', words(targets), targets)
    .option('--step <names>', 'the steps to judge; those that they need run too', words(stepNames), stepNames)
    .option('--rows <n>', 'number of rows', whole(100, 10_000_000), 100_000)
    .option('--released <directory>', 'a built checkout of 0.6.0, instead of a build from the Git history')
    .option('--light', `judge ${lightCallsPerSecond} transfers a second beside each write, instead of processor time`);
}
