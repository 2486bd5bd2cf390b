/** Docker Compose: one service and one volume for each node, on one machine. */
import { clusterFileName } from '../../config/cluster-file.ts';
import { withScheme } from '../../wire/transport/scheme.ts';
import { InputError } from '../exit-codes.ts';
import { processId } from '../local/process-names.ts';
import { gatewayCommand, gatewayFiles, gatewayPort } from './gateway.ts';
import { configFolder, dataFolder, imageFiles, nameInFolder, packageContext } from './image.ts';
import { keyFilesOf } from './master-keys.ts';
import {
  defaultPort,
  hostOf,
  packageFolder,
  portOf,
  relativePath,
  yamlText,
  type Deployment,
  type Target,
} from './target.ts';

export const compose: Target = {
  dataDirectory: () => dataFolder,
  nodes: (_cluster, count, { processes = 1 }) =>
    Array.from({ length: count * processes }, (_, at) => {
      const id = processId(`n${Math.floor(at / processes) + 1}`, at % processes);
      return { id, url: `wss://${id}:${defaultPort}`, machine: 'host' };
    }),
  gatewayHosts: () => ['gateway'],

  generate(deployment) {
    const { file, config, options } = deployment;
    const { nodes } = file;
    const stray = nodes.find(({ id, url }) => hostOf(url) !== id);
    if (stray !== undefined)
      throw new InputError(`${file.file}: Compose reaches a node by its ID, but ${stray.id} is at ${stray.url}.`);
    const hostPort = (at: number): number => (options.port ?? defaultPort) + at;
    const project = {
      name: config.view.cluster.toLowerCase(),
      services: {
        ...Object.fromEntries(nodes.map((node, at) => [node.id, service(deployment, node, hostPort(at))])),
        ...(options.gateway === true && { gateway: gatewayService(deployment) }),
      },
      volumes: Object.fromEntries(nodes.map(({ id }) => [id, {}])),
    };
    const published = nodes.map((_, at) => withScheme(`ws://127.0.0.1:${hostPort(at)}`, config.tls !== undefined));
    const comment = 'Written by dtp init --for compose. Put your own changes into compose.override.yaml.';
    return {
      files: [{ name: 'compose.yaml', content: yamlText(comment, project) }, ...imageFiles],
      steps: ['docker compose up --build --wait', `export DTP_NODES=${published.join()}`],
      warnings: ['Compose runs all nodes on one machine, so the cluster does not survive the loss of that machine.'],
    };
  },
};

function service(deployment: Deployment, { id, url }: { id: string; url: string }, hostPort: number): object {
  const port = portOf(url);
  const tls = deployment.file.tlsOf(id);
  const own = tls ? [tls.authority, tls.certificate, tls.key].map((each) => nameInFolder(deployment, each)) : [];
  return {
    ...container(deployment, ['node', '--id', id, '--listen', `:${port}`, '--data-directory', dataFolder, '--json']),
    ports: [`127.0.0.1:${hostPort}:${port}`],
    volumes: [
      `${id}:${dataFolder}`,
      ...[...new Set([clusterFileName, ...own, ...keyFilesOf(deployment)])].map((name) => bind(name)),
    ],
    healthcheck: healthcheck(`http://127.0.0.1:${port}`),
  };
}

function gatewayService(deployment: Deployment): object {
  return {
    ...container(deployment, gatewayCommand(deployment)),
    ports: [`127.0.0.1:${gatewayPort}:${gatewayPort}`],
    volumes: Object.entries(gatewayFiles(deployment)).map(([name, source]) =>
      bind(nameInFolder(deployment, source), name),
    ),
    // For the health check.
    environment: { NODE_EXTRA_CA_CERTS: 'authority.pem' },
    healthcheck: healthcheck(`https://127.0.0.1:${gatewayPort}`),
  };
}

function container(deployment: Deployment, command: readonly string[]): object {
  return {
    build: {
      context: '.',
      additional_contexts: { [packageContext]: escaped(relativePath(deployment.folder, packageFolder())) },
    },
    command,
    // Only their owner can read the mounted keys.
    user: `\${DTP_CONTAINER_USER:-${process.getuid?.() ?? 1_000}:${process.getgid?.() ?? 1_000}}`,
    init: true,
    // With `on-failure`, the nodes would stay down after a reboot.
    restart: 'unless-stopped',
    stop_grace_period: '30s',
    cap_drop: ['ALL'],
    security_opt: ['no-new-privileges:true'],
    // A core dump would hold keys and values in plain text.
    ulimits: { nofile: 65_536, core: 0 },
  };
}

function healthcheck(origin: string): object {
  const probe = `fetch('${origin}/readyz').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))`;
  return { test: ['CMD', 'node', '-e', probe], interval: '10s', timeout: '5s', start_period: '30m' };
}

const bind = (name: string, target = name): object => ({
  type: 'bind',
  source: `./${escaped(name)}`,
  target: `${configFolder}/${escaped(target)}`,
  read_only: true,
  bind: { create_host_path: false },
});

/** Compose substitutes variables in all values. */
const escaped = (text: string): string => text.replaceAll('$', () => '$$');
