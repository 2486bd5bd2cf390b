/** A change request evaluated against a view: the proposal to send, and the data that it would move. */
import { invalid, refuseUnknown } from '../options.ts';
import { hasRegions, sharesMachines } from '../wire/placement/domains.ts';
import { adviceToWaiting, describeWait, hasEqualWeights } from '../wire/placement/circle.ts';
import { groupsIn, shapeOf, type FullView, type Goal, type Shape } from '../wire/placement/full-view.ts';
import { successorBy, usesMachines, usesRegions, type Proposal } from '../wire/placement/proposal.ts';
import { withScheme } from '../wire/transport/scheme.ts';
import { goalFor, isSameShape, replicasByNode } from './goal.ts';
import {
  checkAddress,
  checkMember,
  refusal,
  shapeBefore,
  shapeFor,
  type ChangeRequest,
} from './membership/change-request.ts';
import { regionRemarks } from './membership/region-remarks.ts';

export interface ChangePlan {
  /** The view that the plan is based on. The plan is valid until another change is proposed. */
  readonly view: FullView;
  /** @internal */
  readonly proposal: Proposal;
  /** The cluster's members and placement after the change. */
  readonly shape: Shape;
  /** The number of partitions whose replica group changes. */
  readonly partitions: number;
  /** The number of partition replicas to copy. */
  readonly copies: number;
  /** All current and future members. */
  readonly nodes: readonly NodePlan[];
  /** Side effects of the request, as messages for the operator. */
  readonly remarks: readonly string[];
}

/** The effect of a change on one node. All numbers are partition counts. */
export interface NodePlan {
  /** The node's ID. */
  readonly id: string;
  /** The partitions that it stores now. */
  readonly before: number;
  /** The partitions that it stores after the change. */
  readonly after: number;
  /** The partitions that it must copy. */
  readonly gains: number;
  /** The partitions that it gives up. */
  readonly loses: number;
}

/** @throws DtpError `invalid-argument` or `change-refused`. */
export function planFor(view: FullView, request: ChangeRequest): ChangePlan {
  const basis = view.proposedAt;
  if ('replace' in request) {
    refuseUnknown(request, { replace: true, url: true }, 'a replacement');
    checkMember(view, request.replace);
    checkAddress(view, request.replace, request.url);
    return planOf(view, { basis, id: request.replace, url: withScheme(request.url, false) }, []);
  }
  const common = {
    basis,
    ...(usesRegions(view) && { knowsRegions: true }),
    ...(usesMachines(view) && { knowsMachines: true }),
  };
  if ('abort' in request) {
    refuseUnknown(request, { abort: true }, 'an abort');
    if (request.abort !== true) throw invalid('abort', 'true', request.abort);
    return planOf(view, { ...common, goal: goalFor(view, shapeBefore(view)), isReturn: true }, []);
  }
  const shape = shapeFor(view, request);
  const goal = goalFor(view, shape);
  const obstacle = obstacleToChain(shape, goal);
  if (obstacle !== null && request.placement === 'chain') {
    throw refusal(
      `The placement “chain” is not possible: ${obstacle}.`,
      'Change that as well, or keep the ring placement.',
    );
  }
  const remarks = [];
  if (obstacle !== null && view.placement === 'chain') {
    remarks.push(`The placement changes from chain to ring, which reassigns all partitions: ${obstacle}.`);
  }
  if (request.replicas === undefined && goal.replicationFactor !== view.replicationFactor) {
    remarks.push('The number of replicas grows with the number of nodes, up to 3, unless --replicas is given.');
  }
  if (goal.replicationFactor < 3 && goal.replicationFactor !== view.replicationFactor) {
    remarks.push('With fewer than 3 replicas, a key can’t be used while one of its nodes is down.');
  }
  return planOf(view, { ...common, goal, dead: request.dead ?? [] }, [
    ...remarks,
    ...regionRemarks(goal),
    ...machineRemarks(goal),
    ...waitingRemarks(goal),
  ]);
}

function machineRemarks({ members }: Goal): string[] {
  const unnamed = sharesMachines(members) ? members.filter(({ machine }) => machine === undefined) : [];
  return unnamed.map(({ id }) => `${id} has no machine, so it counts as a machine of its own.`);
}

function waitingRemarks(goal: Goal): string[] {
  const held = replicasByNode(groupsIn(goal));
  const idle = goal.placement === 'chain' ? goal.members.filter(({ id }) => !held.has(id)) : [];
  const waits = idle.flatMap((member) => describeWait(member, goal.members)).map((line) => `${line}.`);
  return waits.length === 0 ? [] : [...waits, `${adviceToWaiting}.`];
}

/** Returns why a chain is impossible, or null. If every node stores every partition, both placements are the same. */
function obstacleToChain({ placement, members, replicationFactor }: Shape, goal: Goal): string | null {
  if (goal.placement === placement || replicationFactor === members.length) return null;
  const domains = `${hasRegions(members) ? 'regions and ' : ''}zones${sharesMachines(members) ? ' and machines' : ''}`;
  return hasEqualWeights(members)
    ? `a chain can separate replicas only across ${domains} of similar size`
    : 'a chain needs equal weights';
}

function planOf(view: FullView, proposal: Proposal, remarks: readonly string[]): ChangePlan {
  const next = successorBy(view, proposal);
  const now = groupsIn(view);
  const then = 'goal' in proposal ? groupsIn(next.change?.to ?? proposal.goal) : now;
  const added = then.map((group, partition) => group.filter((id) => now[partition]?.includes(id) !== true));
  const counts = [now, then, added].map(replicasByNode);
  const nodes = next.members.map(({ id }) => {
    const [before = 0, after = 0, gains = 0] = counts.map((count) => count.get(id));
    return { id, before, after, gains, loses: before + gains - after };
  });
  const partitions = added.filter(
    ({ length }, partition) => length > 0 || now[partition]?.length !== then[partition]?.length,
  ).length;
  return { view, proposal, shape: shapeOf(next), partitions, copies: added.flat().length, nodes, remarks };
}

/** Whether the view has reached the proposal's goal or is moving towards it. */
export function isFulfilled(proposal: Proposal, view: FullView): boolean {
  if (!('goal' in proposal)) return view.members.some(({ id, url }) => id === proposal.id && url === proposal.url);
  const isAnyAlive = view.members.some(({ id, state }) => state !== 'dead' && proposal.dead?.includes(id) === true);
  return !isAnyAlive && isSameShape(proposal.goal, shapeOf(view));
}
