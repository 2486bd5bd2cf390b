/**
 * Causes the entries of docs/runbook.md in one cluster with TLS and required logins, checks the signs that each names,
 * and applies its remedy. blocked.long.test.ts does that for blocked transactions and exit code 70.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { open } from 'lmdb';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { freePorts } from '../../bench/free-ports.ts';
import { connect, type Database } from '../../client/index.ts';
import { checksumOf } from '../../node/store/hash.ts';
import { dataBounds, decodeRow, encodeRow, keyOfDataKey, metaKey } from '../../node/store/rows.ts';
import { seriesOf } from '../unit/metrics/series.ts';
import { eventually, runDtp, untilWhole, useClusters, type TestCluster } from './harness.ts';

const newCluster = useClusters();
const tls = { certificate: 'certs/{id}.pem', key: 'certs/{id}.key', authority: 'certs/authority.pem' };
const config = { tls, login: 'required', partitions: 16, timing: { healIntervalMs: 2_000 } };
let cluster: TestCluster;
let db: Database;
let token: string;

const file = (...names: string[]): string => path.join(cluster.directory, ...names);
const dtp = (...words: string[]) =>
  runDtp(words, cluster.directory, undefined, { DTP_TLS_CERTIFICATE: 'certs/user.administrator.pem' });
const status = async (): Promise<string> => (await dtp('status')).stdout;
const request = (id: string, urlPath: string, bearer = token) =>
  fetch(cluster.node(id).url.replace('ws', 'http') + urlPath, { headers: { authorization: `Bearer ${bearer}` } });
const metric = async (id: string, name: string) => seriesOf(await (await request(id, '/metrics')).text())[name];
/** Nodes limit the rate of connections that do not log in. */
const until = (what: string, condition: () => Promise<boolean>) => eventually(what, () => sleep(500).then(condition));
const untilMetric = (id: string, name: string, holds: (value: number) => boolean) =>
  until(`${name} of ${id}`, async () => holds(await metric(id, name)));
const kill = (...ids: string[]) => Promise.all(ids.map((id) => cluster.node(id).kill()));

async function recover(): Promise<void> {
  await cluster.start();
  await untilWhole(db);
  for (const { id } of cluster.nodes) await until(`${id} is ready`, async () => (await request(id, '/readyz')).ok);
}

/** Stops n3 and changes rows of its table. */
async function tamper(bounds: readonly Buffer[], change: (key: Buffer, row: Buffer) => Buffer | null): Promise<void> {
  await cluster.node('n3').stop();
  const table = open<Buffer, Buffer>({ path: file('data/n3/data'), encoding: 'binary', keyEncoding: 'binary' });
  let count = 0;
  for (const { key, value } of [...table.getRange({ start: bounds[0], end: bounds[1] })]) {
    const changed = change(Buffer.from(key), Buffer.from(value));
    if (changed === null) continue;
    await table.put(key, changed);
    count++;
  }
  await table.close();
  expect(count, 'changed rows').toBeGreaterThan(0);
}

const flipped = (row: Uint8Array): Buffer => Buffer.from(row.with(-1, row.at(-1)! ^ 1));

beforeAll(async () => {
  cluster = await newCluster();
  await cluster.dtp('certs');
  cluster.writeConfig(config);
  await cluster.start();
  db = await connect({
    nodes: cluster.urls,
    tls: { certificate: file('certs/user.administrator.pem') },
    timeoutMs: 60_000,
  });
  await untilWhole(db);
  ({ token } = await db.access.addUser('prometheus'));
  await db.set('kept', 'value');
});
afterAll(() => db.close());

it('a node is down, replicas lag, partitions have no majority, no node responds, a node keeps restarting', async () => {
  const startedAt = await metric('n3', 'process_start_time_seconds');
  await kill('n3');
  await untilMetric('n1', 'dtp_peer_up{peer="n3"}', (up) => up === 0);
  expect(await dtp('status')).toMatchObject({ code: 1, stdout: expect.stringContaining('no connection to n3') });
  await db.set('while down', 1);
  await untilMetric('n1', 'dtp_replica_agreement_age_seconds', (age) => age > 5);
  await kill('n2');
  await untilMetric('n1', 'dtp_partitions{replicas_up="minority"}', (count) => count === 16);
  await expect(db.set('a', 1, { timeoutMs: 3_000 })).rejects.toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('n1, n2, n3'),
  });
  await kill('n1');
  expect((await dtp('status', '--timeout', '1000')).code).toBe(3);
  await expect(db.get('kept', { timeoutMs: 500 })).rejects.toMatchObject({ code: 'unreachable' });
  await recover();
  expect((await dtp('verify', '--repair')).code).toBe(0);
  expect(await db.get('while down')).toBe(1);
  expect(await metric('n3', 'process_start_time_seconds')).toBeGreaterThan(startedAt);
  const uptimeSeconds = async () => (await db.status())[0]!['uptimeMs'] / 1_000;
  await until(
    'n1 agrees again',
    async () => (await metric('n1', 'dtp_replica_agreement_age_seconds')) < (await uptimeSeconds()) - 1,
  );
});

it('a node does not start', async () => {
  const [port] = await freePorts(1);
  const codeOf = async (...words: string[]) => (await dtp('node', ...words)).code;
  writeFileSync(file('wrong.json'), readFileSync(cluster.configFile, 'utf8').replace('"login"', '"logins"'));
  expect(await codeOf('--id', 'n1', '--listen', ':none')).toBe(64);
  expect(await codeOf('--id', 'n1', '--config', 'wrong.json')).toBe(65);
  expect(await codeOf('--id', 'n1')).toBe(69);
  expect(await codeOf('--id', 'n1', '--listen', `127.0.0.1:${port}`)).toBe(73);
  expect((await dtp('check', '--config', 'wrong.json')).code).toBe(65);
});

it('a membership change is stuck', async () => {
  const [port] = await freePorts(1);
  await db.changeMembers({ join: [{ id: 'n4', url: `ws://127.0.0.1:${port}` }] });
  await untilMetric('n1', 'dtp_replica_moves_pending', (moves) => moves > 0);
  await until('the status names n4', async () => (await status()).includes('n4 to be started'));
  await db.set('while stuck', 1);
  expect((await dtp('abort-change', '--yes', '--no-wait')).code).toBe(0);
  await untilMetric('n1', 'dtp_replica_moves_pending', (moves) => moves === 0);
  await untilMetric('n1', 'dtp_peer_up{peer="n4"}', (up) => up === undefined);
});

it('a disk is filling up, and then rejects writes', async () => {
  await db.checkpoint('n2', 'old');
  expect((await dtp('checkpoint', '--list')).stdout).toContain('old');
  expect((await dtp('checkpoint', '--remove', 'old', '--node', 'n2')).code).toBe(0);
  expect(await metric('n2', 'dtp_disk_free_bytes')).toBeGreaterThan(0);
  const limit = (size: string) => execFileSync('prlimit', ['--pid', `${cluster.node('n2').pid}`, `--fsize=${size}:`]);
  limit('65536');
  await until('n2 rejects writes', async () => {
    await db.set('large', 'x'.repeat(50_000));
    return (await metric('n2', 'dtp_disk_writable')) === 0 && (await status()).includes('no votes');
  });
  expect(await metric('n2', 'dtp_disk_errors_total{part="journal"}')).toBeGreaterThan(0);
  limit('unlimited');
  await untilMetric('n2', 'dtp_disk_writable', (writable) => writable === 1);
  expect((await dtp('verify', '--repair')).code).toBe(0);
});

it('corrupt data: a row is repaired', async () => {
  await tamper(dataBounds, (key, row) => (key.includes('kept') ? flipped(row) : null));
  await recover();
  await dtp('verify', '--repair');
  await untilMetric('n3', 'dtp_damaged_rows_total', (rows) => rows > 0);
  expect((await dtp('verify', '--repair')).code).toBe(0);
  expect(await db.get('kept')).toBe('value');
});

it('corrupt data stops a node, its disk is lost, and it is out of sync until the others are up', async () => {
  await tamper([metaKey(''), metaKey('\xff')], (_key, row) => flipped(row));
  await cluster.node('n2').stop();
  expect((await cluster.node('n3').launch()).code).toBe(75);
  expect((await cluster.node('n3').launch()).code).toBe(74);
  rmSync(file('data/n3'), { recursive: true });
  await cluster.node('n3').start();
  await until('n3 is healing', async () => (await status()).includes('healing'));
  await untilMetric('n3', 'dtp_partitions_out_of_sync', (count) => count === 16);
  expect((await request('n3', '/readyz')).status).toBe(503);
  await recover();
  expect(await metric('n3', 'dtp_partitions_out_of_sync')).toBe(0);
  expect((await dtp('verify', '--repair')).code).toBe(0);
});

it('replicas contradict each other', async () => {
  await tamper(dataBounds, (tableKey, row) => {
    if (!tableKey.includes('kept')) return null;
    const key = keyOfDataKey(tableKey);
    const { version, value } = decodeRow(key, row);
    return encodeRow(version, checksumOf(key, version, flipped(value!)), flipped(value!));
  });
  await recover();
  await until('verify lists the key', async () => {
    const { code, stdout } = await dtp('verify', '--partitions');
    return code === 6 && stdout.includes('kept');
  });
  await until('a node reports it', async () => {
    const counts = await Promise.all(cluster.nodes.map(({ id }) => metric(id, 'dtp_replica_contradictions_total')));
    return counts.some((count) => count > 0);
  });
  await db.set('kept', 'value');
  await until('the replicas are equal', async () => (await dtp('verify', '--repair')).code === 0);
});

it('commits are slow, an outcome is unknown, a transaction is in doubt, a client is overloaded', async () => {
  await recover();
  const { transaction } = await db.set('slow', 0);
  const coordinator = transaction.split(':')[0]!;
  const others = cluster.nodes.filter(({ id }) => id !== coordinator);
  const slowCommits = async () =>
    (await metric(coordinator, 'dtp_commit_duration_seconds_count')) -
    (await metric(coordinator, 'dtp_commit_duration_seconds_bucket{le="0.5"}'));
  const before = await slowCommits();
  for (const node of others) node.pause();
  const error = await db.set('slow', 1, { timeoutMs: 5_000 }).catch((failure) => failure);
  expect(error.code).toBe('outcome-unknown');
  expect(await slowCommits()).toBeGreaterThan(before);
  expect(await metric(coordinator, 'dtp_transactions{state="in_doubt"}')).toBeGreaterThan(0);
  for (const node of others) node.resume();
  await untilMetric(coordinator, 'dtp_transactions{state="in_doubt"}', (count) => count === 0);
  const { outcome } = JSON.parse((await dtp('explain', error.details.transaction, '--json')).stdout);
  expect([outcome, await db.get('slow')]).toEqual(outcome === 'committed' ? ['committed', 1] : ['aborted', 0]);

  await recover();
  // A client holds up to 1 GiB of commits for a node, and nodes that keep up would fail none.
  for (const node of others) node.pause();
  const value = new Uint8Array(500_000);
  // The calls may start at two nodes, and meet in one queue only when the paused node is down. A short timeout would end them first.
  const stop = new AbortController();
  const flood = Array.from({ length: 2_400 }, (_, at) => db.set(['flood', at], value, { signal: stop.signal }));
  for (const call of flood) call.catch(({ code }) => code === 'overloaded' && stop.abort());
  const results = await Promise.allSettled(flood);
  for (const node of others) node.resume();
  expect(results.map(({ reason }) => reason?.code)).toContain('overloaded');
});

it('transactions conflict', async () => {
  const readAndWrite = () =>
    db.transaction(async (tx) => tx.set('hot', ((await tx.get<number>('hot')) ?? 0) + 1), { maxAttempts: 1 });
  await expect(Promise.all(Array.from({ length: 20 }, readAndWrite))).rejects.toMatchObject({
    code: 'conflict',
    message: expect.stringContaining("'hot'"),
  });
  await Promise.all(
    Array.from({ length: 20 }, () => db.transaction((tx) => void tx.add('sum', 1), { maxAttempts: 1 })),
  );
  expect(await db.get('sum')).toBe(20);
});

it('a certificate expires', async () => {
  const expiry = 'dtp_certificate_expiry_timestamp_seconds';
  await dtp('certs', 'node', 'n1', '--days', '2');
  await untilMetric('n1', expiry, (at) => at < Date.now() / 1_000 + 3 * 86_400);
  expect(await status()).toMatch(/n1.*certificate.*expires/s);
  await dtp('certs', 'renew');
  await untilMetric('n1', expiry, (at) => at > Date.now() / 1_000 + 300 * 86_400);
});

it('a login or request is refused, and a scrape fails', async () => {
  const as = (secret: string) => runDtp(['get', 'kept'], cluster.directory, undefined, { DTP_TOKEN: secret });
  expect(await as(token)).toMatchObject({ code: 7, stderr: expect.stringContaining('may not read') });
  await dtp('role', 'set', 'reader', '--read', 'kept');
  await dtp('user', 'change', 'prometheus', '--role', 'reader');
  expect((await as(token)).code).toBe(0);
  const wrong = `dtp_test_${'0'.repeat(64)}`;
  expect([(await as(wrong)).code, (await request('n1', '/metrics', wrong)).status]).toEqual([7, 401]);
  const fresh = (await dtp('user', 'token', 'prometheus')).stdout.trim();
  expect([(await as(fresh)).code, (await request('n1', '/metrics', fresh)).status]).toEqual([0, 200]);
});
