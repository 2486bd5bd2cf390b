/** `npm run bench -- backup`: what a backup, an increment and a restore take, and what transfers notice. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { Command } from 'commander';
import { connect, type Database } from '../../client/index.ts';
import { exitOnSignals, LocalCluster } from '../cluster.ts';
import { whole } from '../options.ts';
import { writeFiles } from '../report/files.ts';
import { spreadOf } from '../report/spread.ts';
import { milliseconds, number, table } from '../report/table.ts';
import { describeMachine, machine } from '../usage.ts';
import { measureDisturbance, type Load, type WindowPair } from './disturbance.ts';
import { copyMs, measureStep, type Step } from './steps.ts';

interface Options extends Load {
  readonly keys: number;
  readonly valueBytes: number;
  readonly out: string;
}

const say = (line: string): void => void process.stdout.write(`${line}\n`);
const mebibytes = (bytes: number): string => number(bytes / 1_024 ** 2);

/** Each key of so many. The values are random, so that compression flatters nothing. */
async function write(db: Database, { keys, valueBytes }: Options, stride: number): Promise<void> {
  const batch = Math.min(1_000, Math.ceil(1_000_000 / valueBytes));
  let next = 0;
  await Promise.all([1, 2, 3, 4].map(async () => {
    while (next < keys) {
      const [first, bytes] = [next, randomBytes(batch * valueBytes)];
      next += batch * stride;
      await db.transaction((tx) => {
        for (let at = 0; at < batch && first + at * stride < keys; at++) {
          tx.set(['item', String(first + at * stride).padStart(9, '0')], bytes.subarray(at * valueBytes, (at + 1) * valueBytes));
        }
      });
    }
  }));
}

async function inCluster<T>(work: (cluster: LocalCluster, db: Database) => Promise<T>): Promise<T> {
  const cluster = await LocalCluster.start();
  try {
    const db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
    await db.count([]);
    return await work(cluster, db).finally(() => db.close());
  } finally {
    await cluster.stop();
  }
}

function stepsTable(steps: readonly Step[], copiedInMs: number): string {
  const head = ['', 'time', 'keys/s', 'times a copy', 'files, MiB', 'memory, MiB', 'processor: dtp', 'nodes', 'processors busy'];
  return table([head, ...steps.map(({ name, tookMs, commandMs, nodesMs, peakBytes, result: { keys, written } }) => [
    name, milliseconds(tookMs), number(1_000 * keys / tookMs), number(tookMs / copiedInMs),
    typeof written === 'number' || name === 'verify' ? '' : mebibytes(written.bytes), mebibytes(peakBytes),
    milliseconds(commandMs), milliseconds(nodesMs), number((commandMs + nodesMs) / tookMs),
  ])]);
}

function pairsInWords(pairs: readonly WindowPair[], { callers }: Load): string {
  const median = (of: (pair: WindowPair) => number): number => spreadOf(pairs.map(of).filter((value) => !Number.isNaN(value))).median;
  const side = (name: 'without' | 'during'): string => (
    `p99 ${milliseconds(median((pair) => pair[name].p99Ms))} at ${number(median((pair) => pair[name].perSecond))}/s ${name} a backup`);
  return `Transfers of ${callers} callers, medians of ${pairs.length} pairs of windows: ${side('without')}, ${side('during')}, which read `
    + `${number(median((pair) => pair.keysPerSecond))} keys/s.\n`
    + `p99 during / without: ${median(({ during, without }) => during.p99Ms / without.p99Ms).toFixed(2)}`;
}

async function measure(options: Options): Promise<void> {
  exitOnSignals();
  const here = machine();
  const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-'));
  process.on('exit', () => rmSync(directory, { recursive: true, force: true }));
  const [full, increment] = [path.join(directory, 'full'), path.join(directory, 'increment')];
  const steps: Step[] = [];
  const step = async (name: string, cluster: LocalCluster, ...words: string[]): Promise<void> => {
    const measured = await measureStep(name, cluster, words);
    if (measured.result.keys !== options.keys) throw new Error(`${name}: ${measured.result.keys} keys of ${options.keys}`);
    steps.push(measured);
    say(`${name}: ${milliseconds(measured.tookMs)}`);
  };
  say(`On ${describeMachine(here)}: three nodes, ${number(options.keys)} keys with values of ${options.valueBytes} random bytes.`);
  const pairs = await inCluster(async (cluster, db) => {
    await write(db, options, 1);
    await step('backup', cluster, 'backup', full);
    await write(db, options, 100);
    await step('increment, 1 %', cluster, 'backup', increment, '--since', full);
    await step('verify', cluster, 'backup', '--verify', increment);
    return measureDisturbance(cluster, db, options);
  });
  if (pairs.length > 0) say(pairsInWords(pairs, options));
  await inCluster((cluster) => step('restore', cluster, 'restore-cluster', increment));
  const bytes = steps[0]?.result.bytes ?? 0;
  const copiedInMs = await copyMs(directory, bytes);
  say(`\n${stepsTable(steps, copiedInMs)}\n\nA flushed copy of the same ${mebibytes(bytes)} MiB: ${milliseconds(copiedInMs)}.`);
  const results = { format: 1, kind: 'backup', machine: here, options, steps, copiedInMs, pairs };
  say(`Written: ${writeFiles(options.out, 'backup', results, null).join(', ')}`);
}

export function registerBackup(command: Command): void {
  command.command('backup')
    .description('time and memory of a backup, an increment and a restore, and the p99 of transfers beside a backup')
    .option('--keys <n>', 'in the cluster', whole(1_000, 100_000_000), 1_000_000)
    .option('--value-bytes <n>', 'of each value', whole(16, 500_000), 100)
    .option('--callers <n>', 'that transfer at once', whole(1, 1_000), 8)
    .option('--pairs <n>', 'of windows without and with a backup', whole(0, 100), 10)
    .option('--window-seconds <n>', 'each', whole(1, 600), 2)
    .option('--out <directory>', 'where backup.json is written', 'bench-results')
    .action(measure);
}
