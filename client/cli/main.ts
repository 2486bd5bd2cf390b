#!/usr/bin/env node
/** The `dtp` command. commands.ts lists the subcommands. */
import { readFileSync } from 'node:fs';
import { Command, CommanderError } from 'commander';
import { BackupFault, TargetFault } from '../backup/fault.ts';
import { ClusterFileError } from '../config/fault.ts';
import { KeyError } from '../formats/encryption/keyring.ts';
import { DtpError } from '../wire/errors.ts';
import { loadCommands } from './commands.ts';
import { endingOf, exitCodes, InputError } from './exit-codes.ts';
import type { Ending } from './exit-codes.ts';
import { organizeHelp } from './help.ts';
import { guardOutput, isOutputTaken } from './output/output.ts';
import { processTerminal } from './output/terminal.ts';
import { TypedJsonError } from './data/typed-json.ts';

const terminal = processTerminal();
const asJson = process.argv.includes('--json');

/** Not `process.exit`: what was written has still to leave, and nothing else is under way. */
const finish = (code: number): void => {
  process.exitCode = code;
};

function version(): string {
  const { version } = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')) as { version: string };
  return version;
}

interface Failure {
  readonly ending: Ending;
  readonly code: string;
  readonly message: string;
  readonly advice?: string;
}

const backupEndings: Record<BackupFault['kind'], Ending> = { absent: 'usage', damaged: 'output', refused: 'refused' };

const keyReasons: readonly unknown[] = ['unusable-key', 'missing-key', 'wrong-key'];

function keyFailure({ code, message }: KeyError): Failure {
  if (code === 'corrupt-keyring') return { ending: 'output', code, message };
  const advice = code === 'unusable-key' ? '' : ' Name its file in DTP_ENCRYPTION_KEY_FILE, or in DTP_FORMER_ENCRYPTION_KEY_FILE.';
  return { ending: 'key', code, message: `${message}${advice}` };
}

function failureOf(error: unknown): Failure {
  if (error instanceof KeyError) return keyFailure(error);
  const reason = error instanceof DtpError ? error.details['reason'] : null;
  if (keyReasons.includes(reason)) return { ending: 'key', code: String(reason), message: (error as Error).message };
  if (error instanceof DtpError) return { ending: endingOf(error.code), code: error.code, message: error.message, advice: error.advice };
  if (error instanceof InputError || error instanceof TargetFault) {
    return { ending: error.ending, code: error.ending, message: error.message };
  }
  if (error instanceof BackupFault) return { ending: backupEndings[error.kind], code: `backup-${error.kind}`, message: error.message };
  if (error instanceof ClusterFileError) return { ending: 'input', code: 'input', message: error.message };
  if (error instanceof TypedJsonError) return { ending: 'input', code: 'input', message: error.message };
  return { ending: 'internal', code: 'internal', message: error instanceof Error ? error.stack ?? error.message : String(error) };
}

function tell({ code, message, advice }: Failure): void {
  if (asJson) return terminal.note(JSON.stringify({ error: { code, message, ...(advice !== undefined && { advice }) } }));
  terminal.note(`dtp: ${message}`);
  if (advice !== undefined && !message.includes(advice)) terminal.note(advice);
}

/** Commander repeats an unknown option with its value, and errors get into logs. */
function tellUsage(said: string, write: (text: string) => void): void {
  const isSecret = /unknown option '--(password|token)=/.test(said);
  const text = isSecret ? 'error: secrets are not accepted as arguments; use DTP_TOKEN, DTP_PASSWORD or the prompt\n' : said;
  if (asJson) tell({ ending: 'usage', code: 'usage', message: text.trim().replace(/^error: /, '') });
  else write(text);
}

guardOutput({ tell: (message) => tell({ ending: 'output', code: 'output', message }) });

const program = new Command('dtp')
  .description('A transactional key-value store: run a cluster, read and write keys, and inspect its state.')
  .version(version(), '--version')
  .helpOption('-h, --help', 'show help')
  .commandsGroup('Help:')
  .helpCommand('help [command]', 'show help for a command')
  .showHelpAfterError(asJson ? false : '(dtp --help lists the commands)')
  .configureOutput({ outputError: tellUsage })
  .exitOverride();

async function main(): Promise<void> {
  for (const register of await loadCommands(process.argv.slice(2))) register(program, terminal, finish);
  organizeHelp(program, { asJson });
  let hasModule = false;
  program.hook('preAction', (_program, command) => void (hasModule = command.getOptionValue('definitions') !== undefined));
  try {
    await program.parseAsync();
  } catch (error) {
    if (error instanceof CommanderError) {
      // It has said what is wrong, or shown the help that was asked for.
      finish(error.exitCode === 0 ? exitCodes.done : exitCodes.usage);
    } else {
      const failure = failureOf(error);
      tell(failure);
      finish(exitCodes[failure.ending]);
    }
  }
  // The application's module may have opened sockets or timers that would keep the process alive.
  if (hasModule) setTimeout(() => void isOutputTaken().then(() => process.exit()), 1_000).unref();
}

export const finished: Promise<void> = main();
