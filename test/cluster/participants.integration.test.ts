/** Money moves between three real nodes, PostgreSQL and MariaDB, while each of them and the client get SIGKILL at every step. */
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Bank } from '../../bench/participants/bank.ts';
import { SqlServers } from '../../bench/participants/sql-servers.ts';
import { steps, Teller } from '../../bench/participants/teller.ts';
import { spawnNode } from '../../client/cli/local/node-process.ts';
import { connect, featurePrefix } from '../../client/index.ts';
import { effort } from '../effort.ts';
import { eventually, useClusters } from './harness.ts';

const makeCluster = useClusters();
const acknowledged = [];
const rejected = [];
let servers;
let cluster;
let bank;

beforeAll(async () => {
  servers = await SqlServers.start();
  await servers.allowPreparedTransactions();
  // A killed node closes its connections, so frequent heartbeats would only cost processor time.
  cluster = await makeCluster({ config: { partitions: 16, timing: { heartbeatIntervalMs: 330 } } });
  const program = path.join(import.meta.dirname, 'unoptimized-node.mjs');
  for (const node of cluster.nodes) node.spawn = (options, onLine) => spawnNode({ ...options, program }, onLine);
  await cluster.startWhole();
  bank = new Bank(await connect({ nodes: cluster.urls, timeoutMs: 60_000, connectTimeoutMs: 60_000 }), servers.ports);
  await bank.create(4);
});

afterAll(async () => {
  await bank?.close();
  await servers?.stop();
});

/** An unprepared branch holds nothing once its client is gone. Its record stays until the transaction's deadline. */
async function recover(isSettled = ({ state, prepared }) => state === 'running' && !prepared, pauseMs = 300) {
  await eventually('all branches are finished', async () => {
    const { open, failures } = await bank.db.participants.recover(bank.billing, bank.stock);
    expect(open.filter(({ state }) => state === 'damaged' || state.startsWith('other'))).toEqual([]);
    if (failures.length === 0 && open.every(isSettled)) return true;
    return new Promise((resolve) => setTimeout(resolve, pauseMs, false));
  });
}

async function expectExactBooks(teller) {
  acknowledged.push(...teller.acknowledged);
  rejected.push(...teller.rejected);
  // The servers need a moment to notice a dead client, and may complete its last PREPARE meanwhile.
  let books;
  await eventually('nothing is prepared or locked', async () => {
    await recover();
    books = await bank.read().catch(() => undefined);
    return books !== undefined && (await bank.countPrepared()) === 0;
  });
  const [inCluster, inPostgres, inMaria] = books.transfers;
  expect([books.total, inPostgres, inMaria]).toEqual([0, inCluster, inCluster]);
  expect(acknowledged.filter((id) => !inCluster.includes(id))).toEqual([]);
  expect(rejected.filter((id) => inCluster.includes(id))).toEqual([]);
}

/** The client dies at every step. Restarting a server costs more, so CI does that at the steps around the decision. */
const aroundDecision = ['all prepared', 'decision sent', 'decided'];
const serverSteps = [...new Set([...aroundDecision, ...steps])].slice(0, effort('steps at which servers are killed'));

describe.each(steps.map((step, index) => [step, index]))('at the step "%s"', (step, index) => {
  const start = (victim) => {
    const teller = new Teller({
      ...{ nodes: cluster.urls, ports: servers.ports, name: `${victim}${index}` },
      ...{ step, dies: victim === 'client', others: 2 },
    });
    // After a failure it would keep transferring.
    onTestFinished(() => teller.kill());
    return teller;
  };

  it('the client is killed', async () => {
    const teller = start('client');
    await teller.reached;
    expect(await teller.ended).toBe('SIGKILL');
    const stranded = ['all prepared', 'decided', 'one committed'].includes(step) ? 1 : 0;
    expect(await bank.countPrepared()).toBeGreaterThanOrEqual(stranded);
    await expectExactBooks(teller);
  });

  const only = (victims) => (serverSteps.includes(step) ? victims : []);

  it.each(only(['postgres', 'mariadb']))('%s is killed', async (server) => {
    const teller = start(server);
    await teller.reached;
    await servers.kill(server);
    teller.finish();
    await servers.restart(server);
    expect(await teller.ended).toBe(0);
    await expectExactBooks(teller);
  });

  it.each(only(['nodes']))('%s are killed', async () => {
    const teller = start('node');
    await teller.reached;
    const victims = aroundDecision.includes(step) ? cluster.nodes : [cluster.nodes[index % 3]];
    await Promise.all(victims.map((node) => node.kill()));
    teller.finish();
    await cluster.start();
    expect(await teller.ended).toBe(0);
    await expectExactBooks(teller);
  });
});

it('no record or marker is left', async () => {
  await recover(() => false, 2_000);
  expect(acknowledged.length).toBeGreaterThan(steps.length);
  for (const name of ['billing', 'stock']) expect(await bank.db.count(featurePrefix('participant', name))).toBe(0);
  const markers = "SELECT branch FROM dtp_branches WHERE branch LIKE 'dtp%'";
  expect([
    (await bank.pg.query(markers.replace('FROM ', 'FROM dtp_markers.'))).rows,
    (await bank.maria.query(markers))[0],
  ]).toEqual([[], []]);
});
