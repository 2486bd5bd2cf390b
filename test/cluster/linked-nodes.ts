/** Nodes, each of which reaches those with higher ids, and so everybody everybody, through links of its own that a test can cut. */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { CuttableLink } from './cuttable.ts';
import { freePorts } from '../../bench/free-ports.ts';
import { TestNode, type TestCluster } from './harness.ts';

export interface LinkedNodes {
  readonly nodes: readonly TestNode[];
  /** The view of the last one has everybody's own address. */
  readonly urls: readonly string[];
  /** One for each pair; these three are in every cluster. */
  readonly links: Readonly<Record<'n1-n2' | 'n1-n3' | 'n2-n3', CuttableLink>>;
}

/**
 * The nodes' files are in the directory of the cluster, whose own nodes are not started. What is to be done at the end is added to
 * `cleanUps`. `spawn`: how nodes of another release are started. `count`: 3 to 9.
 */
export async function makeLinkedNodes(
  { directory }: Pick<TestCluster, 'directory'>, cleanUps: (() => unknown)[], spawn?: TestNode['spawn'], count = 3,
): Promise<LinkedNodes> {
  const pairs = Array.from({ length: count }, (_, to) => Array.from({ length: to }, (_none, from) => [from, to] as const)).flat();
  const ports = await freePorts(count + pairs.length);
  const own = ports.splice(0, count);
  const links: Record<string, CuttableLink> = {};
  for (const [from, to] of pairs) {
    const link = await CuttableLink.open(ports.pop() as number, own[to] as number);
    links[`n${from + 1}-n${to + 1}`] = link;
    cleanUps.push(() => link.close());
  }
  // A node dials those that sort behind it.
  const views = own.map((_, from) => own.map((port, to) => links[`n${from + 1}-n${to + 1}`]?.port ?? port));
  const nodes = views.map((view, index) => {
    const id = `n${index + 1}`;
    const config = path.join(directory, `${id}.json`);
    const members = view.map((port, member) => ({ id: `n${member + 1}`, url: `ws://127.0.0.1:${port}` }));
    writeFileSync(config, JSON.stringify({ cluster: 'cut', nodes: members, timing: { healIntervalMs: 500 } }));
    const node = new TestNode(id, `ws://127.0.0.1:${own[index]}`, config);
    if (spawn !== undefined) node.spawn = spawn;
    return node;
  });
  for (const node of nodes) cleanUps.push(() => node.stop());
  await Promise.all(nodes.map((node) => node.start()));
  return { nodes, urls: nodes.map(({ url }) => url), links: links as LinkedNodes['links'] };
}
