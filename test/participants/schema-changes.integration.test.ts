/** MariaDB's online schema changes beside a prepared branch that has lost its connection. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { mysql } from '../../client/participants/mysql.ts';
import { LockTurns } from '../../client/joins/participants/mysql/lock-turns.ts';
import { SchemaChanges } from '../../client/joins/participants/mysql/schema-changes.ts';
import { Risks } from '../../client/joins/participants/risks.ts';
import { eventually } from '../cluster/harness.ts';
import {
  admin,
  allWarnings,
  close,
  createApart,
  createUser,
  db,
  expectIntact,
  lost,
  overtake,
  poolOf,
  recover,
  recovered,
  rows,
  slowChange,
  start,
  strand,
  unchecked,
  useServer,
  warn,
  warnings,
  whileLocked,
} from './stranded-branches.ts';

useServer();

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

const textRows = (target) => async (sql) =>
  (await target.query({ sql, rowsAsArray: true, typeCast: (field) => field.string('utf8') ?? undefined }))[0];

async function lockSessionOf(pool) {
  const connection = await pool.getConnection();
  return { rows: textRows(connection), release: () => connection.release(), destroy: () => connection.destroy() };
}

function branchOf(pool, version, commit) {
  const lockTurns = new LockTurns(() => lockSessionOf(pool));
  return { name: 'a', version, selectMarker: 'SELECT 1 FROM DUAL', lockTurns, commit };
}

function commitAs(user, commit, change = (found) => found, { version = '10.11.19-MariaDB', strict = false } = {}) {
  const pool = poolOf(user);
  const query = async (sql) => change(await textRows(pool)(sql));
  const changes = new SchemaChanges({ name: 'stock', strict }, new Risks('stock', strict), query);
  return changes.commitDetached(branchOf(poolOf(user), version, commit));
}

it('does not take a change that has stalled for one that waits for the branch', async () => {
  const change = await overtake(await slowChange('items'), /altering/);
  const stall = (found) => JSON.parse(JSON.stringify(found).replaceAll('altering table', 'preparing for alter table'));
  const outcome = await commitAs('root', async () => 'committed', stall).catch(String);
  await change.cancel();
  await recover();
  expect(outcome).toContain('stays prepared');
});

it('warns if a change of a table that it cannot see may have started during the commit', async () => {
  warn.mockClear();
  await commitAs('markers', () => rows('DO 0'));
  expect(warnings()).toEqual([]);
  await commitAs('markers', () => rows('ALTER TABLE items FORCE'));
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
    expect(await changes.commitDetached(branchOf(poolOf('root'), version, async () => warnings()))).toEqual(expected);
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
  await expect(join(mysql(poolOf('app'), { name: 'a' }))).rejects.toThrow('GRANT PROCESS');
  await join(mysql(poolOf('root'), { name: 'b' }));
});

/** Recovers through a pool that awaits `hook(statement, otherConnections, connection)` before it sends a statement. */
function recoverWith(hook, { user = 'root', strict = false, ...options } = {}) {
  const pool = poolOf(user, options);
  const connections = [];
  pool.on('connection', (connection) => {
    connections.push(connection);
    const query = connection.query.bind(connection);
    connection.query = (sql, ...others) => {
      const rest = connections.filter((each) => each !== connection);
      void Promise.resolve(hook(sql.sql ?? sql, rest, connection)).then(() => void query(sql, ...others));
    };
  });
  return db.participants.recover(mysql(pool, { name: 'stock', strict }));
}

/** Starts a change just before XA COMMIT is sent, and lets it get as far as it can. */
async function recoverUnder(sql, options, first = () => {}) {
  let change;
  const hook = async (statement, connections) => {
    if (!statement.startsWith('XA COMMIT')) return;
    first(connections);
    change = await start(sql, /^/);
    const isBlocked = async () =>
      (await rows("SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE '%metadata lock'")).length > 0 ||
      /(?:TABLE|ON) items.*\n-+ TRX HAS BEEN WAITING/.test((await rows('SHOW ENGINE INNODB STATUS')).join());
    await eventually('the change waits', isBlocked);
  };
  expect(await recoverWith(hook, options)).toMatchObject(recovered);
  expect(await change.outcome).toBe('done');
}

async function strandInSecondPartition() {
  await rows('ALTER TABLE items PARTITION BY HASH (id + 1) PARTITIONS 2');
  await close(await strand());
}

const rebuild = 'ALTER TABLE items FORCE';

it.each([
  [rebuild, {}],
  ['CREATE INDEX n ON items (n)', {}],
  ["SET STATEMENT old_mode = '' FOR ALTER TABLE items MODIFY n bigint", {}],
  [rebuild, { strict: true }],
  [rebuild, { connectionLimit: 1 }],
])('keeps %s from starting between its look and its commit, with %j', async (sql, options) => {
  await strandInSecondPartition();
  await recoverUnder(sql, options);
  await expectIntact();
});

it('locks the tables without the PROCESS privilege', async () => {
  await strandInSecondPartition();
  await recoverUnder(rebuild, { user: 'app' });
  expect(await rows('SELECT id FROM items WHERE n = 7')).toEqual([0]);
});

it('locks a table that its user may not read', async () => {
  await strandInSecondPartition();
  await recoverUnder(rebuild, { user: await createUser('writer', ['INSERT ON shop.items']) });
  await expectIntact();
});

it('keeps the locks until the commit if their connection closes, as when the process dies', async () => {
  await strandInSecondPartition();
  await recoverUnder(rebuild, {}, (connections) => connections.forEach(({ stream }) => stream.destroy()));
  expect(await rows('SELECT id FROM items WHERE n = 7')).toEqual([0]);
});

it('locks many tables with few statements, beside a broken view and a busy table of another engine', async () => {
  await rows('CREATE DATABASE many');
  onTestFinished(() => rows('DROP DATABASE many'));
  for (let i = 0; i < 250; i++) await rows(`CREATE TABLE many.\`t-\`\`${i}\` (id int)`);
  await rows('CREATE VIEW many.broken AS SELECT id FROM many.`t-``0`');
  await rows('DROP TABLE many.`t-``0`');
  await rows('CREATE TABLE many.log (id int) ENGINE = MyISAM');
  const other = await poolOf('root').getConnection();
  await other.query('LOCK TABLES many.log WRITE');
  await strandInSecondPartition();
  let statements = 0;
  expect(await recoverWith((sql) => (statements += Number(sql.includes('LIMIT 0'))))).toMatchObject(recovered);
  await other.query('UNLOCK TABLES');
  expect(statements).toBe(3);
  await expectIntact();
});

/** Expects that a strict participant leaves the branch prepared, and that another warns before it commits. */
async function expectReported(reason) {
  const refusal = await recoverWith(() => {}, { strict: true });
  expect(JSON.stringify(refusal)).toMatch(new RegExp(`stays prepared.*${reason}`));
  let before;
  const hook = (sql) => sql.startsWith('XA COMMIT') && (before = warnings());
  expect(await recoverWith(hook)).toMatchObject(recovered);
  expect(before).toContainEqual(expect.stringMatching(new RegExp(`is being committed.*${reason}`)));
}

it('reports a table that it cannot lock', async () => {
  await close(await strand());
  const other = await poolOf('root').getConnection();
  await other.query('LOCK TABLES items WRITE');
  await expectReported('`items` cannot be locked');
});

it('commits with a warning if the server refuses a second connection, and the first returns slowly', async () => {
  await close(await strand());
  const user = await createUser('single', ['ALL ON shop.*'], 'WITH MAX_USER_CONNECTIONS 1');
  const delayRestoring = (sql) => sql.startsWith('SET SESSION lock_wait_timeout = @dtp_') && sleep(200);
  expect(await recoverWith(delayRestoring, { user })).toMatchObject(recovered);
  expect(warnings()).toEqual([expect.stringMatching(/is being committed.*max_user_connections/)]);
});

it('a strict participant does not commit once it has lost the locks', async () => {
  await close(await strand());
  const hook = (sql, _others, connection) => sql.endsWith('SHARE MODE') && rows(`KILL ${connection.threadId}`);
  const report = await recoverWith(hook, { strict: true });
  expect(await recover()).toMatchObject(recovered);
  expect(JSON.stringify(report)).toMatch(/stays prepared.*cannot keep schema changes/);
});

it('takes write locks where a copy is online, without mistaking them for the branch', async () => {
  const change = await start(await slowChange('others'), /altering/);
  const lock = () => textRows(poolOf('root'))('LOCK TABLES items READ NOWAIT').catch(({ code }) => code);
  const outcome = await commitAs('root', lock, undefined, { version: '11.8.9' }).finally(change.cancel);
  expect(outcome).toBe('ER_LOCK_WAIT_TIMEOUT');
});

/** Uses a database of its own, because DROP DATABASE removes every leftover. */
async function strandApart(partitions) {
  await rows('CREATE DATABASE `old-shop`');
  onTestFinished(() => rows('DROP DATABASE `old-shop`'));
  await rows('CREATE TABLE `old-shop`.texts (t text, FULLTEXT (t))');
  await rows(`CREATE TABLE ${apart} (id int PRIMARY KEY, n int) ${partitions}`);
  await close(await strand(apart));
}

const apart = '`old-shop`.`items`';
const impatient = "SET STATEMENT old_mode = '', innodb_lock_wait_timeout = 1 FOR";
const halves = 'PARTITION BY HASH (id + 1) PARTITIONS 2';

it.each([
  ['ENGINE = Aria, LOCK = NONE', ''],
  ['ENGINE = Aria, RENAME TO `old-shop`.renamed, LOCK = NONE', ''],
  ['COALESCE PARTITION 1', halves],
  ['REBUILD PARTITION p1', halves],
])('reports before its commit that %s has replaced a table, as it can from 11.2 on', async (change, partitions) => {
  const isOnline = Number.parseFloat((await rows('SELECT VERSION()'))[0]) >= 11.2;
  await strandApart(partitions);
  await rows(`${impatient} ALTER TABLE ${apart} ${change}`).catch(() => {});
  if (isOnline) return expectReported(`replaced ${apart} under`);
  expect(await recover()).toMatchObject(recovered);
  expect(await rows(`SELECT n FROM ${apart}`)).toEqual([7]);
});

it.each([
  [`ALTER TABLE ${apart} DROP PARTITION p1`, true],
  ['DO 0', false],
])('finds a leftover after %s: %s', async (sql, hasLeftover) => {
  await strandApart('PARTITION BY LIST (id) (PARTITION p0 VALUES IN (1), PARTITION p1 VALUES IN (0))');
  await rows(`${impatient} ${sql}`).catch(() => {});
  const commit = (strict) => commitAs('root', async () => warnings(), undefined, { version: '11.8.9', strict });
  const reports = [await commit(true).catch(({ message }) => [message]), await commit(false)];
  await recover();
  const expected = Array(Number(hasLeftover)).fill(expect.stringContaining(`replaced ${apart} under`));
  expect(reports).toEqual([expected, expected]);
});

it('locks the tables once for concurrent commits, and again after a commit that failed', async () => {
  const connect = vi.fn(() => lockSessionOf(admin));
  const turns = new LockTurns(connect);
  onTestFinished(() => rows('DROP TABLE newer'));
  const create = () => rows('CREATE TABLE newer (id int)').then(() => 'created');
  const change = () => rows('ALTER TABLE newer NOWAIT FORCE').catch(({ code }) => code);
  const fail = async (locks) => (locks.abandon(), 'failed');
  const outcomes = await Promise.all([create, change, fail, change, change].map((work) => turns.run(false, work)));
  expect(new Set(outcomes)).toEqual(new Set(['created', 'ER_LOCK_WAIT_TIMEOUT', 'failed']));
  expect(connect).toHaveBeenCalledTimes(2);
  await rows('ALTER TABLE newer FORCE');
});

it.each([
  ['11.8.9', 'app', false, 1],
  ['11.8.9', 'app', true, 1],
  ['11.8.9', 'root', false, 0],
  ['11.1.2', 'app', false, 0],
])(
  'in %s, as %s with strict %s, warns %i times that it cannot find leftovers',
  async (version, user, strict, count) => {
    const changes = new SchemaChanges({ name: 'stock', strict }, new Risks('stock', strict), textRows(poolOf(user)));
    const commit = () => changes.commitDetached(branchOf(poolOf(user), version, async () => allWarnings()));
    const expected = Array(count).fill(expect.stringMatching(unchecked));
    warn.mockClear();
    expect([await commit(), await commit()]).toEqual([expected, expected]);
  },
);

/** Commits as in 11.8, and resolves to the warnings before the commit. `hook` runs after each statement of the locks. */
function commitOnline(pool, hook = () => {}) {
  const changes = new SchemaChanges({ name: 'stock', strict: false }, new Risks('stock', false), textRows(admin));
  const lockTurns = new LockTurns(async () => {
    const session = await lockSessionOf(pool);
    return { ...session, rows: (sql) => session.rows(sql).finally(() => hook(sql)) };
  });
  warn.mockClear();
  return () => changes.commitDetached({ ...branchOf(pool, '11.8.9', async () => warnings()), lockTurns });
}

it('does not warn of a backup of tables without writers', async () => {
  expect(await whileLocked(await createApart('a', 'b'), 'READ LOCAL', commitOnline(poolOf('root')))).toEqual([]);
});

it('warns of a backup of a table that the branch has written', async () => {
  await close(await strand());
  const reports = await whileLocked(['items', 'others'], 'READ LOCAL', commitOnline(poolOf('root')));
  await recover();
  expect(reports).toEqual([expect.stringContaining('cannot be locked')]);
});

it('does not try every busy table again for each commit', async () => {
  const tables = await createApart(...Array(40).keys());
  let attempts = 0;
  const commit = commitOnline(poolOf('root'), (sql) => (attempts += Number(sql.includes('LIMIT 0'))));
  await whileLocked(tables, 'WRITE', () => Promise.all(Array.from({ length: 8 }, commit)));
  expect(attempts).toBeLessThan(8 * tables.length);
});

it('takes no table for a leftover that is dropped during the look', async () => {
  const steps = [
    ['START TRANSACTION', 'CREATE TABLE brief (id int)'],
    ['INNODB_SYS_TABLES', 'DROP TABLE brief'],
  ];
  const commit = commitOnline(poolOf('root'), (sql) => sql.includes(steps[0]?.[0]) && rows(steps.shift()[1]));
  expect(await commit()).toEqual([]);
  expect(steps).toEqual([]);
});

it.each(['SET NAMES latin1', 'SET sql_select_limit = 1'])(
  'locks all tables, and finds no leftover, after %s',
  async (sql) => {
    const [table] = await createApart('Größe', '商品');
    const pool = poolOf('root').on('connection', (connection) => connection.query(sql));
    const outcomes = [];
    const change = async (name) =>
      outcomes.push(await rows(`ALTER TABLE ${name} NOWAIT FORCE`).catch(({ code }) => code));
    const hook = (statement) => statement.endsWith('SHARE MODE') && Promise.all([table, 'items', 'others'].map(change));
    expect(await commitOnline(pool, hook)()).toEqual([]);
    expect(outcomes).toEqual(Array(3).fill('ER_LOCK_WAIT_TIMEOUT'));
  },
);

it.each(['aux', 'Größe'])('finds a leftover of the table %s, also during its backup', async (name) => {
  const [table] = await createApart(name);
  await rows(`CREATE OR REPLACE TABLE ${table} (id int PRIMARY KEY, n int)
    PARTITION BY LIST (id) (PARTITION p0 VALUES IN (1), PARTITION p1 VALUES IN (0))`);
  await close(await strand(table));
  await rows(`${impatient} ALTER TABLE ${table} DROP PARTITION p1`).catch(() => {});
  const reports = [
    await commitOnline(poolOf('root'))(),
    await whileLocked([table], 'READ', commitOnline(poolOf('root'))),
  ];
  await recover();
  expect(reports).toEqual(Array(2).fill([expect.stringContaining(`replaced ${table} under`)]));
});

it('finds the leftover of a table that was moved out of its database, as it can be from 11.2 on', async () => {
  const isOnline = Number.parseFloat((await rows('SELECT VERSION()'))[0]) >= 11.2;
  await strandApart('');
  onTestFinished(() => rows('DROP TABLE IF EXISTS moved'));
  await rows('DROP TABLE `old-shop`.texts');
  await rows(`${impatient} ALTER TABLE ${apart} ENGINE = Aria, RENAME TO shop.moved, LOCK = NONE`).catch(() => {});
  expect(await recover()).toMatchObject(recovered);
  expect(warnings()).toEqual(Array(Number(isOnline)).fill(expect.stringContaining(`replaced ${apart} under`)));
});
