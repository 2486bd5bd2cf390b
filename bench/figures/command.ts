/**
 * `npm run bench`, or `npm run bench -- figures`: what databases do on this machine. How many calls a second, how long they take, what they
 * cost in processor time, bytes and flushes, with votes that are durable before they count.
 *
 * All processes share the machine's processors, so rates say as much about the machine as about the software, and machines are
 * not the same from minute to minute. So targets are compared within one run only: all are up and warm, the load goes round in
 * turns, and what counts are medians over rounds. What was written is verified after each workload, or the figures don't count.
 */
import os from 'node:os';
import { Option, type Command } from 'commander';
import { distributions, type Distribution } from '../load/choosers.ts';
import { whole, wholes, word, words } from '../options.ts';
import { milliseconds, number, say } from '../report/table.ts';
import { benchmark, requireAvailable, type BenchmarkRun } from '../runner/command.ts';
import type { Stage } from '../runner/stage.ts';
import { steadyOption, type WarmUps } from '../runner/warm-up.ts';
import { targets } from '../targets/registry.ts';
import { targetNames, type TargetName } from '../targets/target.ts';
import { definitionOf, definitions, workloadNames, type WorkloadName } from '../workloads/registry.ts';
import { valueBytesMin } from '../workloads/workload.ts';
import { markdownOf } from './markdown.ts';
import { Stand, type Measurement } from './measure.ts';
import { pageOf } from './page.ts';
import type { Report } from './report.ts';
import { summarize } from './summary.ts';
import { figuresTable, loadOf } from './tables.ts';
import { takeTurns, warmUp, type Series } from './turns.ts';

interface Options {
  readonly target: readonly TargetName[];
  readonly workload: readonly WorkloadName[];
  readonly callers: readonly number[];
  readonly rate: readonly number[];
  readonly rounds: number;
  readonly seconds: number;
  readonly warmSeconds: number;
  readonly steadySeconds: number;
  readonly suite?: true;
  readonly headline?: true;
  readonly keys: number;
  readonly valueBytes: number;
  readonly distribution: Distribution;
  readonly clients: number;
  readonly profile: string | undefined;
}

/** Of an open loop, where nobody asked for a number: enough that only a stall fills them. */
const openCallers = 1_000;

/** V8 and the JVM have most of their compiling to do in the first workload: that has so many warm-ups more. */
const firstWarmUpFactor = 5;

/** These servers compile nothing while they run, so a warm-up that waits for a steady rate needs only a short minimum. */
const precompiled: readonly TargetName[] = ['etcd', 'redis', 'postgres', 'mongodb'];
const precompiledWarmSeconds = 3;

/** The rows of the manual's comparison. Transfers get the long first warm-up, because they both read and write. */
const headline = [['transfer', [64, 1]], ['put', [64, 1]], ['get', [64]], ['put-10k', [64]]] as const;

/** The rows of the wide comparison: workloads, and their callers. */
const suite = [
  ['put', [64, 1]], ['get', [64]], ['transfer', [64, 256, 1]], ['hot', [64]], ['call', [64, 256]], ['get-10k', [64]], ['put-10k', [64]],
] as const;

function planOf(options: Options): Series[] {
  const closed = (counts: readonly number[]): Series['loads'] => counts.map((callers) => ({ callers }));
  const preset = options.suite ? suite : options.headline && headline;
  if (preset) return preset.map(([workload, callers]) => ({ workload, loads: closed(callers) }));
  const open = options.rate.map((perSecond) => ({ callers: openCallers, perSecond }));
  return options.workload.map((workload) => ({ workload, loads: open.length > 0 ? open : closed(options.callers) }));
}

function offers(name: TargetName, workload: WorkloadName): boolean {
  const { serverSide, numbers, ranges } = definitionOf(workload);
  return (!serverSide || targets[name].hasCounters) && (!numbers || targets[name].hasNumbering === true)
    && (!ranges || targets[name].hasRanges === true);
}

class Session {
  readonly measurements: Measurement[] = [];
  readonly faults: string[] = [];
  readonly fills: Report['fills'][number][] = [];
  readonly about = new Map<TargetName, Report['targets'][number]>();
  readonly #options: Options;
  readonly #stands: Stand[] = [];
  readonly #warmUps: WarmUps;

  constructor(options: Options, warmUps: WarmUps) {
    this.#warmUps = warmUps;
    this.#options = options;
  }

  async run(stage: Stage, plan: readonly Series[]): Promise<void> {
    for (const name of new Set(this.#options.target)) {
      if (!plan.some(({ workload }) => offers(name, workload))) continue;
      const { title, promise } = targets[name];
      say(`starting ${title} ...`);
      const stand = stage.own(await Stand.build(name, this.#options));
      this.#stands.push(stand);
      this.about.set(name, { name, title, promise, version: stand.running.version, settings: stand.running.settings });
    }
    for (const series of plan) await this.#measure(series);
  }

  async #prepare(stand: Stand, series: Series): Promise<void> {
    const { keys, valueBytes, distribution, warmSeconds, steadySeconds } = this.#options;
    const [{ target, load, running }, { workload }] = [stand, series];
    say(`filling and warming up ${targets[target].title} for ${workload} ...`);
    const isCold = !this.fills.some((fill) => fill.target === target);
    this.fills.push({ target, workload, round: 0, ...await load.prepare(running.address, workload, { keys, valueBytes, distribution }) });
    const seconds = (isCold ? 1 + firstWarmUpFactor : 1) * warmSeconds;
    const secondsMax = steadySeconds > 0 && precompiled.includes(target) ? precompiledWarmSeconds : Infinity;
    await warmUp(stand, series, Math.min(seconds, secondsMax) * 1_000, this.#warmUps);
  }

  async #measure(series: Series): Promise<void> {
    const [{ rounds, seconds }, { workload }] = [this.#options, series];
    const stands = this.#stands.filter(({ target }) => offers(target, workload));
    for (const stand of stands) await this.#prepare(stand, series);
    await takeTurns(stands, series, { rounds, seconds }, (measured) => {
      this.measurements.push(measured);
      const { round, target, result: { perSecond, p50Ms, p99Ms } } = measured;
      say(`round ${round + 1} of ${rounds}  ${workload.padEnd(9)} ${targets[target].title.padEnd(19)} ${loadOf(measured)}: `
        + `${number(perSecond)}/s, p50 ${milliseconds(p50Ms)}, p99 ${milliseconds(p99Ms)}`);
    });
    await Promise.all(stands.map(async ({ target, load }) => {
      for (const fault of await load.verify()) this.faults.push(`${target}, ${workload}: ${fault}`);
    }));
  }
}

async function measure(options: Options, run: BenchmarkRun): Promise<void> {
  requireAvailable(...options.target.map((name) => targets[name].missing()));
  const inMemory = `--suite compares flushed writes, and ${os.tmpdir()} is in memory; set TMPDIR to a directory on a disk`;
  requireAvailable(options.suite && run.machine.isInMemory === true ? inMemory : null);
  const session = new Session(options, run.warmUps);
  await session.run(run, planOf(options));
  const { faults, fills, measurements, about } = session;
  const figures = summarize(measurements);
  say(`\n${figuresTable(figures, options.rounds)}`);
  run.reportFaults(faults);
  const report: Report = { format: 1, kind: 'figures', machine: run.machine, settings: { ...options }, targets: [...about.values()], fills, figures, measurements, faults };
  if (about.size > 1) say(`\n${markdownOf(report)}\n`);
  run.write(report, { page: pageOf(report) });
}

export function registerFigures(program: Command): void {
  benchmark(program, 'figures', measure, { isDefault: true })
    .description('throughput, latency and resource cost of calls (default)')
    .addOption(steadyOption())
    .addHelpText('after', `\nWorkloads:\n${workloadNames.map((name) => `  ${name.padEnd(10)} ${definitions[name].meaning}`).join('\n')}\n\nTargets:\n${targetNames.map((name) => `  ${name.padEnd(10)} ${targets[name].title}: ${targets[name].promise}`).join('\n')}`)
    .addOption(new Option('--target <list>', `of ${targetNames.join(', ')}`).argParser(words(targetNames)).default(['dtp'], 'dtp'))
    .addOption(new Option('--workload <list>', `of ${workloadNames.join(', ')}`).argParser(words(workloadNames)).default(['put', 'transfer'], 'put,transfer'))
    .addOption(new Option('--callers <list>', 'numbers of concurrent callers in a closed loop').argParser(wholes(1, 10_000)).default([1, 16, 64, 256], '1,16,64,256'))
    .addOption(new Option('--rate <list>', "use an open loop at these rates per second; latency counts from a call's scheduled start").argParser(wholes(1, 1_000_000)).default([], 'a closed loop'))
    .addOption(new Option('--suite', 'run a wide choice of workloads and caller counts').conflicts(['workload', 'callers', 'rate']))
    .addOption(new Option('--headline', 'run those that the manual shows').conflicts(['workload', 'callers', 'rate', 'suite']))
    .option('--rounds <n>', 'number of rounds; each measures every target', whole(1, 100), 3)
    .option('--seconds <n>', 'length of each measurement', whole(1, 3_600), 5)
    .option('--warm-seconds <n>', 'processor time that each target uses to warm up for a workload', whole(0, 600), 5)
    .option('--keys <n>', 'number of keys, except in hot-key workloads', whole(10, 100_000_000), 10_000)
    .option('--value-bytes <n>', 'size of each value', whole(valueBytesMin, 400_000), 100)
    .option('--distribution <name>', `${distributions.join(' or ')} (constant 0.99), unless the workload sets it`, word(distributions), 'uniform')
    .option('--clients <n>', 'number of client processes that share the callers', whole(1, 64), 1)
    .option('--profile <directory>', 'write CPU profiles of clients and nodes to this directory');
}
