/** `dtp participants`: lists the open branches of joined transactions, and finishes them. */
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Command } from 'commander';
import type { BranchReport, Database, Participant, RecoveryReport } from '../../index.ts';
import { parseBranchName } from '../../layers/join/branch-name.ts';
import { isParticipant, messageOf } from '../../layers/join/participant.ts';
import { withConnectionOptions, withDatabase, type ConnectionOptions } from '../connection.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import { duration } from '../output/duration.ts';
import { table, wrap, type Terminal } from '../output/terminal.ts';
import { needsAttention } from '../../layers/join/survey.ts';

interface Options extends ConnectionOptions {
  readonly from?: string;
  readonly recover?: boolean;
  readonly forget?: readonly string[];
}

const help = `
The module is JavaScript that exports your participants, for example:
  export const billing = postgres(new pg.Pool(), { name: 'billing' });
Without it, only the cluster's records are listed, and branches that have no record are missing.

Examples:
  dtp participants --from participants.mjs
  dtp participants --from participants.mjs --recover`;

export function registerParticipants(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('participants')
    .summary('list and recover open branches in other databases')
    .description('List the open branches of transactions that joined other databases, with their age and the reason.')
    .option('--from <module>', 'the module that exports the participants (default: DTP_PARTICIPANTS)')
    .option('--recover', 'commit or roll back each branch as the cluster decided')
    .option('--forget <branches...>', 'delete the records of branches that you have settled by hand')
    .addHelpText('after', help);
  withConnectionOptions(command).action(async (options: Options) => {
    try {
      finish(await run(options, terminal));
    } finally {
      // The module's pools would keep the process alive.
      setTimeout(() => process.stdout.write('', () => process.exit()), 100).unref();
    }
  });
}

async function run(options: Options, terminal: Terminal): Promise<number> {
  const file = options.from ?? (process.env['DTP_PARTICIPANTS'] || undefined);
  if (file === undefined && (options.recover === true || options.forget !== undefined))
    throw new InputError('--recover and --forget need the participants: name their module with --from', 'usage');
  const participants = file === undefined ? [] : await load(file);
  const report = await withDatabase(options, async (db): Promise<BranchReport | RecoveryReport> => {
    for (const branch of options.forget ?? []) await forget(db, participants, branch);
    return options.recover === true ? db.participants.recover(...participants) : db.participants.list(...participants);
  });
  if (options.json === true) printJson(report, terminal);
  else print(report, terminal);
  if (file === undefined && options.json !== true)
    terminal.note('Only the records in the cluster were read. Pass --from <module> to ask the participants too.');
  if (report.open.some(({ state }) => state === 'damaged')) return exitCodes.diverged;
  return report.failures.length > 0 || report.open.some(needsAttention) ? exitCodes.absent : exitCodes.done;
}

async function load(file: string): Promise<Participant[]> {
  const module = (await import(pathToFileURL(path.resolve(file)).href).catch((error: unknown) => {
    throw new InputError(`${file} cannot be loaded: ${messageOf(error)}`);
  })) as Record<string, unknown>;
  // A CommonJS module, or a default export, may hold them in an object or an array.
  const exported = [...Object.values(module), ...Object.values(module['default'] ?? {})].flat();
  const participants = [...new Set(exported.filter(isParticipant))];
  if (participants.length === 0) throw new InputError(`${file} exports no participant; see dtp help participants`);
  return participants;
}

async function forget(db: Database, participants: readonly Participant[], branch: string): Promise<void> {
  const participant = participants.find(({ name }) => name === parseBranchName(branch)?.participant);
  if (participant === undefined)
    throw new InputError(`${branch} is not a branch of a participant in the module`, 'usage');
  await db.participants.forget(participant, branch);
}

function printJson(report: BranchReport | RecoveryReport, terminal: Terminal): void {
  const failures = report.failures.map(({ participant, error }) => ({ participant, error: messageOf(error) }));
  terminal.out(JSON.stringify({ ...report, failures }));
}

function print(report: BranchReport | RecoveryReport, terminal: Terminal): void {
  for (const { branch, decision } of 'finished' in report ? report.finished : [])
    terminal.out(`${decision === 'commit' ? 'Committed' : 'Rolled back'} ${branch}`);
  for (const { participant, error } of report.failures)
    terminal.note(terminal.paint('red', `"${participant}" could not be checked. ${messageOf(error)}`));
  if (report.open.length === 0) return report.failures.length === 0 ? terminal.out('No open branches.') : undefined;
  const rows = report.open.map(({ participant, branch, ageMs, prepared, state }) => {
    return [participant, branch, duration(ageMs), prepared === null ? '?' : prepared ? 'yes' : 'no', state];
  });
  // Branch names are copied into SQL, so they are never shortened.
  const [head = '', ...lines] = table(['participant', 'branch', 'age', 'prepared', 'state'], rows, {
    paint: terminal.paint,
  });
  terminal.out(head);
  report.open.forEach(({ reason }, index) => terminal.out(`${lines[index]}\n  ${wrap(reason, terminal.columns)}`));
}
