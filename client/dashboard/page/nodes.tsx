/** The ring, the table of nodes, and the progress of long operations. */
import type { VNode } from 'preact';
import type { NodeRow, Operation, Overview } from '../model.ts';
import { bytes, count, duration, short, unknown } from './format.ts';
import { NumberCell, Sign, Table } from './parts.tsx';
import { Ring } from './ring.tsx';

/** A row above the first member of each machine, if any machine has several. */
function machineHeading(node: NodeRow, nodes: readonly NodeRow[]): VNode | null {
  const on = ({ id, machine }: NodeRow): NodeRow[] =>
    nodes.filter((each) => each.id === id || (machine !== null && each.machine === machine));
  const members = on(node);
  if (members[0] !== node || nodes.every((each) => on(each).length === 1)) return null;
  return (
    <tr key={`machine of ${node.id}`} class="machine">
      <th class="wide" colSpan={7}>
        Machine {node.machine ?? `of ${node.id}`}: {members.filter(({ state }) => state === 'up').length} of{' '}
        {members.length} up
      </th>
    </tr>
  );
}

export function Nodes({ overview: { availability, nodes } }: { overview: Overview }): VNode {
  return (
    <section class="nodes" aria-label="Nodes">
      <Ring availability={availability} nodes={nodes} />
      <Table name="cards" head={['Node', 'State', 'Replicas', 'CPU#', 'Memory#', 'Data#', 'Disk free#']}>
        {nodes.flatMap((node, index) => [
          machineHeading(node, nodes),
          <tr key={node.id} class={node.level} data-node={node.id}>
            <th scope="row">
              <i class={`swatch color-${index % 8}`} />
              {node.id}
              <small>
                {[
                  node.url.replace(/^wss?:\/\/|\.invalid$/g, ''),
                  node.region && `region ${node.region}`,
                  node.zone && `zone ${node.zone}`,
                  node.machine && `machine ${node.machine}`,
                  node.version,
                ]
                  .filter(Boolean)
                  .join(' · ')}
              </small>
            </th>
            <td class="state">
              <Sign level={node.level} />
              <b>{node.state}</b>
              {node.uptimeMs !== null && <small>started {duration(node.uptimeMs)} ago</small>}
            </td>
            <td class="wide">{node.data}</td>
            <NumberCell label="CPU">{node.cpuPercent === null ? unknown : `${short(node.cpuPercent)}%`}</NumberCell>
            <NumberCell label="Memory">{bytes(node.memoryBytes)}</NumberCell>
            <NumberCell label="Data">{bytes(node.dataBytes)}</NumberCell>
            <NumberCell label="Disk free">{bytes(node.freeBytes)}</NumberCell>
          </tr>,
        ])}
      </Table>
    </section>
  );
}

export function Healing({ overview: { tolerance, survival, healing } }: { overview: Overview }): VNode {
  return (
    <section class="healing" aria-label="Self-healing">
      <b>{tolerance}</b>
      {[...survival, ...healing].map((line) => (
        <p>{line}</p>
      ))}
    </section>
  );
}

function progressText({ done, total, unit, leftMs }: Operation): string {
  const amounts = (total === null ? [done] : [done, total]).map(unit === 'bytes' ? bytes : count).join(' of ');
  return `${amounts}${unit === 'bytes' ? '' : ` ${unit}`}${leftMs === null ? '' : `, about ${duration(leftMs)} left`}`;
}

export function Operations({ operations }: { operations: readonly Operation[] }): VNode | null {
  if (operations.length === 0) return null;
  return (
    <section class="operations" aria-labelledby="operations">
      <h2 id="operations">In progress</h2>
      {operations.map((operation) => (
        <label key={operation.what}>
          <b>{operation.what}</b>
          {operation.total === null ? <progress /> : <progress max={operation.total} value={operation.done} />}
          <span>{progressText(operation)}</span>
        </label>
      ))}
    </section>
  );
}
