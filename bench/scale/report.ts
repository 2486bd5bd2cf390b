/** Formats the modelled results as a table and as a chart. */
import { colourOf, palette, svgOf } from '../report/chart.ts';
import { number, table } from '../report/table.ts';
import type { ModelFigures } from './model.ts';
import { counted } from './simulated.ts';

const furtherColours = ['#999999', '#882255', '#999933', '#332288', '#44aa99', '#661100', '#aa4499', '#117733'];

export function modelTable(all: readonly ModelFigures[]): string {
  const rowOf = (figures: ModelFigures): string[] => [
    figures.operation,
    ...[figures.nodes, figures.callers, figures.perSecond, figures.processorUs, 100 * figures.busiestShare].map(number),
    ...counted.map((count) => figures[count].toFixed(2)),
  ];
  return table([
    ['operation', 'nodes', 'callers', 'calls/s', 'µs/call', 'busiest node, %', ...counted],
    ...all.map(rowOf),
  ]);
}

export function modelPicture(all: readonly ModelFigures[]): string {
  return svgOf({
    title: 'Modelled calls per second',
    subtitle: 'simulated nodes with one core each and estimated prices; not a measurement of real machines',
    wide: true,
    x: { name: 'nodes', scale: 'value' },
    y: { name: 'calls per second', scale: 'log' },
    lines: [...new Set(all.map(({ operation }) => operation))].map((name, i) => ({
      name,
      colour: furtherColours[i - palette.length] ?? colourOf(i),
      points: all
        .filter(({ operation }) => operation === name)
        .map(({ nodes, perSecond }) => [nodes, perSecond] as const),
    })),
  });
}
