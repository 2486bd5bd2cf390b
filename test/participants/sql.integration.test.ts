/** The PostgreSQL and MySQL participants with real servers. An embedded database is the coordinator. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { mariadbPool, mysqld, postgresPool, SqlServers } from '../../bench/participants/sql-servers.ts';
import { connect, open, queue } from '../../client/index.ts';
import { http, postgresStore, tccService } from '../../client/participants/http.ts';
import { mysql } from '../../client/participants/mysql.ts';
import { postgres } from '../../client/participants/postgres.ts';
import { participantConformance } from '../../node/testing/index.ts';
import { eventually, useClusters } from '../cluster/harness.ts';
import { serve, token } from './seats.ts';

const makeCluster = useClusters();
const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-sql-'));
const pools = [];
let servers;
let db;
let errorWithDefaults;

const kinds = {
  postgres: {
    newPool: ({ size = 10, ...options } = {}) => postgresPool(servers.ports, { max: size, ...options }),
    make: postgres,
    markers: 'dtp_markers.dtp_branches',
    rowsOf: (result) => result.rows,
    inUse: (pool) => pool.totalCount - pool.idleCount,
    byHand: (decision, branch) => `${decision} PREPARED '${branch}'`,
  },
  mariadb: {
    newPool: ({ size = 10, ...options } = {}) => mariadbPool(servers.ports, { connectionLimit: size, ...options }),
    make: mysql,
    markers: 'dtp_branches',
    rowsOf: ([rows]) => rows,
    inUse: ({ pool }) => pool._allConnections.length - pool._freeConnections.length,
    byHand: (decision, branch) => `XA ${decision} '${branch}'`,
  },
};

function poolOf(name, options) {
  pools.push(kinds[name].newPool(options));
  return pools.at(-1);
}
const participantOf = (name, options, poolOptions) => kinds[name].make(poolOf(name, poolOptions), { name, ...options });
const insert = (id) => `INSERT INTO counters VALUES ('${id}', 0)`;
const increment = (id) => `UPDATE counters SET n = n + 1 WHERE id = '${id}'`;
const run = (participant, use, options) => db.transaction(async (tx) => use(await tx.join(participant), tx), options);

async function valueOf(name, id) {
  const { rowsOf, pool } = kinds[name];
  return rowsOf(await pool.query(`SELECT n FROM counters WHERE id = '${id}'`))[0]?.n;
}

/** Resolves for all callers once `count` have arrived, and at once after that. */
function barrier(count) {
  let release;
  const all = new Promise((resolve) => (release = resolve));
  return () => (--count <= 0 && release(), all);
}

beforeAll(async () => {
  servers = await SqlServers.startForTests({ prepares: false });
  db = await open(directory, { timeoutMs: 60_000 });
  errorWithDefaults = await run(participantOf('postgres'), () => {}).catch((error) => error);
  await servers.allowPreparedTransactions();
  for (const [name, kind] of Object.entries(kinds)) {
    kind.pool = poolOf(name);
    kind.participant = participantOf(name);
    await kind.pool.query('CREATE TABLE counters (id varchar(64) PRIMARY KEY, n int)');
  }
});

afterAll(async () => {
  await db?.close();
  await Promise.allSettled(pools.map((pool) => pool.end()));
  await servers?.stop();
  rmSync(directory, { recursive: true });
});

describe.each(Object.entries(kinds))('%s', (name, kind) => {
  it('conforms', async () => {
    const own = [poolOf(name), poolOf(name)];
    const unused = [...own];
    const checks = await participantConformance({
      create: () => kind.make(unused.pop(), { name }),
      write: (sql, id) => sql.query(insert(id)),
      count: async (id) => ((await valueOf(name, id)) === undefined ? 0 : 1),
      spoil: (sql) => sql.query(name === 'postgres' ? 'SELECT 1 / 0' : 'COMMIT'),
      connectionsInUse: () => kind.inUse(own[0]) + kind.inUse(own[1]),
      async outage(work) {
        await servers.kill(name);
        await work().finally(() => servers.restart(name));
      },
    });
    expect(checks).toHaveLength(13);
  });

  it('commits once with the completion of a job, after one attempt failed and another lost its claim', async () => {
    const jobs = queue(name);
    const id = 'job';
    await kind.pool.query(insert(id));
    const outcomes = [];
    const handler = async (job) => {
      const done = job.done(async (tx) => {
        await (await tx.join(kind.participant)).query(increment(id));
        tx.add([name, id], 1);
        if (job.attempt === 1) throw new Error('not yet');
        // The worker gives the job back while this transaction holds the row.
        if (job.attempt === 2 && stopped === undefined) await (stopped = first.stop({ graceMs: 0 }));
      });
      outcomes.push(
        await done.then(
          () => 'committed',
          (error) => error.code ?? error.message,
        ),
      );
    };
    let stopped;
    const options = { backoffMs: 1, onError: () => {} };
    const first = db.work(jobs, handler, options);
    await db.enqueue(jobs, null);
    await eventually('the first worker has lost the job', () => outcomes.length === 2);
    const second = db.work(jobs, handler, options);
    await eventually('the second worker has finished it', () => outcomes.length === 3);
    await second.stop();
    expect(outcomes).toEqual(['not yet', 'lease-lost', 'committed']);
    expect([await valueOf(name, id), await db.get([name, id]), (await db.queues.status(jobs)).depth]).toEqual([
      1, 1, 0,
    ]);
  });

  it('runs again after a deadlock, even if the function catches the error', async () => {
    for (const id of ['d1', 'd2']) await kind.pool.query(insert(id));
    const patient = participantOf(name, { lockTimeoutMs: 20_000 });
    const meet = barrier(2);
    let runs = 0;
    const lock = (first, second) =>
      run(patient, async (sql) => {
        runs++;
        await sql.query(increment(first));
        await meet();
        await sql.query(increment(second)).catch(() => {});
      });
    await Promise.all([lock('d1', 'd2'), lock('d2', 'd1')]);
    expect([runs > 2, await valueOf(name, 'd1'), await valueOf(name, 'd2')]).toEqual([true, 2, 2]);
  });

  it('runs again after a serialization failure', async () => {
    for (const id of ['s1', 's2']) await kind.pool.query(insert(id));
    const strict = participantOf(name, { isolation: 'serializable' });
    const meet = barrier(2);
    const copy = (from, to) =>
      run(strict, async (sql) => {
        const [{ n }] = kind.rowsOf(await sql.query(`SELECT n FROM counters WHERE id = '${from}'`));
        await meet();
        await sql.query(`UPDATE counters SET n = ${n + 1} WHERE id = '${to}'`);
      });
    await Promise.all([copy('s1', 's2'), copy('s2', 's1')]);
    expect([await valueOf(name, 's1'), await valueOf(name, 's2')].sort()).toEqual([1, 2]);
  });

  it('allows savepoints, leaves NOWAIT to the application, and restores the session', async () => {
    await kind.pool.query(insert('held'));
    const pool = poolOf(name, { size: 1 });
    const setting = async () =>
      kind.rowsOf(await pool.query(name === 'postgres' ? 'SHOW lock_timeout' : 'SELECT @@innodb_lock_wait_timeout'));
    const before = await setting();
    const single = kind.make(pool, { name });
    await run(kind.participant, async (holder) => {
      await holder.query(increment('held'));
      await run(single, async (sql) => {
        await sql.query('SAVEPOINT a');
        await expect(sql.query("SELECT n FROM counters WHERE id = 'held' FOR UPDATE NOWAIT")).rejects.toThrow(/lock/i);
        await sql.query('ROLLBACK TO SAVEPOINT a');
        await sql.query(insert('saved'));
      });
      // The open branch of `holder` must not block the deletion of other markers.
      await eventually('markers are deleted', async () => {
        await db.participants.recover(kind.participant);
        return kind.rowsOf(await kind.pool.query(`SELECT branch FROM ${kind.markers}`)).length === 1;
      });
    });
    expect([await valueOf(name, 'saved'), await setting()]).toEqual([0, before]);
  });

  it('says what to do about misuse, and commits nothing', async () => {
    const refuses = (use, message) =>
      expect(
        run(kind.participant, async (sql, tx) => {
          tx.set('misuse', name);
          await sql.query(insert('misuse'));
          await use(sql, tx);
        }),
      ).rejects.toThrow(message);
    await refuses((sql) => sql.query('/* now */ COMMIT'), 'db.transaction commits for you');
    await refuses((sql) => sql.query('ROLLBACK').catch(() => {}), 'db.transaction commits for you');
    await refuses((sql) => void sql.query('SELECT 1').catch(() => {}), 'Add the missing await');
    await refuses((sql) => sql.query(insert('misuse')), /duplicate/i);
    await refuses((_, tx) => tx.join(kind.make(kind.pool, { name: 'alias' })), `same database as "${name}"`);
    if (name === 'postgres') await refuses((sql) => sql.query('SELECT 1 / 0').catch(() => {}), 'inside a savepoint');
    else await refuses((sql) => sql.query('CREATE TABLE more (n int)'), 'schema change');
    expect([await db.get('misuse'), await valueOf(name, 'misuse')]).toEqual([undefined, undefined]);
    expect(() => kind.make({}, { name })).toThrow('takes a');
    expect(() => kind.make(kind.pool, { name: "a'b" })).toThrow('1 to 24 letters');
  });

  it('names an exhausted pool', async () => {
    const option = name === 'postgres' ? {} : { waitForConnections: false };
    const pool = poolOf(name, { size: 1, ...option });
    const taken = await (name === 'postgres' ? pool.connect() : pool.getConnection());
    // Only now, because it also limits the time for connecting.
    if (name === 'postgres') pool.options.connectionTimeoutMillis = 1;
    await expect(run(kind.make(pool, { name }), () => {})).rejects.toThrow(/no free connection in time \(\w+ is 1\)/);
    taken.release();
  });

  it('names a missing privilege, and works with the least ones', async () => {
    const user = name === 'postgres' ? 'clerk' : "clerk@'127.0.0.1'";
    await run(kind.participant, () => {});
    await kind.pool.query(`CREATE USER ${user}`);
    await kind.pool.query(`GRANT INSERT ON counters TO ${user}`);
    const write = (options) =>
      run(participantOf(name, options, { user: 'clerk' }), (sql) => sql.query(insert('clerk')));
    const isMysql = name === 'mariadb' && mysqld !== undefined;
    await expect(write()).rejects.toThrow(isMysql ? 'GRANT XA_RECOVER_ADMIN' : 'grant the user');
    if (isMysql) await kind.pool.query(`GRANT XA_RECOVER_ADMIN ON *.* TO ${user}`);
    await expect(write({ table: 'elsewhere' })).rejects.toThrow('CREATE TABLE IF NOT EXISTS');
    await expect(write()).rejects.toThrow('grant the user SELECT, INSERT and DELETE');
    await kind.pool.query(`GRANT SELECT, INSERT, DELETE ON ${kind.markers} TO ${user}`);
    if (name === 'postgres') await kind.pool.query(`GRANT USAGE ON SCHEMA dtp_markers TO ${user}`);
    else if (!isMysql) await kind.pool.query(`GRANT PROCESS ON *.* TO ${user}`);
    await write();
    const clerk = participantOf(name, {}, { user: 'clerk' });
    expect(await db.participants.recover(clerk)).toMatchObject({ failures: [] });
    expect(await valueOf(name, 'clerk')).toBe(0);
  });
});

it('says how to enable prepared transactions', () => {
  expect(errorWithDefaults).toMatchObject({ code: 'not-supported', advice: expect.stringContaining('ALTER SYSTEM') });
});

it('ends a lock cycle across both databases by a timeout and a retry, in transactions without keys', async () => {
  const names = Object.keys(kinds);
  for (const name of names) await kinds[name].pool.query(insert('cycle'));
  const meet = barrier(2);
  let runs = 0;
  const lock = (order) =>
    db.transaction(async (tx) => {
      runs++;
      for (const name of order) {
        await (await tx.join(kinds[name].participant)).query(increment('cycle'));
        await meet();
      }
    });
  await Promise.all([lock(names), lock(names.toReversed())]);
  expect([runs > 2, await valueOf('postgres', 'cycle'), await valueOf('mariadb', 'cycle')]).toEqual([true, 2, 2]);
});

it('an HTTP service that keeps its reservations in PostgreSQL conforms', async () => {
  const service = tccService(postgresStore(kinds.postgres.pool, 'seats'), {
    token,
    try: async (sql, id) => void (await sql.query(insert(id))),
    confirm: (sql, id) => sql.query(increment(id)),
    cancel: (sql, id) => sql.query('DELETE FROM counters WHERE id = $1', [id]),
  });
  const server = await serve(service.listener);
  const checks = await participantConformance({
    create: () => http(server.url, { name: 'seats', token }),
    write: (seats, id) => seats.try(id),
    count: async (id) => (await valueOf('postgres', id)) ?? 0,
    outage: server.outage,
  }).finally(() => server.close());
  expect(checks).toHaveLength(12);
});

describe('dtp participants', () => {
  let cluster;

  beforeAll(async () => {
    cluster = await makeCluster({ nodes: 1, config: { partitions: 16 } });
    await cluster.start();
    const resolve = (name) => JSON.stringify(createRequire(import.meta.url).resolve(name));
    const address = (port) => `host: '127.0.0.1', port: ${port}`;
    writeFileSync(
      path.join(cluster.directory, 'participants.cjs'),
      `const pg = new (require(${resolve('pg')}).Pool)({ ${address(servers.ports.postgres)}, user: 'postgres' });
       const maria = require(${resolve('mysql2')}).createPool({ ${address(servers.ports.mariadb)}, user: 'root', database: 'shop' });
       module.exports = [
         require(${resolve('dtp-cluster/participants/postgres')}).postgres(pg, { name: 'postgres' }),
         require(${resolve('dtp-cluster/participants/mysql')}).mysql(maria, { name: 'mariadb' }),
       ];`,
    );
  });

  const from = () => ['participants', '--from', path.join(cluster.directory, 'participants.cjs')];
  async function dtp(on, ...words) {
    const { code, stdout, stderr } = await on.dtp(...from(), '--json', ...words);
    expect(stderr).toBe('');
    const report = JSON.parse(stdout);
    return { ...report, code, states: report.open.map(({ state }) => state) };
  }

  const lost = () => Promise.reject(new Error('lost'));

  /** Leaves a prepared branch in each database, as a client that dies before or after the decision would. */
  async function strand(id, isCommitted) {
    const client = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
    const branches = {};
    const meet = barrier(2);
    const work = client.transaction(async (tx) => {
      for (const [name, { participant }] of Object.entries(kinds)) {
        const begin = async (branchName, context) => {
          const branch = await participant.begin((branches[name] = branchName), context);
          const prepare = () =>
            branch
              .prepare()
              .then(meet)
              .then(isCommitted ? undefined : lost);
          return { handle: branch.handle, prepare, release: () => branch.release() };
        };
        await (await tx.join({ name, begin, commit: lost, rollback: lost, pending: lost })).query(insert(id));
      }
    });
    await work.catch(() => {});
    await client.close();
    return branches;
  }
  const valuesOf = (id) => Promise.all(Object.keys(kinds).map((name) => valueOf(name, id)));

  it('lists branches with their age and reason, and recovers them', async () => {
    await strand('yes', true);
    await strand('no', false);
    const { stdout } = await cluster.dtp(...from());
    expect(stdout).toMatch(/mariadb +dtp_mariadb_\w+ +[\d.]+ s +yes +committing\n +The transaction committed/);
    expect(await dtp(cluster, '--recover')).toMatchObject({ code: 0, open: [], finished: { length: 4 } });
    expect([await valuesOf('yes'), await valuesOf('no')].flat()).toEqual([0, 0, undefined, undefined]);
    expect((await cluster.dtp('participants', '--recover')).code).toBe(64);
  });

  it.each([true, false])(
    'reports branches that were finished against the decision; committed: %s',
    async (isCommitted) => {
      const branches = await strand(`hand-${isCommitted}`, isCommitted);
      // This recovery makes the decisions final, but cannot carry them out.
      const client = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
      for (const [name, { participant }] of Object.entries(kinds)) {
        const pending = (prefix) => participant.pending(prefix);
        await client.participants.recover({ name, begin: lost, commit: lost, rollback: lost, pending });
      }
      await client.close();
      for (const [name, { pool, byHand }] of Object.entries(kinds)) {
        const finish = () =>
          pool.query(byHand(isCommitted ? 'ROLLBACK' : 'COMMIT', branches[name])).then(Boolean, () => false);
        await eventually('the connection has let go of the branch', finish);
      }
      expect(await dtp(cluster, '--recover')).toMatchObject({ code: 6, states: ['damaged', 'damaged'] });
      expect(await dtp(cluster, '--forget', ...Object.values(branches))).toMatchObject({ code: 0, open: [] });
    },
  );

  it('gives up branches without their participants, and still commits them if those return', async () => {
    const branches = Object.values(await strand('gone', true));
    const { code, stdout } = await cluster.dtp('participants', '--give-up', ...branches);
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(/Gave up dtp_\w+\. Its transaction committed[^]*No open/),
    ]);
    expect(await dtp(cluster, '--recover')).toMatchObject({ code: 0, open: [] });
    expect(await valuesOf('gone')).toEqual([0, 0]);
  });

  it('lists the branches of the earlier timeline after a restore, and does not touch them', async () => {
    const backup = path.join(cluster.directory, 'backup');
    await cluster.dtp('set', 'key', '1');
    expect((await cluster.dtp('backup', backup)).code).toBe(0);
    await strand('restored', true);
    // Restoring keys must not delete the decisions, or the last recovery would roll the branches back.
    expect((await cluster.dtp('restore-keys', backup, '--prefix', '[]', '--overwrite', '--delete-new')).code).toBe(0);
    const successor = await makeCluster({ nodes: 1, config: { partitions: 16 } });
    await successor.start();
    expect((await successor.dtp('restore-cluster', backup)).code).toBe(0);
    const states = ['other-timeline', 'other-timeline'];
    expect(await dtp(successor, '--recover')).toMatchObject({ code: 1, finished: [], states });
    await dtp(cluster, '--recover');
    expect(await valuesOf('restored')).toEqual([0, 0]);
  });
});
