/** A private MariaDB in which tests leave prepared branches without a connection. */
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, vi } from 'vitest';
import { mariadbPool, SqlServers } from '../../bench/participants/sql-servers.ts';
import { open } from '../../client/index.ts';
import { mysql } from '../../client/participants/mysql.ts';
import { eventually } from '../cluster/harness.ts';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-schema-changes-'));
const data = path.join(directory, 'data');
export const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
let servers;
export let admin;
export let db;

export const rows = async (sql) => [(await admin.query({ sql, rowsAsArray: true }))[0]].flat(2);
export const lost = () => Promise.reject(new Error('lost'));
export const allWarnings = () => warn.mock.calls.map(([message]) => String(message));
/** From 11.2 on, every user without PROCESS gets this warning. */
export const unchecked = /cannot check whether.*GRANT PROCESS/;
export const warnings = () => allWarnings().filter((message) => !unchecked.test(message));
export const recover = (user = 'root', strict = false) =>
  db.participants.recover(mysql(poolOf(user), { name: 'stock', strict }));
export const recovered = { open: [], failures: [], finished: { length: 1 } };

export function poolOf(user, options = {}) {
  const pool = mariadbPool(servers.ports, { user, ...options });
  onTestFinished(() => pool.end().catch(() => {}));
  return pool;
}

/** Commits a transaction, and resolves to the connection on which its branch is still prepared. */
export async function strand(table = 'items') {
  const pool = poolOf('root');
  const participant = mysql(pool, { name: 'stock' });
  let connection;
  pool.on('acquire', (each) => (connection = each.promise()));
  const begin = async (name, context) => {
    const branch = await participant.begin(name, context);
    return { handle: branch.handle, prepare: () => branch.prepare(), release() {} };
  };
  const identity = () => participant.identity();
  const doomed = { name: 'stock', begin, identity, commit: lost, rollback: lost, pending: lost };
  const client = await open(data, { timeoutMs: 60_000 });
  await client.transaction(async (tx) => (await tx.join(doomed)).query(`INSERT INTO ${table} (id, n) VALUES (0, 7)`));
  await client.close();
  warn.mockClear();
  return connection;
}

const stateOf = ({ threadId }) => rows(`SELECT STATE FROM information_schema.PROCESSLIST WHERE ID = ${threadId}`);

export async function close(connection) {
  connection.connection.destroy();
  await eventually('the connection is closed', async () => (await stateOf(connection)).length === 0);
}

export async function start(sql, state, user = 'root') {
  const connection = await poolOf(user).getConnection();
  const outcome = connection.query(sql).then(
    () => 'done',
    ({ code }) => code,
  );
  const reaches = (wanted) => eventually(`it is ${wanted}`, async () => wanted.test((await stateOf(connection))[0]));
  const cancel = () => rows(`KILL QUERY ${connection.threadId}`).then(() => outcome);
  await reaches(state);
  return { outcome, reaches, cancel };
}

/** A reset frees the metadata locks as a close does, but does not tell InnoDB. So the change always wins the server's race. */
export async function overtake(sql, state, user) {
  const connection = await strand();
  const change = await start(sql, /metadata lock/, user);
  await connection.changeUser({});
  await change.reaches(state);
  await close(connection);
  return change;
}

export async function expectIntact() {
  expect(await rows('SELECT id FROM items WHERE n = 7')).toEqual([0]);
  expect((await rows('CHECK TABLE items')).at(-1)).toBe('OK');
  expect(warnings()).toEqual([]);
}

/** Resolves to a statement that builds an index for longer than any test runs. */
export async function slowChange(table) {
  await rows(`INSERT INTO ${table} SELECT seq, 0, 0 FROM seq_11_to_100000`);
  await rows(`ALTER TABLE ${table} ADD slow char(32) AS (MD5(REPEAT(id, 60000))) VIRTUAL`);
  return `ALTER TABLE \`${table}\` ADD INDEX (slow)`;
}

export async function createUser(name, grants, limits = '') {
  await rows(`CREATE USER ${name}@'127.0.0.1' ${limits}`);
  for (const grant of ['PROCESS ON *.*', 'ALL ON shop.dtp_branches', ...grants])
    await rows(`GRANT ${grant} TO ${name}@'127.0.0.1'`);
  return name;
}

export async function createApart(...tables) {
  await rows('CREATE DATABASE `Zoë`');
  onTestFinished(() => rows('DROP DATABASE `Zoë`'));
  const names = tables.map((table) => `\`Zoë\`.\`${table}\``);
  for (const name of names) await rows(`CREATE TABLE ${name} (id int PRIMARY KEY, n int)`);
  return names;
}

export async function whileLocked(tables, mode, work) {
  const other = await poolOf('root').getConnection();
  await other.query(`LOCK TABLES ${tables.map((table) => `${table} ${mode}`).join()}`);
  return work().finally(() => other.query('UNLOCK TABLES'));
}

export function useServer() {
  beforeAll(async () => {
    servers = await SqlServers.startForTests({ only: 'mariadb', mariadbOptions: ['--innodb-lock-wait-timeout=4'] });
    admin = mariadbPool(servers.ports);
    await rows("CREATE USER app@'127.0.0.1'");
    await rows("GRANT ALL ON shop.* TO app@'127.0.0.1'");
    await rows("CREATE USER markers@'127.0.0.1'");
    await rows("GRANT ALL ON shop.dtp_branches TO markers@'127.0.0.1'");
  });

  beforeEach(async () => {
    for (const table of ['items', 'others']) {
      await rows(`CREATE OR REPLACE TABLE ${table} (id int PRIMARY KEY, n int, k int, KEY (k))`);
      await rows(`INSERT INTO ${table} SELECT seq, 0, 0 FROM seq_1_to_10`);
    }
    db = await open(data, { timeoutMs: 60_000 });
  });

  afterEach(() => db.close());

  afterAll(async () => {
    warn.mockRestore();
    await admin?.end();
    await servers?.stop();
    rmSync(directory, { recursive: true });
  });
}
