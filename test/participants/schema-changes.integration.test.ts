/** MariaDB's online schema changes beside a prepared branch that has lost its connection. */
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { mariadbPool, SqlServers } from '../../bench/participants/sql-servers.ts';
import { open } from '../../client/index.ts';
import { mysql } from '../../client/participants/mysql.ts';
import { SchemaChanges } from '../../client/participants/mysql/schema-changes.ts';
import { eventually } from '../cluster/harness.ts';

const directory = mkdtempSync(path.join(os.tmpdir(), 'dtp-cluster-schema-changes-'));
const data = path.join(directory, 'data');
const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
let servers;
let admin;
let db;

const rows = async (sql) => [(await admin.query({ sql, rowsAsArray: true }))[0]].flat(2);
const lost = () => Promise.reject(new Error('lost'));
const warnings = () => warn.mock.calls.map(([message]) => String(message));
const recover = (user = 'root') => db.participants.recover(mysql(poolOf(user), { name: 'stock' }));
const recovered = { open: [], failures: [], finished: { length: 1 } };

function poolOf(user) {
  const pool = mariadbPool(servers.ports, { user });
  onTestFinished(() => pool.end().catch(() => {}));
  return pool;
}

/** Commits a transaction, and resolves to the connection on which its branch is still prepared. */
async function strand() {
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
  await client.transaction(async (tx) => (await tx.join(doomed)).query('INSERT INTO items (id, n) VALUES (0, 7)'));
  await client.close();
  warn.mockClear();
  return connection;
}

const stateOf = ({ threadId }) => rows(`SELECT STATE FROM information_schema.PROCESSLIST WHERE ID = ${threadId}`);

async function close(connection) {
  connection.connection.destroy();
  await eventually('the connection is closed', async () => (await stateOf(connection)).length === 0);
}

async function start(sql, state, user = 'root') {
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
async function overtake(sql, state, user) {
  const connection = await strand();
  const change = await start(sql, /metadata lock/, user);
  await connection.changeUser({});
  await change.reaches(state);
  await close(connection);
  return change;
}

async function expectIntact() {
  expect(await rows('SELECT id FROM items WHERE n = 7')).toEqual([0]);
  expect((await rows('CHECK TABLE items')).at(-1)).toBe('OK');
  expect(warnings()).toEqual([]);
}

beforeAll(async () => {
  servers = await SqlServers.startForTests({ only: 'mariadb', mariadbOptions: ['--innodb-lock-wait-timeout=4'] });
  admin = mariadbPool(servers.ports);
  await rows("CREATE USER app@'127.0.0.1'");
  await rows("GRANT ALL ON shop.* TO app@'127.0.0.1'");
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

/** Resolves to a statement that builds an index for longer than any test runs. */
async function slowChange(table) {
  await rows(`INSERT INTO ${table} SELECT seq, 0, 0 FROM seq_11_to_100000`);
  await rows(`ALTER TABLE ${table} ADD slow char(32) AS (MD5(REPEAT(id, 60000))) VIRTUAL`);
  return `ALTER TABLE \`${table}\` ADD INDEX (slow)`;
}

it.each([
  ['/* deploy */ ALTER TABLE items FORCE', 'root'],
  ['OPTIMIZE TABLE others, items', 'root'],
  ['CREATE INDEX n ON shop.items (n)', 'app'],
])('does not commit under %s of %s', async (sql, user) => {
  const change = await overtake(sql, /Committing/, user);
  await eventually('it is committed', async () => (await recover(user)).finished.length === 1);
  await change.outcome;
  await expectIntact();
});

it('names a change that is still reading the table', async () => {
  const change = await overtake(await slowChange('items'), /altering/);
  const report = await recover();
  await change.cancel();
  expect(JSON.stringify(report)).toMatch(/stays prepared.*ADD INDEX/);
  expect(await recover()).toMatchObject(recovered);
});

it.each(['items', 'dtp_branches'])('closes the connection for which a change of %s waits', async (table) => {
  await strand();
  const change = await start(`ALTER TABLE ${table} FORCE, LOCK = SHARED`, /metadata lock/);
  expect(await recover()).toMatchObject(recovered);
  expect(await change.outcome).toBe('done');
  await expectIntact();
});

it('lets a later change succeed that waits for the branch', async () => {
  await close(await strand());
  const change = await start('SET STATEMENT innodb_lock_wait_timeout = 50 FOR ALTER TABLE items FORCE', /preparing/);
  expect(await recover()).toMatchObject(recovered);
  expect(await change.outcome).toBe('done');
  await expectIntact();
});

it.each(['root', 'app'])('as %s, loses no row silently in a later copy, which is online from 11.2 on', async (user) => {
  const isOnline = Number.parseFloat((await rows('SELECT VERSION()'))[0]) >= 11.2;
  await close(await strand());
  const change = await start('ALTER TABLE items MODIFY n bigint', /^/);
  await eventually('it waits', async () => (await rows('SHOW ENGINE INNODB STATUS')).join().includes('LOCK WAIT'));
  await eventually('it is committed', async () => (await recover(user)).finished.length === 1);
  expect((await change.outcome) === 'done').toBe(!isOnline || user === 'app');
  expect(await rows('SELECT id FROM items WHERE n = 7')).toEqual(isOnline && user === 'app' ? [] : [0]);
  expect(warnings().join().includes('rebuilding shop.items.')).toBe(user === 'app');
});

it('warns of a change that starts between the last look and the commit, from 11.2 on', async () => {
  const changes = new SchemaChanges('stock', async (sql) => (await admin.query({ sql, rowsAsArray: true }))[0]);
  const commit = (branch, version, sql) => changes.commitDetached(branch, version, () => rows(sql).then(Boolean));
  warn.mockClear();
  await commit('a', '10.11.19-MariaDB', 'ALTER TABLE items FORCE');
  await commit('b', '11.8.9-MariaDB', 'DO 0');
  await commit('c', '11.8.9-MariaDB', 'ALTER TABLE items FORCE');
  expect(warnings()).toEqual([expect.stringContaining('branch c was committed')]);
});

it('neither awaits nor cancels the change of another table', async () => {
  await strand();
  const change = await start(await slowChange('others'), /altering/);
  const report = await recover();
  await change.reaches(/altering/);
  await change.cancel();
  expect(report).toMatchObject(recovered);
  await expectIntact();
});

it.each([/Committing/, /altering/])('warns of an invisible change that is %s', async (state) => {
  const change = await overtake(state.test('altering') ? await slowChange('items') : 'ALTER TABLE items FORCE', state);
  await recover('app');
  await change.cancel();
  expect(warnings()).toEqual([expect.stringMatching(/branch dtp_stock_.*rebuilding shop\.items\..*GRANT PROCESS/)]);
});

it('does not warn of an invisible statement that only waits for the branch', async () => {
  await close(await strand());
  // Creation times have whole seconds.
  await rows('SELECT SLEEP(1)');
  const update = await start('UPDATE items SET k = 1 WHERE id = 0', /Updating/);
  expect(await recover('app')).toMatchObject(recovered);
  expect(await update.outcome).toBe('done');
  await expectIntact();
});

it('a strict participant must be able to see all changes', async () => {
  const join = (participant) => db.transaction(async (tx) => void (await tx.join(participant)));
  await expect(join(mysql(poolOf('app'), { name: 'a', strict: true }))).rejects.toThrow('GRANT PROCESS');
  await join(mysql(poolOf('root'), { name: 'b', strict: true }));
});
