/** `dtp rekey`: puts a new master key into use, on running nodes or in stored files. */
import { Option, type Command } from 'commander';
import { findKeyrings, rewrapKeyring } from '../../../node/encryption/keyring-file.ts';
import { rekey } from '../../admin/rekey.ts';
import { fetchMasterKeys } from '../../config/key-source.ts';
import { DtpError, type Database, type NodeStatus } from '../../index.ts';
import { routerOf } from '../../router-of.ts';
import { keyIdOf } from '../../formats/encryption/keyring.ts';
import { untilComplete, withConnectionOptions, withDatabase, type ConnectionOptions } from '../connection.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import type { Terminal } from '../output/terminal.ts';
import { encryptionFor } from './encryption-settings.ts';

interface Options extends ConnectionOptions {
  readonly node?: string;
  readonly path?: string[];
}

interface Result {
  /** A node's ID, or a directory. */
  readonly name: string;
  readonly outcome: 'changed' | 'unchanged' | 'not-encrypted' | 'failed';
  readonly keyId?: string;
  readonly problem?: string | undefined;
}

const statusMs = 1_000;
/** A node allows its key command 20 s. */
const rekeyMsMin = 30_000;

const help = `
First give the nodes the new key as "encryption.key", and the old one as "encryption.former". Each node reads its
configuration and its key again; no key travels over the network. See docs/encryption.md.

Examples:
  dtp rekey                       all nodes, with their recovery points
  dtp rekey --path backups        all backups and recovery points in this directory`;

export function registerRekey(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  withConnectionOptions(
    program
      .command('rekey')
      .summary('replace the master key of encrypted nodes or backups')
      .description('Encrypt the data keys with a new master key. The nodes keep running, and no data is rewritten.')
      .option('--node <id>', 'only this node')
      .addOption(
        new Option('--path <directory...>', 'backups or recovery points instead; needs no cluster').conflicts([
          'node',
          'nodes',
          'data',
        ]),
      )
      .addHelpText('after', help),
  ).action(async (options: Options) => {
    const results =
      options.path === undefined
        ? await withDatabase(options, (db) => rekeyNodes(db, options))
        : await rekeyFiles(options.path, options);
    if (options.json === true) terminal.out(JSON.stringify({ results }));
    else for (const result of results) terminal.out(inWords(result));
    finish(results.some(({ problem }) => problem !== undefined) ? exitCodes.absent : exitCodes.done);
  });
}

function inWords({ name, outcome, keyId, problem }: Result): string {
  if (outcome === 'failed') return `${name}: not changed: ${problem}`;
  if (outcome === 'not-encrypted') return `${name}: not encrypted`;
  return `${name}: ${outcome === 'changed' ? 'now' : 'already'} uses key ${keyId}${problem ? `, but ${problem}` : ''}`;
}

async function rekeyNodes(db: Database, { node, timeout }: Options): Promise<Result[]> {
  const all = await untilComplete(
    () => db.status({ timeoutMs: statusMs }),
    (nodes) => nodes.every(({ reachable }) => reachable),
  );
  const nodes = all.filter(({ id }) => id === (node ?? id));
  if (nodes.length === 0)
    throw new InputError(`--node takes one of ${all.map(({ id }) => id).join(', ')}, not ${node}`, 'usage');
  if (nodes.every(({ reachable, encryption }) => reachable && encryption === undefined))
    throw new InputError(
      `${node ?? 'the cluster'} is not encrypted. To encrypt it, see docs/encryption.md.`,
      'refused',
    );
  const results: Result[] = [];
  for (const each of nodes) results.push(await rekeyNode(db, each, Math.max(timeout, rekeyMsMin)));
  return results;
}

async function rekeyNode(db: Database, status: NodeStatus, timeoutMs: number): Promise<Result> {
  const { id: name, reachable, encryption } = status;
  if (!reachable) {
    const problem =
      'it does not answer. At its next start it changes by itself, if "encryption.former" has the old key.';
    return { name, outcome: 'failed', problem };
  }
  if (encryption === undefined) return { name, outcome: 'not-encrypted' };
  try {
    const { keyId, otherKey } = await rekey(routerOf(db), name, { timeoutMs });
    const problem = otherKey.length === 0 ? undefined : `${otherKey.join(', ')} still needs an earlier key`;
    return { name, outcome: keyId === encryption.keyId ? 'unchanged' : 'changed', keyId, problem };
  } catch (error) {
    if (!(error instanceof DtpError) || error.code === 'not-allowed') throw error;
    return { name, outcome: 'failed', problem: error.message };
  }
}

async function rekeyFiles(paths: readonly string[], options: Options): Promise<Result[]> {
  const settings = encryptionFor(options);
  if (settings === undefined) {
    const advice = 'Set DTP_ENCRYPTION_KEY_FILE and DTP_FORMER_ENCRYPTION_KEY_FILE, or pass a configuration.';
    throw new InputError(`--path needs the new key and the old one. ${advice}`, 'key');
  }
  const masterKeys = await fetchMasterKeys(settings);
  const directories = paths.flatMap((path) => {
    const found = findKeyrings(path);
    if (found.length === 0) throw new InputError(`${path} holds nothing encrypted that this user can read.`, 'refused');
    return found;
  });
  return directories.map((directory) => {
    const { outcome, problem } = rewrapKeyring(directory, masterKeys);
    return {
      name: directory,
      outcome,
      ...(outcome === 'failed' ? { problem } : { keyId: keyIdOf(masterKeys.current) }),
    };
  });
}
