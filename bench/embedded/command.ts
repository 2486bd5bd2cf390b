/** `npm run bench -- embedded`: `open(directory)` beside SQLite and plain LMDB. */
import { Option, type Command } from 'commander';
import { whole, wholes } from '../options.ts';
import { milliseconds, number, say, table } from '../report/table.ts';
import { benchmark, type BenchmarkRun } from '../runner/command.ts';
import { steadyOption } from '../runner/warm-up.ts';
import {
  measureIdle,
  measureMemoryOpen,
  measureRates,
  measureTakeovers,
  openContender,
  settleMs,
  workloads,
  type Contender,
  type Rate,
  type Settings,
} from './measure.ts';
import { sqliteVersion } from './stores.ts';
import { Workers } from './workers.ts';

export function registerEmbedded(program: Command): void {
  benchmark(program, 'embedded', measure)
    .description('open(directory) beside better-sqlite3 and lmdb: rates, time to open, memory, idle load, takeover')
    .addOption(steadyOption())
    .option('--seconds <n>', 'length of each run', whole(1, 600), 1)
    .option('--rounds <n>', 'runs of each store; also the number of takeovers', whole(1, 100), 3)
    .option('--warm-up-seconds <n>', 'unmeasured load on each store before each row', whole(1, 600), 5)
    .addOption(new Option('--only <workload>', 'measure only the rates of this workload').choices(workloads))
    .option('--callers <n,n>', 'concurrent callers', wholes(1, 10_000), [1, 64])
    .option('--keys <n>', 'keys of 100-byte values', whole(2, 10_000_000), 10_000)
    .option('--idle-seconds <n>', 'over which the idle load is measured', whole(1, 600), 20);
}

async function measure(settings: Settings, run: BenchmarkRun): Promise<void> {
  const sqlite = sqliteVersion();
  if (sqlite === null) say('SQLite is left out. To include it: npm install --no-save better-sqlite3@12');
  await using workers = new Workers();
  const contenders = await openContenders(workers, sqlite);
  const unused = settings.only === undefined ? await openContenders(workers, sqlite) : [];
  const [rates, idle] = await Promise.all([
    measureRates(contenders, settings, run.warmUps),
    Promise.all(unused.map((contender) => measureIdle(contender, settings))),
  ]);
  say(`\n${rateTable(contenders, rates)}\n`);
  if (settings.only !== undefined) return void run.write({ results: { rates } });
  const processes = await Promise.all(
    contenders.map(async ({ worker, ...figures }, i) => ({
      ...figures,
      ...(idle[i] as (typeof idle)[number]),
      loadedMiB: await worker.call('residentMiB'),
    })),
  );
  say(
    table([
      ['', 'first open', 'reopen', 'resident when open', 'after the runs', `idle, first ${settleMs / 1_000} s`, 'idle'],
      ...processes.map(({ title, firstOpenMs, reopenMs, openMiB, loadedMiB, settlingPercent, idlePercent }) => [
        title,
        ...[firstOpenMs, reopenMs].map(milliseconds),
        ...[openMiB, loadedMiB].map((mib) => `${number(mib)} MiB`),
        ...[settlingPercent, idlePercent].map((percent) => `${percent.toFixed(2)} %`),
      ]),
    ]),
  );
  const memoryOpenMs = await measureMemoryOpen(contenders[0] as Contender);
  say(`open(':memory:'), median: ${milliseconds(memoryOpenMs.median)}`);
  const takeoversMs = await measureTakeovers(workers, settings);
  say(`Longest call when the holder is killed: ${takeoversMs.map(milliseconds).join(', ')}`);
  run.write({ results: { rates, processes, memoryOpenMs, takeoversMs } });
}

async function openContenders(workers: Workers, sqlite: string | null): Promise<Contender[]> {
  const shared = workers.newDirectory();
  await workers.start().call('open', 'dtp', shared);
  const contenders = [
    await openContender(workers, 'dtp-cluster', 'dtp', workers.newDirectory()),
    await openContender(workers, 'dtp-cluster, second process', 'dtp', shared),
  ];
  if (sqlite !== null)
    contenders.push(await openContender(workers, `better-sqlite3 ${sqlite}`, 'sqlite', workers.newDirectory()));
  return [...contenders, await openContender(workers, 'lmdb', 'lmdb', workers.newDirectory())];
}

function rateTable(contenders: readonly Contender[], rates: readonly Rate[]): string {
  const rows = new Map<string, string[]>();
  for (const { workload, callers, perSecond, processorMicroseconds } of rates) {
    const name = `${workload === 'put' ? 'set' : workload}, ${callers}`;
    rows.set(name, [
      ...(rows.get(name) ?? [name]),
      `${number(perSecond.median)} (${number(processorMicroseconds)} µs)`,
    ]);
  }
  const heading = 'Calls a second (processor time of the calling process for each call), medians:';
  return `${heading}\n${table([['workload, callers', ...contenders.map(({ title }) => title)], ...rows.values()])}`;
}
