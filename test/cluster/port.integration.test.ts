/** A node's port as its environment uses it: behind port forwarding, under health probes, and with too many clients. */
import { spawn, spawnSync } from 'node:child_process';
import { afterEach, expect, it } from 'vitest';
import { connect, nodeFlags, type Database } from '../../client/index.ts';
import { CuttableLink } from './cuttable.ts';
import { freePorts } from '../../bench/free-ports.ts';
import { eventually, nodeProgram, untilWhole, useClusters } from './harness.ts';

const makeCluster = useClusters();
const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function client(
  urls: readonly string[],
  options: Omit<Parameters<typeof connect>[0], 'nodes'> = {},
): Promise<Database> {
  const db = await connect({ nodes: [...urls], timeoutMs: 20_000, ...options });
  cleanUps.push(() => db.close());
  return db;
}

/** Returns the probe's response, such as `503 not ready: why`, or the connection error. */
async function probe(url: string, path = '/readyz'): Promise<string> {
  return fetch(`${url.replace(/^ws/, 'http')}${path}`).then(
    async (answer) => `${answer.status} ${(await answer.text()).trim()}`,
    String,
  );
}

it('serves on a listen address that differs from its advertised one, and is ready once it is in sync', async () => {
  const cluster = await makeCluster();
  const ports = await freePorts(cluster.nodes.length);
  // Simulates port forwarding: only the forwarders listen on the configured addresses.
  for (const [i, node] of cluster.nodes.entries()) {
    const port = ports[i] as number;
    node.listen = `127.0.0.2:${port}`;
    const link = await CuttableLink.open(Number(new URL(node.url).port), port, '127.0.0.2');
    cleanUps.push(() => link.close());
  }
  const [first, second, third] = cluster.nodes as [
    (typeof cluster.nodes)[0],
    (typeof cluster.nodes)[0],
    (typeof cluster.nodes)[0],
  ];
  await first.start();
  expect(await probe(first.url, '/livez')).toBe('200 alive');
  expect(await probe(first.url)).toMatch(/^503 not ready: a new cluster needs all its nodes/);
  await cluster.start();
  const db = await client([first.url]);
  await untilWhole(db);
  await db.set('a', 1);
  for (const { url } of cluster.nodes)
    await eventually(`${url} is ready`, async () => (await probe(url)) === '200 ready');

  await third.kill();
  await db.set('a', 2);
  expect([await probe(first.url), await probe(second.url)]).toEqual(['200 ready', '200 ready']);
  await third.start();
  await eventually('it is ready again', async () => (await probe(third.url)) === '200 ready');
});

/** Shell arguments that run the cluster's first node under a ulimit. */
function limited(limit: string, { configFile }: { readonly configFile: string }): string[] {
  return [
    '-c',
    `ulimit ${limit}; exec "$0" "$@"`,
    process.execPath,
    ...nodeFlags,
    nodeProgram,
    '--config',
    configFile,
    '--id',
    'n1',
  ];
}

it('does not start where its table can’t be mapped, and says what to do', async () => {
  const { status, stderr } = spawnSync('/bin/sh', limited('-v 80000000', await makeCluster()), { encoding: 'utf8' });
  expect(stderr).toMatch(/^node n1 did not start: .*76 GiB of address space.*ulimit -v unlimited.*\n$/);
  expect(status).toBe(65);
});

it('refuses clients with a reason when file descriptors run short, and keeps writing for the others', async () => {
  const store = { journalSegmentBytes: 9 * 1_024 ** 2, journalBytesMax: 36 * 1_024 ** 2 };
  const cluster = await makeCluster({ nodes: 1, config: { store } });
  const [url] = cluster.urls as [string];
  const node = spawn('/bin/sh', limited('-n 256', cluster), { stdio: 'ignore' });
  const ended = new Promise((resolve) => node.once('exit', resolve));
  cleanUps.push(() => node.kill('SIGKILL') && ended);
  await eventually('the node is ready', async () => (await probe(url)) === '200 ready');

  const db = await client([url]);
  let refusal: unknown;
  let clients = 1;
  for (; refusal === undefined && clients < 256; clients++) {
    await client([url], { connectTimeoutMs: 3_000 }).catch((error: unknown) => (refusal = error));
  }
  expect(String(refusal)).toMatch(/this node has reached its limit of \d+ clients.*ulimit -n/);
  expect(clients).toBeGreaterThan(160);
  // More than two journal files.
  for (let i = 0; i < 50; i++) await db.set(['document', i % 4], Buffer.alloc(480_000, i), { timeoutMs: 5_000 });
  await db.checkpoint('n1', 'while-it-is-full');
  expect(await probe(url)).toBe('200 ready');
});
