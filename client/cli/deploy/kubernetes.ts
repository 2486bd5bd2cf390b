/** Kubernetes: one StatefulSet whose pod names are the node IDs, with one pod per machine. */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { clusterFileName } from '../../config/cluster-file.ts';
import { hasMachines } from '../../wire/placement/domains.ts';
import { presentRelease } from '../../wire/release.ts';
import { withScheme } from '../../wire/transport/scheme.ts';
import { InputError } from '../exit-codes.ts';
import { checkMemberCount, processId, withSiblings } from '../local/process-names.ts';
import { gatewayCommand, gatewayFiles, gatewayPort } from './gateway.ts';
import { configFolder, dataFolder, imageFiles, nameInFolder, packageContext } from './image.ts';
import { updateScript } from './kubernetes-update.ts';
import { keyFilesOf } from './master-keys.ts';
import {
  defaultPort,
  hostOf,
  packageFolder,
  portOf,
  relativePath,
  shellWord,
  yamlText,
  type Deployment,
  type Target,
} from './target.ts';

/** What the addresses in the configuration imply. */
interface Naming {
  readonly name: string;
  readonly namespace: string;
  /** The DNS name of the headless service. */
  readonly domain: string;
  readonly port: number;
  readonly pods: readonly string[];
  /** The members in each pod. Those that the configuration does not list yet join by themselves. */
  readonly processes: number;
  readonly members: readonly { readonly id: string; readonly url: string; readonly pod: string }[];
}

/** A StatefulSet's name must leave room for a revision hash in a label of 63 characters. */
const namePattern = /^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$/;

const podSettings = {
  terminationGracePeriodSeconds: 30,
  automountServiceAccountToken: false,
  enableServiceLinks: false,
  securityContext: {
    runAsNonRoot: true,
    runAsUser: 1_000,
    runAsGroup: 1_000,
    fsGroup: 1_000,
    fsGroupChangePolicy: 'OnRootMismatch',
    seccompProfile: { type: 'RuntimeDefault' },
  },
};

export const kubernetes: Target = {
  dataDirectory: () => dataFolder,

  nodes(cluster, count, { namespace = 'default', port = defaultPort, processes = 1 }) {
    const name = cluster.toLowerCase();
    if (!namePattern.test(name)) {
      const rule = 'start with a letter, end with a letter or digit, and have at most 52 characters';
      throw new InputError(`On Kubernetes, the name "${cluster}" must ${rule}. Choose one with --cluster.`, 'usage');
    }
    // A short name would be looked up in the public DNS while its pod has no record.
    return Array.from({ length: count }, (_, at) => ({
      id: `${name}-${at}`,
      url: `wss://${name}-${at}.${name}.${namespace}.svc.cluster.local:${port}`,
      // A pod may move, but never to the machine of another one.
      machine: `${name}-${at}`,
    })).flatMap((first) => withSiblings(first, processes));
  },

  gatewayHosts(deployment) {
    const { name, namespace, domain } = namingOf(deployment);
    return [domain.slice(name.length), `.${namespace}.svc`, `.${namespace}`, ''].map(
      (suffix) => `${name}-gateway${suffix}`,
    );
  },

  generate(deployment) {
    const { folder, config, options } = deployment;
    const naming = namingOf(deployment);
    const { name, namespace, domain, port, pods, processes, members } = naming;
    const image = options.image ?? `dtp-cluster:${presentRelease.version}`;
    const certificates = certificatesOf(deployment);
    const secrets = [{ name: `${name}-tls`, files: certificates }];
    if (options.gateway === true) {
      const files = Object.entries(gatewayFiles(deployment)).map(
        ([key, source]) => `${key}=${nameInFolder(deployment, source)}`,
      );
      secrets.push({ name: `${name}-gateway`, files });
    }
    const kustomization = {
      apiVersion: 'kustomize.config.k8s.io/v1beta1',
      kind: 'Kustomization',
      namespace,
      resources: ['cluster.yaml', ...(options.gateway === true ? ['gateway.yaml'] : [])],
      configMapGenerator: [{ name, files: [clusterFileName] }],
      // The name stays, so that nodes reload renewed certificates without a restart.
      ...(certificates.length > 0 && {
        secretGenerator: secrets.map((each) => ({ ...each, options: { disableNameSuffixHash: true } })),
      }),
    };
    const resources = [service(naming), budget(deployment, naming), statefulSet(deployment, naming, image)];
    const comment = 'Written by dtp init --for kubernetes. Apply this folder with: kubectl apply -k . && sh update.sh';
    const context = shellWord(`${packageContext}=${relativePath(folder, packageFolder())}`);
    const forwarded = members.map((_, at) => withScheme(`ws://127.0.0.1:${port + at}`, config.tls !== undefined));
    return {
      files: [
        { name: 'kustomization.yaml', content: yamlText(comment, kustomization) },
        { name: 'cluster.yaml', content: yamlText(comment, ...resources) },
        ...(options.gateway === true
          ? [{ name: 'gateway.yaml', content: yamlText(comment, ...gateway(deployment, naming, image)) }]
          : []),
        { name: 'update.sh', content: updateScript(name, namespace, loginOf(deployment), processes) },
        ...imageFiles,
      ],
      steps: [
        `docker build --build-context ${context} --tag ${image} .`,
        ...(options.image === undefined ? [] : [`docker push ${image}`]),
        'kubectl apply -k .',
        'sh update.sh',
        ...members.map(
          ({ pod, url }, at) => `kubectl --namespace ${namespace} port-forward ${pod} ${port + at}:${portOf(url)} &`,
        ),
        `export DTP_NODES=${forwarded.join()}`,
      ],
      warnings: [
        'Kubernetes does not replace the pods by itself: run sh update.sh after each kubectl apply.',
        `Each pod needs a machine of its own, so this cluster needs ${pods.length}.`,
        ...(options.image === undefined ? [`Load ${image} into those machines, or name a registry with --image.`] : []),
      ],
      discovery: { dns_sd_configs: [{ names: portsOf(naming).map((each) => `_${each.name}._tcp.${domain}`) }] },
      gatewayDiscovery: { dns_sd_configs: [{ names: [`_https._tcp.${name}-gateways${domain.slice(name.length)}`] }] },
    };
  },
};

function namingOf({ file, options }: Deployment): Naming {
  const url = file.nodes[0]?.url ?? '';
  const [, domain = '', name = '', namespace = ''] = /^ws:\/\/[^.]+\.(([^.]+)\.([^.]+)\.svc\.[^:]+):/.exec(url) ?? [];
  const port = portOf(url);
  const { size } = new Set(file.nodes.map((node) => hostOf(node.url)));
  const listed = Math.ceil(file.nodes.length / size);
  const { processes = listed } = options;
  if (processes < listed)
    throw new InputError(
      `${file.file} has ${listed} members for each pod. Drain the others before you lower --processes.`,
      'refused',
    );
  const pods = Array.from({ length: size }, (_, at) => `${name}-${at}`);
  const members = pods.flatMap((pod) =>
    withSiblings({ id: pod, pod, url: `ws://${pod}.${domain}:${port}` }, processes),
  );
  checkMemberCount(members.length);
  const stray = file.nodes.find((node) => !members.some((each) => each.id === node.id && each.url === node.url));
  if (stray === undefined) return { name, namespace, domain, port, pods, processes, members };
  const form = '"shop-0" at wss://shop-0.shop.default.svc.cluster.local:7101, numbered from 0';
  throw new InputError(
    `${file.file}: the nodes of a StatefulSet look like ${form}, but ${stray.id} is at ${stray.url}.`,
  );
}

/** All pods share one template, and thus one Secret. It never contains the key of the CA or of a user. */
function certificatesOf(deployment: Deployment): string[] {
  const { file } = deployment;
  const { members } = namingOf(deployment);
  const commands = members.flatMap(({ id, url }) => {
    const tls = file.nodes.some((node) => node.id === id) ? undefined : file.tlsOf(id);
    return tls === undefined || existsSync(tls.certificate) ? [] : [`  dtp certs node ${id} --host ${hostOf(url)}`];
  });
  if (commands.length > 0)
    throw new InputError(
      `The new members need certificates. Run this in ${deployment.folder}:\n${commands.join('\n')}`,
    );
  const all = members.flatMap(({ id }) => file.tlsOf(id) ?? []);
  const names = all.flatMap(({ authority, certificate, key }) => [authority, certificate, key]);
  const inFolder = [...new Set(names)].map((each) => nameInFolder(deployment, each));
  const stray = inFolder.find((name) => path.posix.dirname(name) !== 'certs');
  if (stray === undefined) return [...inFolder, ...keyFilesOf(deployment)];
  throw new InputError(`${file.file}: the Secret is mounted at certs/, but "tls" names ${stray}.`);
}

/** The variables with which a command in a pod logs in as the pod's node. */
function loginOf(deployment: Deployment): string {
  const id = deployment.file.nodes[0]?.id ?? '';
  const tls = deployment.file.tlsOf(id);
  if (tls === undefined) return '';
  const inPod = (file: string): string => `"${configFolder}/${nameInFolder(deployment, file).replace(id, '${POD}')}"`;
  return `DTP_TLS_CERTIFICATE=${inPod(tls.certificate)} DTP_TLS_KEY=${inPod(tls.key)} `;
}

const portsOf = ({ port, processes }: Naming): { name: string; port: number }[] =>
  Array.from({ length: processes }, (_, at) => ({ name: processId('dtp', at), port: port + at }));

const labelsOf = ({ name }: Naming): object => ({
  'app.kubernetes.io/name': 'dtp-cluster',
  'app.kubernetes.io/instance': name,
});

const metadataOf = (naming: Naming): object => ({ name: naming.name, labels: labelsOf(naming) });

function service(naming: Naming): object {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: metadataOf(naming),
    spec: {
      clusterIP: 'None',
      // Nodes must find each other before any of them is ready.
      publishNotReadyAddresses: true,
      selector: labelsOf(naming),
      ports: portsOf(naming),
    },
  };
}

/** With fewer than three replicas any eviction stops writes, but a budget of 0 would block maintenance for ever. */
function budget({ config }: Deployment, naming: Naming): object {
  const maxUnavailable = Math.max(1, Math.floor((config.view.replicationFactor - 1) / 2));
  return {
    apiVersion: 'policy/v1',
    kind: 'PodDisruptionBudget',
    metadata: metadataOf(naming),
    // Otherwise pods that cannot start could not be replaced while too many are down.
    spec: { maxUnavailable, unhealthyPodEvictionPolicy: 'AlwaysAllow', selector: { matchLabels: labelsOf(naming) } },
  };
}

function statefulSet(deployment: Deployment, naming: Naming, image: string): object {
  const { name } = naming;
  const labelSelector = { matchLabels: labelsOf(naming) };
  const secret = { name: 'certs', secret: { secretName: `${name}-tls`, defaultMode: 0o440 } };
  const pod = {
    ...podSettings,
    affinity: {
      podAntiAffinity: {
        requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'kubernetes.io/hostname', labelSelector }],
      },
    },
    topologySpreadConstraints: [
      { maxSkew: 1, topologyKey: 'topology.kubernetes.io/zone', whenUnsatisfiable: 'ScheduleAnyway', labelSelector },
    ],
    containers: [container(deployment, naming, image)],
    volumes: [{ name: 'config', configMap: { name } }, ...(certificatesOf(deployment).length > 0 ? [secret] : [])],
  };
  return {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: metadataOf(naming),
    spec: {
      serviceName: name,
      replicas: naming.pods.length,
      // The bootstrap needs all nodes at once.
      podManagementPolicy: 'Parallel',
      // With `Parallel`, a rolling update deletes a pod although another is down. update.sh respects the budget.
      updateStrategy: { type: 'OnDelete' },
      // Clients avoid a node that has just returned.
      minReadySeconds: 5,
      selector: labelSelector,
      template: { metadata: { labels: labelsOf(naming) }, spec: pod },
      volumeClaimTemplates: [
        {
          metadata: { name: 'data' },
          spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '20Gi' } } },
        },
      ],
    },
  };
}

function container(deployment: Deployment, naming: Naming, image: string): object {
  const probe = (urlPath: string, periodSeconds: number, failureThreshold: number): object => ({
    httpGet: { path: urlPath, port: 'dtp' },
    periodSeconds,
    timeoutSeconds: Math.min(5, periodSeconds),
    failureThreshold,
  });
  const { processes } = naming;
  const certs = { name: 'certs', mountPath: `${configFolder}/certs`, readOnly: true };
  return {
    name: 'node',
    image,
    command: ['sh', '-c', startScript(deployment, naming)],
    env: [{ name: 'POD', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } }],
    ports: portsOf(naming).map(({ name, port }) => ({ name, containerPort: port })),
    // The port opens only after the journal has been replayed.
    startupProbe: probe('/livez', 2, 900),
    livenessProbe: probe('/livez', 10, 6),
    readinessProbe: processes === 1 ? probe('/readyz', 2, 3) : allReadyProbe(naming),
    terminationMessagePolicy: 'FallbackToLogsOnError',
    // No processor limit: a throttled node looks like a failed one to its peers.
    resources: {
      requests: { cpu: `${processes}`, memory: `${processes}Gi` },
      limits: { memory: `${2 * processes}Gi` },
    },
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
    volumeMounts: [
      { name: 'data', mountPath: dataFolder },
      { name: 'config', mountPath: `${configFolder}/${clusterFileName}`, subPath: clusterFileName, readOnly: true },
      ...(certificatesOf(deployment).length > 0 ? [certs] : []),
    ],
  };
}

/** The next pod may be replaced only when all members of this one are ready, and an HTTP probe has only one port. */
function allReadyProbe(naming: Naming): object {
  const urls = JSON.stringify(portsOf(naming).map(({ port }) => `http://127.0.0.1:${port}/readyz`));
  const script = `Promise.all(${urls}.map((url) => fetch(url))).then((all) => process.exit(all.every(({ ok }) => ok) ? 0 : 1))`;
  return { exec: { command: ['node', '-e', script] }, periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 2 };
}

/** Two gateways behind a service. The headless service lists them for Prometheus. */
function gateway(deployment: Deployment, naming: Naming, image: string): object[] {
  const name = `${naming.name}-gateway`;
  const labels = { ...labelsOf(naming), 'app.kubernetes.io/name': 'dtp-gateway' };
  const [metadata, selector] = [{ name, labels }, { matchLabels: labels }];
  const probe = (urlPath: string): object => ({
    httpGet: { path: urlPath, port: 'https', scheme: 'HTTPS' },
    timeoutSeconds: 5,
  });
  const own = {
    name: 'gateway',
    image,
    args: gatewayCommand(deployment),
    ports: [{ name: 'https', containerPort: gatewayPort }],
    livenessProbe: { ...probe('/livez'), failureThreshold: 6 },
    readinessProbe: probe('/readyz'),
    // The service still sends new connections for a moment.
    lifecycle: { preStop: { exec: { command: ['sleep', '5'] } } },
    resources: { requests: { cpu: '500m', memory: '256Mi' }, limits: { memory: '2Gi' } },
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
    volumeMounts: [{ name: 'certs', mountPath: configFolder, readOnly: true }],
  };
  const pod = {
    ...podSettings,
    topologySpreadConstraints: [
      {
        maxSkew: 1,
        topologyKey: 'kubernetes.io/hostname',
        whenUnsatisfiable: 'ScheduleAnyway',
        labelSelector: selector,
      },
    ],
    containers: [own],
    volumes: [{ name: 'certs', secret: { secretName: name, defaultMode: 0o440 } }],
  };
  const spec = { selector: labels, ports: [{ name: 'https', port: gatewayPort }] };
  const headless = { ...spec, clusterIP: 'None', publishNotReadyAddresses: true };
  return [
    { apiVersion: 'v1', kind: 'Service', metadata: { name: `${name}s`, labels }, spec: headless },
    { apiVersion: 'v1', kind: 'Service', metadata, spec },
    { apiVersion: 'policy/v1', kind: 'PodDisruptionBudget', metadata, spec: { maxUnavailable: 1, selector } },
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata,
      spec: { replicas: 2, selector, template: { metadata: { labels }, spec: pod } },
    },
  ];
}

/** A pod that the configuration does not list joins the cluster, so that the StatefulSet can be scaled up. */
function startScript({ file, config }: Deployment, { domain, port, pods, processes }: Naming): string {
  const isTls = config.tls !== undefined;
  const several = processes === 1 ? '' : ` --processes ${processes}`;
  const start = `exec dtp node --id "$POD" --listen :${port} --data-directory ${dataFolder} --json${several}`;
  const members = file.nodes.map(({ url }) => withScheme(url, isTls)).join();
  const own = withScheme(`ws://$POD.${domain}:${port}`, isTls);
  const machine = hasMachines(config.view.members) ? ' --machine "$POD"' : '';
  return `case "$POD" in
  ${pods.join('|')}) ${start} ;;
  *) ${start} --url "${own}" --no-url-check --join ${members}${machine} ;;
esac
`;
}
