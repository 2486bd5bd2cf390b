/**
 * The cache of runs that catch planted bugs, seeds.json, which `npm run sim:planted -- --refresh` writes. Any change to the node
 * or the client may make an entry stale. A stale entry is still a valid run, and a good place to start the next search.
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { faults as allFaults } from '../../../node/testing/faults/registry.ts';
import { workloads } from '../workloads/registry.ts';
import type { HuntRun } from './hunt-run.ts';
import { isScenario } from './scenarios.ts';

export interface KnownRun {
  /** Whether the run caught the bug at the last refresh. */
  readonly caught: boolean;
  readonly run: HuntRun;
}

/** The project's root, whether this module runs from the sources or from `dist`. */
export const project = ((): string => {
  let directory = path.dirname(fileURLToPath(import.meta.url));
  while (!existsSync(path.join(directory, 'package-lock.json'))) directory = path.dirname(directory);
  return directory;
})();

const file = path.join(project, 'test/sim/planted/seeds.json');

/** By the name of the bug. Leaves out entries that name a scenario, workload or fault which no longer exists. */
export function readKnownRuns(): Map<string, KnownRun> {
  const entries = Object.entries(
    existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Record<string, KnownRun>) : {},
  );
  const exists = ({ scenario, workload, faults = [] }: HuntRun): boolean =>
    (scenario === undefined || isScenario(scenario)) &&
    (workload === undefined || Object.hasOwn(workloads, workload)) &&
    faults.every((fault) => allFaults.has(fault));
  return new Map(entries.filter(([, { run }]) => exists(run)));
}

export function writeKnownRuns(known: ReadonlyMap<string, KnownRun>): void {
  const lines = [...known].map(([name, entry]) => `  ${JSON.stringify(name)}: ${JSON.stringify(entry)}`);
  // Renamed into place, so that a process that is killed meanwhile leaves the old cache.
  writeFileSync(`${file}.tmp`, `{\n${lines.sort().join(',\n')}\n}\n`);
  renameSync(`${file}.tmp`, file);
}

export const keyOf = ({
  trial,
  script,
  scenario,
  seed,
  variant,
  releases,
  workload,
  faults,
  nodes,
  brief,
}: HuntRun): string =>
  JSON.stringify([trial, script, scenario, seed, variant, releases, workload, faults, nodes, brief]);

/** The distinct runs that caught these bugs, those that caught the most first. */
export function bestRuns(known: Iterable<KnownRun>): { run: HuntRun; bugs: number }[] {
  const byKey = new Map<string, { run: HuntRun; bugs: number }>();
  for (const { caught, run } of known) {
    if (caught) byKey.set(keyOf(run), { run, bugs: (byKey.get(keyOf(run))?.bugs ?? 0) + 1 });
  }
  return [...byKey.values()].sort((a, b) => b.bugs - a.bugs);
}
