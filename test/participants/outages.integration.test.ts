/** Which failures of real databases use up the attempts of a job or step, also through ORMs. See "Outages" in docs/queues.md. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import os from 'node:os';
import path from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openSqlite } from '../../bench/participants/deciders.ts';
import { open } from '../../client/index.ts';
import { http, xaService } from '../../client/participants/http.ts';
import { mysql } from '../../client/participants/mysql.ts';
import { postgres } from '../../client/participants/postgres.ts';
import { sqlite } from '../../client/participants/sqlite.ts';
import { requireLibrary } from '../libraries.ts';
import { giveUps } from '../unit/queues/give-ups.ts';
import { useOrms } from './orm-servers.ts';

const setUp = useOrms();
const failuresMax = 2;

/** Runs `book` until it has failed twice, and resolves to whether a failure has counted. */
async function counts(book, { kind = 'job', timeoutMs = 60_000, ...options } = {}) {
  const db = await open(':memory:', { timeoutMs });
  onTestFinished(() => db.close());
  let failures = 0;
  const settings = { maxAttempts: 1, backoffMs: 1, onError: () => void failures++, ...options };
  const givenUp = await giveUps[kind](
    db,
    ['a'],
    async (tx) => void (failures < failuresMax && (await book(tx))),
    settings,
  );
  expect(failures).toBeGreaterThan(0);
  return givenUp.length > 0;
}

const rowOf = async (book): Promise<string> =>
  (await counts(book)) ? 'rejection' : (await counts(book, { outageMs: 0 })) ? 'unclear' : 'outage';

const statements = {
  postgres: {
    'SELEC 1': 'rejection',
    'SELECT * FROM missing': 'rejection',
    'INSERT INTO accounts (id) VALUES (10)': 'rejection',
    "DO $$ BEGIN RAISE EXCEPTION USING ERRCODE = 'SOLD0'; END $$": 'rejection',
    "DO $$ BEGIN RAISE 'timeout expired' USING ERRCODE = '53300'; END $$": 'rejection',
    'SELECT count(*) FROM accounts FOR UPDATE': 'rejection',
    "SELECT '\0'": 'rejection',
    'SELECT lastval()': 'rejection',
    'INSERT INTO digest VALUES (1)': 'rejection',
    'FETCH missing': 'rejection',
    'VACUUM accounts': 'rejection',
    'ALTER TABLE accounts ENABLE ROW LEVEL SECURITY; SET LOCAL ROLE pg_write_all_data; INSERT INTO accounts VALUES (1)':
      'rejection',
    'SET LOCAL ROLE pg_read_all_data; DELETE FROM accounts': 'unclear',
    "CREATE SEQUENCE short MAXVALUE 2; SELECT nextval('short') FROM accounts": 'unclear',
    'DEALLOCATE ALL; PREPARE star AS SELECT * FROM accounts; ALTER TABLE accounts ADD more int; EXECUTE star':
      'unclear',
    'SET TRANSACTION READ ONLY; DELETE FROM accounts': 'unclear',
    'SELECT pg_cancel_backend(pg_backend_pid()), pg_sleep(5)': 'unclear',
    'SELECT pg_terminate_backend(pg_backend_pid())': 'unclear',
  },
  mysql: {
    'SELEC 1': 'rejection',
    'SELECT * FROM missing': 'rejection',
    'INSERT INTO accounts (id) VALUES (10)': 'rejection',
    'INSERT INTO accounts (n) VALUES (1)': 'rejection',
    "SIGNAL SQLSTATE 'SOLD0'": 'rejection',
    "SIGNAL SQLSTATE 'SOLD0' SET MYSQL_ERRNO = 30001": 'rejection',
    "SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 1040, MESSAGE_TEXT = 'timeout expired'": 'rejection',
    "SELECT * FROM authors WHERE CONVERT(id USING latin1) = _utf8mb4 x'F09F9880'": 'rejection',
    'SELECT * FROM accounts WHERE count(*) > 1': 'rejection',
    'SELECT * FROM accounts PARTITION (missing)': 'rejection',
    "SELECT * FROM authors WHERE MATCH (id) AGAINST ('ann')": 'rejection',
    'SELECT @@missing': 'rejection',
    'WITH RECURSIVE a AS (SELECT * FROM a) SELECT * FROM a': 'rejection',
    'SELECT rank() OVER missing FROM accounts': 'rejection',
    'DELETE FROM digest': 'rejection',
    "INSERT INTO authors (id) VALUES (JSON_EXTRACT('{', '$'))": 'rejection',
    "INSERT INTO authors (id) VALUES (STR_TO_DATE('never', '%Y'))": 'rejection',
    "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1290": 'unclear',
    'KILL CONNECTION_ID()': 'unclear',
  },
};

describe.each(['postgres', 'mysql'])('%s', (dialect) => {
  it.each(Object.entries(statements[dialect]))('takes the failure of %j for: %s', async (text, expected) => {
    const { participant } = await setUp('Kysely', dialect);
    expect(await rowOf(async (tx) => (await tx.join(participant)).query(text))).toBe(expected);
  });

  it.each([
    [{ database: 'dropped' }, 'unclear'],
    [{ user: 'stranger', password: 'wrong' }, 'unclear'],
  ])('takes a login with %j for: %s', async (wrong, expected) => {
    const login = { ...(await setUp('Kysely', dialect)).login, ...wrong };
    const pool =
      dialect === 'mysql' ? (await import('mysql2/promise')).createPool(login) : new (requireLibrary('pg').Pool)(login);
    onTestFinished(() => pool.end());
    const participant = (dialect === 'mysql' ? mysql : postgres)(pool, { name: dialect });
    expect(await rowOf((tx) => tx.join(participant))).toBe(expected);
  });
});

it('waits while MariaDB has no room for a prepared statement', async () => {
  const { participant, elsewhere } = await setUp('Kysely', 'mysql');
  await elsewhere('SET GLOBAL max_prepared_stmt_count = 0');
  onTestFinished(() => elsewhere('SET GLOBAL max_prepared_stmt_count = DEFAULT'));
  expect(await rowOf(async (tx) => (await tx.join(participant)).execute('SELECT ? AS unseen', [1]))).toBe('outage');
});

it('does not repeat a job that has used the pool before the join', async () => {
  const { participant, pool } = await setUp('Kysely', 'postgres');
  let uses = 0;
  const book = (tx) => pool.query('SELECT').then(() => (uses++, tx.join(participant)));
  expect([await counts(book, { maxAttempts: 10 }), uses]).toEqual([true, 1]);
});

it('takes a constraint in the handler of a service for a rejection', async () => {
  const { participant } = await setUp('Kysely', 'postgres');
  const token = 'secret';
  const service = xaService(participant, (sql) => sql.query('INSERT INTO accounts (id) VALUES (10)'), {
    token,
    onError() {},
  });
  const server = createServer(service.listener).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const shop = http(`http://127.0.0.1:${server.address().port}`, { name: 'shop', token });
  expect(await rowOf(async (tx) => (await tx.join(shop)).call(null))).toBe('rejection');
});

it('waits for the lock of a table in MariaDB, as behind ALTER TABLE', async () => {
  const { participant, pool } = await setUp('Kysely', 'mysql');
  const holder = await pool.getConnection();
  onTestFinished(() => holder.destroy());
  await holder.query('LOCK TABLES accounts WRITE');
  const book = async (tx) => (await tx.join(participant)).query('DELETE FROM accounts');
  expect(await counts(book, { kind: 'transaction step', timeoutMs: 3_000, outageMs: 0 })).toBe(false);
});

it.each(['Knex', 'Sequelize', 'TypeORM', 'Prisma', 'Drizzle', 'Kysely'])(
  'sees through the errors of %s',
  async (name) => {
    const orm = await setUp(name, 'postgres');
    const insert = async (tx) => orm.insert(await orm.on(await tx.join(orm.participant)), 'ann');
    const beforeInsert = (code: string) =>
      orm.elsewhere(`CREATE OR REPLACE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ${code}; END $$`);
    await beforeInsert("RAISE 'sold out'");
    await orm.elsewhere('CREATE TRIGGER fail BEFORE INSERT ON authors EXECUTE FUNCTION fail()');
    onTestFinished(() => orm.elsewhere('DROP TRIGGER fail ON authors'));
    expect(await rowOf(insert)).toBe('rejection');
    await beforeInsert('PERFORM pg_cancel_backend(pg_backend_pid()), pg_sleep(5)');
    expect(await rowOf(insert)).toBe('unclear');
  },
);

it.each([
  ['INSERT INTO items VALUES (NULL)', 'rejection'],
  ['SELECT * FROM missing', 'rejection'],
  ['PRAGMA max_page_count = 1; INSERT INTO items VALUES (zeroblob(1000000))', 'unclear'],
])('takes the failure of %s in SQLite for: %s', async (text, expected) => {
  const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-outages-'));
  const file = openSqlite(requireLibrary.resolve('better-sqlite3'), path.join(directory, 'shop'));
  onTestFinished(() => (file.close(), rmSync(directory, { recursive: true })));
  file.exec('CREATE TABLE items (data NOT NULL)');
  const shop = sqlite(file, { name: 'shop' });
  expect(await rowOf(async (tx) => (await tx.join(shop)).exec(text))).toBe(expected);
});
