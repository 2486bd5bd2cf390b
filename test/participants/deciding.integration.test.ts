/** A PostgreSQL with default settings and SQLite decide the transactions of an embedded database. */
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Kysely, SqliteDialect } from 'kysely';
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
  beforeAll(async () => void (servers = await SqlServers.startForTests({ only: 'postgres', prepares: false })));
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
    const cluster = path.join(directory, step);
    const place = { kind: 'postgres', ports: servers.ports } as const;
    expect(await runDyingClient({ cluster, places: [place], step, id: step })).toBe('SIGKILL');
    const db = await open(cluster);
    const books = await openBooks(place);
    onTestFinished(() => db.close().then(books.close));
    await expect(db.get(['postgres', step], { timeoutMs: 300 })).rejects.toMatchObject({ code: 'deadline-exceeded' });
    db.participants.add(books.participant);
    expect(await db.get(['postgres', step], { timeoutMs: 60_000 })).toBe(expected);
    expect((await books.ids()).includes(step)).toBe(expected === true);
  });
});

describe.each(['better-sqlite3', 'node:sqlite'])('%s', (kind) => {
  const driver = requireLibrary.resolve(kind);
  let files = 0;
  const newFile = (): string => path.join(directory, `${kind.slice(0, 4)}${files++}.db`);

  async function setUp(mode = 'wal') {
    const database = openSqlite(driver, newFile());
    onTestFinished(() => void database.close());
    database.exec(
      `PRAGMA journal_mode = ${mode}; PRAGMA synchronous = OFF; CREATE TABLE t (n int UNIQUE ON CONFLICT ROLLBACK)`,
    );
    const db = await inMemory();
    const shop = sqlite(database, { name: 'shop' });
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

  it.each(['a connection', 'a function'])(
    'with %s, other connections wait for no lock of this process',
    async (source) => {
      const file = newFile();
      const db = await inMemory();
      const own = openSqlite(driver, file);
      const other = openSqlite(driver, file);
      for (const each of [own, other]) each.exec('PRAGMA busy_timeout = 20000; CREATE TABLE IF NOT EXISTS t (n)');
      const shop = sqlite(source === 'a function' ? () => openSqlite(driver, file) : own, { name: 'shop' });
      const timeouts = () => [own, other].map((each) => each.prepare('PRAGMA busy_timeout').get().timeout);
      await db.transaction(async (tx) => {
        await tx.join(shop);
        expect(timeouts()).toEqual([0, 0]);
        expect(() => other.exec('INSERT INTO t VALUES (1)')).toThrow('locked');
      });
      await db.close();
      await expect.poll(timeouts).toEqual([20_000, 20_000]);
    },
  );

  it('lets the application wait for a lock that no branch holds', async () => {
    const file = newFile();
    const own = openSqlite(driver, file);
    const foreign = openSqlite(driver, file);
    const shop = sqlite(own, { name: 'shop' });
    await shop.identity();
    own.exec('PRAGMA busy_timeout = 20000');
    foreign.exec('BEGIN IMMEDIATE');
    const forgetting = shop.forget(['gone']);
    await new Promise(setImmediate);
    expect(own.prepare('PRAGMA busy_timeout').get().timeout).toBe(20_000);
    foreign.exec('COMMIT');
    await forgetting;
  });

  it('two participants on one file never wait for each other synchronously', async () => {
    const file = newFile();
    const shops = [1, 2].map(() => sqlite(openSqlite(driver, file), { name: 'shop' }));
    const db = await inMemory();
    await db.transaction((tx) => tx.join(shops[0]).then(() => shops[1].identity()));
    await db.participants.recover();
    const own = await db.transaction(async (tx) => (await tx.join(shops[1])).prepare('PRAGMA busy_timeout').get());
    expect(own.timeout).toBe(0);
  });

  it('follows the settings of a connection that a function returns, and leaves it open', async () => {
    const db = await inMemory();
    const own = openSqlite(driver, newFile());
    const shop = sqlite(() => own, { name: 'shop' });
    const read = () =>
      db.transaction(async (tx) => (await tx.join(shop)).prepare('PRAGMA secure_delete').get().secure_delete);
    for (const [number, mode] of ['OFF', 'ON', 'FAST'].entries()) {
      own.exec(`PRAGMA secure_delete = ${mode}`);
      expect(await read()).toBe(number);
    }
    own.exec('PRAGMA query_only = ON');
    await expect(read()).rejects.toThrow('read-only');
    expect(own.prepare('SELECT 1 AS n').get().n).toBe(1);
  });

  it('writes nothing through a read-only connection', async () => {
    const file = newFile();
    const own = openSqlite(driver, file);
    own.exec('CREATE TABLE t (n)');
    const reader = new own.constructor(file, kind === 'node:sqlite' ? { readOnly: true } : { readonly: true });
    await expect((await inMemory()).transaction((tx) => tx.join(sqlite(reader, { name: 'shop' })))).rejects.toThrow(
      'read-only',
    );
    expect(own.prepare('SELECT name FROM sqlite_master').all()).toHaveLength(1);
  });

  it('turns transactions into savepoints', async () => {
    const { run, database } = await setUp();
    const script = (...texts) =>
      run((sql) => texts.forEach((text, i) => (i % 2 === 0 ? sql.exec(text) : sql.prepare(text).run())));
    await script(
      'BEGIN IMMEDIATE',
      'INSERT INTO t VALUES (1)',
      'rollback;',
      'begin',
      'INSERT INTO t VALUES (2)',
      'END',
    );
    await expect(script('BEGIN', 'BEGIN')).rejects.toThrow('overlap');
    await expect(script('BEGIN')).rejects.toThrow('still open');
    await expect(script('COMMIT')).rejects.toThrow('would start or end');
    expect(database.prepare('SELECT n FROM t').all()).toEqual([{ n: 2 }]);
  });

  it('refuses a database in memory, and a path', () => {
    expect(() => sqlite(openSqlite(driver, ':memory:'), { name: 'shop' })).toThrow('Use a file');
    expect(() => sqlite('shop.db', { name: 'shop' })).toThrow('takes a database');
  });
});

it('Kysely runs its transactions on a joined SQLite, beside a statement that was prepared earlier', async () => {
  const file = path.join(directory, 'kysely.db');
  const driver = requireLibrary.resolve('better-sqlite3');
  const own = openSqlite(driver, file);
  own.exec('PRAGMA busy_timeout = 61000; CREATE TABLE t (n)');
  const earlier = own.prepare('INSERT INTO t VALUES (0)');
  const shop = sqlite(() => openSqlite(driver, file), { name: 'shop' });
  await (
    await inMemory()
  ).transaction(async (tx) => {
    const orm = new Kysely({ dialect: new SqliteDialect({ database: await tx.join(shop) }) });
    const insert = (n) =>
      orm.transaction().execute(async (inner) => {
        await inner.insertInto('t').values({ n }).execute();
        if (n === 1) throw new Error('on purpose');
      });
    await Promise.allSettled([1, 2].map(insert));
    expect(() => earlier.run()).toThrow('locked');
  });
  expect(own.prepare('SELECT n FROM t').all()).toEqual([{ n: 2 }]);
});
