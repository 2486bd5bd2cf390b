/** Rejects membership changes that are valid but would be unsafe or would stall, given the current node states. */
import { isSameShape } from '../../admin/goal.ts';
import { checkBootstrapped, checkLevelOf } from '../../admin/membership/members.ts';
import { refusal } from '../../admin/membership/change-request.ts';
import { upgradeIn, type ChangePlan, type FullView, type NodeStatus, type ChangeRequest } from '../../index.ts';
import { addedDomains } from '../../wire/placement/domains.ts';
import { groupsIn, levelOfChanges, shapeOf } from '../../wire/placement/full-view.ts';

/** @throws DtpError `change-refused`. */
export function checkChange(request: ChangeRequest, plan: ChangePlan, nodes: readonly NodeStatus[]): void {
  checkCluster(plan, nodes);
  for (const domain of addedDomains(plan.view.members, plan.shape.members)) checkLevelOf(domain, nodes);
  if ('abort' in request && isSameShape(plan.shape, shapeOf(plan.view))) {
    throw refusal(
      'There is nothing to abort: the removal of a dead node can’t be undone.',
      'Wait for the change to finish; dtp status shows its progress.',
    );
  }
  if ('abort' in request || 'replace' in request) return;
  for (const { id, reachable, reason } of nodes) {
    // The node may be unreachable only from this machine, so check whether a peer is connected to it.
    const connectedPeer = nodes.find(({ peers }) =>
      (peers as Peer[] | undefined)?.some((peer) => peer.id === id && peer.up),
    );
    const isAlive = reachable || connectedPeer !== undefined;
    if (request.dead?.includes(id) === true && isAlive) {
      throw refusal(
        `Node ${id} is not dead: ${reachable ? 'it answers' : `${connectedPeer?.id} is connected to it`}.`,
        `Drain it so that it hands over its partitions: dtp drain ${id}. Or stop it first.`,
      );
    }
    if (request.drain?.includes(id) === true && !isAlive && !isOut(plan.view, id)) {
      throw refusal(
        `Node ${id} can’t hand over its partitions because it does not answer: ${reason ?? 'no reason is known'}.`,
        `Start it. If it will never come back: dtp drain ${id} --dead.`,
      );
    }
  }
}

/** No change waits for a member that self-healing has taken out of service. */
function isOut({ members }: FullView, id: string): boolean {
  return members.some((member) => member.id === id && member.out !== undefined);
}

interface Peer {
  readonly id: string;
  readonly up: boolean;
}

/** Only the first change needs these checks: a cluster with a later epoch has already passed them. */
function checkCluster({ view }: ChangePlan, nodes: readonly NodeStatus[]): void {
  if (view.epoch > 1) return;
  checkBootstrapped(nodes);
  const { level, heldBackBy, risesInMs } = upgradeIn(nodes);
  if (level === null || level >= levelOfChanges || risesInMs === 0) return;
  const first =
    heldBackBy.length === 0 ? 'Finish it' : `Start this version on ${heldBackBy.join(', ')}, then finish it`;
  throw refusal(
    'Members can’t change before the upgrade of the cluster is finished.',
    `${first}: dtp upgrade --finish.`,
  );
}

/** Returns the warnings about unavailable nodes that are shown with a plan. */
export function absencesIn({ view, proposal, shape }: ChangePlan, nodes: readonly NodeStatus[]): string[] {
  if ('goal' in proposal) {
    const absent = nodes.filter(({ id, reachable }) => !reachable && shape.members.some((member) => member.id === id));
    return absent.map(
      ({ id }) =>
        `${id} does not answer: ${isOut(view, id) ? 'the others hold its share until it returns' : 'the change will wait for it'}.`,
    );
  }
  const others = new Set(nodes.filter(({ id, reachable }) => reachable && id !== proposal.id).map(({ id }) => id));
  const needsIt = (group: readonly string[]): boolean =>
    2 * group.filter((id) => others.has(id)).length <= group.length;
  const { length } = groupsIn(view).filter((group) => group.includes(proposal.id) && needsIt(group));
  return length === 0
    ? []
    : [`Until ${proposal.id} runs at its new address, ${length} partitions have no majority and can’t be used.`];
}
