/**
 * The hash ring, sorted by node: each node has one arc, as long as its share of the partitions. The inner ring shows how
 * many partitions lack replicas. A node that is down is hatched.
 */
import type { VNode } from 'preact';
import type { Availability, Level, NodeRow } from '../model.ts';
import { count } from './format.ts';

const size = 240;
const center = size / 2;

function point(radius: number, turn: number): [x: number, y: number] {
  return [center + radius * Math.sin(2 * Math.PI * turn), center - radius * Math.cos(2 * Math.PI * turn)];
}

function arc(from: number, to: number, inner: number, outer: number, gap: number): string {
  const start = from + gap / 2;
  // An arc whose ends coincide is not drawn.
  const end = Math.max(start + 0.001, Math.min(to, from + 0.9995) - gap / 2);
  const large = end - start > 0.5 ? 1 : 0;
  const outerArc = `A${outer} ${outer} 0 ${large} 1 ${point(outer, end).join()}`;
  const innerArc = `A${inner} ${inner} 0 ${large} 0 ${point(inner, start).join()}`;
  return `M${point(outer, start).join()}${outerArc}L${point(inner, end).join()}${innerArc}Z`;
}

/** Places the non-empty parts of a whole one after another. */
function around<T extends { readonly share: number }>(parts: readonly T[]): (T & { from: number; to: number })[] {
  let from = 0;
  return parts.filter(({ share }) => share > 0).map((part) => ({ ...part, from, to: (from += part.share) }));
}

function summaryOf({ total, replicas, degraded, unavailable }: Availability): [Level, number, string, string] {
  const of = `of ${count(total)} partitions`;
  if (unavailable > 0) return ['critical', unavailable, of, 'lack a majority'];
  if (degraded > 0) return ['warning', degraded, of, 'lack a replica'];
  return ['ok', total, 'partitions with', replicas === 1 ? '1 replica each' : `${replicas} replicas each`];
}

export function Ring({ availability, nodes }: { availability: Availability; nodes: readonly NodeRow[] }): VNode {
  const { total, degraded, unavailable } = availability;
  const [level, figure, first, second] = summaryOf(availability);
  const states = Object.entries({ critical: unavailable, warning: degraded, ok: total - unavailable - degraded });
  return (
    <svg class="ring" viewBox={`0 0 ${size} ${size}`} role="img" aria-label={`${figure} ${first} ${second}`}>
      <pattern id="hatch" width="5" height="5" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
        <rect width="2" height="5" />
      </pattern>
      {around(nodes.map((node, index) => ({ node, index, share: node.primary / total }))).map(
        ({ node, index, share, from, to }) => {
          const [x, y] = point(101, (from + to) / 2);
          return (
            <g class={node.state === 'down' ? 'down' : `color-${index % 8}`}>
              <title>{`${node.id}: first replica of ${count(node.primary)} partitions`}</title>
              <path d={arc(from, to, 86, 116, 0.006)} />
              {share > 0.05 && node.id.length <= 4 && (
                <text x={x} y={y + 4}>
                  {node.id}
                </text>
              )}
            </g>
          );
        },
      )}
      {around(states.map(([name, partitions]) => ({ name, share: partitions / total }))).map(({ name, from, to }) => (
        <path class={name} d={arc(from, to, 76, 81, 0)} />
      ))}
      <text class={`figure ${level}`} x={center} y={center}>
        {count(figure)}
      </text>
      <text x={center} y={center + 19}>
        {first}
      </text>
      <text x={center} y={center + 34}>
        {second}
      </text>
    </svg>
  );
}
