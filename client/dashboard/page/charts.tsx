/** The four charts of the last five minutes, and the events that they mark. */
import type { VNode } from 'preact';
import type { Overview, Point } from '../model.ts';
import { Chart, type Line } from './chart.tsx';
import { timeOfDay } from './format.ts';

const seconds = 300;
/** A chart has fewer pixels than points, so each point combines this many seconds. */
const smoothing = 3;
const colors = 8;

const mean = (values: number[]): number => values.reduce((sum, value) => sum + value, 0) / values.length;
const max = (values: number[]): number => Math.max(...values);

export function Charts({
  points,
  atMs,
  overview,
}: {
  points: readonly Point[];
  atMs: number;
  overview: Overview;
}): VNode {
  const { nodes, events } = overview;
  // The newest two seconds are not complete yet.
  const last = Math.floor(atMs / 1_000) - 2;
  const times = Array.from({ length: seconds }, (_, index) => last - seconds + 1 + index);
  const bySecond = new Map(points.map((point) => [point.at, point]));
  const series = (valueOf: (point: Point) => number | null | undefined, combine = mean): (number | null)[] => {
    const values = times.map((at) => bySecond.get(at)).map((point) => (point && valueOf(point)) ?? null);
    return values.map((_, index) => {
      const recent = values.slice(Math.max(0, index + 1 - smoothing), index + 1).filter((value) => value !== null);
      return recent.length === 0 ? null : combine(recent);
    });
  };
  const latency = (median: 'commitP50' | 'flushP50', tail: 'commitP99' | 'flushP99'): Line[] => [
    { name: 'median', color: 0, values: series((point) => point[median]) },
    { name: 'p99', color: 1, values: series((point) => point[tail], max) },
  ];
  const calls: Line[] = [
    { name: 'reads', color: 0, values: series(({ reads }) => reads) },
    { name: 'commits', color: 2, values: series(({ commits }) => commits) },
    { name: 'aborts', color: 4, isDashed: true, values: series(({ aborts }) => aborts) },
    { name: 'errors', color: 5, isDashed: true, values: series(({ errors }) => errors) },
  ];
  const acrossNodes = (combine: (values: number[]) => number) =>
    series(({ cpuPercent }) => combine(Object.values(cpuPercent)));
  const cpu: Line[] =
    nodes.length <= colors
      ? nodes.map(({ id }, color) => ({
          name: id,
          color,
          values: series(({ cpuPercent }) => (Object.hasOwn(cpuPercent, id) ? cpuPercent[id] : null)),
        }))
      : [
          { name: 'mean', color: 0, values: acrossNodes(mean) },
          { name: 'busiest node', color: 1, values: acrossNodes(max) },
        ];
  const common = { times, marks: events.map((event) => Math.min(last, event.atMs / 1_000)) };
  return (
    <section class="charts" aria-label="The last five minutes">
      <Chart title="Requests" unit="per second" top={10} lines={calls} {...common} />
      <Chart title="Commit latency" unit="ms" top={5} lines={latency('commitP50', 'commitP99')} {...common} />
      <Chart title="CPU" unit="% of a core" top={10} lines={cpu} {...common} />
      <Chart title="Journal flush latency" unit="ms" top={5} lines={latency('flushP50', 'flushP99')} {...common} />
      {events.length > 0 && (
        <ul class="events" aria-label="Events">
          {events.toReversed().map((event) => (
            <li>
              <time>{timeOfDay(event.atMs)}</time> {event.what}
            </li>
          ))}
        </ul>
      )}
    </section>
  );
}
