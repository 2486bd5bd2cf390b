/** A Prometheus configuration that scrapes the cluster and loads the alert rules. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { gatewayJob, gatewayPort } from './gateway.ts';
import {
  packageFolder,
  relativePath,
  yamlText,
  type Deployment,
  type Generated,
  type GeneratedFile,
} from './target.ts';

export const scrapeFile = 'prometheus.yaml';
export const tokenFile = 'prometheus.token';
const rulesFile = 'prometheus-alerts.yaml';

export function prometheusFiles(
  { folder, file, config }: Deployment,
  { discovery, gatewayDiscovery }: Generated,
  gatewayHosts: readonly string[],
): GeneratedFile[] {
  const { cluster, members } = config.view;
  const { tls } = file;
  const job = {
    job_name: `dtp-${cluster}`,
    scrape_interval: '15s',
    ...(tls && { scheme: 'https', tls_config: { ca_file: relativePath(folder, tls.authority) } }),
    ...(config.login === 'required' && { authorization: { credentials_file: tokenFile } }),
    ...(discovery ?? { static_configs: [{ targets: members.map(({ url }) => url.replace(/^wss?:\/\//, '')) }] }),
  };
  const ofGateways = {
    ...job,
    job_name: gatewayJob(cluster),
    // One certificate serves all gateways, whatever their addresses.
    tls_config: { ...job.tls_config, server_name: 'localhost' },
    ...(gatewayDiscovery ?? { static_configs: [{ targets: gatewayHosts.map((host) => `${host}:${gatewayPort}`) }] }),
  };
  const jobs = gatewayHosts.length > 0 ? [job, ofGateways] : [job];
  const comment = 'Written by dtp init --for. Use it as it is, or merge it into your Prometheus configuration.';
  const content = { global: { evaluation_interval: '15s' }, rule_files: [rulesFile], scrape_configs: jobs };
  // With several clusters in one Prometheus, the general rule sees only the absence of all.
  const rules = readFileSync(path.join(packageFolder(), 'docs', rulesFile), 'utf8').replace(
    'absent(up{job=~"dtp.*"})',
    () => `absent(up{job="${job.job_name}"})`,
  );
  return [
    { name: scrapeFile, content: yamlText(comment, content) },
    { name: rulesFile, content: rules },
  ];
}
