/**
 * `dtp init --for`: writes the files that run a cluster under systemd, Compose or Kubernetes. All of them are derived
 * from one configuration, so running the command again brings them up to date.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { configOf, type NodeAddress } from '../../../node/config.ts';
import { isLoopbackName, parseListenAddress } from '../../../node/runtime/port/listen-address.ts';
import { replaceFile } from '../../files/replace-file.ts';
import { ClusterFile, clusterFileName } from '../../config/cluster-file.ts';
import { findClusterFile, projectFolder } from '../../config/find.ts';
import { InputError } from '../exit-codes.ts';
import { compose } from './compose.ts';
import { generateContainers } from './containers.ts';
import { gatewayPort, issueGatewayCertificate, scrapesGateway } from './gateway.ts';
import { kubernetes } from './kubernetes/kubernetes.ts';
import { keyWarnings } from './master-keys.ts';
import { loginSteps } from './login-steps.ts';
import { createCluster } from './new-cluster.ts';
import { prometheusFiles, scrapeFile, tokenFile } from './prometheus.ts';
import { flagOf, settingsIn } from './settings.ts';
import { systemd } from './systemd.ts';
import {
  defaultPort,
  relativePath,
  shellWord,
  type Deployment,
  type DeployOptions,
  type Generated,
  type GeneratedFile,
} from './target.ts';

const targets = { systemd, compose, kubernetes };
export type TargetName = keyof typeof targets;

/** The options that do not apply to all targets. */
const optionsOf = {
  systemd: ['machines', 'regions'],
  kubernetes: ['namespace', 'image', 'storage', 'storageClass', 'backupStorage', 'memoryRequest'],
  'compose or kubernetes': ['memory', 'cpus', 'backup', 'keepFor', 'scale', 'discardEdits'],
};

export interface Deployed {
  readonly for: TargetName;
  readonly folder: string;
  readonly cluster: string;
  /** The configuration that the files are derived from. */
  readonly file: string;
  /** True if this run has created the configuration and the certificates. */
  readonly isNew: boolean;
  readonly files: readonly string[];
  readonly steps: readonly string[];
  readonly warnings: readonly string[];
}

export async function deploy(name: TargetName, options: DeployOptions): Promise<Deployed> {
  for (const [only, names] of Object.entries(optionsOf)) {
    const stray = only.includes(name) ? undefined : names.find((option) => option in options);
    if (stray !== undefined) throw new InputError(`${flagOf(stray)} needs --for ${only}.`, 'usage');
  }
  const folder = path.resolve(options.out ?? defaultFolder(name));
  // Invalid settings must not leave a new cluster behind.
  const settings = settingsIn(options);
  const { file, isNew } = await configurationFor(name, folder, options);
  const gateway = options.gateway ?? scrapesGateway(path.join(folder, scrapeFile));
  const deployment = { folder, file, config: configOf(file), settings, options: { ...options, gateway } };
  checkLogin(name, deployment);
  const gatewayHosts = gateway ? targets[name].gatewayHosts(deployment) : [];
  if (gateway) await issueGatewayCertificate(deployment, gatewayHosts);
  const { files, records, ...generated } =
    name === 'systemd'
      ? { ...generate(name, deployment), records: [] }
      : await generateContainers(targets[name], deployment, (each) => generate(name, each));
  write(folder, files, options);
  for (const record of records) replaceFile(path.join(folder, record.name), record.content.toString());
  const steps = [
    `cd ${shellWord(relativePath('', folder))}`,
    ...generated.steps,
    ...(name === 'systemd' ? loginSteps(deployment) : []),
  ];
  if (gateway)
    steps.push(
      `# The gateway is at https://${gatewayHosts[0]}:${gatewayPort}; its clients need authority.pem as AWS_CA_BUNDLE.`,
    );
  return {
    for: name,
    folder,
    cluster: deployment.config.view.cluster,
    file: path.resolve(file.file),
    isNew,
    files: files.map((each) => each.name),
    steps: steps.filter((step) => step !== 'cd .'),
    warnings: [...generated.warnings, ...keyWarnings(deployment)],
  };
}

/** Otherwise the nodes would refuse to start, after the files have been installed. Containers listen on all addresses. */
function checkLogin(name: TargetName, { file, config }: Deployment): void {
  const isLocal = ({ id, url }: NodeAddress): boolean =>
    isLoopbackName(parseListenAddress(config.listen?.get(id) ?? url, defaultPort).host);
  if (config.isLoginStated === true || (name === 'systemd' && config.view.members.every(isLocal))) return;
  const advice =
    'Set "tls" and "login": "required" (dtp certs). To serve everyone on a private network, set "login": "none".';
  throw new InputError(`${file.file} has no "login", which nodes need beyond loopback. ${advice}`, 'refused');
}

/** Inside the output folder of an earlier run, that folder. */
function defaultFolder(name: TargetName): string {
  const isInside = existsSync(clusterFileName) && existsSync(scrapeFile);
  return isInside ? '.' : path.join(projectFolder(), 'deploy', name);
}

/**
 * The folder's own configuration comes first. Otherwise systemd can run the project's cluster as it is; containers have
 * other addresses and volumes, so they need a new one.
 */
async function configurationFor(
  name: TargetName,
  folder: string,
  options: DeployOptions,
): Promise<{ file: ClusterFile; isNew: boolean }> {
  const own = path.join(folder, clusterFileName);
  // Compose publishes its ports elsewhere, so `--port` is not part of its configuration.
  const layout = [
    'cluster',
    'nodes',
    'machines',
    'regions',
    'namespace',
    'encrypt',
    ...(name === 'compose' ? [] : ['port']),
    // The pods add their further members themselves.
    ...(name === 'kubernetes' ? [] : ['processes']),
  ];
  const given = layout.find((option) => option in options);
  if (existsSync(own)) {
    if (given === undefined) return { file: new ClusterFile(own), isNew: false };
    const advice = 'Omit it to update the files of that cluster, or choose another folder with --out.';
    throw new InputError(`--${given} is for a new cluster, but ${own} exists. ${advice}`, 'refused');
  }
  if (options.scale !== undefined)
    throw new InputError(`--scale adds nodes, but ${own} does not exist. For a new cluster, pass --nodes.`, 'usage');
  const found = findClusterFile();
  const project = found && new ClusterFile(found.file);
  if (project !== undefined) configOf(project);
  if (name === 'systemd' && given === undefined && project !== undefined && found?.isLocal === false)
    return { file: project, isNew: false };
  await createCluster(own, targets[name], project, options);
  return { file: new ClusterFile(own), isNew: true };
}

function generate(name: TargetName, deployment: Deployment): Generated {
  const generated = targets[name].generate(deployment);
  const gatewayHosts = deployment.options.gateway === true ? targets[name].gatewayHosts(deployment) : [];
  return { ...generated, files: [...generated.files, ...prometheusFiles(deployment, generated, gatewayHosts)] };
}

/** Writes all files or none. */
function write(folder: string, files: readonly GeneratedFile[], { force }: DeployOptions): void {
  const isUnchanged = ({ name, content }: GeneratedFile): boolean =>
    !existsSync(path.join(folder, name)) || readFileSync(path.join(folder, name)).equals(Buffer.from(content));
  const changed = files.filter((each) => !isUnchanged(each)).map(({ name }) => name);
  if (changed.length > 0 && force !== true) {
    const problem = `These files in ${folder} differ from what the configuration gives now: ${changed.join(', ')}.`;
    throw new InputError(`${problem} None was written. To replace them, pass --force.`, 'refused');
  }
  const ignored = { name: '.gitignore', content: `${tokenFile}\n` };
  const hasIgnoreFile = existsSync(path.join(folder, ignored.name));
  for (const { name, content, isSecret } of hasIgnoreFile ? files : [ignored as GeneratedFile, ...files]) {
    const file = path.join(folder, name);
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(file, content, { mode: isSecret === true ? 0o600 : 0o644 });
  }
}

export function describeDeployed({ folder, cluster, file, isNew, files, steps, warnings }: Deployed): string {
  const shown = (absolute: string): string => relativePath('', absolute);
  const names = new Set(files.map((name) => name.replace(/^(machines\/).*/, '$1')));
  const created = [
    `${shown(file)} describes the new, empty cluster "${cluster}", with TLS and required logins.`,
    `Its certificates are in ${shown(path.join(folder, 'certs'))}. Keep authority.key safe: it can issue any identity.`,
  ];
  return [
    ...(isNew ? created : [`The files are for cluster "${cluster}" of ${shown(file)}.`]),
    `Written to ${shown(folder)}: ${[...names].join(', ')}`,
    '',
    'To start the cluster:',
    ...steps.map((step) => `  ${step}`),
    ...(warnings.length > 0 ? ['', ...warnings.map((warning) => `Note: ${warning}`)] : []),
  ].join('\n');
}
