/** The tables about overload, on real and on simulated nodes. */
import { summaryOf, type Curve } from '../overload/command.ts';
import type { Point } from '../overload/traffic.ts';
import { svgOf } from '../report/chart.ts';
import { number } from '../report/table.ts';
import { sumOf } from '../runner/rounds.ts';
import { figure, markdownTable, spread, spreadIn, type Section, type Table } from './section.ts';

interface Report {
  readonly settings: { readonly diskRate?: number };
  readonly curves: readonly Curve[];
}

const head = ['offered', 'goodput', 'unknown per 1,000', 'light: failed', 'light: p99, ms', 'recovery, s'];

const cellsOf = (points: readonly Point[], knowsOutcomes = true): string[] => [
  spreadIn(points, 'offered'),
  spreadIn(points, 'goodput'),
  knowsOutcomes ? spread(points.map(({ unknownShare }) => 1_000 * unknownShare)) : '–',
  number(sumOf(points, 'lightFailures')),
  spreadIn(points, 'lightP99Ms'),
  spread(points.map(({ recoveryMs }) => recoveryMs / 1_000)),
];

export const realOverload: Table<Report> = {
  name: 'real-overload',
  sections: ['real', 'etcd'].map((part) => ({
    name: `overload-${part}`,
    command: `overload --part ${part} --percent 300,300 --steady-seconds 40`,
    trial: '--percent 300 --steady-seconds 1',
    seconds: 90,
  })),
  text: (reports) =>
    markdownTable(
      ['store', 'capacity, calls/s', ...head],
      reports.flatMap(({ curves }) =>
        curves.map(({ name, capacity, points }) => [name, figure(capacity), ...cellsOf(points, name !== 'etcd')]),
      ),
    ),
};

const simulated = (name: string, options: string, seconds: number): Section => ({
  name: `overload-${name}`,
  command: `overload --part simulated ${options}`,
  trial: '--nodes 3 --percent 200 --seconds 1',
  seconds,
});

export const simulatedOverload: Table<Report> = {
  name: 'overload',
  isSimulated: true,
  sections: [
    // A limited disk alternates between flushes and background writes, so a run must cover several of those cycles.
    simulated('puts', '--seconds 30 --nodes 3 --workload put --percent 50,200,1000', 120),
    simulated('slow-disks', '--seconds 30 --nodes 3 --workload put --resource disk --disk-rate 100 --percent 1000', 10),
    simulated('seven-disks', '--seconds 7 --nodes 7 --workload put --resource disk --percent 1000', 30),
    simulated('seven-links', '--seconds 7 --nodes 7 --workload list --resource link --percent 1000', 10),
  ],
  text: (reports) => {
    const rows = reports.flatMap(({ settings: { diskRate }, curves }) =>
      curves.flatMap(({ chart, name, points }) => {
        const title = `${chart}${diskRate === undefined ? '' : ` of ${diskRate} kB/s`}, ${name}`;
        return points.filter(({ load }) => load > 1).map((point) => [title, ...cellsOf([point])]);
      }),
    );
    return markdownTable(['cluster, limit, call', ...head], rows);
  },
  plot: ([{ curves }]) => svgOf(summaryOf(curves)),
};
