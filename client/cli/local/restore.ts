/** `dtp restore`: a node that does not run gets the data of a recovery point. */
import path from 'node:path';
import type { Command } from 'commander';
import { pauseNote } from '../../backup/restore/pause.ts';
import { addressesIn } from '../../config/find.ts';
import { readViewNote } from '../../config/view-note.ts';
import { limits, type Work } from '../../index.ts';
import { routerOf } from '../../router-of.ts';
import { embeddedNodeId } from '../../wire/embedded.ts';
import { configDefault, withDatabase } from '../connection.ts';
import { chosenNode, embeddedOption } from './node-choice.ts';
import { shellCode, spawnNode } from './node-process.ts';
import { withProgress } from '../output/progress.ts';
import type { Terminal } from '../output/terminal.ts';

interface RestoreOptions {
  readonly node?: string;
  readonly data?: string;
  readonly from?: string;
  readonly config?: string;
  readonly dataDirectory?: string;
  readonly join?: readonly string[];
  readonly acceptLoss?: boolean;
  readonly pauseWork?: boolean;
  readonly json?: boolean;
}

const help = `
The node must be stopped. Every row of the recovery point is checked before anything is changed; the node's current data is
moved aside, not deleted. After it starts, the node neither votes nor serves reads until it has fetched from the
other nodes all later writes and deletions, so an old point does not bring back old data.
The restore is refused if too few other nodes are in sync. To restore a whole cluster, use dtp restore-cluster.

Examples:
  dtp restore --node n1 --from before-upgrade           a point stored on the node (dtp checkpoint --list)
  dtp restore --node n1 --from ../backup/n1/sunday      a copy of such a directory

Exit codes:
  0   restored
  64  invalid command line, or no such recovery point
  65  invalid configuration
  73  the node is running or was removed, a group would lose its majority, or the recovery point is of another node or cluster
  74  the disk fails, or the recovery point is damaged; or restored, but the result could not be printed`;

const misplaced = (source: string): string =>
  `dtp restore takes no argument: it restores one node from the recovery point in --from. To restore a backup, run: dtp restore-cluster ${source}`;

/** A directory that has grown into a cluster gets its later writes back from the other members. */
const isAlone = (data: string): boolean => (readViewNote(path.join(data, embeddedNodeId))?.view.members.length ?? 1) === 1;

export function registerRestore(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  program
    .command('restore')
    .alias('restore-node')
    .summary('restore one node from a recovery point (or: restore-node)')
    .description('Replace a node’s data with a recovery point. Run this command on the node’s machine.')
    .option('--node <id>', 'the node; it must not run (required, except with --data)')
    .addOption(embeddedOption('an embedded database; no process may have it open', 'node'))
    .option('--from <point>', 'the recovery point: its name, or its directory (required)')
    .allowExcessArguments()
    .option('--config <file>', `the cluster’s configuration (${configDefault})`)
    .option('--data-directory <directory>', 'the nodes’ data directory (overrides the configuration)')
    .option('--join <urls>', 'a running member, if neither a configuration nor the node’s directory lists one', addressesIn)
    .option('--accept-loss', 'with one replica of each key: accept the loss of later writes')
    .option('--pause-work', 'with --data: then pause all queues, schedules, sagas and workflows (default if writes are lost)')
    .option('--no-pause-work', 'let them run')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', help)
    .action(async ({ node, from, join, acceptLoss = false, pauseWork, json, ...where }: RestoreOptions, command: Command) => {
      if (command.args.length > 0) command.error(`error: ${misplaced(command.args.join(' '))}`);
      if (from === undefined) command.error("error: required option '--from <point>' not specified");
      const { data } = where;
      if (pauseWork === true && data === undefined)
        command.error('error: --pause-work needs --data; in a cluster, run dtp queue pause --all');
      const chosen = chosenNode({ ...where, id: node }, () => command.error("error: required option '--node <id>' not specified"));
      const options = { ...chosen, join, json, restore: { from, acceptLoss } };
      const code = shellCode(await withProgress(terminal, { json }, (show) => {
        const { child, ended } = spawnNode(options, (stream, line) => (stream === 'stdout' ? terminal.out(line) : terminal.note(line)));
        child.on('message', ({ event, work }: { event: string; work: Work }) => event === 'progress' && show(work));
        return ended;
      }));
      finish(code);
      if (data === undefined || code !== 0 || !(pauseWork ?? isAlone(data))) return;
      const paused = await withDatabase({ data, timeout: limits.deadlineMsMax }, async (db) => {
        // The directory is behind its backup now, and cannot run it until a handover.
        await routerOf(db).settings.embedded?.admitWrites?.();
        return db.queues.pauseAll();
      });
      if (paused > 0 || pauseWork === true) terminal.note(json === true ? JSON.stringify({ paused }) : pauseNote(paused));
    });
}
