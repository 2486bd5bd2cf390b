/** Workers, nodes and PostgreSQL as real processes, killed with SIGKILL while transaction steps commit. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { postgresPool, SqlServers } from '../../../bench/participants/sql-servers.ts';
import { connect } from '../../../client/index.ts';
import { useClusters } from '../harness.ts';

const makeCluster = useClusters();
const program = fileURLToPath(new URL('../../../dist/test/cluster/workflows/worker-program.js', import.meta.url));
let servers: SqlServers;
let pool: ReturnType<typeof postgresPool>;

beforeAll(async () => {
  servers = await SqlServers.start();
  await servers.allowPreparedTransactions();
  pool = postgresPool(servers.ports);
  await pool.query('create table entries (n serial, run text, entry text)');
});

afterAll(async () => {
  await pool?.end();
  await servers?.stop();
});

it.each(['prepared', 'deciding'])(
  'each transaction step and undo takes effect once in both databases: %s',
  async (name) => {
    const cluster = await makeCluster({ nodes: 3 });
    await cluster.start();
    await using db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
    const ids: string[] = [];
    let attempts = 0;
    const startWorker = () => {
      const child = spawn(process.execPath, [program, cluster.urls.join(), JSON.stringify(servers.ports), name], {
        stdio: ['ignore', 'pipe', 'inherit'],
      });
      onTestFinished(() => void child.kill('SIGKILL'));
      return { child, lines: createInterface(child.stdout).on('line', () => attempts++) };
    };
    for (let round = 0; round < 6; round++) {
      ids.push(
        ...(await db.transaction((tx) => Array.from({ length: 10 }, (_, i) => tx.startWorkflow(name, i % 2 === 1)))),
      );
      const { child, lines } = startWorker();
      for (const enough = attempts + 15; attempts < enough;) await once(lines, 'line');
      await sleep(3 * round);
      if (round % 3 === 1) await servers.kill('postgres').then(() => servers.restart('postgres'));
      if (round % 3 === 2)
        await cluster
          .node('n1')
          .kill()
          .then(() => cluster.node('n1').start());
      child.kill('SIGKILL');
    }
    startWorker();
    const found: unknown[] = [];
    for (const id of ids) {
      const { status } = await db.workflowResult(name, id);
      const { rows } = await pool.query('select entry from entries where run = $1 order by n', [id]);
      found.push([status, rows.map(({ entry }) => entry).join(), await db.get(['entries', id])]);
    }
    const expected = [
      ['completed', 'a,b,c', 3],
      ['compensated', 'a,b,c,undo c,undo b,undo a', 6],
    ];
    expect(found).toEqual(ids.map((_id, i) => expected[i % 2]));
    expect(attempts, 'some attempts were interrupted').toBeGreaterThan(4.5 * ids.length);
  },
);
