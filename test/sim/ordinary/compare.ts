/** Compares the checkout with releases under the same conditions. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { presentCode, type Code } from '../../../bench/runner/simulated.ts';
import { load, released } from '../../compat/released.ts';
import { hasEqualNodes, type Conditions } from './conditions.ts';
import { runUnder, type CallResult, type Result } from './run.ts';

export const checkout: Code = presentCode;

/** A release's result depends only on the conditions and on the code that simulates them. */
function cacheKeyOf(conditions: Conditions, root: string): string {
  const world = readdirSync(path.join(root, 'node/testing/world')).map((file) => `node/testing/world/${file}`);
  const hash = createHash('sha256').update(JSON.stringify(conditions));
  for (const file of [
    ...world,
    'test/sim/ordinary/conditions.ts',
    'test/sim/ordinary/run.ts',
    'bench/runner/simulated.ts',
  ])
    hash.update(readFileSync(path.join(root, file)));
  return hash.digest('hex');
}

export async function resultOfRelease(conditions: Conditions, commit: string): Promise<Result> {
  const release = await released(commit);
  const key = cacheKeyOf(conditions, path.join(release.directory, '../../..'));
  const file = path.join(release.directory, 'ordinary', `${key}.json`);
  if (existsSync(file)) return JSON.parse(readFileSync(file, 'utf8')) as Result;
  const modules = ['client/index.js', 'node/config.js', 'node/node.js'].map((name) => load<object>(release, name));
  const result = await runUnder(conditions, Object.assign({}, ...(await Promise.all(modules))) as Code);
  mkdirSync(path.dirname(file), { recursive: true });
  writeFileSync(`${file}.${process.pid}`, JSON.stringify(result));
  renameSync(`${file}.${process.pid}`, file);
  return result;
}

/** A failed call counts as infinitely slow, so that failing early is no way to be quick. */
export function quantileMs(calls: readonly CallResult[], share: number): number {
  const times = Float64Array.from(calls, ({ ms, error }) => (error === undefined ? ms : Infinity)).sort();
  return times[Math.floor(share * (times.length - 1))] ?? 0;
}

export function findingsOf(conditions: Conditions, own: Result, releases: readonly Result[]): string[] {
  const findings: string[] = [];
  // The releases fail many calls on uneven disks, so their failures excuse none of the checkout's.
  const errors = own.calls.flatMap(({ error }) => error ?? []);
  if (errors.length > 0) findings.push(`failed: ${errors.length} calls (${[...new Set(errors)].join(', ')})`);
  const limitMs = 1.5 * Math.min(...releases.map(({ calls }) => quantileMs(calls, 0.99))) + 5;
  if (quantileMs(own.calls, 0.99) > limitMs) findings.push(`slow: p99 exceeds ${limitMs.toFixed(0)} ms`);
  if (hasEqualNodes(conditions) && own.suspicions.length > 0) findings.push(`suspected: ${own.suspicions.join(', ')}`);
  return findings;
}
