/** Backups and restores, run by each build's own `dtp` command. An operation first takes the backup that it needs. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { processorMs } from '../usage.ts';
import type { Cost } from './cost.ts';
import { Stage } from './stage.ts';

const changedKeys = 100;

async function dtp({ build, cluster }: Stage, ...words: string[]): Promise<{ keys: number }> {
  const program = path.join(build.directory, 'dist', 'client', 'cli', 'main.js');
  const args = [program, ...words, '--json', '--nodes', cluster.urls.join()];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args);
  if (stderr.includes('by transactions')) throw new Error(`the restore did not run in bulk: ${stderr}`);
  return JSON.parse(stdout) as { keys: number };
}

const fullOf = ({ cluster }: Stage): string => path.join(cluster.directory, 'full');

async function existingFull(stage: Stage): Promise<string> {
  if (!existsSync(fullOf(stage))) await dtp(stage, 'backup', fullOf(stage));
  return fullOf(stage);
}

export function backup(stage: Stage): Promise<Cost> {
  return stage.measure(async () => (await dtp(stage, 'backup', fullOf(stage))).keys);
}

/** Per key of the cluster, not per changed key. */
export async function increment(stage: Stage): Promise<Cost> {
  const full = await existingFull(stage);
  await stage.dataset.write(Math.min(changedKeys, stage.dataset.keys));
  await stage.until(({ store }) => store?.overlayBytes === 0);
  const next = path.join(stage.cluster.directory, 'increment');
  return stage.measure(async () => (await dtp(stage, 'backup', next, '--since', full)).keys);
}

/** Into a second cluster of three nodes. The first one idles meanwhile, and its time does not count. */
export async function restore(stage: Stage): Promise<Cost> {
  const full = await existingFull(stage);
  const target = await Stage.start(stage.build, 0);
  try {
    await target.inSync();
    const idleMs = (): number => stage.cluster.nodes.reduce((sum, { pid }) => sum + processorMs(pid), 0);
    const beforeMs = idleMs();
    const cost = await target.measure(async () => (await dtp(target, 'restore-cluster', full)).keys);
    return { ...cost, processorMs: cost.processorMs - (idleMs() - beforeMs) };
  } finally {
    await target.stop();
  }
}
