/** `npm run release-check`: runs the stages that have no result for the present code, and prints all results. */
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { Argument, Command } from 'commander';
import { say, table } from '../../bench/report/table.ts';
import { presentCheckout as root } from '../../bench/runner/builds.ts';
import { presentRelease } from '../../client/wire/release.ts';
import { whyMissing } from '../compat/released.ts';
import { ReleaseCheck } from './check.ts';
import { stagesOf } from './stages.ts';

const { readParts } = await import(pathToFileURL(path.join(root, '.ci', 'parts.mjs')).href);
const check = new ReleaseCheck(root, path.join(root, 'release-results', presentRelease.version));
const stages = stagesOf(readParts(), check.firstSeed);
const names = new Argument('[stages...]', 'run only these, even if they have a result');
const program = new Command('npm run release-check --')
  .addArgument(names.choices(stages.map(({ name }) => name)))
  .option('--status', 'run nothing, and print the table')
  .parse();

const isStatus = program.opts<{ status?: true }>().status === true;
// The tests of the first release would be skipped, and their stages would pass.
const missing = isStatus ? null : whyMissing();
if (missing !== null) program.error(missing);

const stop = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stop.abort());

for (const stage of isStatus ? [] : stages) {
  const isWanted = program.args.length > 0 ? program.args.includes(stage.name) : check.isDue(stage);
  if (!isWanted || stop.signal.aborted) continue;
  say(`${stage.name}: running, see ${path.relative(root, check.runningLogOf(stage))}`);
  const { outcome, log } = await check.run(stage, stop.signal);
  say(`${stage.name}: ${outcome}, see ${path.relative(root, log)}`);
}

const rows = check.rowsOf(stages);
const passed = rows.filter(([, state]) => state === 'passed').length;
say(
  `\n${table([['stage', 'result', 'code', 'minutes'], ...rows])}\n\n${passed} of ${rows.length} stages have passed with this code.`,
);
process.exitCode = passed === rows.length ? 0 : 1;
