/** Real nodes to which Node.js reports a limit of 256 MiB. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { nodeProgram, useClusters } from '../harness.ts';

const makeCluster = useClusters();

/** Stops the node as soon as it has started. */
async function start({ configFile }, mebibytes: number, variables: object = { DTP_REQUIRE_MEMORY: '1' }) {
  const limit = `data:text/javascript,process.constrainedMemory = () => ${mebibytes * 2 ** 20}`;
  const words = ['--import', limit, nodeProgram, '--config', configFile, '--id', 'n1'];
  const child = spawn(process.execPath, words, {
    env: { ...process.env, ...variables },
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  child.on('message', ({ event }) => event === 'ready' && child.kill());
  const [code] = await once(child, 'close');
  return [code, output.includes('the memory limit is 256 MiB')];
}

it('a member is refused only if it has no data, and the environment asks for that', async () => {
  const cluster = await makeCluster();
  expect(await start(cluster, 256)).toEqual([65, true]);
  expect(await start(await makeCluster(), 384)).toEqual([0, false]);
  expect(await start(cluster, 256, {})).toEqual([0, true]);
  expect(await start(cluster, 256)).toEqual([0, true]);
});

it('a single node only warns', async () => {
  expect(await start(await makeCluster({ nodes: 1 }), 256)).toEqual([0, true]);
});
