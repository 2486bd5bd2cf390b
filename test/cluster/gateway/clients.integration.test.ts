/** Real clients of the DynamoDB API share an embedded database with TypeScript. */
import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { freePorts } from '../../../bench/free-ports.ts';
import { open, queue, space, type Database } from '../../../client/index.ts';
import { requireLibrary } from '../../libraries.ts';
import { increment, tableNamed } from '../../sim/gateway/requests.ts';
import { runTool, useProjects } from '../deploy/folders.ts';
import { useServices } from '../deploy/processes.ts';
import { eventually } from '../harness.ts';
import { awsClient, credentials, example, runClient, startGateway } from './processes.ts';

const project = useProjects()();
const start = useServices();
let gateway: Awaited<ReturnType<typeof startGateway>>;
let db: Database;

beforeAll(async () => {
  project.write(
    'app.mjs',
    `import { space } from '${pathToFileURL('dist/client/index.js')}';
    import { z } from '${pathToFileURL('node_modules/zod/index.js')}';
    export const account = space('account', z.looseObject({ balance: z.number().or(z.bigint()).optional() }));
    setInterval(() => {}, 1000);`,
  );
  gateway = await startGateway(project.folder, ['--data', 'data', '--spaces', 'app.mjs']);
  db = await open(project.path('data'), { connectTimeoutMs: 60_000 });
  await runClient(['python3', '-c', example('python', gateway.url)]);
});

afterAll(async () => {
  await db?.close();
  gateway?.child.kill('SIGKILL');
});

it('the manual’s Python example commits a row and a job, and awscli sees the table', async () => {
  expect([await db.get(['account', 'alice']), (await db.queues.status(queue('mails'))).depth]).toEqual([
    { balance: 5 },
    1,
  ]);
  const listed = await runClient(['aws', 'dynamodb', 'list-tables', '--endpoint-url', gateway.url], {
    HOME: project.folder,
  });
  expect(JSON.parse(listed)).toEqual({ TableNames: ['account'] });
});

it('TypeScript and Python read each other’s rows, under the application’s schema', async () => {
  await db.set(space('account', { version: 1 })('typescript'), {
    balance: 2n ** 70n,
    opened: new Date(0),
    tags: new Set(['grün']),
  });
  expect(await runClient(['python3', 'test/cluster/gateway/client.py', 'share', gateway.url])).toMatch(
    /ValidationException.*balance/,
  );
  expect(await db.get(['account', 'python'])).toEqual({
    rate: { $decimal: '0.12345678901234567890123' },
    lines: [0.1, null],
  });
});

it('ElectroDB creates, patches, pages through an index, and learns why a transaction was cancelled', async () => {
  const { Entity, Service } = requireLibrary('electrodb');
  const client = awsClient(gateway.url);
  const keys = (...names: string[]) =>
    names.map((AttributeName, at) => ({ AttributeName, KeyType: ['HASH', 'RANGE'][at] }));
  await client.createTable({
    ...tableNamed('tasks'),
    KeySchema: keys('pk', 'sk'),
    AttributeDefinitions: ['pk', 'sk', 'ipk', 'isk'].map((AttributeName) => ({ AttributeName, AttributeType: 'S' })),
    GlobalSecondaryIndexes: [
      { IndexName: 'owned', KeySchema: keys('ipk', 'isk'), Projection: { ProjectionType: 'ALL' } },
    ],
  });
  const task = new Entity(
    {
      model: { service: 'board', entity: 'task', version: '1' },
      attributes: { id: { type: 'string' }, owner: { type: 'string' }, points: { type: 'number' } },
      indexes: {
        byId: { pk: { field: 'pk', composite: ['id'] }, sk: { field: 'sk', composite: [] } },
        byOwner: {
          index: 'owned',
          pk: { field: 'ipk', composite: ['owner'] },
          sk: { field: 'isk', composite: ['id'] },
        },
      },
    },
    { client, table: 'tasks' },
  );
  const named = (id: string) => ({ id, owner: 'ann', points: 1 });
  await task.put([...'abcd'].map(named)).go();
  await expect(task.create(named('a')).go()).rejects.toThrow('conditional request failed');
  await task.patch({ id: 'b' }).set({ owner: 'bob' }).go();
  await task.patch({ id: 'c' }).add({ points: 2 }).go();
  const cancelled = await new Service({ task }).transaction
    .write((all) => [...'ea'].map((id) => all.task.create(named(id)).commit()))
    .go();
  expect(cancelled).toMatchObject({ canceled: true, data: [{ code: 'None' }, { code: 'ConditionalCheckFailed' }] });
  const { data } = await task.query.byOwner({ owner: 'ann' }).go({ pages: 'all', params: { Limit: 1 } });
  expect(data).toEqual([named('a'), { ...named('c'), points: 3 }, named('d')]);
});

it('aws4fetch commits a transaction from inside workerd', async () => {
  const [port] = await freePorts(1);
  project.write('aws4fetch.js', readFileSync('node_modules/aws4fetch/dist/aws4fetch.esm.mjs'));
  project.write(
    'worker.js',
    `import { AwsClient } from 'aws4fetch.js';
    const aws = new AwsClient(${JSON.stringify({ ...credentials, service: 'dynamodb', region: 'local' })});
    const headers = { 'X-Amz-Target': 'DynamoDB_20120810.TransactWriteItems' };
    export default {
      fetch: async (request) => request.body ? aws.fetch('${gateway.url}', { headers, body: await request.text() }) : new Response(),
    };`,
  );
  project.write(
    'config.capnp',
    `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "main", worker = (compatibilityDate = "2024-01-01", globalOutbound = "gateway", modules = [
          (name = "worker.js", esModule = embed "worker.js"), (name = "aws4fetch.js", esModule = embed "aws4fetch.js")])),
        (name = "gateway", external = (address = "${new URL(gateway.url).host}", http = ()))],
      sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "main")]);`,
  );
  const workerd = start([requireLibrary('workerd').default, 'serve', 'config.capnp'], project.folder);
  await eventually('workerd listens', () =>
    fetch(`http://127.0.0.1:${port}`).then(
      ({ ok }) => ok,
      () => false,
    ),
  );
  const body = JSON.stringify({ TransactItems: ['x', 'y'].map((id) => ({ Update: increment(id) })) });
  expect(await (await fetch(`http://127.0.0.1:${port}`, { method: 'POST', body })).text()).toBe('{}');
  expect(await db.getMany(['x', 'y'].map((id) => ['account', id]))).toEqual([{ n: 1 }, { n: 1 }]);
  workerd.child.kill('SIGKILL');
});

it('promtool accepts the metrics, and the manual names them', async () => {
  const input = await (await fetch(`${gateway.url}/metrics`)).text();
  expect(runTool(['promtool', 'check', 'metrics'], { input })).toEqual({ code: 0, output: '' });
  for (const name of input.match(/(?<=TYPE dtp_gateway_)\w+/g)!)
    expect(readFileSync('docs/gateway.md', 'utf8')).toContain(`\`${name}\``);
});

it('SIGTERM ends the gateway, although the application’s module has a timer', async () => {
  gateway.child.kill('SIGTERM');
  expect(await gateway.ended).toMatchObject({ code: 0, stderr: '' });
});

it('--read-only serves reads and refuses writes', async () => {
  gateway = await startGateway(project.folder, ['--data', 'data', '--read-only']);
  const client = awsClient(gateway.url);
  expect((await client.listTables({})).TableNames).toContain('account');
  await expect(client.updateItem(increment('x'))).rejects.toMatchObject({ name: 'AccessDeniedException' });
});
