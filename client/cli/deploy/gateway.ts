/** What the targets share for `--gateway`. The gateway gets the nodes' addresses and a certificate of its own, but no key of a node. */
import { existsSync, readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import path from 'node:path';
import { certificatesIn, readPem } from '../../wire/tls/pem.ts';
import { withScheme } from '../../wire/transport/scheme.ts';
import { InputError } from '../exit-codes.ts';
import { certificateDays } from './new-cluster.ts';
import type { Deployment } from './target.ts';

export const gatewayPort = 8_000;
/** No such user exists, so the certificate cannot log in. */
const name = 'dtp-gateway';

/** The alert rules take every job that begins with `dtp` for nodes. */
export const gatewayJob = (cluster: string): string => `gateway-dtp-${cluster}`;

export const scrapesGateway = (scrapeFile: string): boolean =>
  existsSync(scrapeFile) && readFileSync(scrapeFile, 'utf8').includes(`job_name: ${gatewayJob('')}`);

/** The sources of the gateway's files, by their names in its working directory. */
export function gatewayFiles({
  file,
  config,
}: Deployment): Record<'authority.pem' | 'gateway.pem' | 'gateway.key', string> {
  if (file.tls === undefined || config.login !== 'required')
    throw new InputError(
      `--gateway needs "tls" and "login": "required" in ${file.file}. To create certificates: dtp certs`,
    );
  const stem = path.join(path.dirname(file.tls.authority), `user.${name}`);
  return { 'authority.pem': file.tls.authority, 'gateway.pem': `${stem}.pem`, 'gateway.key': `${stem}.key` };
}

export function gatewayCommand({ file }: Deployment, host = '0.0.0.0'): string[] {
  const nodes = file.nodes.map(({ url }) => withScheme(url, true)).join();
  const own = `--host ${host} --port ${gatewayPort} --certificate gateway.pem`;
  return `gateway ${own} --nodes ${nodes} --tls-authority authority.pem --json`.split(' ');
}

/** Keeps a certificate that has all these hosts. */
export async function issueGatewayCertificate(deployment: Deployment, hosts: readonly string[]): Promise<void> {
  const { 'authority.pem': configuredAuthority, 'gateway.pem': file } = gatewayFiles(deployment);
  const all = ['localhost', '127.0.0.1', ...hosts.map((host) => host.replaceAll(/[[\]]/g, ''))];
  const [present] = existsSync(file) ? certificatesIn(readPem('the file', file)) : [];
  if (all.every((host) => (isIP(host) === 0 ? present?.checkHost(host) : present?.checkIP(host)))) return;
  const { CertificateFolder } = await import('../security/certificate-folder.ts');
  const folder = new CertificateFolder(path.dirname(file), { configuredAuthority });
  if (!existsSync(folder.authorityKeyFile)) {
    const command = `dtp certs user ${name} --host ${[...new Set(all)].join()} --authority-key <file>`;
    throw new InputError(`The gateway needs ${file}, and the key of the CA is not here. Run: ${command}`);
  }
  await folder.issue({ cluster: deployment.config.view.cluster, kind: 'user', name }, all, certificateDays);
}
