/** The values that the nodes adapt by themselves. */
import type { VNode } from 'preact';
import type { Overview } from '../model.ts';
import { Table } from './parts.tsx';

export function Tuning({ rows }: { rows: Overview['tuning'] }): VNode {
  return (
    <section class="tuning" aria-labelledby="tuning">
      <h2 id="tuning">Self-tuning</h2>
      {rows.length === 0 && <p class="none">No node reports its tuning.</p>}
      {rows.map(({ title, meaning, learnedFrom, nodes }) => (
        <article key={title}>
          <h3>{title}</h3>
          <p>
            {meaning} Learned from {learnedFrom}. Bounds: {[...new Set(nodes.map(({ bounds }) => bounds))].join('; ')}.
          </p>
          <Table name="values" head={['Node', 'Value', 'Observed']}>
            {nodes.map(({ node, value, observed }) => (
              <tr key={node}>
                <td>{node}</td>
                <td>
                  <b>{value}</b>
                </td>
                <td>{observed}</td>
              </tr>
            ))}
          </Table>
        </article>
      ))}
    </section>
  );
}
