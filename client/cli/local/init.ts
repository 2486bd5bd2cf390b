/** `dtp init`: writes an initial configuration, adopting the folder's local cluster if there is one, or deployment files. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Option } from 'commander';
import type { Command } from 'commander';
import { ClusterFile, clusterFileName } from '../../config/cluster-file.ts';
import { findClusterFile, localDirectoryName, projectFolder } from '../../config/find.ts';
import type { TargetName } from '../deploy/deploy.ts';
import type { DeployOptions } from '../deploy/target.ts';
import { limits } from '../../wire/limits.ts';
import { exitCodesHelp, InputError } from '../exit-codes.ts';
import { configurationText, contentOf, type Content } from './configuration-text.ts';
import { clusterNameFor, freePorts, keepOutOfGit, urlOf } from './local-cluster.ts';
import { numberOfNodes } from './plan.ts';
import { processCountIn } from './process-names.ts';
import type { Terminal } from '../output/terminal.ts';

interface InitOptions extends DeployOptions {
  readonly for?: TargetName;
  readonly json?: boolean;
}

interface Written {
  readonly file: string;
  readonly cluster: string;
  readonly dataDirectory: string;
  /** True if the configuration adopts a cluster that already has data. */
  readonly keepsData: boolean;
}

const description =
  `Write a commented ${clusterFileName} beside package.json. If dtp up has created a cluster for this folder, ` +
  'the configuration adopts it and its data. No file is overwritten.\n\n' +
  'With --for, write the files that deploy a cluster, and a Prometheus configuration. A new cluster gets TLS and ' +
  'required logins. Without --machines, --for systemd deploys the cluster of the existing configuration.';

const examples = `
Examples:
  dtp init --for compose
  dtp init --for systemd --machines 10.0.0.1,10.0.0.2,10.0.0.3 --processes 4
  dtp init --for kubernetes --namespace shop --image example/dtp-cluster:1`;

const matching =
  (flag: string, pattern: RegExp, expected: string) =>
  (text: string): string => {
    if (pattern.test(text)) return text;
    throw new InputError(`${flag} takes ${expected}, not "${text}"`, 'usage');
  };

const clusterName = matching('--cluster', /^[a-z0-9][a-z0-9-]{0,63}$/i, 'up to 64 letters, digits and hyphens');
const namespaceName = matching('--namespace', /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/, 'a lowercase DNS label');
const imageName = matching('--image', /^\w[\w.:/-]*$/, 'an image name with an optional tag');
const hostName = matching(
  '--machines',
  /^(\w[\w.-]*|\[[0-9a-f:.]+\])$/,
  'hosts without scheme or port, IPv6 in brackets',
);

function portNumber(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= 65_535 - limits.membersMax) return Number(text);
  throw new InputError(`--port takes a number from 1 to ${65_535 - limits.membersMax}, not "${text}"`, 'usage');
}

function containerCount(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= limits.membersMax) return Number(text);
  throw new InputError(`--scale takes a number from 1 to ${limits.membersMax}, not "${text}"`, 'usage');
}

function machinesIn(text: string, earlier: readonly string[] = []): string[] {
  const hosts = [
    ...earlier,
    ...text
      .toLowerCase()
      .trim()
      .split(/[\s,;]+/)
      .map(hostName),
  ];
  const twice = hosts.find((host, at) => hosts.indexOf(host) < at);
  if (twice === undefined) return hosts;
  throw new InputError(`--machines names ${twice} twice. For several nodes on each machine, pass --nodes.`, 'usage');
}

function regionsIn(text: string, earlier: readonly string[] = []): string[] {
  const regionName = matching(
    '--regions',
    /^[a-z0-9][a-z0-9-]{0,63}$/,
    'names of up to 64 letters, digits and hyphens',
  );
  const names = text.toLowerCase().trim();
  return [...earlier, ...names.split(/[\s,;]+/).map(regionName)];
}

export function registerInit(program: Command, terminal: Terminal): void {
  program
    .command('init')
    .summary('write an initial configuration, or deployment files')
    .description(description)
    .addOption(
      new Option('--nodes <number>', 'the number of nodes of a new cluster (default: 3)').argParser(numberOfNodes),
    )
    .addOption(new Option('--for <target>', 'write deployment files').choices(['systemd', 'compose', 'kubernetes']))
    .option('--out <folder>', 'with --for: where to write them (default: deploy/<target>)')
    .option('--cluster <name>', 'with --for: the name of a new cluster (default: that of this project’s)', clusterName)
    .option('--machines <hosts>', 'for systemd: the machines, over which the nodes are spread evenly', machinesIn)
    .option('--processes <count>', 'with --for: the members on each machine, to use more cores', processCountIn)
    .option('--regions <names>', 'for systemd: the region of each machine, in the same order', regionsIn)
    .option('--port <number>', 'with --for: the first port on each machine (default: 7101)', portNumber)
    .option('--namespace <name>', 'for kubernetes: the namespace (default: default)', namespaceName)
    .option('--image <name>', 'for kubernetes: the image to build and run', imageName)
    .option('--storage <size>', 'for kubernetes: the size of each node’s volume (default: 20Gi)')
    .option('--storage-class <name>', 'for kubernetes: the storage class of the volumes')
    .option('--memory <size>', 'for containers: the memory limit of each, such as 512Mi')
    .option('--memory-request <size>', 'for kubernetes: the memory that each pod requests (default: --memory)')
    .option('--cpus <cores>', 'for containers: the processor limit in Compose, or the request in Kubernetes')
    .option(
      '--backup [location]',
      'for containers: also run a continuous backup, to s3://bucket/prefix or else to a volume',
    )
    .option('--no-backup', 'for containers: leave out the backup of an earlier run')
    .option('--backup-storage <size>', 'for kubernetes: the size of the backup’s volume (default: 100Gi)')
    .option('--keep-for <duration>', 'with --backup: how far back it can restore (default: 7d)')
    .option(
      '--scale <count>',
      'for containers: add nodes to an existing cluster, up to this many containers or pods',
      containerCount,
    )
    .option('--encrypt', 'with --for: create a master key, and encrypt the data of the new cluster')
    .option('--gateway', 'with --for: also run dtp gateway, on port 8000 with TLS')
    .option('--no-gateway', 'with --for: leave out the gateway of an earlier run')
    .option('--force', 'with --for: replace generated files that differ; never the configuration or certificates')
    .option('--discard-edits', 'for containers, with --force: also replace generated files that were edited')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', `${exitCodesHelp('init', { isLocal: true })}\n${examples}`)
    .action(async ({ for: target, json, ...options }: InitOptions) => {
      if (target !== undefined) {
        const { deploy, describeDeployed } = await import('../deploy/deploy.ts');
        const deployed = await deploy(target, options);
        return terminal.out(json === true ? JSON.stringify(deployed) : describeDeployed(deployed));
      }
      const stray = Object.keys(options).find((option) => option !== 'nodes');
      if (stray !== undefined) {
        const { flagOf } = await import('../deploy/settings.ts');
        throw new InputError(`${flagOf(stray)} needs --for.`, 'usage');
      }
      const written = await init(options.nodes);
      terminal.out(json === true ? JSON.stringify(written) : describe(written));
    });
}

function describe({ file, cluster, dataDirectory, keepsData }: Written): string {
  const data = keepsData ? `It adopts cluster "${cluster}" and its data in` : 'The data will be in';
  return `${path.relative('', file)} was written. ${data} ${dataDirectory}, which git ignores.\nTo start the cluster: npx dtp up`;
}

async function init(nodes: number | undefined): Promise<Written> {
  const found = findClusterFile();
  if (found?.isLocal === false) throw new InputError(`${found.file} already exists and was not changed.`, 'refused');
  const local = found === undefined ? undefined : new ClusterFile(path.resolve(found.file));
  const folder = local === undefined ? projectFolder() : path.dirname(path.dirname(local.file));
  const content = local === undefined ? await newCluster(folder, nodes) : contentOf(local);
  if (nodes !== undefined && nodes !== content.nodes.length) {
    const advice = 'Omit it; dtp up --nodes adds nodes, and dtp drain removes them.';
    throw new InputError(
      `--nodes is for new clusters; the one in ${localDirectoryName} has ${content.nodes.length}. ${advice}`,
      'usage',
    );
  }
  const directory = local?.dataDirectory ?? path.join(folder, localDirectoryName);
  mkdirSync(directory, { recursive: true });
  if (path.basename(directory) === localDirectoryName) keepOutOfGit(directory);
  const file = path.join(folder, clusterFileName);
  const dataDirectory = path.relative(folder, directory);
  writeFileSync(file, configurationText({ ...content, dataDirectory }), { flag: 'wx' });
  return {
    file,
    cluster: content.cluster,
    dataDirectory,
    keepsData: content.nodes.some(({ id }) => existsSync(path.join(directory, id))),
  };
}

async function newCluster(folder: string, nodes = 3): Promise<Content> {
  const ports = await freePorts(Array.from({ length: nodes }, () => undefined));
  return {
    cluster: clusterNameFor(folder),
    nodes: ports.map((port, index) => ({ id: `n${index + 1}`, url: urlOf(port) })),
  };
}
