/** Formats the plan and the progress of a membership change. */
import type { ChangePlan, NodeStatus } from '../../index.ts';
import { shapeOf, type Shape } from '../../wire/placement/full-view.ts';
import { withSchemeOf } from '../../wire/transport/scheme.ts';
import { size, table, wrap, type Look } from './terminal.ts';

/** `nodes` is the nodes' status, from which the data size is estimated. */
export function describePlan(plan: ChangePlan, nodes: readonly NodeStatus[], look: Look): string[] {
  const { view, proposal, partitions, copies } = plan;
  const bytes = estimator(plan, nodes);
  const about = (count: number): string =>
    count === 0 || bytes(count) === null ? '' : `, about ${size(bytes(count) ?? 0)}`;
  const lines = [
    ...differences(plan).map((line) => withSchemeOf(nodes, line)),
    ...plan.remarks.map((remark) => look.paint('yellow', wrap(remark, look.columns))),
  ];
  if (!('goal' in proposal)) {
    if (view.members.some(({ id, out }) => id === proposal.id && out !== undefined))
      return [...lines, 'It is evacuated, and gets its share back once it has stayed connected there.'];
    const own = plan.nodes.find(({ id }) => id === proposal.id)?.before ?? 0;
    const empty =
      view.replicationFactor === 1
        ? 'The directory is required: no other node has its keys'
        : `On an empty one it copies ${own} partitions${about(own)}`;
    return [...lines, wrap(`With its directory it copies only what it has missed. ${empty}.`, look.columns)];
  }
  if (partitions === 0) return [...lines, 'No partition moves.'];
  const rows = plan.nodes.map(({ id, before, after, gains, loses }) => [
    id,
    before,
    after,
    gains,
    loses,
    about(gains).slice(2),
  ]);
  const share = Math.round((100 * copies) / (view.partitions * plan.shape.replicationFactor));
  const copied =
    copies === 0 ? 'nothing is copied' : `${copies} replicas are copied (${share} % of all${about(copies)})`;
  return [
    ...lines,
    '',
    ...table(['node', 'partitions', 'afterwards', 'gains', 'loses', 'to copy'], rows, look),
    '',
    `${partitions} of ${view.partitions} partitions move; ${copied}.`,
  ];
}

/** The plan as JSON. `bytes` are estimates, or null if unknown. */
export function planAsJson(plan: ChangePlan, nodes: readonly NodeStatus[]): object {
  const { shape, partitions, copies, remarks } = plan;
  const bytes = estimator(plan, nodes);
  const byNode = plan.nodes.map((node) => ({ ...node, bytes: bytes(node.gains) }));
  return { plan: { ...shape, partitions, copies, bytes: bytes(copies), nodes: byNode, remarks } };
}

/** Estimates the size of a number of partitions. Keys are hashed, so partitions are assumed to be equally large. */
function estimator(plan: ChangePlan, nodes: readonly NodeStatus[]): (partitions: number) => number | null {
  // Use the minimum: a node may also store rows of partitions that it has handed over or does not own yet.
  const each = Math.min(
    ...plan.nodes.flatMap(({ id, before }) => {
      const node = nodes.find((status) => status.id === id);
      return node?.dataBytes === undefined || node['doubtful'] !== null || before === 0
        ? []
        : [node.dataBytes / before];
    }),
  );
  return (partitions) => (Number.isFinite(each) ? Math.round(each * partitions) : null);
}

function differences({ view, shape, proposal }: ChangePlan): string[] {
  const before = shapeOf(view);
  const change = (what: string, from: unknown, to: unknown): string[] =>
    from === to ? [] : [`${what}: ${String(from ?? 'none')} → ${String(to ?? 'none')}`];
  if (!('goal' in proposal)) {
    return change(`Address of ${proposal.id}`, view.members.find(({ id }) => id === proposal.id)?.url, proposal.url);
  }
  const { dead = [] } = proposal;
  const leavers = before.members.filter(
    ({ id }) => !dead.includes(id) && !shape.members.some((member) => member.id === id),
  );
  const hasChoice = [before, shape].every(({ members, replicationFactor }) => replicationFactor < members.length);
  return [
    ...dead.map((id) => `${id} is removed as dead, permanently: it can never come back with its data or its id.`),
    ...leavers.map(({ id }) => `${id} leaves; its id is never used again.`),
    ...shape.members.flatMap(({ id, url, weight, zone, region, machine }) => {
      const known = view.members.find((member) => member.id === id);
      const onMachine = machine === undefined ? '' : `, on machine ${machine}`;
      if (known === undefined)
        return [`${id} joins at ${url}${onMachine}${region === undefined ? '' : `, in region ${region}`}.`];
      const stays = known.state === 'leaving' ? [`${id} stays.`] : [];
      return [
        ...stays,
        ...change(`Weight of ${id}`, known.weight, weight),
        ...change(`Zone of ${id}`, known.zone, zone),
        ...change(`Region of ${id}`, known.region, region),
        ...change(`Machine of ${id}`, known.machine, machine),
      ];
    }),
    ...change('Replicas of each key', before.replicationFactor, shape.replicationFactor),
    ...(hasChoice ? change('Placement', before.placement, shape.placement) : []),
  ];
}

export function describeShape({ members, replicationFactor }: Shape): string {
  return `${replicationFactor} replica${replicationFactor === 1 ? '' : 's'} of each key on ${members.map(({ id }) => id).join(', ')}`;
}
