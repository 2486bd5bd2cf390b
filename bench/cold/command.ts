/** `npm run bench -- cold`: nodes whose tables are not in the page cache. */
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { Command } from 'commander';
import { whole, word, words } from '../options.ts';
import { say } from '../report/table.ts';
import { benchmark, requireAvailable, type BenchmarkRun } from '../runner/command.ts';
import { addonVariable, compileAddon } from './addon.ts';
import { measureEndurance, type EnduranceOptions } from './endurance.ts';
import { keysMin, measureReaders, readerNames, type ReaderName } from './readers.ts';

/** A value of the long run fills one page. Few large rows make a large table in little processor time. */
const sizes = {
  readers: { keys: 50_000, valueBytes: 1_000 },
  endurance: { keys: 800_000, valueBytes: 3_900 },
} as const;
const problemsShown = 30;

interface Options extends Omit<EnduranceOptions, 'keys' | 'valueBytes'> {
  readonly part: keyof typeof sizes;
  readonly reader: readonly ReaderName[];
}

async function measure(given: Options, run: BenchmarkRun): Promise<void> {
  const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-addon-'));
  process.once('exit', () => rmSync(directory, { recursive: true }));
  const addon = (process.env[addonVariable] = path.join(directory, 'cold.node'));
  requireAvailable(compileAddon(addon), run.machine.isInMemory === true ? 'Files in memory cannot be evicted.' : null);
  const options = { ...sizes[given.part], ...given };
  const result = await (given.part === 'readers' ? measureReaders(options, given.reader) : measureEndurance(options));
  run.write({ settings: options, ...result });
  if (result.problems.length === 0) return say('All limits were kept.');
  say(`${result.problems.length} PROBLEMS:\n${result.problems.slice(0, problemsShown).join('\n')}`);
  process.exitCode = 1;
}

export function registerCold(command: Command): void {
  benchmark(command, 'cold', measure)
    .description('page faults per turn of the event loop while the tables are not in memory; needs Linux and cc')
    .option(
      '--part <name>',
      'readers: each kind of work alone; endurance: a long run, on 14 GB of disk',
      word(['readers', 'endurance']),
      'readers',
    )
    .option('--reader <names>', 'the readers to measure', words(readerNames), readerNames)
    .option(
      '--keys <n>',
      `number of keys (default: ${sizes.readers.keys}, or ${sizes.endurance.keys} for endurance)`,
      whole(keysMin, 100_000_000),
    )
    .option(
      '--value-bytes <n>',
      `size of each value (default: ${sizes.readers.valueBytes}, or ${sizes.endurance.valueBytes})`,
      whole(32, 100_000),
    )
    .option('--encrypted', 'encrypt the tables')
    .option('--seconds <n>', 'least duration of the long run', whole(10, 86_400), 1_200)
    .option('--rate <n>', 'its calls per second', whole(20, 100_000), 100)
    .option('--evict-seconds <n>', 'the time between its evictions', whole(1, 600), 5);
}
