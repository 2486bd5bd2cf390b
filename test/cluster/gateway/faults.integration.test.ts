import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { expect, it, onTestFinished } from 'vitest';
import { connect, queue } from '../../../client/index.ts';
import { increment, tableNamed } from '../../sim/gateway/requests.ts';
import { untilWhole, useClusters } from '../harness.ts';
import { awsClient, runClient, startGateway } from './processes.ts';

const newCluster = useClusters();

it('writes of boto3 and the JavaScript client take effect once, while responses are lost and a gateway and a node are killed', async () => {
  const cluster = await newCluster({ config: { partitions: 16 } });
  await cluster.start();
  await using db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
  await untilWhole(db);
  const gateways = await Promise.all([startGateway(cluster.directory), startGateway(cluster.directory)]);
  let responses = 0;
  const balancer = createServer((incoming, outgoing) => {
    const { url } = gateways[responses % gateways.length];
    const forwarded = request(url, { method: 'POST', headers: incoming.headers }, (response) => {
      if (++responses === 80) void cluster.node('n1').kill();
      if (responses === 160) gateways.pop()?.child.kill('SIGKILL');
      if (responses % 10 === 1) outgoing.destroy();
      else outgoing.writeHead(response.statusCode!, response.headers);
      response.pipe(outgoing);
    });
    incoming.pipe(forwarded).on('error', () => outgoing.destroy());
  });
  await once(balancer.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => balancer.close().closeAllConnections());
  const endpoint = `http://127.0.0.1:${balancer.address().port}`;
  const client = awsClient(endpoint, { maxAttempts: 20 });
  expect((await client.createTable(tableNamed('account'))).$metadata.attempts).toBe(2);

  let isDone = false;
  const python = runClient(['python3', 'test/cluster/gateway/client.py', 'transfer', endpoint]).finally(
    () => (isDone = true),
  );
  await Promise.race([python, once(balancer, 'request')]);
  let calls = 0;
  for (; !isDone && calls < 100; calls++) await client.updateItem(increment('javascript'));
  await python;
  const rows = await db.getMany(['alice', 'bob', 'python', 'javascript'].map((id) => ['account', id]));
  expect(rows.map(({ n }) => n)).toEqual([-100, 100, 100, calls]);
  expect([(await db.queues.status(queue('mails'))).depth, gateways.length, cluster.node('n1').isRunning]).toEqual([
    100,
    1,
    false,
  ]);
});
