/** `npm run bench -- replay`: a takeover and a restart after a crash under steady writes, just before a checkpoint. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { json } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import type { Command } from 'commander';
import { whole, words } from '../options.ts';
import { number, say } from '../report/table.ts';
import { presentCheckout } from '../runner/builds.ts';
import { benchmark, type BenchmarkRun } from '../runner/command.ts';
import { Stage } from '../runner/stage.ts';
import { processorMs } from '../usage.ts';
import { writeUntilCheckpoint, type Pace } from './writes.ts';

interface Start {
  readonly keys: number;
  readonly ms: number;
  readonly processorMs: number;
}

async function takeover(checkout: string, pace: Pace): Promise<Start> {
  await using stage = new Stage();
  const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-replay-'));
  stage.atEnd(() => rmSync(directory, { recursive: true }));
  const hold = (writes: Pace | null): Promise<Start> => {
    const args = [fileURLToPath(new URL('holder.js', import.meta.url)), JSON.stringify([checkout, directory, writes])];
    return json(spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] }).stdout) as Promise<Start>;
  };
  const { keys } = await hold(pace);
  const start = await hold(null);
  assert.equal(start.keys, keys, 'keys are lost');
  return start;
}

async function restart(checkout: string, pace: Pace): Promise<Start> {
  await using stage = new Stage();
  const { cluster, db } = await stage.site({ checkout });
  const keys = await writeUntilCheckpoint(db, cluster.dataDirectory('n1'), pace);
  await cluster.kill('n1');
  const beganAtMs = performance.now();
  await cluster.start('n1');
  return { keys, ms: performance.now() - beganAtMs, processorMs: processorMs(cluster.pids[0] as number) };
}

const parts = { takeover, restart };
const partNames = Object.keys(parts) as (keyof typeof parts)[];

interface Options extends Pace {
  readonly part: typeof partNames;
  readonly against?: string;
}

async function measure(options: Options, run: BenchmarkRun): Promise<void> {
  const builds = {
    present: presentCheckout,
    ...(options.against !== undefined && { other: path.resolve(options.against) }),
  };
  const results: object[] = [];
  for (const part of options.part) {
    for (const [build, checkout] of Object.entries(builds)) {
      const start = await parts[part](checkout, options);
      results.push({ part, build, ...start });
      say(
        `${part}, ${build} build: ${number(start.ms)} ms and ${number(start.processorMs)} ms of processor time, ` +
          `for ${number(start.keys)} keys`,
      );
    }
  }
  run.write({ results });
}

export function registerReplay(command: Command): void {
  benchmark(command, 'replay', measure)
    .description('the time until an embedded database or a node serves again, after a crash just before a checkpoint')
    .option('--part <names>', partNames.join(', '), words(partNames), partNames)
    .option('--against <directory>', 'a built checkout to compare with')
    .option('--rate <n>', 'new keys per second', whole(100, 1_000_000), 1_000)
    .option('--keys-per-commit <n>', 'keys in each transaction', whole(1, 500), 100);
}
