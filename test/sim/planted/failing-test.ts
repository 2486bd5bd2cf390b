/** Runs test files against a build in which a planted bug is switched on. */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { project } from './known-runs.ts';
import type { Tree } from './tree.ts';

interface Results {
  readonly testResults: readonly {
    readonly name: string;
    readonly message: string;
    readonly assertionResults: readonly { status: string; fullName: string; failureMessages: string[] }[];
  }[];
}

export interface FailedTest {
  readonly file: string;
  readonly name: string;
  readonly message: string;
}

const runMsMax = 300_000;

/** The first test that fails, or null if all pass. Throws if a file does not load, because any bug would seem caught. */
export async function firstFailingTest(tree: Tree, bug: string, files: readonly string[]): Promise<FailedTest | null> {
  const output = path.join(tree.directory, `${randomUUID()}.json`);
  const env = {
    ...process.env,
    npm_lifecycle_event: 'test',
    DTP_CLUSTER_SUITE: 'named',
    DTP_CLUSTER_PARTS: undefined,
    DTP_CLUSTER_BUILD: tree.directory,
    NODE_EXTRA_CA_CERTS: undefined,
    NODE_OPTIONS: `--import=data:text/javascript,globalThis.plantedBug='${bug}'`,
  };
  const vitest = path.join(project, 'node_modules/vitest/vitest.mjs');
  const options = ['--bail=1', '--maxWorkers=1', '--reporter=json', `--outputFile=${output}`];
  // In a process group of its own, so that a worker in an endless loop can be killed.
  const child = spawn(process.execPath, [vitest, 'run', ...options, ...files], {
    cwd: project,
    env,
    stdio: 'ignore',
    detached: true,
  });
  const timer = setTimeout(() => process.kill(-(child.pid as number), 'SIGKILL'), runMsMax);
  const [code] = await once(child, 'close');
  clearTimeout(timer);
  if (code === null) throw new Error(`${files.join(', ')} does not end with the planted bug ${bug}`);
  const { testResults } = JSON.parse(readFileSync(output, 'utf8')) as Results;
  rmSync(output);
  if (testResults.length === 0) throw new Error(`there is no test in ${files.join(', ')}`);
  for (const { name, message, assertionResults } of testResults) {
    const file = path.relative(project, name);
    const failed = assertionResults.find(({ status }) => status === 'failed');
    if (failed !== undefined) return { file, name: failed.fullName, message: failed.failureMessages[0] ?? '' };
    if (message !== '') throw new Error(`${file} does not run with the planted bug ${bug}: ${message}`);
  }
  return null;
}
