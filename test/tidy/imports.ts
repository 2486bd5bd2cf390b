/** What dependency-cruiser finds in a tree, by the rules of .dependency-cruiser.mjs. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { root } from './sources.ts';

interface Cruised {
  readonly modules: readonly { readonly source: string }[];
  readonly summary: { readonly violations: readonly { readonly from: string; readonly to: string; readonly rule: { readonly name: string } }[] };
}

const program = path.join(root, 'node_modules/dependency-cruiser/bin/dependency-cruiser.mjs');
const folders = ['client', 'node', 'bench', 'test', '.ci'];

export async function cruise(directory: string): Promise<{ modules: number; faults: string[] }> {
  const there = folders.filter((folder) => existsSync(path.join(directory, folder)));
  const args = [program, '--config', path.join(root, '.dependency-cruiser.mjs'), '--output-type', 'json', ...there];
  const { modules, summary } = await new Promise<Cruised>((resolve, reject) => {
    execFile(process.execPath, args, { cwd: directory, maxBuffer: 2 ** 28 }, (error, stdout, stderr) => {
      // Its exit code is the number of faults.
      if (stdout === '') reject(new Error(stderr, { cause: error }));
      else resolve(JSON.parse(stdout) as Cruised);
    });
  });
  return { modules: modules.length, faults: summary.violations.map(({ from, to, rule }) => `${from} → ${to} (${rule.name})`) };
}
