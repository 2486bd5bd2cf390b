/** Kubernetes: one StatefulSet of nodes, with one pod per machine. */
import { clusterFileName } from '../../../config/cluster-file.ts';
import { presentRelease } from '../../../wire/release.ts';
import { InputError } from '../../exit-codes.ts';
import { withSiblings } from '../../local/process-names.ts';
import { backupService, backupSteps } from '../backup-service.ts';
import { documentsOf, textIn } from '../edits.ts';
import { gatewayFiles } from '../gateway.ts';
import { dataFolder, imageFiles, nameInFolder, packageContext } from '../image.ts';
import { tokenSteps } from '../login-steps.ts';
import {
  defaultPort,
  packageFolder,
  relativePath,
  shellWord,
  yamlText,
  type ContainerTarget,
  type Deployment,
} from '../target.ts';
import { adminScript } from './admin-script.ts';
import { backup, gateway } from './companions.ts';
import { namingOf, portsOf, type Naming } from './naming.ts';
import { certificatesOf, loginOf, nodeResources } from './nodes.ts';
import { updateScript } from './update-script.ts';

/** A StatefulSet's name must leave room for a revision hash in a label of 63 characters. */
const namePattern = /^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$/;

export const kubernetes: ContainerTarget = {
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

  added(deployment, at, isUsed) {
    const { name, domain, port, processes } = namingOf(deployment);
    const pod = `${name}-${at}`;
    let id = pod;
    for (let version = 2; isUsed(id); version++) id = `${pod}v${version}`;
    return withSiblings({ id, url: `ws://${pod}.${domain}:${port}` }, processes);
  },

  generate(deployment) {
    const { config, options, settings } = deployment;
    const naming = namingOf(deployment);
    const { name, namespace, domain, pods, processes } = naming;
    const image = settings.image ?? `dtp-cluster:${presentRelease.version}`;
    const manifests = {
      'cluster.yaml': nodeResources(deployment, naming, image),
      ...(options.gateway === true && { 'gateway.yaml': gateway(deployment, naming, image) }),
      ...(settings.backup && { 'backup.yaml': [backup(deployment, naming, image)] }),
    };
    const comment = 'Written by dtp init --for kubernetes. Apply this folder with: kubectl apply -k . && sh update.sh';
    // Pods of 0.5.0 lack these variables.
    const login = loginOf(deployment, '${POD}').map((each) => `${each.name}="${each.value}" `);
    return {
      files: [
        {
          name: 'kustomization.yaml',
          content: yamlText(comment, kustomization(deployment, naming, Object.keys(manifests))),
        },
        ...Object.entries(manifests).map(([file, resources]) => ({
          name: file,
          content: yamlText(comment, ...resources),
        })),
        { name: 'update.sh', content: updateScript(name, namespace, login.join(''), processes) },
        { name: 'admin.sh', content: adminScript(name, namespace, config.tls !== undefined) },
        { name: 'idle.yaml', content: idlePatch() },
        ...imageFiles(deployment.settings),
      ],
      steps: stepsOf(deployment, naming, image),
      warnings: [
        'Kubernetes does not replace the pods by itself: run sh update.sh after each kubectl apply.',
        `Each pod needs a machine of its own, so this cluster needs ${pods.length}.`,
        ...(typeof settings.backup === 'string'
          ? [`The backup takes its AWS_ variables from the Secret ${name}-s3, if that exists.`]
          : []),
        ...(settings.image === undefined
          ? [`Load ${image} into those machines, or name a registry with --image.`]
          : []),
      ],
      discovery: { dns_sd_configs: [{ names: portsOf(naming).map((each) => `_${each.name}._tcp.${domain}`) }] },
      gatewayDiscovery: { dns_sd_configs: [{ names: [`_https._tcp.${name}-gateways${domain.slice(name.length)}`] }] },
    };
  },
};

/** The user's additions to kustomization.yaml, such as patches. */
function withAdditions(folder: string, generated: { resources: string[] }): object {
  const [document] = documentsOf(textIn(folder, 'kustomization.yaml') ?? '') ?? [];
  const { resources, ...others } = (document ?? {}) as { resources?: string[] };
  const own = [resources ?? []].flat().filter((each) => !/^(cluster|gateway|backup)\.yaml$/.test(each));
  const additions = Object.entries(others).filter(([key]) => !(key in generated));
  return { ...generated, resources: [...generated.resources, ...own], ...Object.fromEntries(additions) };
}

function kustomization(deployment: Deployment, { name, namespace }: Naming, resources: string[]): object {
  const secrets = [{ name: `${name}-tls`, files: certificatesOf(deployment) }];
  if (deployment.options.gateway === true) {
    const files = Object.entries(gatewayFiles(deployment)).map(
      ([key, source]) => `${key}=${nameInFolder(deployment, source)}`,
    );
    secrets.push({ name: `${name}-gateway`, files });
  }
  // A name without a hash lets nodes reload renewed certificates without a restart. The backup restarts for them.
  const secretGenerator = [
    ...secrets.map((each) => ({ ...each, options: { disableNameSuffixHash: true } })),
    { name: `${name}-backup`, files: deployment.settings.backup ? backupService(deployment).secrets : [] },
  ].filter(({ files }) => files.length > 0);
  const generated = {
    apiVersion: 'kustomize.config.k8s.io/v1beta1',
    kind: 'Kustomization',
    namespace,
    resources,
    configMapGenerator: [{ name, files: [clusterFileName] }],
    secretGenerator,
  };
  return withAdditions(deployment.folder, generated);
}

function stepsOf(deployment: Deployment, { name, namespace }: Naming, image: string): string[] {
  const { folder, config, settings } = deployment;
  const context = shellWord(`${packageContext}=${relativePath(folder, packageFolder())}`);
  return [
    `docker build --build-context ${context} --tag ${shellWord(image)} .`,
    ...(settings.image === undefined ? [] : [`docker push ${shellWord(image)}`]),
    // As one of the resources, the namespace and all in it would be deleted with them.
    ...(namespace === 'default'
      ? []
      : [`kubectl get namespace ${namespace} 2>/dev/null || kubectl create namespace ${namespace}`]),
    'kubectl apply -k .',
    'sh update.sh',
    `kubectl --namespace ${namespace} exec ${name}-0 -- dtp status`,
    ...(config.login === 'required' ? tokenSteps(folder, 'sh admin.sh') : []),
    ...backupSteps(deployment, 'sh admin.sh'),
  ];
}

function idlePatch(): string {
  const changes = {
    command: ['sh', '-c', 'trap exit TERM; sleep infinity & wait'],
    startupProbe: null,
    livenessProbe: null,
  };
  const comment = 'Written by dtp init --for kubernetes. With this patch, pods mount their volumes but run nothing.';
  return yamlText(comment, { spec: { template: { spec: { containers: [{ name: 'node', ...changes }] } } } });
}
