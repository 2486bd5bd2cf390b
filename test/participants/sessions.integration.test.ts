/** Joined transactions and their recovery under the roles, settings and failures of real servers. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { drizzle } from 'drizzle-orm/node-postgres';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { mariadbPool, postgresPool, SqlServers } from '../../bench/participants/sql-servers.ts';
import { open } from '../../client/index.ts';
import { postgresStore, tccService, TryRefused } from '../../client/participants/http.ts';
import { mysql } from '../../client/participants/mysql.ts';
import { postgres } from '../../client/participants/postgres.ts';
import { eventually } from '../cluster/harness.ts';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-sessions-'));
const data = path.join(directory, 'data');
const pools = [];
let servers;
let db;
let id = 0;

const keep = (pool) => (pools.push(pool), pool);
const pg = {
  make: (pool) => postgres(pool, { name: 'shop' }),
  pool: ({ size = 10, ...options } = {}) => keep(postgresPool(servers.ports, { max: size, ...options })),
  rows: async (text) => (await pg.admin.query(text)).rows,
  sleep: 'SELECT pg_sleep(50)',
};
const maria = {
  make: (pool) => mysql(pool, { name: 'stock' }),
  pool: ({ size = 10, ...options } = {}) => keep(mariadbPool(servers.ports, { connectionLimit: size, ...options })),
  rows: async (text) => (await maria.admin.query(text))[0],
  sleep: 'SELECT SLEEP(50)',
};
const increment = (row = id) => `UPDATE counters SET n = n + 1 WHERE id = ${row}`;
const valueIn = async (kind) => (await kind.rows(`SELECT n FROM counters WHERE id = ${id}`))[0].n;
const run = (participant, use, options) => db.transaction(async (tx) => use(await tx.join(participant), tx), options);
const lost = () => Promise.reject(new Error('lost'));
const clean = { open: [], failures: [] };

/** Commits a transaction and leaves its branch prepared. `isConnected`: the server does not notice that the client is gone. */
async function strand(participant, { isConnected = false } = {}) {
  const client = await open(data, { timeoutMs: 60_000 });
  const begin = async (name, context) => {
    const branch = await participant.begin(name, context);
    return { handle: branch.handle, prepare: () => branch.prepare(), release: () => isConnected || branch.release() };
  };
  const identity = () => participant.identity();
  const doomed = { name: participant.name, begin, identity, commit: lost, rollback: lost, pending: lost };
  await client.transaction(async (tx) => (await tx.join(doomed)).query(increment()));
  await client.close();
}

beforeAll(async () => {
  servers = await SqlServers.startForTests();
  for (const kind of [pg, maria]) {
    kind.admin = kind.pool();
    await kind.rows('CREATE TABLE counters (id int PRIMARY KEY, n int)');
    await kind.rows(`INSERT INTO counters VALUES ${Array.from({ length: 100 }, (_, row) => `(${row}, 0)`).join()}`);
    // Where version 0.3.0 created the table.
    if (kind === pg) await postgres(pg.admin, { name: 'shop', table: 'public.dtp_branches' }).identity();
    await kind.make(kind.admin).identity();
  }
  await pg.rows(`CREATE ROLE member; CREATE ROLE app LOGIN IN ROLE member; CREATE ROLE stranger LOGIN;
    GRANT ALL ON counters, dtp_branches TO member`);
});

beforeEach(async () => {
  id++;
  db = await open(data, { timeoutMs: 60_000 });
});

afterEach(() => db.close());

afterAll(async () => {
  await Promise.allSettled(pools.map((pool) => pool.end()));
  await servers?.stop();
  rmSync(directory, { recursive: true });
});

describe.each([
  ['PostgreSQL', pg],
  ['MariaDB', maria],
])('%s', (_, kind) => {
  it('recovers while the whole pool waits for the branch', async () => {
    await strand(kind.make(kind.pool()));
    const pool = kind.pool({ size: 2 });
    const waiting = [1, 2, 3].map(() => pool.query(increment()));
    await eventually('the branch is finished', async () => {
      const { open, failures } = await db.participants.recover(kind.make(pool));
      return open.length + failures.length === 0;
    });
    await Promise.all(waiting);
    expect(await valueIn(kind)).toBe(4);
  });

  it('ends a statement with its call', async () => {
    const controller = new AbortController();
    const use = async (sql) => {
      await sql.query(increment());
      setTimeout(() => controller.abort(), 100);
      await sql.query(kind.sleep);
    };
    await expect(run(kind.make(kind.pool({ size: 1 })), use, { signal: controller.signal })).rejects.toThrow(
      'AbortSignal',
    );
    const lock = () => kind.rows(`SELECT n FROM counters WHERE id = ${id} FOR UPDATE NOWAIT`);
    await eventually('the row is free', () => lock().then(Boolean, () => false), 3_000);
    expect(await valueIn(kind)).toBe(0);
  });
});

describe('PostgreSQL', () => {
  it.each(['dtp_branches', 'counters'])('recovers while a schema change of %s waits for the branch', async (table) => {
    await strand(pg.make(pg.pool()));
    const change = pg.rows(`VACUUM FULL ${table}`);
    await eventually(
      'the change waits',
      async () => (await pg.rows('SELECT FROM pg_locks WHERE NOT granted')).length > 0,
    );
    expect(await db.participants.recover(pg.make(pg.pool()))).toMatchObject({ ...clean, finished: { length: 1 } });
    await change;
    expect(await valueIn(pg)).toBe(1);
  });

  it.each(['SET LOCAL ROLE member', 'SET ROLE member'])('commits after %s, and restores the role', async (change) => {
    const pool = pg.pool({ user: 'app', size: 1 });
    await run(pg.make(pool), (sql) => sql.query(`${change}; ${increment()}`));
    expect([await valueIn(pg), (await pool.query('SELECT current_user')).rows]).toEqual([1, [{ current_user: 'app' }]]);
  });

  it('runs deferred triggers under the role of the function', async () => {
    await pg.rows(`CREATE TABLE notes (n int); GRANT ALL ON notes TO member;
      CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'run by %', current_user; END $$;
      CREATE CONSTRAINT TRIGGER late AFTER INSERT ON notes INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION tell()`);
    const use = (sql) => sql.query('SET LOCAL ROLE member; INSERT INTO notes VALUES (1)');
    await expect(run(pg.make(pg.pool({ user: 'app' })), use)).rejects.toThrow('run by member');
  });

  it('recovers the branch of a role that the user belongs to, in read-only sessions', async () => {
    await strand(pg.make(pg.pool({ user: 'app', options: '-c role=member' })));
    const pool = pg.pool({ user: 'app', size: 1, options: '-c default_transaction_read_only=on' });
    expect(await db.participants.recover(pg.make(pool))).toMatchObject(clean);
    expect([await valueIn(pg), (await pool.query('SELECT current_user')).rows]).toEqual([1, [{ current_user: 'app' }]]);
  });

  it('recovers across search paths, and ignores the table of a less privileged user', async () => {
    await pg.rows('CREATE SCHEMA web; CREATE SCHEMA bait AUTHORIZATION stranger');
    await postgres(pg.pool({ user: 'stranger' }), { name: 'shop', table: 'bait.dtp_branches' }).identity();
    const web = postgres(pg.pool(), { name: 'shop', table: 'web.dtp_branches' });
    await strand(web);
    const other = pg.make(pg.pool());
    expect(await db.participants.recover(other)).toMatchObject(clean);
    expect(other.otherIdentities()).toEqual([await web.identity()]);
    expect([await valueIn(pg), (await pg.rows('SELECT FROM web.dtp_branches')).length]).toEqual([1, 1]);
  });

  it('keeps a stricter statement_timeout', async () => {
    const show = (options) =>
      run(pg.make(pg.pool({ options })), async (sql) => (await sql.query('SHOW statement_timeout')).rows[0]);
    expect(await show('-c statement_timeout=1500')).toEqual({ statement_timeout: '1500ms' });
    expect((await show('-c statement_timeout=1h')).statement_timeout).toMatch(/^6\d+m?s$/);
  });

  it('turns the transactions of a service’s handlers into savepoints', async () => {
    const nested = (sql, after) => drizzle(sql).transaction((orm) => orm.execute(increment()).then(after));
    const service = tccService(postgresStore(pg.pool(), 'bank'), {
      async try(sql, mode) {
        if (mode === 'commit') return void (await sql.query(`${increment()}; COMMIT`).catch(() => {}));
        await nested(sql, lost).catch(() => {});
        if (mode === 'refuse') await nested(sql).then(() => Promise.reject(new TryRefused('No.')));
      },
      confirm: (sql) => nested(sql).then(() => sql.query('SELECT pg_sleep(0.05)')),
      cancel: () => {},
    });
    await expect(service.respond('try', { branch: 'a', payload: 'commit' })).rejects.toThrow('cannot run this COMMIT');
    expect(await service.respond('try', { branch: 'b', payload: 'refuse' })).toMatchObject({ status: 409 });
    await service.respond('try', { branch: 'c' });
    await Promise.all([1, 2, 3].map(() => service.respond('confirm', { branch: 'c' })));
    expect(await valueIn(pg)).toBe(1);
  });

  it('dtp participants --recover --watch finishes branches until it is stopped', async () => {
    const resolve = (name) => JSON.stringify(createRequire(import.meta.url).resolve(name));
    const file = path.join(directory, 'participants.cjs');
    writeFileSync(
      file,
      `const pool = new (require(${resolve('pg')}).Pool)({ host: '127.0.0.1', port: ${servers.ports.postgres}, user: 'postgres' });
       exports.shop = require(${resolve('dtp-cluster/participants/postgres')}).postgres(pool, { name: 'shop' });`,
    );
    await strand(pg.make(pg.pool()));
    const words = ['participants', '--data', data, '--from', file, '--recover', '--watch', '--json'];
    const child = spawn(process.execPath, ['dist/client/cli/main.js', ...words], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    const exited = once(child, 'exit');
    const [line] = await Promise.race([once(child.stdout, 'data'), exited]).finally(() => child.kill('SIGTERM'));
    expect(JSON.parse(String(line))).toMatchObject({ participant: 'shop', decision: 'commit' });
    expect([await exited, await valueIn(pg)]).toEqual([[0, null], 1]);
  });
});

describe('MariaDB', () => {
  it('recovers a branch whose connection stays open', async () => {
    await strand(maria.make(maria.pool()), { isConnected: true });
    const pool = maria.pool().on('connection', (each) => each.query('SET sql_safe_updates = 1'));
    expect(await db.participants.recover(maria.make(pool))).toMatchObject(clean);
    expect([await valueIn(maria), (await maria.rows('SELECT 1 FROM dtp_branches')).length]).toEqual([1, 1]);
  });

  it('runs again after a deadlock that a procedure caught', async () => {
    await maria.rows(
      `CREATE PROCEDURE quiet() BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION DO 0; ${increment(99)}; END`,
    );
    const rival = await maria.pool().getConnection();
    let runs = 0;
    await run(maria.make(maria.pool()), async (sql) => {
      await sql.query(increment());
      if (++runs === 1) {
        // The server keeps the larger transaction.
        for (const text of ['BEGIN', 'UPDATE counters SET n = 9 WHERE id > 50']) await rival.query(text);
        void rival.query(increment()).then(() => rival.query('ROLLBACK'));
        const waits = "SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO LIKE 'UPDATE%'";
        await eventually('the rival waits', async () => (await maria.rows(waits)).length > 0);
      }
      await sql.query('CALL quiet()');
    });
    rival.release();
    expect([runs, await valueIn(maria)]).toEqual([2, 1]);
  });

  it('tells NOWAIT from a lock timeout, whatever comments and strings say', async () => {
    const stock = maria.make(maria.pool());
    const select = `SELECT n FROM counters WHERE id = ${id}`;
    await run(stock, async (holder) => {
      await holder.query(increment());
      const attempt = (text) => run(stock, (sql) => sql.query(text), { maxAttempts: 1, timeoutMs: 4_000 });
      await expect(attempt(`${select} FOR UPDATE /* a */ NOWAIT; -- route`)).rejects.toThrow(/^(Lock wait|Statement)/);
      await expect(attempt(`${select} FOR UPDATE # for update nowait`)).rejects.toMatchObject({ code: 'conflict' });
    });
  });

  it('calls callbacks', async () => {
    const answers = await run(maria.make(maria.pool()), async (sql) => {
      const call = (...args) => new Promise((resolve) => sql.execute(...args, (error, rows) => resolve(error ?? rows)));
      return [await call('SELECT ? AS n', ['a']), (await call('SELECT * FROM missing')).code];
    });
    expect(answers).toEqual([[{ n: 'a' }], 'ER_NO_SUCH_TABLE']);
  });

  it('warns of a MyISAM change that survives a rollback', async () => {
    await maria.rows('CREATE TABLE legacy (n int) ENGINE = MyISAM');
    onTestFinished(() => maria.rows('DROP TABLE legacy'));
    const warnings = [];
    const listen = ({ message }) => warnings.push(message);
    process.on('warning', listen);
    const stock = mysql(maria.pool(), { name: 'stock', lockTimeoutMs: 60_000, strict: false });
    await expect(run(maria.make(maria.pool()), () => {})).rejects.toThrow('shop.legacy (MyISAM)');
    const write = (sql) => sql.query('INSERT INTO legacy VALUES (1)');
    await expect(run(stock, (sql) => write(sql).then(lost))).rejects.toThrow('lost');
    // This one is rolled back after it was prepared.
    await expect(run(stock, (sql, tx) => write(sql).then(() => tx.add('n', -1, { min: 0 })))).rejects.toThrow('min');
    await eventually(
      'both are reported',
      () => warnings.filter((text) => text.includes('MyISAM, remain')).length === 2,
      2_000,
    );
    process.off('warning', listen);
  });

  it('with strict: false, warns of a server that does not flush', async () => {
    await maria.rows('SET GLOBAL innodb_flush_log_at_trx_commit = 0');
    onTestFinished(() => maria.rows('SET GLOBAL innodb_flush_log_at_trx_commit = 1'));
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    expect(await run(mysql(maria.pool(), { name: 'stock', strict: false }), () => 'done')).toBe('done');
    expect(warn.mock.calls.join().match(/innodb_flush_log_at_trx_commit is 0/g)).toHaveLength(1);
  });

  it('begins no branch on a server that does not flush, but still recovers', async () => {
    const pool = maria.pool();
    const stock = mysql(pool, { name: 'stock' });
    await strand(stock);
    await maria.rows('SET GLOBAL innodb_flush_log_at_trx_commit = 2');
    onTestFinished(() => maria.rows('SET GLOBAL innodb_flush_log_at_trx_commit = 1'));
    await expect(run(stock, () => {})).rejects.toThrow('innodb_flush_log_at_trx_commit is 2');
    const settings = 'SELECT @@lock_wait_timeout AS n, @@wait_timeout AS idle';
    expect((await pool.query(settings))[0]).toEqual(await maria.rows(settings));
    expect(await db.participants.recover(stock)).toMatchObject({ failures: [] });
    expect(await valueIn(maria)).toBe(1);
  });

  it('with strict: true, begins no branch beside such a table in another database, but still recovers', async () => {
    const stock = mysql(maria.pool(), { name: 'stock', strict: true });
    await strand(stock);
    await maria.rows('CREATE DATABASE attic');
    await maria.rows('CREATE TABLE attic.cache (n int) ENGINE = MEMORY');
    expect(await db.participants.recover(stock)).toMatchObject({ failures: [] });
    const write = () => run(stock, (sql) => sql.query('INSERT INTO attic.cache VALUES (1)'));
    await expect(write()).rejects.toThrow('attic.cache (MEMORY)');
    await run(maria.make(maria.pool()), () => {});
    await maria.rows('ALTER TABLE attic.cache ENGINE = InnoDB');
    await write();
    expect([await valueIn(maria), await maria.rows('SELECT n FROM attic.cache')]).toEqual([1, [{ n: 1 }]]);
  });
});
