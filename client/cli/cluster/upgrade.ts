/** `dtp upgrade`: shows the state of an upgrade and the nodes that delay it, or finishes it. */
import type { Command } from 'commander';
import { allNeededAnswer } from '../../admin/status.ts';
import { upgradeIn } from '../../index.ts';
import type { Upgrade } from '../../index.ts';
import { untilComplete, withConnectionOptions, withDatabase } from '../connection.ts';
import type { ConnectionOptions } from '../connection.ts';
import { exitCodes } from '../exit-codes.ts';
import { table } from '../output/terminal.ts';
import type { Terminal } from '../output/terminal.ts';
import { describeUpgrade } from '../../diagnosis/upgrade-text.ts';

interface UpgradeOptions extends ConnectionOptions {
  readonly finish?: boolean;
}

const help = `
To upgrade, install the new version on each machine (npm install) and run dtp restart --rolling. The cluster stays at its
previous feature level until all nodes have run the new version for a day, without a client of 0.7.0 or earlier; until then
you can roll back. The level then rises automatically: the nodes use the new features, and older nodes can no longer take part.

Columns:
  version   the node's software version
  level     the highest feature level it supports; the cluster's level rises to the lowest of these`;

export function registerUpgrade(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('upgrade')
    .summary('show the state of an upgrade, or finish it')
    .description('Show the version of each node, the cluster’s feature level, and the nodes that delay an upgrade.')
    .option('--finish', 'raise the feature level now; you can’t roll back afterwards')
    .addHelpText('after', help);
  withConnectionOptions(command).action(async (options: UpgradeOptions) => finish(await upgrade(options, terminal)));
}

async function upgrade(options: UpgradeOptions, terminal: Terminal): Promise<number> {
  const { finish = false, json = false } = options;
  const { found, isComplete } = await withDatabase(options, async (db) => {
    const nodes = await untilComplete(() => db.status(), allNeededAnswer);
    return { found: finish ? await db.finishUpgrade() : upgradeIn(nodes), isComplete: allNeededAnswer(nodes) };
  });
  if (json) terminal.out(JSON.stringify(found));
  else for (const line of describe(found, finish, terminal)) terminal.out(line);
  if (finish) return found.level === found.levelMax ? exitCodes.done : exitCodes.refused;
  return isComplete ? exitCodes.done : exitCodes.absent;
}

export function describe(found: Upgrade, isFinish: boolean, { paint }: Pick<Terminal, 'paint'>): string[] {
  const { nodes, level, levelMax } = found;
  const rows = nodes.map(({ id, version, level: known }) => [id, version ?? 'does not answer', known ?? '']);
  const lines = table(['node', 'version', 'level'], rows, { paint });
  if (level === null) return lines;
  const open = describeUpgrade(found).map((line) => paint('yellow', `${line}.`));
  if (level !== levelMax) return [...lines, '', ...open, ...nextSteps(found)];
  const done = paint('green', `The cluster is at level ${level}, the highest that its nodes support.`);
  const final = ['Versions that do not support this level can no longer join the cluster or open its data.'];
  return [...lines, '', done, ...(isFinish ? final : [])];
}

function nextSteps({ nodes, heldBackBy, olderClientsAt }: Upgrade): string[] {
  const finish = 'dtp upgrade --finish raises the level now; you can’t roll back afterwards.';
  const clients = 'Upgrade those programs first, or spaces may refuse their writes. The nodes log their addresses.';
  if (heldBackBy.length === 0) return olderClientsAt.length === 0 ? [finish] : [finish, clients];
  const isAway = (id: string): boolean => nodes.find((node) => node.id === id)?.version === null;
  const away = heldBackBy.filter(isAway).join(', ');
  const others = heldBackBy.filter((id) => !isAway(id)).join(', ');
  return [
    ...(away === '' ? [] : [`Start ${away}; dtp status says why there is no answer.`]),
    ...(others === ''
      ? []
      : [`Install the newest of these versions on ${others}, then stop the node and start it again.`]),
  ];
}
