/** A PostgreSQL with default settings and SQLite decide the transactions of an embedded database. */
import { mkdtempSync, rmSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { postgresPool, SqlServers } from '../../bench/participants/sql-servers.ts';
import { open, queue, type Database } from '../../client/index.ts';
import { postgres, type JoinedPostgres } from '../../client/participants/postgres.ts';
import { sqlite } from '../../client/participants/sqlite.ts';
import { participantConformance } from '../../node/testing/index.ts';
import { openBooks, openSqlite, type Place } from '../../bench/participants/deciders.ts';
import { runDyingClient } from '../../bench/participants/dying-client.ts';
import { requireLibrary } from '../libraries.ts';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-deciding-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

async function inMemory(): Promise<Database> {
  const db = await open(':memory:', { timeoutMs: 60_000 });
  onTestFinished(() => db.close());
  return db;
}

async function conformance(place: Place): Promise<string[]> {
  const all = [await openBooks(place), await openBooks(place)];
  onTestFinished(() => Promise.all(all.map((books) => books.close())));
  const participants = all.map(({ participant }) => participant);
  const count = async (id: string): Promise<number> => Number((await all[0].ids()).includes(id));
  return participantConformance({ create: () => participants.pop(), write: all[0].insert, count });
}

describe('PostgreSQL', () => {
  let servers: SqlServers;
  beforeAll(async () => void (servers = await SqlServers.start()));
  afterAll(() => servers?.stop());

  async function setUp() {
    const pool = postgresPool(servers.ports);
    onTestFinished(() => pool.end());
    const db = await inMemory();
    const billing = postgres(pool, { name: 'billing', prepare: false });
    const run = (work: (sql: JoinedPostgres) => unknown): Promise<unknown> =>
      db.transaction((tx) => (tx.add('n', 1), tx.join(billing).then(work)));
    return { db, pool, run };
  }

  it('conforms', async () => expect(await conformance({ kind: 'postgres', ports: servers.ports })).toHaveLength(2));

  it('needs the option, and then allows NOTIFY and temporary tables', async () => {
    const { db, pool, run } = await setUp();
    const refused = (await inMemory()).transaction((tx) => tx.join(postgres(pool, { name: 'billing' })));
    await expect(refused).rejects.toMatchObject({
      code: 'not-supported',
      message: expect.stringContaining('prepare: false'),
    });
    const listener = await pool.connect();
    const notified = new Promise((resolve) => listener.on('notification', resolve));
    await listener.query('LISTEN news');
    await run((sql) =>
      sql.query("CREATE TEMP TABLE t (n int) ON COMMIT DROP; INSERT INTO t VALUES (1); NOTIFY news, 'paid'"),
    );
    expect([await notified, await db.get('n')]).toMatchObject([{ payload: 'paid' }, 1]);
    listener.release();
  });

  it('counts a failed statement against a job, but not a broken connection', async () => {
    const { db, run } = await setUp();
    const statements = ['SELECT pg_terminate_backend(pg_backend_pid())', 'SELECT 1/0', 'SELECT 1'];
    const id = await db.enqueue(queue('bills'), null);
    const handler = (job) => run((sql) => sql.query(statements[job.attempt - 1]));
    const worker = db.work(queue('bills'), handler, { maxAttempts: 1, backoffMs: 1, onError() {} });
    await worker.idle();
    await worker.stop();
    expect((await db.queues.deadLetter('bills', id)).errors.at(-1).message).toContain('division by zero');
  });

  it('frees the keys if COMMIT fails, and runs again after a serialization failure', async () => {
    const { db, pool, run } = await setUp();
    await pool.query(`
      CREATE TABLE late (n int UNIQUE DEFERRABLE INITIALLY DEFERRED);
      CREATE FUNCTION clash() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE serialization_failure; END $$;
      CREATE CONSTRAINT TRIGGER clash AFTER INSERT ON late INITIALLY DEFERRED FOR EACH ROW WHEN (new.n = 0) EXECUTE FUNCTION clash()`);
    await expect(run((sql) => sql.query('INSERT INTO late VALUES (1), (1)'))).rejects.toMatchObject({ code: '23505' });
    await expect(run((sql) => sql.query('SELECT 1/0').catch(() => {}))).rejects.toThrow('its error was caught');
    let runs = 0;
    await run((sql) => sql.query('INSERT INTO late VALUES ($1)', [runs++]));
    expect([await db.get('n'), (await pool.query('SELECT n FROM late')).rows]).toEqual([1, [{ n: 1 }]]);
  });

  it('flushes its commit although the function has turned that off', async () => {
    const { pool, run } = await setUp();
    const { rows } = await run((sql) =>
      sql.query("SELECT set_config('synchronous_commit', 'off', true), pg_current_wal_insert_lsn() AS at"),
    );
    expect((await pool.query('SELECT pg_current_wal_flush_lsn() > $1 AS ok', [rows[0].at])).rows).toEqual([
      { ok: true },
    ]);
  });

  it.each([
    ['held', undefined],
    ['committed', true],
  ] as const)('decides after SIGKILL of an embedded program at "%s"', async (step, expected) => {
    const [cluster, place] = [path.join(directory, step), { kind: 'postgres', ports: servers.ports } as const];
    expect(await runDyingClient({ cluster, places: [place], step, id: step })).toBe('SIGKILL');
    const [db, books] = [await open(cluster), await openBooks(place)];
    onTestFinished(() => db.close().then(books.close));
    await expect(db.get(['postgres', step], { timeoutMs: 300 })).rejects.toMatchObject({ code: 'deadline-exceeded' });
    db.participants.add(books.participant);
    expect(await db.get(['postgres', step], { timeoutMs: 60_000 })).toBe(expected);
    expect((await books.ids()).includes(step)).toBe(expected === true);
  });
});

describe.each(['better-sqlite3', ...(isBuiltin('node:sqlite') ? ['node:sqlite'] : [])])('%s', (kind) => {
  const driver = requireLibrary.resolve(kind);
  let files = 0;
  const newFile = (): string => path.join(directory, `${kind.slice(0, 4)}${files++}.db`);

  async function setUp(mode = 'wal') {
    const database = openSqlite(driver, newFile());
    onTestFinished(() => void database.close());
    database.exec(
      `PRAGMA journal_mode = ${mode}; PRAGMA synchronous = OFF; CREATE TABLE t (n int UNIQUE ON CONFLICT ROLLBACK)`,
    );
    const [db, shop] = [await inMemory(), sqlite(database, { name: 'shop' })];
    const run = (work: (sql: typeof database) => unknown): Promise<unknown> =>
      db.transaction((tx) => (tx.add('n', 1), tx.join(shop).then(work)));
    const counts = async (): Promise<unknown[]> => [
      (await db.get('n')) ?? 0,
      database.prepare('SELECT n FROM t').all().length,
    ];
    return { database, shop, run, counts };
  }

  it('conforms', async () => expect(await conformance({ kind: 'sqlite', driver, file: newFile() })).toHaveLength(2));

  it.each([
    ['wal', 2],
    ['delete', 3],
  ])('commits concurrent transactions durably in the mode %s', async (mode, synchronous) => {
    const { run, counts } = await setUp(mode);
    await Promise.all(
      Array.from({ length: 20 }, (_, n) => run((sql) => sql.prepare('INSERT INTO t VALUES (?)').run(n))),
    );
    expect(await counts()).toEqual([20, 20]);
    expect(await run((sql) => sql.prepare('PRAGMA synchronous').get())).toEqual({ synchronous });
  });

  it('lets no statement commit alone', async () => {
    const { database, run, counts } = await setUp();
    const insert = 'INSERT INTO t VALUES (1)';
    for (const ending of ['COMMIT', "SELECT ';' AS [']; /* x */ end", 'rollback', 'BEGIN'])
      await expect(run((sql) => sql.exec(`${insert}; ${ending}`))).rejects.toThrow('would start or end');
    await expect(run((sql) => sql.exec('PRAGMA synchronous = OFF'))).rejects.toThrow('inside a transaction');
    const afterRollback = run((sql) => {
      expect(() => sql.exec(`${insert}; ${insert}`)).toThrow('UNIQUE');
      sql.exec(insert);
    });
    await expect(afterRollback).rejects.toThrow('has rolled back');
    expect(await counts()).toEqual([0, 0]);
    const statement = await run((sql) => {
      sql.exec(
        `CREATE TRIGGER x AFTER DELETE ON t BEGIN SELECT 1; END; SAVEPOINT s; ${insert}; ROLLBACK TO s; ${insert}`,
      );
      expect(database.prepare('SELECT n FROM t').all()).toEqual([]);
      sql.prepare('SELECT n FROM t').iterate().next();
      return sql.prepare('DELETE FROM t');
    });
    expect(() => statement.run()).toThrow('after its transaction had ended');
    expect(await counts()).toEqual([1, 1]);
  });

  it('deletes markers without locking out the application', async () => {
    const { database, shop } = await setUp();
    database.exec('PRAGMA busy_timeout = 0');
    const forgetting = shop.forget(['gone']);
    for (let n = 0; n < 100; n++) await Promise.resolve(database.exec(`INSERT INTO t VALUES (${n})`));
    await expect(forgetting).resolves.toBeUndefined();
  });

  it('refuses a database in memory, and a path', () => {
    expect(() => sqlite(openSqlite(driver, ':memory:'), { name: 'shop' })).toThrow('Use a file');
    expect(() => sqlite('shop.db', { name: 'shop' })).toThrow('takes a database');
  });
});
