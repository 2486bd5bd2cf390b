/** A chart of the last five minutes. A canvas has no style sheet, so the colors are read again when the scheme changes. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { short, timeOfDay, unknown } from './format.ts';

export interface Line {
  readonly name: string;
  /** The number of a color in the style sheet. */
  readonly color: number;
  readonly isDashed?: boolean;
  readonly values: readonly (number | null)[];
}

interface ChartProps {
  readonly title: string;
  readonly unit: string;
  /** In seconds, like `marks`. */
  readonly times: readonly number[];
  readonly marks: readonly number[];
  readonly lines: readonly Line[];
  /** The least top of the axis, so that noise does not fill the chart. */
  readonly top: number;
}

const height = 132;
const dark = matchMedia('(prefers-color-scheme: dark)');

const dataOf = ({ times, lines }: ChartProps): uPlot.AlignedData => [
  [...times],
  ...lines.map(({ values }) => [...values]),
];

function drawMarks(plot: uPlot, marks: readonly number[], color: string): void {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.strokeStyle = color;
  ctx.setLineDash([2, 3]);
  ctx.beginPath();
  for (const x of marks.map((at) => Math.round(plot.valToPos(at, 'x', true)) + 0.5).filter((x) => x >= bbox.left)) {
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
  }
  ctx.stroke();
  ctx.restore();
}

function createPlot(element: HTMLElement, latest: () => ChartProps, onCursor: (index: number | null) => void): uPlot {
  const color = (name: string): string => getComputedStyle(element).getPropertyValue(`--${name}`).trim();
  const axis = { stroke: color('quiet'), font: '11px system-ui, sans-serif', ticks: { show: false } };
  const options: uPlot.Options = {
    width: element.clientWidth,
    height,
    legend: { show: false },
    padding: [6, 14, 0, 0],
    cursor: { y: false, drag: { x: false, y: false }, sync: { key: 'all' }, points: { size: 5 } },
    scales: { y: { range: (_plot, _min, max) => [0, Math.max(latest().top, (max ?? 0) * 1.1)] } },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 20,
        space: 44,
        incrs: [60, 120],
        values: (_plot, all) => all.map((at) => timeOfDay(at * 1_000).slice(0, 5)),
      },
      {
        ...axis,
        grid: { stroke: color('line'), width: 1 },
        size: 40,
        gap: 3,
        space: 30,
        values: (_plot, all) => all.map(short),
      },
    ],
    hooks: {
      drawAxes: [(plot) => drawMarks(plot, latest().marks, color('quiet'))],
      setCursor: [({ cursor }) => onCursor(cursor.idx ?? null)],
    },
    series: [
      {},
      ...latest().lines.map((line) => ({
        stroke: color(`color-${line.color}`),
        width: 1.6,
        dash: line.isDashed === true ? [4, 3] : [],
        points: { show: false },
      })),
    ],
  };
  return new uPlot(options, dataOf(latest()), element);
}

export function Chart(props: ChartProps): VNode {
  const { title, unit, times, lines } = props;
  const place = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const latest = useRef(props);
  latest.current = props;
  const [pointedAt, setPointedAt] = useState<number | null>(null);
  useEffect(() => {
    const element = place.current as HTMLDivElement;
    const create = (): void => {
      plot.current?.destroy();
      plot.current = createPlot(element, () => latest.current, setPointedAt);
    };
    create();
    const observer = new ResizeObserver(() => plot.current?.setSize({ width: element.clientWidth, height }));
    observer.observe(element);
    dark.addEventListener('change', create);
    return () => {
      observer.disconnect();
      dark.removeEventListener('change', create);
      plot.current?.destroy();
      plot.current = null;
    };
  }, [lines.map(({ name }) => name).join()]);
  useEffect(() => plot.current?.setData(dataOf(props)), [times]);
  const index = pointedAt ?? times.length - 1;
  return (
    <figure>
      <figcaption>
        <h3>{title}</h3>
        <small>
          {unit}
          {pointedAt !== null && ` at ${timeOfDay((times[index] ?? 0) * 1_000)}`}
        </small>
      </figcaption>
      <ul class="legend">
        {lines.map(({ name, color, isDashed, values: { [index]: value = null } }) => (
          <li>
            <i class={`swatch color-${color}${isDashed === true ? ' dashed' : ''}`} />
            {name} <b>{value === null ? unknown : short(value)}</b>
          </li>
        ))}
      </ul>
      <div class="plot" ref={place} aria-hidden="true" />
    </figure>
  );
}
