/** unit-tests.json lists files of `npm test` and `npm run test:slow`, each with the planted bugs that make it fail. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { project } from './known-runs.ts';

/** The test file, by the name of the bug. */
export function readUnitTests(): Map<string, string> {
  const text = readFileSync(path.join(project, 'test/sim/planted/unit-tests.json'), 'utf8');
  const bugsByFile = JSON.parse(text) as Record<string, string[]>;
  return new Map(Object.entries(bugsByFile).flatMap(([file, bugs]) => bugs.map((bug) => [bug, file] as const)));
}
