/** The generated files and the commands of docs/containers.md, on real Docker and Kubernetes (see lab.sh). */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { seventhRelease, released } from '../../../compat/released.ts';

async function lab(...words: string[]): Promise<string> {
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: process.env['DTP_CLUSTER_NPM_CERTS'] };
  const options = { env, stdio: ['ignore', 'pipe', 'pipe'], timeout: 1_200_000 };
  const child = spawn('bash', ['test/cluster/deploy/containers/lab.sh', ...words], options);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  const [code] = await once(child, 'exit');
  if (code !== 0) throw new Error(`${words.join(' ')} failed:\n${output.slice(-8_000)}`);
  return output;
}

let isUp = false;
beforeAll(async () => {
  const { directory } = await released(seventhRelease);
  await lab('prepare', process.cwd(), directory);
  await lab('up', process.cwd(), directory);
  isUp = true;
}, 1_800_000);
afterAll(() => isUp && lab('down'));

// The new deployment comes first. It builds the image, which would otherwise starve the nodes during the upgrade.
it.for([
  ['compose', 'install small_containers', 'edit grow shrink grow shrink restore remove'],
  [
    'kubernetes',
    'start install stuck_member',
    'larger_volumes drain_machine grow_and_shrink grow shrink restore lose_majority',
  ],
])('%s: a new deployment, and the life of one from 0.7.0', async ([target, first, last]) => {
  const failed = [];
  for (const step of `${first} remove install_earlier upgrade kill lose_volume ${last}`.split(' ')) {
    try {
      const figures = (await lab('step', target, step)).match(/^\{"(calls|perSecond|count)".*/gm) ?? [];
      console.log(target, step, ...figures);
    } catch (error) {
      // One failed call should not cost the results of all later steps.
      console.error(error.message);
      failed.push(step);
    }
  }
  expect(failed).toEqual([]);
});
