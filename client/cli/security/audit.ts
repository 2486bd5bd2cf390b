/** `dtp audit`: lists, follows and verifies the audit log. */
import { readFileSync } from 'node:fs';
import { Option, type Command } from 'commander';
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';
import type { AuditEntriesOptions, AuditOutcome, ChainHead, Database } from '../../index.ts';
import { auditOutcomes } from '../../formats/audit/format.ts';
import { wallMsOf } from '../../wire/instants.ts';
import { withConnectionOptions, withDatabase, type ConnectionOptions } from '../connection.ts';
import { parseKey } from '../data/keys.ts';
import { instantHelp, parseInstant } from '../data/times.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import { entryInWords, verificationInWords } from '../output/audit-text.ts';
import { escapeControls } from '../../text/escape-controls.ts';
import { isOutputTaken } from '../output/output.ts';
import { machineReadable, type Terminal } from '../output/terminal.ts';

interface AuditOptions extends ConnectionOptions {
  readonly since?: Date;
  readonly until?: Date;
  readonly node?: string;
  readonly by?: string;
  readonly action?: string;
  readonly outcome?: AuditOutcome;
  readonly prefix?: string;
  readonly follow?: boolean;
  readonly verify?: boolean;
  readonly heads?: readonly ChainHead[];
}

const examples = `
Examples:
  dtp audit --since 1h
  dtp audit --by ann --outcome refused
  dtp audit --prefix '["account","alice"]' --outcome done
  dtp audit --follow --since now --json
  dtp audit --verify --json > heads.json       store it elsewhere, and later:
  dtp audit --verify --heads heads.json`;

const filters = ['until', 'node', 'by', 'action', 'outcome', 'prefix', 'follow'];
const linesPerWrite = 200;

export function registerAudit(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('audit')
    .summary('show or verify the audit log')
    .description('Show logins, refusals, administrative actions and audited writes of all nodes, oldest first.')
    .option('--since <when>', `only from then on: ${instantHelp}`, dateParser('--since'))
    .option('--until <when>', 'only before then', dateParser('--until'))
    .option('--node <id>', 'only the entries of this node')
    .option('--by <user>', 'only the entries of this user (--user says who logs in)')
    .option('--action <name>', 'only this action, such as login, write or add-user', (text) => text.toLowerCase())
    .addOption(new Option('--outcome <name>', 'only this outcome').choices(auditOutcomes))
    .option('--prefix <key>', 'only entries that name this key, or one under it')
    .addOption(new Option('-f, --follow', 'then wait for new entries, until Ctrl-C').conflicts('until'))
    .addOption(new Option('--verify', 'check that no node’s log was changed').conflicts(filters))
    .option('--heads <file>', 'with --verify: also compare with the saved output of --verify --json', readHeads)
    .addHelpText('after', examples);
  withConnectionOptions(command).action(async (options: AuditOptions) => {
    if (options.heads !== undefined && options.verify !== true) throw new InputError('--heads needs --verify', 'usage');
    finish(await withDatabase(options, (db) => (options.verify === true ? verify : list)(db, options, terminal)));
  });
}

function dateParser(flag: string): (text: string) => Date {
  return (text) => {
    const instant = parseInstant(flag, text);
    if (instant === 'now') return new Date();
    const date = typeof instant === 'number' ? new Date(wallMsOf(instant)) : instant;
    // A year, or seconds since 1970, would be taken for a version.
    if (typeof instant === 'number' && date.getUTCFullYear() < 2000)
      throw new InputError(`${flag} takes ${instantHelp}; not ${text}`, 'usage');
    return date;
  };
}

function readHeads(file: string): ChainHead[] {
  let heads: unknown;
  try {
    heads = (JSON.parse(legacyHookDecode(readFileSync(file))) as { heads?: unknown } | null)?.heads;
  } catch (error) {
    throw new InputError(`--heads: ${file} cannot be read: ${(error as Error).message}`);
  }
  if (!Array.isArray(heads)) throw new InputError(`--heads: ${file} is not the output of dtp audit --verify --json`);
  return heads as ChainHead[];
}

async function list(db: Database, options: AuditOptions, terminal: Terminal): Promise<number> {
  const { since, until, node, by: user, action, outcome, follow = false, json = false } = options;
  const prefix = options.prefix === undefined ? undefined : parseKey(options.prefix);
  const stop = new AbortController();
  if (follow) for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => stop.abort());
  let code: number = exitCodes.done;
  const onGap: AuditEntriesOptions['onGap'] = (gap) => {
    terminal.note(json ? machineReadable({ gap }) : escapeControls(gap.message));
    if (gap.kind !== 'not-recording' && !follow) code = exitCodes.absent;
  };
  const wanted = { since, until, node, user, action, outcome, prefix, follow, onGap, signal: stop.signal };
  let count = 0;
  for await (const entry of db.auditLog.entries(wanted)) {
    terminal.out(json ? machineReadable({ ...entry, time: entry.time.toISOString() }) : entryInWords(entry, terminal));
    if ((++count % linesPerWrite === 0 || follow) && !(await isOutputTaken())) break;
  }
  if (count === 0 && !json && !follow) terminal.note('No entry matches.');
  return code;
}

async function verify(db: Database, { since, heads, json }: AuditOptions, terminal: Terminal): Promise<number> {
  const verification = await db.auditLog.verify({ since, heads });
  for (const line of json === true ? [machineReadable(verification)] : verificationInWords(verification))
    terminal.out(line);
  return !verification.intact ? exitCodes.diverged : verification.complete ? exitCodes.done : exitCodes.absent;
}
