/** Runs programs as users do: in a folder where some release of `dtp-cluster` is installed. */
import { spawn } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import {
  fifthRelease,
  firstRelease,
  fourthRelease,
  secondRelease,
  seventhRelease,
  sixthRelease,
  thirdRelease,
} from './released.ts';

export const presentPackage = path.join(import.meta.dirname, '..', '..');

/** Oldest first. Each has a folder here. */
export const releases = [
  firstRelease,
  secondRelease,
  thirdRelease,
  fourthRelease,
  fifthRelease,
  sixthRelease,
  seventhRelease,
];

export function programsOf(release: string): string[] {
  return readdirSync(path.join(import.meta.dirname, release)).filter((file) => file.endsWith('.mjs'));
}

/** Creates a folder that has the package in `node_modules`. The caller must remove it. */
export function install(packageDirectory: string): string {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'dtp-user-'));
  mkdirSync(path.join(folder, 'node_modules'));
  symlinkSync(packageDirectory, path.join(folder, 'node_modules', 'dtp-cluster'), 'junction');
  return folder;
}

/**
 * Runs a release's program with the package in `packageDirectory`. Resolves to its output if it failed, and to an empty
 * string otherwise.
 */
export async function run(
  release: string,
  program: string,
  packageDirectory: string,
  urls: readonly string[],
): Promise<string> {
  const folder = install(packageDirectory);
  copyFileSync(path.join(import.meta.dirname, release, program), path.join(folder, program));
  const child = spawn(process.execPath, [program, urls.join()], { cwd: folder, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => void (output += text));
  try {
    return await new Promise((resolve, reject) => {
      child.once('error', reject);
      child.once('close', (code) => resolve(code === 0 ? '' : output));
    });
  } finally {
    rmSync(folder, { recursive: true });
  }
}
