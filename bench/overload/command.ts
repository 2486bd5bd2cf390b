/** `npm run bench -- overload`: what succeeds when calls arrive faster than the cluster can serve them. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { whole, wholes, words } from '../options.ts';
import { colourOf, svgOf, type Chart } from '../report/chart.ts';
import { say, table } from '../report/table.ts';
import { clientIn } from '../runner/builds.ts';
import { benchmark, requireAvailable, type BenchmarkRun } from '../runner/command.ts';
import { Stage } from '../runner/stage.ts';
import { steadyOption, type WarmUps } from '../runner/warm-up.ts';
import { DtpSession, startDtp } from '../targets/dtp.ts';
import { EtcdSession } from '../targets/etcd-session.ts';
import { etcd } from '../targets/etcd.ts';
import { inSimulation, resources, workloads, type Setup } from './simulated.ts';
import { measureCapacity, measureLoad, missedGoals, rateOf, type Call, type Point, type Subject } from './traffic.ts';

const parts = ['simulated', 'real', 'etcd'] as const;

interface Options {
  readonly part: readonly (typeof parts)[number][];
  readonly nodes: readonly number[];
  readonly resource: readonly Setup['resource'][];
  readonly workload: readonly Setup['workload'][];
  readonly percent?: readonly number[];
  readonly clients: number;
  readonly seconds: number;
  readonly seed: number;
  readonly timeout: number;
  readonly diskRate?: number;
  readonly client?: string;
  readonly slowNodes?: true;
}

export interface Curve {
  readonly chart: string;
  readonly name: string;
  readonly capacity: number;
  readonly points: readonly Point[];
}

async function curveOf(
  subject: Subject,
  percents: readonly number[],
  { seconds }: Options,
): Promise<Pick<Curve, 'capacity' | 'points'>> {
  const capacity = await measureCapacity(subject);
  const points: Point[] = [];
  for (const percent of percents) points.push(await measureLoad(subject, capacity, percent / 100, 1_000 * seconds));
  return { capacity, points };
}

async function* simulated(options: Options): AsyncGenerator<Curve> {
  const { clients, seed, diskRate, timeout: timeoutMs, percent = [50, 100, 200, 1_000] } = options;
  const { connect } = await clientIn(options.client);
  for (const nodes of options.nodes) {
    for (const resource of options.resource) {
      // Lists write nothing, so a disk does not limit them.
      for (const workload of options.workload.filter((name) => name !== 'list' || resource !== 'disk')) {
        const setup = { nodes, resource, workload, clients, timeoutMs, connect, diskRate, seed };
        const curve = await inSimulation(setup, (subject) => curveOf(subject, percent, options));
        yield { chart: `${nodes} nodes, ${resource}`, name: workload, ...curve };
      }
    }
  }
}

async function* real(name: 'dtp-cluster' | 'etcd', options: Options, warmUps: WarmUps): AsyncGenerator<Curve> {
  const { timeout: timeoutMs, percent = [50, 100, 200, 300] } = options;
  await using stage = new Stage();
  const nodeFlags = options.slowNodes === true ? ['--max-opt=0'] : [];
  const { address } = stage.own(await (name === 'etcd' ? etcd.start() : startDtp({ nodeFlags })));
  const { connect } = await clientIn(options.client);
  const value = Buffer.alloc(100);
  let keys = 0;
  const newClient = async (): Promise<Call> => {
    const session = stage.own(
      name === 'etcd'
        ? new EtcdSession(address.urls, timeoutMs)
        : new DtpSession(await connect({ nodes: address.urls, timeoutMs })),
    );
    return () => session.put(`key${keys++ % 100_000}`, value);
  };
  const flooders = await Promise.all(Array.from({ length: options.clients }, newClient));
  const flood = (): Promise<unknown> => (flooders[keys % flooders.length] as Call)();
  const subject = {
    nowMs: () => performance.now(),
    sleep,
    timeoutMs,
    flood,
    floodingClients: options.clients,
    light: await newClient(),
  };
  await warmUps.run(name, async () => ({ perSecond: await rateOf(subject, 256, 1_500) }));
  yield { chart: '3 real nodes, put', name, ...(await curveOf(subject, percent, options)) };
}

function rowsOf({ chart, name, capacity, points }: Curve, timeoutMs: number): string[][] {
  return points.map((point) => [
    `${chart}, ${name}`,
    capacity.toFixed(0),
    point.offered.toFixed(1),
    point.goodput.toFixed(2),
    (1_000 * point.unknownShare).toFixed(1),
    String(point.lightFailures),
    point.lightP99Ms.toFixed(0),
    (point.recoveryMs / 1_000).toFixed(1),
    missedGoals(point, timeoutMs).join(', '),
  ]);
}

function chartsOf(curves: readonly Curve[]): Chart[] {
  return [...new Set(curves.map(({ chart }) => chart))].map((title) => ({
    title,
    subtitle: 'Calls that succeed within their deadline',
    x: { name: 'offered calls a second', scale: 'value' },
    y: { name: 'successful calls a second', scale: 'value' },
    lines: curves
      .filter(({ chart }) => chart === title)
      .map(({ name, capacity, points }, i) => ({
        name,
        colour: colourOf(i),
        points: points.map(({ offered, goodput }) => [offered * capacity, goodput * capacity] as const),
      })),
  }));
}

export function summaryOf(curves: readonly Curve[]): Chart {
  return {
    title: 'Overload',
    subtitle: 'Calls that succeed within their deadline, as multiples of the capacity',
    x: { name: 'offered', scale: 'value' },
    y: { name: 'successful', scale: 'value' },
    lines: curves.map(({ chart, name, points }, i) => ({
      name: `${chart}, ${name}`,
      colour: colourOf(i),
      points: points.map(({ offered, goodput }) => [offered, goodput] as const),
    })),
  };
}

async function measure(options: Options, run: BenchmarkRun): Promise<void> {
  if (options.part.includes('etcd')) requireAvailable(etcd.missing());
  const curves: Curve[] = [];
  for (const part of options.part) {
    for await (const curve of part === 'simulated'
      ? simulated(options)
      : real(part === 'real' ? 'dtp-cluster' : part, options, run.warmUps)) {
      curves.push(curve);
      say(`measured ${curve.chart}, ${curve.name}`);
      if (part !== 'etcd' && curve.points.some((point) => missedGoals(point, options.timeout).length > 0))
        process.exitCode = 1;
    }
  }
  const head = [
    '',
    'capacity/s',
    'offered',
    'succeeded',
    'unknown/1000',
    'light failed',
    'light p99 ms',
    'normal after s',
    'missed',
  ];
  say('\nOffered and successful calls are multiples of the capacity.');
  const rows = [head, ...curves.flatMap((curve) => rowsOf(curve, options.timeout))];
  say(table(rows));
  const introduction = [`Each load lasts ${options.seconds} s, and each call has a deadline of ${options.timeout} ms.`];
  run.write(
    { curves },
    {
      svg: svgOf(summaryOf(curves)),
      page: { title: 'Overload', introduction, sections: [{ title: 'Results', charts: chartsOf(curves), rows }] },
    },
  );
}

export function registerOverload(command: Command): void {
  benchmark(command, 'overload', measure)
    .description('calls that arrive at a fixed rate, up to ten times the capacity')
    .addOption(steadyOption())
    .option('--part <names>', 'simulated nodes, real nodes, or etcd', words(parts), parts)
    .option('--nodes <counts>', 'sizes of the simulated clusters', wholes(3, 64), [3, 7])
    .option('--resource <names>', 'what limits the simulated nodes', words(resources), resources)
    .option('--workload <names>', 'the simulated calls', words(workloads), workloads)
    .option('--percent <loads>', 'offered loads, in percent of the capacity', wholes(1, 10_000))
    .option('--disk-rate <kB/s>', 'rate of the simulated disks (default: 400, and 4,000 for large puts)', whole(1, 1e6))
    .option('--clients <n>', 'number of clients that flood', whole(1, 500), 1)
    .option('--seconds <n>', 'duration of each load', whole(1, 600), 10)
    .option('--seed <n>', 'chooses the timings of the simulated nodes', whole(1, 1e9), 1)
    .option('--timeout <ms>', 'deadline of each call', whole(100, 60_000), 3_000)
    .option('--client <checkout>', 'use the client of another built checkout')
    .option(
      '--slow-nodes',
      'run real nodes without the optimizing compiler, so that a small machine can overload them',
    );
}
