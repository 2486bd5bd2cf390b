/** The generated files and the commands of docs/containers.md, on real Docker and Kubernetes (see lab.sh). */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { fifthRelease, released } from '../../../compat/released.ts';

async function lab(...words: string[]): Promise<string> {
  const options = { stdio: ['ignore', 'pipe', 'pipe'], timeout: 1_200_000 };
  const child = spawn('bash', ['test/cluster/deploy/containers/lab.sh', ...words], options);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  const [code] = await once(child, 'exit');
  if (code !== 0) throw new Error(`${words.join(' ')} failed:\n${output.slice(-8_000)}`);
  return output;
}

async function run(target: string, steps: string): Promise<void> {
  for (const step of steps.split(' ')) {
    const figures = (await lab('step', target, step)).match(/^\{"(calls|perSecond|count)".*/gm) ?? [];
    console.log(target, step, ...figures);
  }
}

let isUp = false;
beforeAll(async () => {
  const { directory } = await released(fifthRelease);
  await lab('prepare', process.cwd(), directory);
  await lab('up', process.cwd(), directory);
  isUp = true;
}, 1_800_000);
afterAll(() => isUp && lab('down'));

// The heavy load and the image builds come first, because they would starve the nodes in a planned step.
it.concurrent.each([
  ['compose', 'install small_containers'],
  ['kubernetes', 'start install stuck_member'],
])('a new deployment on %s: %s', async (target, steps) => {
  await expect(run(target, steps)).resolves.toBeUndefined();
});

it('0.5.0 starts in both deployments', async () => {
  await expect(
    Promise.all(['compose', 'kubernetes'].map((target) => run(target, 'remove install_earlier'))),
  ).resolves.toHaveLength(2);
});

it.concurrent.each([
  ['compose', 'upgrade edit kill lose_volume grow shrink grow shrink restore'],
  [
    'kubernetes',
    'upgrade kill larger_volumes lose_volume drain_machine grow_and_shrink grow shrink restore lose_majority',
  ],
])('the life of a deployment on %s: %s', async (target, steps) => {
  await expect(run(target, steps)).resolves.toBeUndefined();
});
