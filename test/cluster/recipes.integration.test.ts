/** Runs the tutorial and the recipes against a directory and a real cluster, and compares their output with the manual. */
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import ts from 'typescript';
import { beforeAll, describe, expect, it } from 'vitest';
import { effort } from '../effort.ts';
import { useClusters } from './harness.ts';
import type { TestCluster } from './harness.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

interface Recipe {
  readonly name: string;
  readonly program: string;
  /** The expected output, from the comment after each `console.log`. */
  readonly prints: readonly string[];
}

/** Each block begins with the name of its file. */
function recipesOf(manual: string): Recipe[] {
  return [...manual.matchAll(/^```ts\n\/\/ (\S+)\n([^]*?)^```$/gm)].map(([, name = '', program = '']) => ({
    name,
    program,
    prints: [...program.matchAll(/^console\.log\(.*\); \/\/ (.*)$/gm)].map(([, text = '']) => text),
  }));
}

const recipes = ['docs/getting-started.md', 'docs/recipes.md'].flatMap((page) =>
  recipesOf(readFileSync(path.join(root, page), 'utf8')),
);
const newCluster = useClusters();
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await newCluster();
  await cluster.start();
  const packages = path.join(cluster.directory, 'node_modules');
  mkdirSync(packages);
  symlinkSync(root, path.join(packages, 'dtp-cluster'), 'junction');
  symlinkSync(path.join(root, 'node_modules', 'zod'), path.join(packages, 'zod'), 'junction');
});

describe.each(['a directory', 'a cluster'])('on %s, the recipe', (where) => {
  it('of each chapter is found', () => expect(recipes.length).toBeGreaterThanOrEqual(8));

  it.each(recipes)('$name prints what the manual says', async ({ name, program, prints }) => {
    const file = path.join(cluster.directory, name.replace(/\.m?ts$/, '.mjs'));
    writeFileSync(file, ts.transpile(program, { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ESNext }));
    expect(prints).not.toEqual([]);
    const run = async (): Promise<string[]> => {
      const { stdout } = await promisify(execFile)(process.execPath, [file], {
        cwd: cluster.directory,
        env: { ...process.env, DATABASE: where === 'a cluster' ? cluster.urls.join() : 'embedded' },
        timeout: 60_000,
      });
      return stdout.trimEnd().split('\n');
    };
    // A recipe must also work on the data that it left.
    const runs = where === 'a cluster' ? effort('runs of a recipe on a cluster') : 2;
    for (let i = 0; i < runs; i++) expect(await run()).toEqual(prints);
  });
});
