/** Reads the content of a configuration, and writes it as commented text. */
import type { ClusterFile } from '../../config/cluster-file.ts';
import { changedViewIn, stayingIn } from '../../config/known-members.ts';

export interface Content extends Record<string, unknown> {
  readonly cluster: string;
  readonly nodes: readonly { readonly id: string; readonly url: string }[];
}

export function contentOf(file: ClusterFile): Content {
  const content = file.document.content as Content;
  const view = changedViewIn(file.dataDirectory, file.cluster);
  if (view === null) return content;
  const nodes = stayingIn(view).map(({ id, url, weight, zone, region, machine }) => ({
    id,
    url,
    ...(weight !== 1 && { weight }),
    ...(zone && { zone }),
    ...(region && { region }),
    ...(machine && { machine }),
  }));
  return { ...content, nodes, replicationFactor: view.replicationFactor };
}

/**
 * Writes every setting, because existing data depends on some of them. The most commonly changed ones get a comment.
 */
export function configurationText({
  cluster,
  dataDirectory,
  nodes,
  replicationFactor = Math.min(3, nodes.length),
  ...others
}: Content): string {
  const { log = { level: 'info' }, ...rest } = others;
  return `// The cluster's configuration: all nodes, clients and commands read it. Comments and trailing commas are allowed.
{
  // Nodes and clients of another cluster are refused. Fixed once there is data.
  "cluster": ${inLine(cluster)},

  // Each node keeps its data in its own subdirectory. Relative to this file; ~ and variables such as $HOME are expanded.
  "dataDirectory": ${inLine(dataDirectory)},

  // Other nodes and clients connect to a node at its url. You can change it while the nodes are stopped.
  // For several machines, write their addresses, and set "tls" and "login" as npx dtp certs says.
  // Give each machine this file, and start its node there: npx dtp node --id n1
  "nodes": [
${nodes.map((node) => `    ${inLine(node)},`).join('\n')}
  ],

  // The number of nodes that store each key. With three, any one may be down.
  // Once there is data, this and the members are changed by commands: dtp change, dtp node --join, dtp drain.
  "replicationFactor": ${inLine(replicationFactor)},

  // "debug", "info", "warn" or "error".
  "log": ${inLine(log)},
${Object.entries(rest)
  .map(([name, value]) => `\n  ${inLine(name)}: ${inLine(value)},\n`)
  .join('')}}
`;
}

/** Formats JSON on one line, with conventional spacing. */
function inLine(value: unknown): string {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
    ? `{ ${Object.entries(value)
        .map(([name, inner]) => `${JSON.stringify(name)}: ${inLine(inner)}`)
        .join(', ')} }`
    : JSON.stringify(value);
}
