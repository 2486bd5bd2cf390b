/** Creates the configuration and the certificates of a cluster that is about to be deployed. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { checkConfig } from '../../../node/config.ts';
import type { ClusterFile } from '../../config/cluster-file.ts';
import { projectFolder } from '../../config/find.ts';
import { InputError } from '../exit-codes.ts';
import { configurationText, contentOf, type Content } from '../local/configuration-text.ts';
import { clusterNameFor } from '../local/local-cluster.ts';
import { checkMemberCount } from '../local/process-names.ts';
import { createKeyFile } from '../security/keygen.ts';
import { newKeyFile } from './master-keys.ts';
import { hostOf, type Deployment, type DeployOptions, type Target } from './target.ts';

export const certificateDays = 365;

/** The new cluster has the name, size and settings of the project's cluster, if there is one, but none of its data. */
export async function createCluster(
  file: string,
  target: Target,
  project: ClusterFile | undefined,
  options: DeployOptions,
): Promise<void> {
  const { nodes: present, replicationFactor, ...settings }: Partial<Content> = project ? contentOf(project) : {};
  const cluster = options.cluster ?? settings.cluster ?? clusterNameFor(projectFolder());
  const machines = options.machines?.length ?? 1;
  const nodes = target.nodes(cluster, options.nodes ?? (machines > 1 ? machines : (present?.length ?? 3)), options);
  if (options.processes !== undefined) checkMemberCount(nodes.length);
  // The new cluster never shares the key of the project's cluster.
  const isEncrypted = options.encrypt === true || settings['encryption'] !== undefined;
  const content = {
    ...settings,
    cluster,
    dataDirectory: target.dataDirectory(cluster),
    nodes,
    // A development cluster of one node has one replica, which its larger deployment must not inherit.
    replicationFactor: Math.min(nodes.length, Math.max(3, Number(replicationFactor ?? 0))),
    tls: { certificate: 'certs/{id}.pem', key: 'certs/{id}.key', authority: 'certs/authority.pem' },
    login: 'required',
    ...(isEncrypted && { encryption: { key: { file: newKeyFile } } }),
  };
  const checked = checkConfig(content);
  if ('faults' in checked)
    throw new InputError(checked.faults.map((fault) => `${fault.path}: ${fault.message}`).join('\n'), 'usage');
  // The configuration comes last, so that an interrupted run can be repeated.
  mkdirSync(path.dirname(file), { recursive: true });
  await createCertificates(path.join(path.dirname(file), 'certs'), content);
  const keyFile = path.join(path.dirname(file), newKeyFile);
  if (isEncrypted && !existsSync(keyFile)) createKeyFile(keyFile);
  writeFileSync(file, configurationText(content), { flag: 'wx' });
}

async function createCertificates(directory: string, { cluster, nodes }: Content): Promise<void> {
  // Loaded on demand: the X.509 library takes longer to load than the rest of the command takes to run.
  const { CertificateFolder } = await import('../security/certificate-folder.ts');
  const folder = new CertificateFolder(directory);
  if (folder.authorities.length === 0) await folder.addAuthority(cluster);
  for (const { id, url } of nodes)
    await folder.issue({ cluster, kind: 'node', name: id }, [hostOf(url).replaceAll(/[[\]]/g, '')], certificateDays);
  const administrator = { cluster, kind: 'user', name: 'administrator' } as const;
  if (!existsSync(folder.fileOf(administrator))) await folder.issue(administrator, [], certificateDays);
}

export async function issueIfMissing(
  { file, config }: Deployment,
  kind: 'node' | 'user',
  name: string,
  hosts: string[],
): Promise<void> {
  const tls = file.tlsOf(name);
  if (tls === undefined) return;
  const directory = path.dirname(tls.authority);
  const wanted = kind === 'node' ? tls.certificate : path.join(directory, `user.${name}.pem`);
  if (existsSync(wanted)) return;
  const { CertificateFolder } = await import('../security/certificate-folder.ts');
  const folder = new CertificateFolder(directory, { configuredAuthority: tls.authority });
  const subject = { cluster: config.view.cluster, kind, name };
  if (!existsSync(folder.authorityKeyFile) || folder.fileOf(subject) !== wanted) {
    const command = ['dtp certs', kind, name, ...hosts.map((host) => `--host ${host}`), '--authority-key <file>'];
    throw new InputError(`${name} needs ${wanted}, which this command cannot issue. Run: ${command.join(' ')}`);
  }
  await folder.issue(subject, hosts, certificateDays);
}
