/**
 * The simulation catches every planted bug that has no unit test; unit-tests.long.test.ts covers the others. Some of
 * those need hundreds of random runs, or a workload that only their unit test has. A stale cache only costs time.
 */
import { spawn } from 'node:child_process';
import path from 'node:path';
import { expect, it } from 'vitest';
import { catalogue } from './catalogue.ts';
import { project } from './known-runs.ts';
import { readUnitTests } from './unit-tests.ts';

it('every planted bug without a unit test is caught', { timeout: 0 }, async () => {
  const unitTests = readUnitTests();
  const bugs = catalogue.map(({ name }) => name).filter((name) => !unitTests.has(name));
  const program = path.join(project, 'dist/test/sim/planted/main.js');
  const child = spawn(process.execPath, [program, '--bug', bugs.join(), '--seconds', '2400'], { stdio: 'inherit' });
  expect(await new Promise((resolve) => void child.once('close', resolve))).toBe(0);
});
