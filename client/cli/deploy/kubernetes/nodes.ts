/** The resources that run the nodes. */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { hasMachines } from '../../../wire/placement/domains.ts';
import { withScheme } from '../../../wire/transport/scheme.ts';
import { InputError } from '../../exit-codes.ts';
import { checkMemory } from '../../local/node-processes.ts';
import { configFolder, dataFolder, nameInFolder, readyCommand, readyPath } from '../image.ts';
import { keyFilesOf } from '../master-keys.ts';
import { bytesOf } from '../settings.ts';
import { hostOf, portOf, type Deployment } from '../target.ts';
import { labelsOf, metadataOf, namingOf, portsOf, type Naming } from './naming.ts';
import { claimOf, mountsOf, podSettings, securityContext, volumesOf } from './pods.ts';

const membersFolder = '/etc/dtp-members';
/**
 * A node cannot dial its clients, whose DNS cache may have its former address for 60 s. Two replacements must take longer than
 * that, or the third would leave a client without any node. A disruption budget ignores `minReadySeconds`.
 */
const initialDelaySeconds = 35;

export function nodeResources(deployment: Deployment, naming: Naming, image: string): object[] {
  // Outside the pods' template, so that adding a pod replaces no other.
  const ids = {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { ...metadataOf(naming), name: `${naming.name}-members` },
    data: Object.fromEntries(firstMembers(naming).map(({ pod, id }) => [pod, id])),
  };
  return [ids, service(naming), budget(deployment, naming), statefulSet(deployment, naming, image)];
}

const firstMembers = ({ members, port }: Naming): Naming['members'] =>
  members.filter(({ url }) => portOf(url) === port);

/** All pods share one template, and thus one Secret. It never contains the key of the CA or of a user. */
export function certificatesOf(deployment: Deployment): string[] {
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
  if (stray === undefined) return [...inFolder, ...new Set(aliasesOf(deployment)), ...keyFilesOf(deployment)];
  throw new InputError(`${file.file}: the Secret is mounted at certs/, but "tls" names ${stray}.`);
}

/** The variables with which a command in a pod logs in as the pod's node. */
export function loginOf(deployment: Deployment, pod: string): { name: string; value: string }[] {
  const tls = deployment.file.tlsOf(pod);
  const files: Record<string, string> =
    tls === undefined ? {} : { DTP_TLS_CERTIFICATE: tls.certificate, DTP_TLS_KEY: tls.key };
  return Object.entries(files).map(([name, file]) => ({
    name,
    value: `${configFolder}/${nameInFolder(deployment, file)}`,
  }));
}

/** Those variables know only the pod's name, so a member with another ID has its files under both names. */
function aliasesOf(deployment: Deployment): string[] {
  const namesOf = (id: string): string[] => loginOf(deployment, id).map(({ value }) => path.posix.basename(value));
  return firstMembers(namingOf(deployment))
    .filter(({ id, pod }) => id !== pod)
    .flatMap(({ id, pod }) => namesOf(id).map((name, at) => `${namesOf(pod)[at]}=certs/${name}`));
}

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
  const members = { name: 'members', configMap: { name: `${name}-members` } };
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
    volumes: [...volumesOf(name, `${name}-tls`, certificatesOf(deployment).length > 0), members],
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
      volumeClaimTemplates: [claimOf(deployment.settings)],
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
  return {
    name: 'node',
    image,
    command: ['sh', '-c', startScript(deployment, naming)],
    env: [{ name: 'POD', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } }, ...loginOf(deployment, '$(POD)')],
    ports: portsOf(naming).map(({ name, port }) => ({ name, containerPort: port })),
    // The port opens only after the journal has been replayed.
    startupProbe: probe('/livez', 2, 900),
    // Among several members, `dtp node` first restarts the stuck one alone.
    livenessProbe: probe('/livez', 10, processes === 1 ? 6 : 12),
    readinessProbe: { ...(processes === 1 ? probe(readyPath, 2, 3) : allReadyProbe(naming)), initialDelaySeconds },
    terminationMessagePolicy: 'FallbackToLogsOnError',
    resources: resourcesOf(deployment, naming),
    securityContext,
    volumeMounts: [
      ...mountsOf(certificatesOf(deployment).length > 0),
      { name: 'members', mountPath: membersFolder, readOnly: true },
    ],
  };
}

/** No processor limit: a throttled node answers late. */
function resourcesOf({ settings }: Deployment, { processes }: Naming): object {
  const {
    cpus = `${processes}`,
    memory = `${2 * processes}Gi`,
    memoryRequest = settings.memory ?? `${processes}Gi`,
  } = settings;
  checkMemory(processes, bytesOf(memory));
  if (bytesOf(memoryRequest) > bytesOf(memory))
    throw new InputError(`--memory-request ${memoryRequest} exceeds the limit of ${memory}. Raise --memory.`, 'usage');
  return { requests: { cpu: cpus, memory: memoryRequest }, limits: { memory } };
}

/** The next pod may be replaced only when all members of this one are ready, and an HTTP probe has only one port. */
function allReadyProbe(naming: Naming): object {
  return {
    exec: { command: readyCommand(portsOf(naming).map(({ port }) => port)) },
    periodSeconds: 5,
    timeoutSeconds: 5,
    failureThreshold: 2,
  };
}

/** A pod that the configuration does not list joins the cluster, so that the StatefulSet can be scaled up. */
function startScript({ file, config }: Deployment, { domain, port, pods, processes }: Naming): string {
  const isTls = config.tls !== undefined;
  const several = processes === 1 ? '' : ` --processes ${processes}`;
  const start = `exec dtp node --id "$id" --listen :${port} --data-directory ${dataFolder} --json${several}`;
  const members = file.nodes.map(({ url }) => withScheme(url, isTls)).join();
  const own = withScheme(`ws://$POD.${domain}:${port}`, isTls);
  const machine = hasMachines(config.view.members) ? ' --machine "$POD"' : '';
  const listed = pods.filter((pod) => file.nodes.some(({ url }) => hostOf(url) === `${pod}.${domain}`));
  return `unset DTP_TLS_CERTIFICATE DTP_TLS_KEY
id=$(cat "${membersFolder}/$POD" 2>/dev/null) || id=$POD
case "$POD" in
  ${listed.join('|')}) ${start} ;;
  *) ${start} --url "${own}" --no-url-check --join ${members}${machine} ;;
esac
`;
}
