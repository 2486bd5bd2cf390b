/** `npm run sim:ordinary`: compares the checkout with 0.4.0 and 0.6.0 under generated ordinary conditions. */
import { setFlagsFromString } from 'node:v8';
import { Command } from 'commander';
import { whole, wholes } from '../../../bench/options.ts';
import { say } from '../../../bench/report/table.ts';
import { fourthRelease, sixthRelease } from '../../compat/released.ts';
import { checkout, findingsOf, quantileMs, resultOfRelease } from './compare.ts';
import { drawConditions, type Conditions } from './conditions.ts';
import { runUnder, type CallResult, type Result } from './run.ts';

// With three versions of the product to compile, inlining costs more than it saves.
setFlagsFromString('--no-turbo-inlining');

const options = new Command('npm run sim:ordinary --')
  .option('--seeds <count>', 'the number of seeds', whole(1, 1e6), 20)
  .option('--from <number>', 'the first seed', whole(0, 1e9), 1)
  .option('--seed <numbers>', 'run these seeds, separated by commas', wholes(0, 1e9))
  .option('--verbose', 'print the conditions, and the latency in each second')
  .parse()
  .opts<{ seeds: number; from: number; seed?: readonly number[]; verbose?: true }>();

const row = (name: string, cells: readonly string[]): string =>
  name.padEnd(16) + cells.map((cell) => cell.padStart(16)).join('');
const latencyOf = (calls: readonly CallResult[]): string =>
  [0.5, 0.99].map((share) => quantileMs(calls, share).toFixed(0)).join(' / ');

function sayDetails(conditions: Conditions, results: readonly Result[]): void {
  for (let second = 0; 1_000 * second < conditions.forMs; second++) {
    const cells = results.map(({ calls }) =>
      latencyOf(calls.filter(({ atMs }) => Math.floor(atMs / 1_000) === second)),
    );
    say(row(`  second ${second}`, cells));
  }
  say(JSON.stringify(conditions));
}

const seeds = options.seed ?? Array.from({ length: options.seeds }, (_, i) => options.from + i);
let passed = 0;
say(row('p50 / p99 in ms', ['0.4.0', '0.6.0', 'checkout']));
for (const seed of seeds) {
  const conditions = drawConditions(seed);
  const releases = [await resultOfRelease(conditions, fourthRelease), await resultOfRelease(conditions, sixthRelease)];
  const own = await runUnder(conditions, checkout);
  const findings = findingsOf(conditions, own, releases);
  const cells = [...releases, own].map(({ calls }) => latencyOf(calls));
  say([row(`seed ${seed}`, cells), ...findings].join('  '));
  if (options.verbose) sayDetails(conditions, [...releases, own]);
  if (findings.length === 0) passed++;
}
say(`${passed} of ${seeds.length} seeds have no finding`);
process.exitCode = passed === seeds.length ? 0 : 1;
