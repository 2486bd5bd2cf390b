/** MariaDB's online schema changes beside a prepared branch that has lost its connection. */
import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { mariadbPool, SqlServers } from '../../bench/participants/sql-servers.ts';
import { open } from '../../client/index.ts';
import { mysql } from '../../client/participants/mysql.ts';
import { SchemaChanges } from '../../client/participants/mysql/schema-changes.ts';
import { Risks } from '../../client/participants/risks.ts';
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
const recover = (user = 'root', strict = false) =>
  db.participants.recover(mysql(poolOf(user), { name: 'stock', strict }));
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
  const change = await start("SET STATEMENT old_mode = '' FOR ALTER TABLE items MODIFY n bigint", /^/);
  await eventually('it waits', async () => (await rows('SHOW ENGINE INNODB STATUS')).join().includes('LOCK WAIT'));
  await eventually('it is committed', async () => (await recover(user)).finished.length === 1);
  expect((await change.outcome) === 'done').toBe(!isOnline || user === 'app');
  expect(await rows('SELECT id FROM items WHERE n = 7')).toEqual(isOnline && user === 'app' ? [] : [0]);
  expect(warnings().join().includes('GRANT PROCESS')).toBe(user === 'app');
});

it.each([
  ['ALTER TABLE items FORCE', 'root'],
  ['CREATE INDEX n ON items (n)', 'root'],
  ['ALTER TABLE items FORCE', 'app'],
])('does not commit while %s of %s waits at a later partition', async (sql, user) => {
  await rows('ALTER TABLE items PARTITION BY HASH (id + 1) PARTITIONS 2');
  await close(await strand());
  const change = await start(sql, /preparing/, user);
  await eventually('it is committed', async () => (await recover(user, user === 'app')).finished.length === 1);
  await change.outcome;
  await expectIntact();
});

it('warns if it cannot see what a change of its own user waits for', async () => {
  await close(await strand());
  const sql = 'SET STATEMENT innodb_lock_wait_timeout = 50 FOR ALTER TABLE items FORCE';
  const change = await start(sql, /preparing/, 'app');
  expect(await recover('app')).toMatchObject(recovered);
  expect(await change.outcome).toBe('done');
  expect(warnings()).toEqual([expect.stringContaining('GRANT PROCESS')]);
});

function commitAs(user, commit, change = (found) => found) {
  const pool = poolOf(user);
  const query = async (sql) => change((await pool.query({ sql, rowsAsArray: true }))[0]);
  return new SchemaChanges({ name: 'stock', strict: false }, new Risks('stock', false), query).commitDetached(
    'a',
    '10.11.19-MariaDB',
    commit,
  );
}

it('does not take a change that has stalled for one that waits for the branch', async () => {
  const change = await overtake(await slowChange('items'), /altering/);
  const stall = (found) => JSON.parse(JSON.stringify(found).replaceAll('altering table', 'preparing for alter table'));
  const outcome = await commitAs('root', async () => 'committed', stall).catch(String);
  await change.cancel();
  await recover();
  expect(outcome).toContain('stays prepared');
});

it('warns if a change may have started between the last look and the commit', async () => {
  warn.mockClear();
  await commitAs('root', () => rows('DO 0'));
  expect(warnings()).toEqual([]);
  await commitAs('root', () => rows('ALTER TABLE items FORCE'));
  const commit = vi.fn(lost);
  await expect(commitAs('root', commit, (found) => (commit.mock.calls.length > 0 ? lost() : found))).rejects.toThrow(
    'lost',
  );
  expect(warnings()).toEqual(Array(2).fill(expect.stringContaining('during the commit of branch a')));
});

it('has delivered its warning of an invisible statement when it commits', async () => {
  const statement = await start('DO SLEEP(60)', /sleep/);
  let isDelivered = false;
  warn.mockImplementationOnce(() => process.nextTick(() => (isDelivered = true)));
  expect(await commitAs('app', async () => isDelivered).finally(statement.cancel)).toBe(true);
});

it.each([
  ['11.1.2', '', false],
  ['11.8.9', 'UTF8_IS_UTF8MB3', true],
  ['11.8.9', 'UTF8_IS_UTF8MB3,LOCK_ALTER_TABLE_COPY', false],
])('%s with the old_mode %j is a risk: %s', async (version, modes, isRisk) => {
  const query = async (sql) =>
    sql.includes('old_mode') ? [[version, modes]] : (await admin.query({ sql, rowsAsArray: true }))[0];
  const [usual, careful] = [false, true].map(
    (strict) => new SchemaChanges({ name: 'stock', strict }, new Risks('stock', strict), query),
  );
  const expected = Array(Number(isRisk)).fill(expect.stringContaining('LOCK_ALTER_TABLE_COPY'));
  warn.mockClear();
  for (const changes of [usual, usual, careful])
    expect(await changes.commitDetached('a', version, async () => warnings())).toEqual(expected);
  expect(
    await careful.requireSafe().then(
      () => [],
      ({ message }) => [message],
    ),
  ).toEqual(expected);
});

it('loses no row in a merge of partitions that times out before recovery', async () => {
  await rows('ALTER TABLE items PARTITION BY HASH (id + 1) PARTITIONS 2');
  await close(await strand());
  const merge = 'SET STATEMENT innodb_lock_wait_timeout = 1 FOR ALTER TABLE items COALESCE PARTITION 1';
  await expect(rows(merge)).rejects.toThrow('Lock wait timeout');
  expect(await recover()).toMatchObject(recovered);
  await expectIntact();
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

it.each([
  ['app', /Committing/],
  ['markers', /altering/],
])('warns %s of an invisible change that is %s', async (user, state) => {
  const change = await overtake(state.test('altering') ? await slowChange('items') : 'ALTER TABLE items FORCE', state);
  const report = await recover(user);
  await change.cancel();
  expect(report).toMatchObject(recovered);
  expect(warnings()).toEqual([expect.stringMatching(/branch dtp_stock_.*GRANT PROCESS/)]);
});

it('a strict participant does not commit under an invisible change', async () => {
  const change = await overtake('ALTER TABLE items FORCE', /Committing/);
  await eventually('it is committed', async () => (await recover('app', true)).finished.length === 1);
  await change.outcome;
  await expectIntact();
});

it('does not warn of idle users, or of its own statement that waits for the branch', async () => {
  await close(await strand());
  const update = await start('UPDATE items SET k = 1 WHERE id = 0', /Updating/, 'app');
  expect(await recover('app')).toMatchObject(recovered);
  expect(await update.outcome).toBe('done');
  await expectIntact();
});

it('a strict participant must be able to see all changes', async () => {
  const join = (participant) => db.transaction(async (tx) => void (await tx.join(participant)));
  await expect(join(mysql(poolOf('app'), { name: 'a', strict: true }))).rejects.toThrow('GRANT PROCESS');
  await join(mysql(poolOf('root'), { name: 'b', strict: true }));
});
