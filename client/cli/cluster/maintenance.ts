/** `dtp maintenance`: keeps the cluster from evacuating nodes that are down on purpose. */
import { Option, type Command } from 'commander';
import { membersNamed } from '../../admin/membership/maintenance.ts';
import { describeWindow } from '../../diagnosis/healing.ts';
import type { Database, MaintenanceWindow } from '../../index.ts';
import { routerOf } from '../../router-of.ts';
import { maintenanceMsMax } from '../../wire/messages/healing-messages.ts';
import { withConnectionOptions, withDatabase, type ConnectionOptions } from '../connection.ts';
import { spanMsOf } from '../data/times.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import type { Terminal } from '../output/terminal.ts';

interface Options extends ConnectionOptions {
  readonly machine?: readonly string[];
  readonly zone?: readonly string[];
  readonly region?: readonly string[];
  readonly for?: number;
  readonly end?: boolean;
}

const help = `
The nodes keep serving until you stop them. An evacuation in progress pauses, and an evacuated node gets its share back
only afterwards. A node that is still down at the end is evacuated. Restarts need no maintenance.

Examples:
  dtp maintenance n2 --for 2h
  dtp maintenance --zone b --for 1h30m
  dtp maintenance n2 --end
  dtp maintenance --end           for all nodes
  dtp maintenance                 lists the nodes in maintenance`;

export function registerMaintenance(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('maintenance')
    .summary('suspend self-healing for some nodes')
    .description('Keep the cluster from copying the partitions of these nodes to the others while they are down.')
    .argument('[node...]', 'node ids, or zones, regions and machines that no node is named after')
    .option('--machine <name>', 'all members on a machine; repeatable', (name, all: string[] = []) => [...all, name])
    .option('--zone <zone>', 'all members of a zone; repeatable', (zone, all: string[] = []) => [...all, zone])
    .option('--region <region>', 'all members of a region; repeatable', (region, all: string[] = []) => [
      ...all,
      region,
    ])
    .option('--for <duration>', 'how long from now, such as 30m, 2h or 7d; at most 30d', durationIn)
    .addOption(new Option('--end', 'end the maintenance now').conflicts('for'))
    .addHelpText('after', help);
  withConnectionOptions(command).action(async (names: string[], options: Options) => {
    const isNamed = names.length > 0 || (options.machine ?? options.zone ?? options.region) !== undefined;
    if (isNamed && (options.for ?? options.end) === undefined)
      throw new InputError('specify how long, as --for 2h, or --end', 'usage');
    if (!isNamed && options.for !== undefined)
      throw new InputError('specify a node, or --machine, --zone or --region', 'usage');
    const windows = await withDatabase(options, (db) => (isNamed ? change(db, names, options) : ofAll(db, options)));
    if (options.json === true) terminal.out(JSON.stringify({ maintenance: windows }));
    else terminal.out(windows.map(describeWindow).join('\n') || 'No node is in maintenance');
    finish(exitCodes.done);
  });
}

function change(db: Database, words: readonly string[], options: Options): Promise<readonly MaintenanceWindow[]> {
  const { members } = routerOf(db).view;
  const split = (all: readonly string[] = []): string[] => all.flatMap((word) => word.match(/[^,\s]+/g) ?? []);
  const kindOf = (name: string): string =>
    (['node', 'zone', 'region', 'machine'] as const).find((kind) => membersNamed(kind, name, members).length > 0) ??
    'node';
  const named = (kind: string): string[] => split(words).filter((name) => kindOf(name) === kind);
  const zones = [...named('zone'), ...split(options.zone)];
  const regions = [...named('region'), ...split(options.region)];
  const machines = [...named('machine'), ...split(options.machine)];
  return db.maintenance({ nodes: named('node'), machines, zones, regions, forMs: options.for ?? 0 });
}

async function ofAll(db: Database, { end = false }: Options): Promise<readonly MaintenanceWindow[]> {
  const windows = await db.maintenance();
  return end && windows.length > 0 ? db.maintenance({ nodes: windows.map(({ node }) => node), forMs: 0 }) : windows;
}

function durationIn(text: string): number {
  const longUnit = /(day|hour|hr|minute|min|second|sec)s?/g;
  const short = text.toLowerCase().replace(longUnit, (unit) => unit.charAt(0));
  const ms = spanMsOf(short.trim().replace(/(?<=[a-z])\s+/g, '')) ?? 0;
  if (ms >= 1_000 && ms <= maintenanceMsMax) return ms;
  throw new InputError(`--for takes a duration from 1s to 30d, such as 45m or 2h; not ${text}`, 'usage');
}
