/** `npm run bench -- indexes`: the cost of a unique index and of a lookup, and the rate limiter against its Redis store. */
import type { Command } from 'commander';
import { connect } from '../../client/index.ts';
import { exitOnSignals, LocalCluster } from '../cluster.ts';
import { whole, wholes } from '../options.ts';
import { describeMachine, machine } from '../usage.ts';
import { measureLookups, measureWrites } from './indexes.ts';
import { measureRateLimit } from './rate-limit.ts';
import type { TurnOptions } from './turns.ts';

const say = (line: string): void => void process.stdout.write(`${line}\n`);

async function measure(options: TurnOptions & { readonly rows: readonly number[] }): Promise<void> {
  exitOnSignals();
  say(`On ${describeMachine(machine())}: three nodes, ${options.callers} callers.`);
  say(
    `Medians of ${options.rounds} alternating turns of ${options.turnMs} ms. Processor time is that of all processes.`,
  );
  const cluster = await LocalCluster.start();
  try {
    await using db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
    const pids = cluster.nodes.map(({ pid }) => pid);
    await measureWrites(db, pids, options, say);
    // The limiter makes few commits. On fresh nodes it would measure code that is not optimized yet.
    await measureRateLimit(db, pids, options, say);
    await measureLookups(db, pids, options, say);
  } finally {
    await cluster.stop();
  }
}

export function registerIndexes(command: Command): void {
  command
    .command('indexes')
    .description('indexed writes and lookups against plain ones; the rate limiter against its Redis store')
    .option('--rows <n,...>', 'table sizes at which lookups are measured', wholes(1, 100_000_000), [100_000, 1_000_000])
    .option('--callers <n>', 'number of concurrent callers', whole(1, 10_000), 64)
    .option('--rounds <n>', 'number of turns of each measurement', whole(1, 1_000), 5)
    .option('--turn-ms <n>', 'length of each turn', whole(100, 60_000), 1_000)
    .action(measure);
}
