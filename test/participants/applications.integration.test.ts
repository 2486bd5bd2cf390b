/** What applications put around a joined connection: ORMs, migration tools, PgBouncer and other services. */
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { createPool } from 'mysql2/promise';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { mariadbPool, postgresPool, SqlServers } from '../../bench/participants/sql-servers.ts';
import { open } from '../../client/index.ts';
import { http, TryRefused, xaService } from '../../client/participants/http.ts';
import { mysql } from '../../client/participants/mysql.ts';
import { knexOn } from '../../client/participants/orms.ts';
import { postgres } from '../../client/participants/postgres.ts';
import { prisma } from '../../client/participants/prisma.ts';
import { participantConformance } from '../../node/testing/index.ts';
import { eventually } from '../cluster/harness.ts';
import { requireLibrary } from '../libraries.ts';
import { orms, prismaClient, prismaPush } from './orms.ts';
import { serve, token } from './seats.ts';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-applications-'));
const pools = [];
const warnings = [];
const admin = {};
let servers;
let db;
let bouncerPort;

function target(dialect, options = {}, poolOptions = {}) {
  const isMysql = dialect === 'mysql';
  const login = isMysql
    ? { host: '127.0.0.1', port: servers.ports.mariadb, user: 'root', database: 'shop' }
    : { host: '127.0.0.1', port: servers.ports.postgres, user: 'postgres', database: 'postgres' };
  // Prisma recognizes only a pool of its own copy of pg.
  const pool = isMysql
    ? mariadbPool(servers.ports)
    : new (requireLibrary('pg').Pool)({ ...login, idleTimeoutMillis: 1_000, ...poolOptions });
  pools.push(pool);
  return { dialect, login, pool, participant: (isMysql ? mysql : postgres)(pool, { name: dialect, ...options }) };
}

const rowsOf = (result) => result.rows ?? result[0];
const idsIn = async (dialect) =>
  rowsOf(await admin[dialect].query('SELECT id FROM authors ORDER BY id')).map(({ id }) => id);
const countIn = (dialect) => async (id) => Number((await idsIn(dialect)).includes(id));
const insert = (id) => `INSERT INTO authors (id) VALUES ('${id}')`;
const run = (participant, use, options) => db.transaction(async (tx) => use(await tx.join(participant), tx), options);
const fail = () => Promise.reject(new Error('on purpose'));

beforeAll(async () => {
  process.on('warning', ({ message }) => warnings.push(message));
  servers = await SqlServers.startForTests();
  bouncerPort = await servers.startPgBouncer('postgres', 10);
  db = await open(directory, { timeoutMs: 60_000 });
  pools.push((admin.postgres = postgresPool(servers.ports)), (admin.mysql = mariadbPool(servers.ports)));
  await admin.mysql.query('CREATE TABLE authors (id varchar(64) PRIMARY KEY, n int NOT NULL DEFAULT 0)');
  await admin.postgres.query(`CREATE TABLE authors (id text PRIMARY KEY, n int NOT NULL DEFAULT 0);
    CREATE TABLE books (id text PRIMARY KEY, "authorId" text NOT NULL REFERENCES authors ON DELETE RESTRICT ON UPDATE CASCADE)`);
});

beforeEach(async () => {
  warnings.length = 0;
  await admin.postgres.query('DELETE FROM books; DELETE FROM authors');
  await admin.mysql.query('DELETE FROM authors');
});

afterAll(async () => {
  await db?.close();
  await Promise.allSettled(pools.map((pool) => pool.end()));
  await servers?.stop();
  rmSync(directory, { recursive: true });
});

const modes = [
  ['postgres', {}],
  ['postgres', { prepare: false }],
  ['mysql', {}],
];
const cases = Object.keys(orms).flatMap((name) =>
  modes.filter(([dialect]) => name !== 'Prisma' || dialect === 'postgres').map((mode) => [name, ...mode]),
);

describe.each(cases)('%s on %s %j', (name, dialect, options) => {
  let orm;
  const joined = (use) => run(orm.participant, async (sql, tx) => use(await orm.on(sql), tx));

  beforeAll(async () => {
    const own = target(dialect, options);
    orm = { ...own, ...(await orms[name](own)) };
  });
  afterAll(() => orm.close?.());

  it('commits, rolls back and retries, in concurrent transactions', async () => {
    let runs = 0;
    const write = (id, then) => joined((handle, tx) => orm.insert(handle, id).then(() => then(tx)));
    const outcomes = await Promise.allSettled([
      write('committed', (tx) => tx.set('orm', name)),
      write('thrown', fail),
      write('refused', (tx) => tx.add('credit', -1, { min: 0 })),
      joined(async (handle, tx) => {
        await orm.insert(handle, `run ${++runs}`);
        await tx.get('contended');
        if (runs === 1) await db.set('contended', name);
      }),
      orm.values(orm.outside, '1 AS one'),
    ]);
    expect(outcomes.map(({ reason }) => reason?.code ?? reason?.message).join()).toBe(',on purpose,bound-crossed,,');
    expect([await idsIn(dialect), await db.get('orm')]).toEqual([['committed', 'run 2'], name]);
  });

  it('nests its own transactions, and ends with the branch', async () => {
    const { handle: kept } = await joined(async (handle) => {
      await orm.nest(handle, (inner) => orm.insert(inner, 'a'));
      await expect(orm.nest(handle, (inner) => orm.insert(inner, 'b').then(fail))).rejects.toThrow('on purpose');
      await orm.insert(handle, 'c');
      return { handle };
    });
    await expect(joined((handle) => orm.nest(handle, (inner) => orm.insert(inner, 'd')).then(fail))).rejects.toThrow(
      'on purpose',
    );
    const late = await orm.insert(kept, 'e').catch((error) => error);
    expect(`${late.message} ${late.cause?.message}`).toMatch(/after its transaction|committed transaction/);
    expect(await idsIn(dialect)).toEqual(['a', 'c']);
  });

  it('nests through a second object on the same connection', async () => {
    await run(orm.participant, async (sql) => {
      const work = (inner) => orm.insert(inner, 'a').then(async () => orm.nest(await orm.on(sql), fail));
      await expect(orm.nest(await orm.on(sql), work)).rejects.toThrow(/on purpose|Concurrent nested/);
    });
    expect(await idsIn(dialect)).toEqual([]);
  });

  it('converts values as on its pool, which only strict: false lets the function use', async () => {
    const columns = "9007199254740993 AS big, DATE '2024-02-29' AS date, TIMESTAMP '2024-02-29 12:00:00' AS time";
    await orm.insert(orm.outside, 'a');
    const own = target(dialect, { ...options, strict: false });
    const lenient = { ...own, ...(await orms[name](own)) };
    onTestFinished(() => lenient.close?.());
    const [inside, outside] = await run(lenient.participant, async (sql) =>
      Promise.all([await lenient.on(sql), lenient.outside].map((on) => lenient.values(on, columns))),
    );
    expect([inside.length, inside, warnings]).toEqual([1, outside, []]);
  });

  it('refuses a write through that pool, but not that of another caller', async () => {
    const own = target(dialect, options);
    const strict = { ...own, ...(await orms[name](own)) };
    onTestFinished(() => strict.close?.());
    const write = (id, more) =>
      run(strict.participant, async (sql) => strict.insert(await strict.on(sql), id).then(more));
    await Promise.all([write('a'), strict.insert(strict.outside, 'b')]);
    await expect(write('c', () => strict.insert(strict.outside, 'd').catch(() => {}))).rejects.toThrow(
      'also used the pool',
    );
    expect(await idsIn(dialect)).toEqual(['a', 'b']);
  });
});

it('checks the use of the pool in every function, also before the join', async () => {
  const { pool, participant } = target('postgres');
  await expect(run(participant, () => pool.query(insert('a')))).rejects.toMatchObject({ code: 'invalid-argument' });
  await expect(db.transaction((tx) => pool.query('SELECT').then(() => tx.join(participant)))).rejects.toThrow(
    'also used',
  );
  await db.transaction(() => pool.query(insert('b')));
  expect(await idsIn('postgres')).toEqual(['b']);
});

it('does not blame a function for the connection that MySQL’s pool opens for a waiting caller', async () => {
  const { login } = target('mysql');
  const pool = createPool({ ...login, connectionLimit: 2 });
  pools.push(pool);
  const participant = mysql(pool, { name: 'mysql' });
  await run(participant, () => {});
  const borrowed = await pool.getConnection();
  const joined = Promise.withResolvers();
  const waiting = joined.promise.then(() => pool.query(insert('a')));
  await run(participant, async (sql) => {
    joined.resolve();
    await sql.query(insert('b'));
    borrowed.destroy();
    await waiting;
  });
  expect(await idsIn('mysql')).toEqual(['a', 'b']);
});

it.each(['postgres', 'mysql'])(
  'refuses the pool of %s in an inner transaction and in an xaService',
  async (dialect) => {
    const { pool, participant } = target(dialect);
    const inner = () => db.transaction(() => pool.query(insert('a'))).catch(() => {});
    await expect(run(participant, inner)).rejects.toThrow('also used the pool');
    const errors = [];
    const handler = async (sql, id) => void (await (id === 'pool' ? pool : sql).query(insert(id)));
    const server = await serve(
      xaService(participant, handler, { token, onError: (error) => errors.push(error.message) }).listener,
    );
    const own = await open(':memory:', { timeoutMs: 60_000 });
    onTestFinished(() => own.close().then(() => server.close()));
    const remote = http(server.url, { name: 'strict', token });
    const call = (...ids) =>
      own.transaction(async (tx) => {
        for (const id of ids) await (await tx.join(remote)).call(id);
      });
    await expect(call('pool')).rejects.toThrow('500');
    await expect(call('b', 'pool')).rejects.toThrow('500');
    await call('c', 'd');
    expect(errors).toEqual(Array(2).fill(expect.stringContaining('also used the pool')));
    expect(await idsIn(dialect)).toEqual(['c', 'd']);
  },
);

it('refuses an ORM with another search path each time', async () => {
  const own = target('postgres');
  const knex = requireLibrary('knex')({ client: 'pg', connection: own.login, searchPath: ['information_schema'] });
  onTestFinished(() => knex.destroy());
  for (let i = 0; i < 2; i++)
    await expect(run(own.participant, (sql) => knexOn(sql, knex))).rejects.toThrow('differ in');
});

describe.each(modes)('nested transactions on %s %j', (dialect, options) => {
  const script = (statements, more) =>
    run(target(dialect, { ...options, ...more }).participant, async (sql) => {
      for (const step of statements) await Promise.allSettled([step].flat().map((text) => sql.query(text)));
    });

  it('become savepoints in any spelling, and survive a failed statement', async () => {
    const inner = ['/* a */ Start\nTransaction;', insert('b'), insert('a'), 'rollback work -- b'];
    const strict = 'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE';
    await script([strict, 'BEGIN', insert('a'), ...inner, insert('c'), 'COMMIT'], { isolation: 'serializable' });
    expect(await idsIn(dialect)).toEqual(['a', 'c']);
  });

  it.each([
    ['commits for you', ['BEGIN', 'COMMIT', 'COMMIT']],
    ['commits for you', ['BEGIN', 'COMMIT AND CHAIN']],
    ['still open', ['BEGIN']],
    ["isolation: 'serializable'", ['BEGIN', 'SET TRANSACTION ISOLATION LEVEL SERIALIZABLE', 'ROLLBACK']],
    ['one after another', [['BEGIN', 'BEGIN'], 'COMMIT', 'ROLLBACK']],
  ])('are refused: %s', async (message, statements) => {
    await expect(script([insert('a'), ...statements])).rejects.toThrow(message);
    expect(await idsIn(dialect)).toEqual([]);
  });
});

it('keeps no locks of nested transactions that rolled back', () =>
  run(target('postgres').participant, async (sql) => {
    for (const id of 'abc') for (const text of ['BEGIN', insert(id), 'ROLLBACK']) await sql.query(text);
    const locks = await sql.query("SELECT FROM pg_locks WHERE locktype = 'transactionid' AND pid = pg_backend_pid()");
    expect(locks.rowCount).toBe(1);
  }));

it('names mistakes in the set-up of an ORM', async () => {
  const { participant, pool, login } = target('postgres');
  expect(() => prisma(participant, prismaClient(pool))).toThrow('and a function');
  await expect(
    run(
      prisma(participant, () => prismaClient(target('postgres').pool)),
      fail,
    ),
  ).rejects.toThrow('connections of its own');
  await expect(run(prisma(target('mysql').participant, prismaClient), fail)).rejects.toThrow('only with PostgreSQL');
  expect(() => xaService(target('postgres', { prepare: false }).participant, fail)).toThrow('that prepares');
  let inner;
  prisma(participant, (config) => (inner = prismaClient(config)));
  await expect(inner.author.count()).rejects.toThrow('used directly');
  const knex = requireLibrary('knex')({ client: 'pg', connection: login });
  await expect(run(target('mysql').participant, (sql) => knexOn(sql, knex))).rejects.toThrow('needs mysql');
  await expect(run(participant, async (sql) => (await knexOn(sql, knex)).commit())).rejects.toThrow('commits for you');
  await knex.destroy();
});

it('Prisma Migrate sees no drift, and a marker table keeps its identity when it is moved', async () => {
  const { participant, pool } = target('postgres');
  const identity = await participant.identity();
  const push = await prismaPush(pool);
  expect(await push()).toMatchObject({ executedSteps: 0, warnings: [] });
  await pool.query('ALTER TABLE dtp_markers.dtp_branches SET SCHEMA public');
  expect((await push()).warnings).toEqual([expect.stringContaining('drop the `dtp_branches` table')]);
  const older = target('postgres').participant;
  expect(await older.identity()).toBe(identity);
  await pool.query('ALTER TABLE dtp_branches SET SCHEMA dtp_markers');
  await older.pending('dtp_');
  expect(await older.identity()).toBe(identity);
});

it('a marker table that is moved while recovery looks for it is not created again', async () => {
  const { participant } = target('postgres');
  const identity = await participant.identity();
  const { prototype } = requireLibrary('pg').Client;
  const { query } = prototype;
  const spy = vi.spyOn(prototype, 'query').mockImplementation(function (text, ...rest) {
    const result = query.call(this, text, ...rest);
    if (!String(text).includes('FROM pg_class WHERE oid =')) return result;
    spy.mockRestore();
    return result.finally(() => admin.postgres.query('ALTER TABLE dtp_markers.dtp_branches SET SCHEMA public'));
  });
  await Promise.allSettled([participant.pending('dtp_')]);
  await eventually(
    'it is moved',
    async () => (await admin.postgres.query("SELECT to_regclass('public.dtp_branches') AS t")).rows[0].t !== null,
  );
  await participant.pending('dtp_');
  expect(await participant.identity()).toBe(identity);
  await admin.postgres.query('ALTER TABLE dtp_branches SET SCHEMA dtp_markers');
});

describe.each(['session', 'transaction'])('PgBouncer in %s mode', (database) => {
  const pooled = (options) => target('postgres', options, { port: bouncerPort, database, max: 4 });

  it('conforms', async () => {
    const subject = {
      create: () => pooled().participant,
      write: (sql, id) => sql.query(insert(id)),
      count: countIn('postgres'),
    };
    expect(await participantConformance(subject)).toHaveLength(11);
  });

  it.each(modes.filter(([dialect]) => dialect === 'postgres'))(
    'serves contended transactions on %s %j',
    async (_, options) => {
      const { participant, pool } = pooled(options);
      await Promise.all([pool.query(insert('hot')), db.set('left', 8)]);
      const take = (sql, tx) => sql.query('UPDATE authors SET n = n + 1').then(() => tx.add('left', -1, { min: 0 }));
      await Promise.allSettled(Array.from({ length: 12 }, () => run(participant, take)));
      const { rows } = await pool.query("SELECT n, current_setting('lock_timeout') AS timeout FROM authors");
      expect([rows, await db.get('left')]).toEqual([[{ n: 8, timeout: '0' }], 0]);
      expect(await db.participants.recover(participant)).toMatchObject({ open: [], failures: [] });
    },
  );
});

describe.each([
  ['postgres', 'mysql'],
  ['mysql', 'postgres'],
])('an xaService on %s, called by a service on %s', (dialect, callerDialect) => {
  const name = `xa-${dialect}`;
  const branchAt = (ms) => `dtp_${name}_${'0'.repeat(12)}_${ms.toString(36).padStart(9, '0')}${'0'.repeat(13)}`;
  const handler = async (sql, text) =>
    text === 'refuse' ? Promise.reject(new TryRefused('No.')) : rowsOf(await sql.query(text));
  const start = () => xaService(target(dialect, { lockTimeoutMs: 200 }).participant, handler, { token });
  let instances;
  let route;
  let server;
  let remote;

  beforeAll(async () => {
    instances = [start(), start()];
    server = await serve((request, response) => instances[route(request.url)].listener(request, response));
    remote = http(server.url, { name, token });
  });
  beforeEach(() => void (route = () => 0));
  afterAll(() => server.close());

  it.each(['try', 'call'])('conforms with %s', async (method) => {
    // After a try, another process finishes the branch.
    if (method === 'try') route = (url) => Number(url.endsWith('try'));
    const write = (service, id) => service[method](insert(id));
    expect(
      await participantConformance({ create: () => remote, write, count: countIn(dialect), outage: server.outage }),
    ).toHaveLength(12);
  });

  it('commits or rolls back several calls, which see each other, with the database of the caller', async () => {
    const own = target(callerDialect).participant;
    const order = (id, then) =>
      run(remote, async (service, tx) => {
        await (await tx.join(own)).query(insert(id));
        await expect(service.call('refuse')).rejects.toThrow(TryRefused);
        await Promise.all([service.call(insert(id)), service.call('UPDATE authors SET n = n + 1')]);
        return then(service, tx);
      });
    expect(await order('a', (service) => service.call('SELECT n FROM authors'))).toEqual([{ n: 1 }]);
    await expect(order('b', fail)).rejects.toThrow('on purpose');
    await expect(order('c', (_, tx) => tx.add('credit', -1, { min: 0 }))).rejects.toThrow('min');
    await expect(order('d', (service) => service.call('refuse').catch(() => {}))).rejects.toThrow('No.');
    route = (url) => Number(url.endsWith('prepare'));
    await expect(order('e', () => {})).rejects.toThrow('route by the header dtp-branch');
    expect([await idsIn(dialect), await idsIn(callerDialect), await remote.pending('')]).toEqual([['a'], ['a'], []]);
  });

  it('frees the locks of a dead caller at its deadline, and makes a blocked caller run again', async () => {
    await instances[0].respond('call', { branch: branchAt(Date.now()), payload: insert('a'), timeoutMs: 1_500 });
    let runs = 0;
    await run(remote, (service) => (runs++, service.call(insert('a'))));
    expect([runs > 1, await idsIn(dialect)]).toEqual([true, ['a']]);
  });

  it('commits after a crash of its database, never commits a try twice, and deletes old markers', async () => {
    const branch = branchAt(Date.now());
    const old = branchAt(Date.now() - 31 * 86_400_000);
    const stateOf = async (service, action, body) => (await service.respond(action, body)).body.state;
    await instances[0].respond('try', { branch: old, payload: insert('a') });
    expect(await stateOf(instances[0], 'confirm', { branch: old })).toBe('confirmed');
    await instances[0].respond('try', { branch, payload: insert('b') });
    await servers.kill(dialect === 'mysql' ? 'mariadb' : dialect);
    await servers.restart(dialect === 'mysql' ? 'mariadb' : dialect);
    const restarted = start();
    expect(await stateOf(restarted, 'confirm', { branch })).toBe('confirmed');
    await eventually(
      'the old marker is deleted',
      async () => (await stateOf(restarted, 'confirm', { branch: old })) === 'cancelled',
    );
    await expect(restarted.respond('try', { branch, payload: insert('c') })).rejects.toThrow(/duplicate/i);
    expect(await idsIn(dialect)).toEqual(['a', 'b']);
  });
});
