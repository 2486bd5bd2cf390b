/** `dtp status`: what every node says of itself, side by side. */
import type { Command } from 'commander';
import { allNeededAnswer, conflictsIn } from '../../admin/status.ts';
import { surveyOf } from '../../admin/survey.ts';
import { diagnose, failuresTolerated, survivalIn } from '../../diagnosis/diagnose.ts';
import { healingIn } from '../../diagnosis/healing.ts';
import { ReplicaGroups } from '../../diagnosis/replicas.ts';
import { routerOf } from '../../router-of.ts';
import { formatKey } from '../data/keys.ts';
import { untilComplete, withConnectionOptions, withDatabase } from '../connection.ts';
import type { ConnectionOptions } from '../connection.ts';
import { exitCodes } from '../exit-codes.ts';
import { describeKey } from '../output/key-meaning.ts';
import { columnsHelp, describeStatus } from '../output/status-text.ts';
import type { Terminal } from '../output/terminal.ts';
import { describeTuning } from '../output/tuning-text.ts';
import { describeVerdict } from '../output/verdict.ts';

type Options = ConnectionOptions & { readonly tuning?: boolean };

/** A node that takes longer to tell of itself counts as silent. */
const answerMs = 1_000;

export function registerStatus(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('status')
    .summary('show the state of all nodes')
    .description('Give a verdict: OK, WARNING or CRITICAL. Show each node: its share of the data, its transactions in progress, and its replication lag. Then list the cluster’s problems. Exits with 1 if a node does not answer.')
    .option('--tuning', 'show the values that the nodes adapt by themselves instead')
    .addHelpText('after', columnsHelp);
  withConnectionOptions(command).action(async (options: Options) => finish(await status(options, terminal)));
}

async function status(options: Options, terminal: Terminal): Promise<number> {
  const state = await withDatabase(options, async (db) => {
    const nodes = await untilComplete(() => db.status({ timeoutMs: answerMs }), allNeededAnswer);
    const router = routerOf(db);
    const groups = new ReplicaGroups(router.view, (partition) => router.groupOf(partition));
    return { nodes, groups, formatKey, survey: options.tuning === true ? null : await surveyOf(router, nodes) };
  });
  const { nodes, groups, survey } = state;
  const healing = { failuresTolerated: failuresTolerated(nodes, groups), ...survivalIn(nodes, groups), ...healingIn(nodes) };
  const answering = nodes.filter((node) => node.reachable);
  if (options.json === true) terminal.out(JSON.stringify({ nodes, survey, problems: diagnose(state), ...healing, conflicts: conflictsIn(nodes, describeKey) }));
  else for (const line of options.tuning === true ? describeTuning(nodes, terminal) : [describeVerdict(state, terminal), '', ...describeStatus(nodes, terminal, state)]) terminal.out(line);
  return answering.length === nodes.length ? exitCodes.done : exitCodes.absent;
}
