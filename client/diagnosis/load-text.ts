/** Describes an overloaded node: what limits it, and who causes the load. */
import { duration } from '../text/duration.ts';
import type { Bottleneck, LoadSource } from '../wire/messages/load.ts';
import type { NodeReport } from './node-report.ts';
import { plural } from './problem.ts';

const shareMin = 0.1;

const describeBottleneck = ({ resource, node, peer }: Bottleneck): string =>
  peer === null ? `the ${resource} of ${node}` : `the link between ${node} and ${peer}`;

const describeSource = ({ user, address, clients, share }: LoadSource): string =>
  `${plural(clients, 'client')}${user === null ? '' : ` of user ${user}`} at ${address} (${Math.round(100 * share)}%)`;

/** Continues a line that starts with the node's ID. False if the node is not overloaded. */
export function describeOverload({ load }: NodeReport): string | false {
  if (!load?.bottleneck) return false;
  const sources = load.sources.filter(({ share }, i) => i === 0 || share >= shareMin).map(describeSource);
  const cause = sources.length === 0 ? '' : `. The load comes from ${sources.join(', ')}`;
  return `has been overloaded for ${duration(load.overloadedForMs)}, and is limited by ${describeBottleneck(load.bottleneck)}${cause}`;
}
