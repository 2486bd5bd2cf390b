/** `dtp resolve`: an operator decides what a lost coordinator did not. */
import type { Command } from 'commander';
import { DtpError } from '../../index.ts';
import { withConnectionOptions, withDatabase } from '../connection.ts';
import type { ConnectionOptions } from '../connection.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import { promptUser } from '../output/question.ts';
import type { Terminal } from '../output/terminal.ts';

interface ResolveOptions extends ConnectionOptions {
  readonly commit?: boolean;
  readonly abort?: boolean;
  readonly yes?: boolean;
}

const help = `
With the 2pc and o2pc protocols, a transaction is blocked and holds its locks while its coordinator is down. dtp status
lists blocked transactions. If you can, restart the coordinator: it resolves them within a second. Decide manually only
if the coordinator will never come back. In a program, call db.settle.

Examples:
  dtp resolve n1:3:1042 --abort
  dtp resolve n1:3:1042 --commit --yes      no confirmation, for scripts`;

export function risk(transaction: string, decision: 'commit' | 'abort'): string[] {
  const node = transaction.slice(0, transaction.indexOf(':'));
  return [
    `You are about to ${decision} transaction ${transaction} in place of its coordinator, ${node}. This can't be undone.`,
    `Only ${node} knows whether it had already decided. If it decided otherwise, its client may have received the opposite outcome.`,
    `In that case ${node} detects the conflict when it returns and stops; it must then be replaced by a new node with an empty directory.`,
    `If ${node} can be started again, start it instead: it then decides the transaction correctly within a second.`,
  ];
}

export function registerResolve(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('resolve')
    .summary('decide a blocked transaction whose coordinator never returns')
    .description('Commit or abort a transaction that is blocked because its coordinator is down. The decision is recorded on all nodes.')
    .argument('<transaction>', 'the transaction ID, as shown by dtp status')
    .option('--commit', 'commit it; possible if a majority of the replicas of its keys voted for it')
    .option('--abort', 'abort it')
    .option('--yes', 'accept the risk and do not ask for confirmation')
    .addHelpText('after', help);
  withConnectionOptions(command).action(async (transaction: string, options: ResolveOptions) => finish(await resolve(transaction, options, terminal)));
}

async function resolve(transaction: string, options: ResolveOptions, terminal: Terminal): Promise<number> {
  if ((options.commit === true) === (options.abort === true)) throw new InputError('specify either --commit or --abort', 'usage');
  const decision = options.commit === true ? 'commit' : 'abort';
  if (!/^.+:\d+:\d+$/.test(transaction)) throw new InputError(`${transaction} is not a transaction ID; dtp status lists blocked transactions as node:incarnation:number`, 'usage');
  const warning = risk(transaction, decision);
  if (options.json === true) terminal.note(JSON.stringify({ warning: warning.join(' ') }));
  else for (const line of warning) terminal.note(terminal.paint('yellow', line));
  if (options.yes !== true && !(await isConfirmed(transaction))) {
    terminal.note('Nothing was done.');
    return exitCodes.aborted;
  }
  const settled = await withDatabase(options, (db) => db.settle(transaction, decision));
  const asWished = (settled.outcome === 'committed') === (decision === 'commit');
  if (!asWished) throw new DtpError('not-blocked', `${transaction} is ${settled.outcome}: a majority had already accepted that outcome, from the coordinator or from another operator.`, { ...settled });
  terminal.out(options.json === true ? JSON.stringify({ transaction, ...settled }) : `${transaction} is ${settled.outcome}${settled.outcome === 'committed' ? ` at version ${settled.version}` : ''}`);
  return exitCodes.done;
}

async function isConfirmed(transaction: string): Promise<boolean> {
  return (await promptUser('Type the transaction ID to continue: ', 'pass --yes to accept the risk')) === transaction;
}
