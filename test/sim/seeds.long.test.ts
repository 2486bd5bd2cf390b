/** Runs new seeds on all cores with `npm run sim`. On two cores, they take longer than the usual limit of a long test. */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { effort } from '../effort.ts';

const program = fileURLToPath(new URL('../../dist/test/sim/main.js', import.meta.url));
const count = effort('fresh seeds');
const from = Math.floor(Math.random() * 2 ** 32);

it(`seeds ${from} to ${from + count - 1} pass`, { timeout: 0 }, async () => {
  const child = spawn(process.execPath, [program, '--from', String(from), '--seeds', String(count), '--keep-going'], {
    stdio: 'inherit',
  });
  const code = await new Promise((resolve) => void child.once('close', resolve));
  expect(code, `run them again: npm run sim -- --from ${from} --seeds ${count}`).toBe(0);
});
