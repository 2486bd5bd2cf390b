/** Recovery through copies and standbys of real databases, also beside a process of 0.4.0. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, realpathSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { freePorts } from '../../bench/free-ports.ts';
import { openSqlite } from '../../bench/participants/deciders.ts';
import { postgresPool, program } from '../../bench/participants/sql-servers.ts';
import { runOnce, Servers, untilServes } from '../../bench/targets/servers.ts';
import { connect, featurePrefix, open } from '../../client/index.ts';
import { postgresStore, tccService } from '../../client/participants/http.ts';
import { postgres } from '../../client/participants/postgres.ts';
import { sqlite } from '../../client/participants/sqlite.ts';
import { eventually, runDtp } from '../cluster/harness.ts';
import { fourthRelease, load, released } from '../compat/released.ts';
import { requireLibrary } from '../libraries.ts';
import { leaveUndecided, statesOf } from './lost-client.ts';

const release = await released(fourthRelease);
const servers = new Servers('copies');
const cwd = servers.makeDirectory('tools', true);
const tool = (name, ...args) => runOnce(program(name), args, { cwd, unprivileged: true });
const deciding = { name: 'billing', prepare: false };
const pools = [];
let paths = 0;
const newPath = () => path.join(servers.directory, `path${paths++}`);

afterAll(async () => {
  await Promise.all(pools.map((pool) => pool.end()));
  await servers.stop();
});

async function opened(location = ':memory:', by = open) {
  const db = await by(location, { timeoutMs: 60_000 });
  onTestFinished(() => db.close());
  return db;
}

function watchWarnings() {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  return () => warn.mock.calls.join();
}

const newSqlite = (file = newPath()) => openSqlite(requireLibrary.resolve('better-sqlite3'), file);

/** With `source`, it is a copy of that server's files. */
async function startPostgres(source, ...backupOptions) {
  const [port] = await freePorts(1);
  const id = `postgres${port}`;
  const data = path.join(servers.makeDirectory(id, true), 'data');
  if (source === undefined) tool('initdb', '-D', data, '-U', 'postgres', '-A', 'trust', '--no-sync');
  else tool('pg_basebackup', ...source.flags, '-D', data, '-c', 'fast', '--no-sync', ...backupOptions);
  const args = [
    '-D',
    data,
    '-p',
    String(port),
    '-k',
    '',
    '-h',
    '127.0.0.1',
    '-F',
    '-c',
    'max_prepared_transactions=10',
  ];
  await servers.start([{ id, port, program: program('postgres'), args, unprivileged: true }]);
  const pool = (options) => pools[pools.push(postgresPool({ postgres: port }, { user: 'app', ...options })) - 1];
  const admin = pool({ user: 'postgres' });
  const rows = async (text) => (await admin.query(text)).rows;
  await untilServes(() => rows('SELECT'));
  return {
    pool,
    rows,
    data,
    args,
    flags: ['-h', '127.0.0.1', '-p', String(port), '-U', 'postgres'],
    billing: postgres(pool(), deciding),
  };
}

async function expectToDecideNothing(original, copy) {
  const db = await opened();
  for (const ending of ['commit', 'rollback']) await leaveUndecided(db, original, ending, ending);
  const report = await db.participants.recover(copy);
  expect(statesOf(report)).toEqual(['other-database', 'other-database']);
  await expect(db.participants.forget(copy, report.open[0].branch)).rejects.toThrow('holds keys');
  expect(statesOf(await db.participants.recover(original))).toEqual([]);
  expect(await db.get('commit')).toBe(true);
  expect(await db.get('rollback')).toBeUndefined();
}

async function expectCompletionAfterRestore(participant) {
  const db = await opened();
  const backups = newPath();
  const data = newPath();
  const committed = await leaveUndecided(db, participant, 'paid', 'commit');
  const aborted = await leaveUndecided(db, participant, 'declined', 'rollback');
  await db.backup(backups);
  await db.participants.recover(participant);
  const restored = await opened(data);
  await restored.restore(backups);
  const { open: branches } = await restored.participants.recover(participant);
  const reasonOf = (name) => branches.find(({ branch }) => branch === name).reason;
  expect(reasonOf(committed)).toContain('Its database has committed it');
  expect(reasonOf(aborted)).toContain('remembers no commit');
  await restored.participants.forget(participant, aborted);
  const dtp = (...words) => runDtp(['participants', '--data', data, ...words], servers.directory);
  expect(Object.values(await dtp('--show', committed))).toContain('set paid true\n');
  expect(await dtp('--commit', committed)).toMatchObject({ code: 0 });
  expect(await restored.get('paid')).toBe(true);
}

describe('PostgreSQL, for a user without special rights', () => {
  let primary;
  let dumped;
  beforeAll(async () => {
    [primary, dumped] = [await startPostgres(), await startPostgres()];
    for (const { rows } of [primary, dumped])
      await rows(`CREATE ROLE app LOGIN; GRANT CREATE ON DATABASE postgres TO app; GRANT CREATE ON SCHEMA public TO app;
        REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC`);
    await primary.billing.identity();
    tool('pg_dump', ...primary.flags, '-f', 'dump.sql');
    tool('psql', ...dumped.flags, '-f', 'dump.sql');
  });

  it('a strict participant accepts a server without fsync, whose storage may be durable in another way', async () => {
    const db = await opened();
    const billing = postgres(primary.pool(), { ...deciding, strict: true });
    const { rows } = await db.transaction(async (tx) => (await tx.join(billing)).query('SHOW fsync'));
    expect(rows).toEqual([{ fsync: 'off' }]);
  });

  it('rolls back a prepare that arrives after an older release has aborted its transaction, and warns', async () => {
    const data = newPath();
    const pool = primary.pool();
    const warnings = watchWarnings();
    const old = await opened(data, (await load(release, 'client/index.js')).open);
    let branch;
    const begin = async (name) => ((branch = name), { prepare: () => Promise.reject(new Error('lost')), release() {} });
    const slow = { name: 'billing', begin, async commit() {}, async rollback() {}, pending: async () => [] };
    await expect(old.transaction((tx) => tx.join(slow))).rejects.toThrow('lost');
    await old.participants.recover().then(() => old.close());
    await pool.query(`BEGIN; PREPARE TRANSACTION '${branch}'`);
    const { participants } = await opened(data);
    const left = await participants.recover(postgres(pool, { name: 'billing' }));
    expect(left).toMatchObject({ open: [{ branch, state: 'other-timeline' }], finished: [] });
    const report = await participants.recover(postgres(pool, { name: 'billing', strict: false }));
    expect(report).toMatchObject({ open: [], finished: [{ branch, decision: 'rollback' }] });
    expect(warnings()).toContain(`${branch} was rolled back`);
  });

  it('a loaded dump decides nothing', () => expectToDecideNothing(primary.billing, dumped.billing));

  it('nor does a copy of the files', async () =>
    expectToDecideNothing(primary.billing, (await startPostgres(primary)).billing));

  it('a promoted standby decides earlier branches, and its former primary no later ones', async () => {
    const db = await opened();
    const standby = await startPostgres(primary, '-R');
    await leaveUndecided(db, primary.billing, 'declined', 'rollback');
    await standby.rows('SELECT pg_promote()');
    await standby.rows('VACUUM FULL dtp_markers.dtp_branches');
    expect(await db.participants.recover(standby.billing)).toMatchObject({
      open: [],
      finished: [{ decision: 'rollback' }],
    });
    await expectToDecideNothing(standby.billing, primary.billing);
    await standby.rows('GRANT pg_read_all_stats TO app');
    await expectToDecideNothing(primary.billing, standby.billing);
  });

  it('a copy does not report a prepared branch as damaged', async () => {
    const db = await opened();
    const lost = () => Promise.reject(new Error('lost'));
    const [doomed, original, copy] = [primary, primary, dumped].map(({ pool }) =>
      postgres(pool(), { name: 'billing' }),
    );
    const begin = async (...args) => Object.assign(await original.begin(...args), { finish: lost });
    await db.transaction((tx) => tx.join(Object.assign(doomed, { begin, commit: lost, pending: lost })));
    expect(statesOf(await db.participants.recover(copy))).toEqual(['other-database']);
    expect(await db.participants.recover(original)).toMatchObject({ open: [], finished: [{ decision: 'commit' }] });
  });

  it('remembers a commit for a restored cluster', () => expectCompletionAfterRestore(primary.billing));

  it('recovers the holds of 0.4.0, and repairs what 0.4.0 discards through a copy', async () => {
    const [{ open: openOld }, drivers] = await Promise.all(
      ['index', 'participants/postgres'].map((name) => load(release, `client/${name}.js`)),
    );
    const [oldBilling, oldCopy] = [primary, dumped].map(({ pool }) => drivers.postgres(pool(), deciding));
    const data = newPath();
    const before = await opened(data, openOld);
    for (const ending of ['commit', 'rollback']) await leaveUndecided(before, oldBilling, ending, ending);
    const mistaken = await leaveUndecided(before, oldBilling, 'mistaken', 'commit');
    await before.close();
    const db = await opened(data);
    expect(await runDtp(['upgrade', '--finish', '--data', data], servers.directory)).toMatchObject({ code: 0 });
    await db.participants.decide(mistaken, 'rollback');
    expect(statesOf(await db.participants.recover(primary.billing))).toEqual(['damaged']);
    await db.participants.decide(mistaken, 'commit');
    const old = await opened(data, openOld);
    await leaveUndecided(db, primary.billing, 'new', 'commit');
    expect(statesOf(await old.participants.recover(oldBilling))).toEqual([]);
    const branch = await leaveUndecided(db, primary.billing, 'discarded', 'commit');
    await old.participants.recover(oldCopy);
    expect(statesOf(await db.participants.recover(primary.billing))).toEqual(['damaged']);
    await db.participants.decide(branch, 'commit');
    expect(statesOf(await db.participants.recover(primary.billing))).toEqual([]);
    const keys = (await old.list([]).toArray()).map(({ key }) => key[0]);
    expect(keys).toEqual(['commit', 'discarded', 'mistaken', 'new']);
  });

  it('takes no cancelled wait for a standby as durable, even if the session hides warnings', async () => {
    const pool = primary.pool({ options: '-c client_min_messages=error -c synchronous_commit=local' });
    const service = tccService(postgresStore(pool, 'seats'), { try() {}, confirm() {}, cancel() {} });
    await service.respond('pending', { prefix: '' });
    const requireStandby = (names) =>
      primary
        .rows(`ALTER SYSTEM SET synchronous_standby_names = '${names}'`)
        .then(() => primary.rows('SELECT pg_reload_conf()'));
    const waiting = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    const cancel = () =>
      eventually(
        'a commit waits',
        async () => (await primary.rows(`SELECT pg_cancel_backend(pid) ${waiting}`)).length > 0,
      );
    const cancelled = (call) => Promise.all([call, cancel()]);
    await requireStandby('absent');
    onTestFinished(() => requireStandby(''));
    // The checkpointer publishes the setting.
    await eventually(
      'the setting applies',
      async () => (await primary.rows('SHOW synchronous_standby_names'))[0].synchronous_standby_names !== '',
    );
    await primary.rows('CHECKPOINT');
    for (let i = 0; i < 2; i++)
      await expect(cancelled(service.respond('try', { branch: 'a' }))).rejects.toThrow('was cancelled');
    const run = (db, participant) => db.transaction((tx) => tx.join(participant).then(() => tx.set('paid', true)));
    await expect(cancelled(run(await opened(), postgres(pool, { name: 'billing' })))).rejects.toThrow('was cancelled');
    const db = await opened();
    const call = run(db, postgres(pool, deciding));
    await cancel();
    await cancel();
    expect(statesOf(await db.participants.list())).toEqual(['deciding']);
    await requireStandby('');
    await call;
    expect(await db.get('paid')).toBe(true);
  });
});

it('after pg_upgrade, the procedure of the manual frees all keys', async () => {
  const db = await opened();
  const server = await startPostgres();
  const billing = postgres(server.pool({ user: 'postgres' }), deciding);
  await leaveUndecided(db, billing, 'paid', 'commit');
  const branch = await leaveUndecided(db, billing, 'declined', 'rollback');
  tool('pg_ctl', '-D', server.data, '-m', 'fast', 'stop');
  const data = path.join(servers.makeDirectory('upgraded', true), 'data');
  const port = server.flags[3];
  tool('initdb', '-D', data, '-U', 'postgres', '-A', 'trust', '--no-sync');
  const binaries = path.dirname(realpathSync(program('pg_upgrade')));
  tool(
    'pg_upgrade',
    '-b',
    binaries,
    '-d',
    server.data,
    '-D',
    data,
    '-U',
    'postgres',
    '-p',
    port,
    '-P',
    port,
    '--link',
    '--no-sync',
  );
  const args = server.args.with(1, data);
  await servers.start([{ id: 'upgraded', port: Number(port), program: program('postgres'), args, unprivileged: true }]);
  await untilServes(() => server.rows('SELECT'));

  expect(await db.participants.recover(billing)).toMatchObject({
    finished: [{ decision: 'commit' }],
    open: [{ branch, state: 'other-database', reason: expect.stringMatching(/pg_upgrade.*--rollback/) }],
  });
  await db.participants.decide(branch, 'rollback');
  expect(await db.getMany(['paid', 'declined'])).toEqual([true, undefined]);
  await db.participants.forget(billing, branch);
  expect(await db.participants.recover(billing)).toMatchObject({ open: [], failures: [] });
  await leaveUndecided(db, billing, 'later', 'rollback');
  expect(await db.participants.recover(billing)).toMatchObject({ open: [], finished: [{ decision: 'rollback' }] });
});

describe('SQLite', () => {
  it('a copy of the file decides only the commits that it contains', async () => {
    const db = await opened();
    const database = newSqlite();
    const file = newPath();
    const shop = sqlite(database, { name: 'shop' });
    await leaveUndecided(db, shop, 'paid', 'commit');
    await database.backup(file);
    const copy = sqlite(newSqlite(file), { name: 'shop' });
    expect(await db.participants.recover(copy)).toMatchObject({ open: [], finished: [{ decision: 'commit' }] });
    await expectToDecideNothing(shop, copy);
  });

  it('remembers a commit for a restored cluster', () =>
    expectCompletionAfterRestore(sqlite(newSqlite(), { name: 'shop' })));

  it('forgets it after keepDecisionsMs', async () => {
    const db = await opened();
    const shop = sqlite(newSqlite(), { name: 'shop', keepDecisionsMs: 1 });
    const branch = await leaveUndecided(db, shop, 'paid', 'commit');
    await shop.forget([branch]);
    expect(await shop.remembersCommit(branch)).toBe(true);
    await eventually('it is forgotten', () =>
      shop.forget(['other']).then(async () => !(await shop.remembersCommit(branch))),
    );
  });
});

it('only a user who may write the held keys recovers them', async () => {
  const directory = servers.makeDirectory('cluster');
  const url = `wss://127.0.0.1:${(await freePorts(1))[0]}`;
  const tls = { certificate: 'certs/{id}.pem', key: 'certs/{id}.key', authority: 'certs/authority.pem' };
  const config = { cluster: 'shop', partitions: 16, nodes: [{ id: 'n1', url }], tls, login: 'required' };
  writeFileSync(path.join(directory, 'cluster.config.json'), JSON.stringify(config));
  await runDtp(['certs'], directory);
  const node = spawn(process.execPath, [path.resolve('dist/client/cli/main.js'), 'node', '--id', 'n1'], {
    cwd: directory,
    stdio: 'ignore',
  });
  const exited = once(node, 'exit');
  onTestFinished(() => (node.kill(), exited));
  const [authority, certificate] = ['authority', 'user.administrator'].map((name) =>
    path.join(directory, `certs/${name}.pem`),
  );
  const login = (options) =>
    opened(null, () => connect({ nodes: [url], connectTimeoutMs: 60_000, timeoutMs: 60_000, ...options }));
  const db = await login({ tls: { authority, certificate } });
  const shop = sqlite(newSqlite(), { name: 'shop' });
  const recoverAs = async (name, ...keys) => {
    const rights = [featurePrefix('participant', 'shop'), ...keys];
    await db.access.setRole(name, { read: rights, write: rights });
    const { token } = await db.access.addUser(name, { roles: [name] });
    return (await login({ tls: { authority }, token })).participants.recover(shop);
  };
  await leaveUndecided(db, shop, 'paid', 'commit');
  expect((await recoverAs('helper')).open).toMatchObject([
    { state: 'deciding', reason: expect.stringContaining('may not write the keys') },
  ]);
  expect(statesOf(await recoverAs('shop', ['paid']))).toEqual([]);
});

describe('a copy of the data directory', () => {
  const copyOf = (data, copy = newPath()) => (cpSync(data, copy, { recursive: true }), copy);

  it('leaves the prepared branches of the original alone', async () => {
    const data = newPath();
    const branches = new Map();
    const finish = (ending) => async (branch) => void branches.set(branch, ending);
    const stock = {
      name: 'stock',
      begin: async (branch) => ({ prepare: () => finish('prepared')(branch), release() {} }),
      commit: finish('commit'),
      rollback: finish('rollback'),
      pending: async () => [...branches.keys()].filter((branch) => branches.get(branch) === 'prepared'),
    };
    const first = await opened(data);
    await first.participants.list(stock).then(() => first.close());
    const copy = await opened(copyOf(data));
    const original = await opened(data);
    await original.transaction((tx) => tx.join({ ...stock, commit: () => Promise.reject(new Error('lost')) }));
    const { open: left } = await copy.participants.recover(stock);
    expect(left).toMatchObject([{ state: 'other-timeline', reason: expect.stringContaining('copied') }]);
    await original.participants.recover(stock);
    expect([...branches.values()]).toEqual(['commit']);
  });

  it.each([undefined, false])(
    'never discards keys silently after their commit has expired (strict: %s)',
    async (strict) => {
      const data = newPath();
      const database = newSqlite();
      const brief = sqlite(database, { name: 'books', keepDecisionsMs: 1 });
      const books = sqlite(database, { name: 'books', strict });
      const first = await opened(data);
      const warnings = watchWarnings();
      const branch = await leaveUndecided(first, brief, 'paid', 'commit');
      await first.close();
      await brief.forget([branch]);
      await eventually('it is forgotten', () =>
        books.forget(['other']).then(async () => !(await books.remembersCommit(branch))),
      );
      const db = await opened(data);
      const { open: left } = await db.participants.recover(books);
      const held = [{ state: 'deciding', reason: expect.stringContaining('keepDecisionsMs') }];
      expect(left).toMatchObject(strict === false ? [] : held);
      expect(warnings().includes(`${branch} was rolled back`)).toBe(strict === false);
      await db.participants.decide(branch, 'commit');
      expect(await db.get('paid')).toBe(true);
      expect(statesOf(await db.participants.recover(books))).toEqual(['damaged']);
      await db.participants.forget(books, branch);
    },
  );

  it('does not hide a commit from the original by a shorter keepDecisionsMs', async () => {
    const data = newPath();
    const database = newSqlite();
    const first = await opened(data);
    const books = sqlite(database, { name: 'books' });
    await leaveUndecided(first, books, 'paid', 'commit');
    await first.close();
    await (await opened(copyOf(data))).participants.recover(sqlite(database, { name: 'books', keepDecisionsMs: 1 }));
    const db = await opened(data);
    await db.participants.recover(books);
    expect(await db.get('paid')).toBe(true);
  });

  it('does not make the original discard keys by recovering their deciding branch first', async () => {
    const data = newPath();
    const books = sqlite(newSqlite(), { name: 'books' });
    const first = await opened(data);
    for (const ending of ['commit', 'rollback']) await leaveUndecided(first, books, ending, ending);
    await first.close();
    for (const location of [copyOf(data), data]) {
      const db = await opened(location);
      await db.participants.recover(books);
      expect(await db.getMany(['commit', 'rollback'])).toEqual([true, undefined]);
    }
  });
});
