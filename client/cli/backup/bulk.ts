/** Helpers shared by the commands that transfer many keys. */
import type { Command } from 'commander';
import { RawCluster } from '../../backup/cluster.ts';
import { DtpError, limits, type Database } from '../../index.ts';
import { routerOf } from '../../router-of.ts';
import { withConnectionOptions, withDatabase, type ConnectionOptions } from '../connection.ts';
import { InputError } from '../exit-codes.ts';
import { withProgress, type Show } from '../output/progress.ts';
import type { Terminal } from '../output/terminal.ts';
import { causeOf } from '../../partial-work.ts';

/** Defaults to the longest timeout, so that a node restart does not abort a long job. */
export function withBulkOptions(command: Command): Command {
  withConnectionOptions(command)
    .options.find(({ long }) => long === '--timeout')
    ?.default(limits.deadlineMsMax);
  return command.setOptionValueWithSource('timeout', limits.deadlineMsMax, 'default');
}

export function withCluster<T>(
  options: ConnectionOptions & { signal?: AbortSignal },
  terminal: Terminal,
  work: (cluster: RawCluster, show: Show, db: Database) => Promise<T>,
): Promise<T> {
  const { signal } = options;
  return withDatabase(options, (db) =>
    withProgress(terminal, options, (show) => work(new RawCluster(routerOf(db), { signal }), show, db)),
  );
}

/** Rewrites a transaction's error for the command: its "nothing was written" is not true of earlier transactions. */
export function partlyDone(error: unknown, howToResume = 'run the same command again to resume'): never {
  if (!(error instanceof DtpError) || (error.definite && !error.retryable && error.code !== 'history-gone'))
    throw error;
  throw new InputError(
    `the command was interrupted, and some keys may have been written; ${howToResume}. Cause: ${causeOf(error)}`,
    'unknown',
  );
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
