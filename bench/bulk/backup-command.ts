/** `npm run bench -- backup`: the backups of `bulk` alone, with default settings, and their effect on transfers. */
import type { Command } from 'commander';
import { whole } from '../options.ts';
import { benchmark, type BenchmarkRun } from '../runner/command.ts';
import { Backups } from './backups.ts';
import { measureStream } from './continuous.ts';
import { measureDisturbance, type DisturbanceOptions } from './disturbance.ts';
import { startSite } from './site.ts';

interface Options extends DisturbanceOptions {
  readonly continuous?: boolean;
  readonly keys: number;
  readonly valueBytes: number;
}

async function measure(options: Options, run: BenchmarkRun): Promise<void> {
  const { dataset, ...site } = await startSite(run, options.keys, { settings: {} }, options.valueBytes);
  await dataset.write();
  if (options.continuous === true) return run.write({ options, phases: await measureStream(site, options) });
  const trip = await new Backups(site, dataset.keys).roundTrip(() => dataset.write(Math.ceil(dataset.keys / 100)));
  run.write({ options, ...trip, pairs: options.pairs > 0 ? await measureDisturbance(site, options) : [] });
}

export function registerBackup(command: Command): void {
  benchmark(command, 'backup', measure)
    .description(
      'time and memory of a full backup, an incremental backup and a restore, and transfer p99 during a backup',
    )
    .option('--continuous', 'instead, the lag and processor time of a continuous backup, idle and during transfers')
    .option('--keys <n>', 'number of keys in the cluster', whole(1_000, 100_000_000), 1_000_000)
    .option('--value-bytes <n>', 'size of each value; sizes below 32 are rounded up', whole(16, 500_000), 100)
    .option('--callers <n>', 'number of concurrent callers that run transfers', whole(1, 1_000), 8)
    .option('--pairs <n>', 'number of window pairs, one without and one with a backup', whole(0, 100), 10)
    .option('--window-seconds <n>', 'length of each window', whole(1, 600), 2);
}
