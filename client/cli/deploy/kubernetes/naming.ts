/** The names of a StatefulSet, its pods and their members. */
import { InputError } from '../../exit-codes.ts';
import { checkMemberCount, processId, withSiblings } from '../../local/process-names.ts';
import { hostOf, portOf, type Deployment } from '../target.ts';

/** What the addresses in the configuration imply. */
export interface Naming {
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

export function namingOf({ file, settings }: Deployment): Naming {
  const url = file.nodes[0]?.url ?? '';
  const [, domain = '', name = '', namespace = ''] = /^ws:\/\/[^.]+\.(([^.]+)\.([^.]+)\.svc\.[^:]+):/.exec(url) ?? [];
  const port = portOf(url);
  const { size } = new Set(file.nodes.map((node) => hostOf(node.url)));
  const listed = Math.ceil(file.nodes.length / size);
  const { processes = listed, joining = [] } = settings;
  if (processes < listed)
    throw new InputError(
      `${file.file} has ${listed} members for each pod. Drain the others before you lower --processes.`,
      'refused',
    );
  const nodes = [...file.nodes, ...joining];
  const pods = Array.from(new Set(nodes.map((node) => hostOf(node.url))), (_, at) => `${name}-${at}`);
  // A pod that returns after a drain has a new member, such as shop-3v2.
  const idOf = (pod: string): string => nodes.find(({ id }) => id.replace(/v\d+$/, '') === pod)?.id ?? pod;
  const members = pods.flatMap((pod) =>
    withSiblings({ id: idOf(pod), pod, url: `ws://${pod}.${domain}:${port}` }, processes),
  );
  checkMemberCount(members.length);
  const stray = nodes.find((node) => !members.some((each) => each.id === node.id && each.url === node.url));
  if (stray === undefined) return { name, namespace, domain, port, pods, processes, members };
  const form = '"shop-0" at wss://shop-0.shop.default.svc.cluster.local:7101, numbered from 0';
  throw new InputError(
    `${file.file}: the nodes of a StatefulSet look like ${form}, but ${stray.id} is at ${stray.url}.`,
  );
}

export const portsOf = ({ port, processes }: Naming): { name: string; port: number }[] =>
  Array.from({ length: processes }, (_, at) => ({ name: processId('dtp', at), port: port + at }));

export const labelsOf = ({ name }: Naming): object => ({
  'app.kubernetes.io/name': 'dtp-cluster',
  'app.kubernetes.io/instance': name,
});

export const metadataOf = (naming: Naming): object => ({ name: naming.name, labels: labelsOf(naming) });
