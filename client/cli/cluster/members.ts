/** `dtp drain`, `dtp replace`, `dtp change` and `dtp abort-change`. Each turns its arguments into a change request. */
import { Option, type Command } from 'commander';
import { allNamed } from '../../admin/membership/maintenance.ts';
import { allNeededAnswer } from '../../admin/status.ts';
import { cleanAddress } from '../../config/address.ts';
import { ClusterFile } from '../../config/cluster-file.ts';
import { isLocalFile } from '../../config/find.ts';
import { limits, type Database, type NodeStatus, type ShapeChangeRequest, type ChangeRequest } from '../../index.ts';
import { shapeOf } from '../../wire/placement/full-view.ts';
import { checkAddress } from '../../admin/membership/change-request.ts';
import { processId, withPortRaised } from '../local/process-names.ts';
import { withSchemeOf } from '../../wire/transport/scheme.ts';
import { ChangeRun, loginFlagLike, type ChangeOptions } from './change-run.ts';
import { describeShape } from '../output/change-text.ts';
import {
  configFile,
  untilComplete,
  withConnectionOptions,
  withDatabase,
  type ConnectionOptions,
} from '../connection.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import type { Terminal } from '../output/terminal.ts';
import { writeMembers } from './write-members.ts';

interface Options extends ConnectionOptions, ChangeOptions, Pick<ShapeChangeRequest, 'replicas' | 'placement'> {
  readonly dead?: boolean;
  readonly weight?: ShapeChangeRequest['weights'];
  readonly zone?: ShapeChangeRequest['zones'];
  readonly region?: ShapeChangeRequest['regions'];
  readonly machine?: ShapeChangeRequest['machines'];
  readonly writeConfig?: boolean;
}

type DrainOptions = Omit<Options, 'machine'> & { readonly machine?: readonly string[] };
type ReplaceOptions = Omit<Options, 'machine'> & { readonly machine?: string; readonly with: string };

const commonHelp = `
The command shows the plan, asks for confirmation on a terminal, and follows the change until it finishes. If it is
interrupted, the change continues in the background, and the same command follows it again.`;

const drainHelp = `
Keep the node running until the command ends, about a minute after its last partition has moved. The node then stops by
itself. Its id can't be reused. --dead can't be undone; in a script it needs --yes.

Examples:
  dtp drain n4 n5
  dtp drain n3 --replicas 2      in a cluster of three nodes
  dtp drain --machine m2
  dtp drain n3 --dead`;

const replaceHelp = `
The process at the old address stops. Start the node at the new address, with its data directory or an empty one.

Examples:
  dtp replace n3 --with ws://10.0.0.7:7101
  dtp replace --machine m2 --with ws://10.0.0.7:7101`;

const changeHelp = `
Examples:
  dtp change --replicas 5
  dtp change --weight n1=2 --dry-run
  dtp change --zone n1=a --zone n2=b --zone n3=      n3 has no zone
  dtp change --region n1,n2=eu --region n3,n4=us --region n5,n6=asia
  dtp change --machine n1,n4=m1 --machine n2,n5=m2 --machine n3,n6=m3
  dtp change --placement chain
  dtp change --write-config                          changes only the file`;

export function registerMembers(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const replicas = (): Option =>
    new Option('--replicas <n>', 'the number of replicas of each key after the change').argParser(replicasIn);
  const run = async (request: ChangeRequest, options: Options): Promise<void> =>
    finish(
      await withDatabase(options, async (db) => new ChangeRun(db, request, options, terminal).run(await statusOf(db))),
    );

  const drain = program
    .command('drain')
    .summary('remove nodes from the cluster')
    .description('Move the partitions of these nodes to the others, and remove them from the cluster.')
    .argument('[node...]', 'the node ids')
    .option('--machine <name>', 'all members on a machine; repeatable', (name, all: string[] = []) => [...all, name])
    .option('--dead', 'the nodes are down and will never come back')
    .addOption(replicas());
  withChangeOptions(drain, drainHelp).action(async (named: string[], options: DrainOptions) => {
    const { machine: machines = [], ...rest } = options;
    if (named.length + machines.length === 0) drain.error("error: missing required argument 'node'");
    const onMachines =
      machines.length === 0
        ? []
        : await withDatabase(rest, async (db) => allNamed('machine', machines, (await db.members()).view.members));
    const ids = [...new Set([...named, ...onMachines.map(({ id }) => id)])];
    await run({ [options.dead === true ? 'dead' : 'drain']: ids, replicas: options.replicas }, rest);
  });

  const replace = program
    .command('replace')
    .summary('move a node to another machine or address')
    .description('Change the address of a node. It keeps its id, machine name, zone, region and partitions.')
    .argument('[node]', 'the node id')
    .option('--machine <name>', 'all members on a machine, which get consecutive ports')
    .requiredOption('--with <url>', 'the new address, as ws://host:port', addressIn);
  withChangeOptions(replace, replaceHelp).action(
    async (id: string | undefined, { machine, ...options }: ReplaceOptions) => {
      if (machine === undefined)
        return run(
          { replace: id ?? replace.error("error: missing required argument 'node'"), url: options.with },
          options,
        );
      if (id !== undefined) throw new InputError('specify a node or --machine, not both', 'usage');
      finish(
        await withDatabase(options, async (db) =>
          replaceMachine(db, await statusOf(db), { ...options, machine }, terminal),
        ),
      );
    },
  );

  const reshape = program
    .command('change')
    .summary('change replicas, weights, failure domains or the placement')
    .description('Change how partitions are placed on the members. The cluster stays available.')
    .addOption(replicas())
    .option('--weight <id=weight>', 'a node’s share of the partitions, relative to the others; repeatable', weightsIn)
    .option(
      '--zone <id=zone>',
      'a node’s zone; replicas of a key are placed in different zones; repeatable',
      namesIn('--zone'),
    )
    .option(
      '--region <id=region>',
      'a node’s region; replicas are spread over regions first; repeatable',
      namesIn('--region'),
    )
    .option('--machine <id=name>', 'a node’s machine; its nodes share no key; repeatable', namesIn('--machine'))
    .addOption(new Option('--placement <kind>', 'chain: as many replica groups as nodes').choices(['chain', 'ring']))
    .option('--write-config', 'write the members into the configuration file');
  withChangeOptions(reshape, changeHelp).action(async (options: Options) => finish(await change(options, terminal)));

  const abort = program
    .command('abort-change')
    .summary('abort the membership change in progress')
    .description('Return to the members, replicas, weights and failure domains from before the change in progress.');
  withChangeOptions(abort, '').action((options: Options) => run({ abort: true }, options));
}

function withChangeOptions(command: Command, help: string): Command {
  return withConnectionOptions(
    command
      .option('--dry-run', 'show the plan without applying it')
      .option('--no-wait', 'exit as soon as the change has started')
      .option('--yes', 'do not ask for confirmation')
      .addHelpText('after', `${commonHelp}\n${help}`.trimEnd()),
  );
}

function statusOf(db: Database): Promise<NodeStatus[]> {
  return untilComplete(() => db.status(), allNeededAnswer);
}

async function change(options: Options, terminal: Terminal): Promise<number> {
  const {
    replicas,
    weight: weights,
    zone: zones,
    region: regions,
    machine: machines,
    placement,
    writeConfig = false,
    dryRun = false,
    json = false,
  } = options;
  const request = { replicas, weights, zones, regions, machines, placement };
  const isRequested = Object.values(request).some((value) => value !== undefined);
  if (!isRequested && !writeConfig)
    throw new InputError(
      'specify a change: --replicas, --weight, --zone, --region, --machine, --placement or --write-config',
      'usage',
    );
  const file = writeConfig ? new ClusterFile(configFile(options.config)) : null;
  if (file !== null && isLocalFile(file.file)) {
    throw new InputError(
      `${file.file} is managed by dtp up, which finds the members automatically: omit --write-config`,
      'usage',
    );
  }
  return withDatabase(options, async (db) => {
    const nodes = await statusOf(db);
    const { cluster } = (await db.members()).view;
    if (file !== null && file.cluster !== cluster) {
      throw new InputError(
        `${file.file} is not the configuration of cluster ${cluster}: specify its file with --config`,
        'refused',
      );
    }
    const code = isRequested ? await new ChangeRun(db, request, options, terminal).run(nodes) : exitCodes.done;
    if (file === null || code !== exitCodes.done || (dryRun && isRequested)) return code;
    const shape = shapeOf((await db.members()).view);
    if (!dryRun) writeMembers(file.file, shape);
    const text = `${file.file} ${dryRun ? 'would have' : 'now has'} ${describeShape(shape)}.`;
    terminal.out(json ? JSON.stringify({ config: { file: file.file, written: !dryRun, ...shape } }) : text);
    return code;
  });
}

function replicasIn(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= limits.membersMax) return Number(text);
  throw new InputError(`--replicas takes a number from 1 to ${limits.membersMax}, not ${text}`, 'usage');
}

function addressIn(text: string): string {
  const address = cleanAddress(text);
  if ('url' in address) return address.url;
  throw new InputError(`--with ${text}: ${address.message}`, 'usage');
}

function weightsIn(text: string, earlier: Options['weight']): Options['weight'] {
  const { memberWeightMin: min, memberWeightMax: max } = limits;
  const [, id = '', weight] = /^([^=]+)=([\d.]+)$/.exec(text) ?? [];
  if (Number(weight) >= min && Number(weight) <= max) return { ...earlier, [id]: Number(weight) };
  throw new InputError(`--weight takes a node and a number from ${min} to ${max}, as n1=2, not ${text}`, 'usage');
}

function namesIn(flag: string): (text: string, earlier: Options['zone']) => Options['zone'] {
  return (text, earlier) => {
    const [, ids, name = null] = /^([^=]+)=([a-z0-9][a-z0-9-]*)?$/i.exec(text) ?? [];
    if (ids !== undefined) return { ...earlier, ...Object.fromEntries(ids.split(',').map((id) => [id.trim(), name])) };
    throw new InputError(
      `${flag} takes a node and a name of letters, digits and hyphens, as n1=a, or n1= for none; not ${text}`,
      'usage',
    );
  };
}

/** `dtp replace --machine`: moves all members of a machine to consecutive ports of another. It can be repeated. */
async function replaceMachine(
  db: Database,
  nodes: readonly NodeStatus[],
  options: ChangeOptions & { readonly machine: string; readonly with: string },
  terminal: Terminal,
): Promise<number> {
  const { view } = await db.members();
  const ids = allNamed('machine', [options.machine], shapeOf(view).members)
    .map(({ id }) => id)
    .sort(new Intl.Collator('en', { numeric: true }).compare);
  const requests = ids.map((id, at) => ({ replace: id, url: withPortRaised(options.with, at) }));
  for (const { replace: id, url } of requests) checkAddress(view, id, url);
  const say = (text: string): void => void (options.json === true || terminal.out(withSchemeOf(nodes, text)));
  say(`Machine ${options.machine} moves: ${requests.map(({ replace: id, url }) => `${id} to ${url}`).join(', ')}.`);
  for (const [at, request] of requests.entries()) {
    const code = await new ChangeRun(
      db,
      request,
      { ...options, wait: false, ...(at > 0 && { yes: true }) },
      terminal,
    ).run(nodes);
    if (code !== exitCodes.done) return code;
  }
  if (options.dryRun === true) return exitCodes.done;
  const [first = ''] = ids;
  const seed = nodes.find(({ id, reachable }) => reachable && !ids.includes(id));
  if (seed !== undefined && ids.every((id, at) => id === processId(first, at)))
    say(
      `To start them all: dtp node --join ${seed.url} --id ${first} --url ${options.with} --processes ${ids.length}${loginFlagLike(seed)}`,
    );
  for (const request of requests) {
    const hasMoved = view.members.some(({ url }) => url === request.url);
    const code = await new ChangeRun(db, request, options, terminal).follow(view, nodes, hasMoved ? [] : nodes);
    if (code !== exitCodes.done) return code;
  }
  return exitCodes.done;
}
