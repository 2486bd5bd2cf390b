/** `dtp dashboard`: connects like any other command, and serves the dashboard to a browser on this machine. */
import { createInterface } from 'node:readline';
import type { Command } from 'commander';
import { parsePort, withConnectionOptions, withDatabase, type ConnectionOptions } from '../cli/connection.ts';
import { InputError } from '../cli/exit-codes.ts';
import type { Terminal } from '../cli/output/terminal.ts';
import type { Database } from '../index.ts';
import { openBrowser } from './browser.ts';
import { linkMinutes, LocalServer } from './local-server.ts';

interface Options extends ConnectionOptions {
  readonly port: number;
  readonly open: boolean;
}

const help = `
Examples:
  dtp dashboard                       the cluster of this folder
  dtp dashboard --data ./data         an embedded database
  dtp dashboard --user alice          with the rights of this user
  dtp dashboard --no-open --port 7100 on a server, for ssh -L 7100:127.0.0.1:7100`;

export function registerDashboard(program: Command, terminal: Terminal): void {
  const command = program
    .command('dashboard')
    .summary('open the dashboard in a browser')
    .description('Open the dashboard in a browser, with the rights of this command’s login. Runs until Ctrl-C.')
    .option('--port <number>', 'the port on 127.0.0.1; 0 picks a free one', parsePort, 0)
    .option('--no-open', 'only print the link')
    .addHelpText('after', help);
  withConnectionOptions(command).action((options: Options) =>
    withDatabase(options, (db) => serve(db, options, terminal)),
  );
}

async function serve(db: Database, options: Options, terminal: Terminal): Promise<void> {
  const server = new LocalServer(db);
  await server.listen(options.port).catch((error: Error) => {
    throw new InputError(
      `cannot listen on port ${options.port}: ${error.message}. Choose another with --port`,
      'usage',
    );
  });
  const printLink = (): string => {
    const url = server.newLink();
    terminal.out(options.json === true ? JSON.stringify({ url }) : url);
    return url;
  };
  const input = process.stdin.isTTY ? createInterface({ input: process.stdin }).on('line', printLink) : undefined;
  const stopped = new Promise((resolve) =>
    ['SIGINT', 'SIGTERM', 'SIGHUP'].map((signal) => process.once(signal, resolve)),
  );
  const url = printLink();
  if (options.json !== true) {
    const another = input === undefined ? '' : ' Enter prints another.';
    terminal.note(`This link logs in once, within ${linkMinutes} minutes.${another} Ctrl-C stops the dashboard.`);
  }
  const onFailure = (): void => terminal.note('No browser could be started. Open the link yourself.');
  const removeRedirect = options.open ? openBrowser(url, onFailure) : undefined;
  await stopped;
  removeRedirect?.();
  input?.close();
  server.close();
}
