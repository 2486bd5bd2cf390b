/**
 * Records a release's fixtures: data directories, backups and exports written by its programs, and samples of their
 * output. Run it with the oldest supported Node.js, because newer versions can read what that one writes:
 *
 *   npm run build && node dist/test/compat/record.js <commit> [closed] [killed] [scripts] [migrations]
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { Database, Key } from '../../client/index.ts';
import { encodeKey } from '../../client/keys/keys.ts';
import { Placement } from '../../client/wire/placement/placement.ts';
import { freePorts } from '../../bench/free-ports.ts';
import { eventually, runDtp, TestCluster, untilWhole, type TestNode } from '../cluster/harness.ts';
import { makeLinkedNodes } from '../cluster/linked-nodes.ts';
import { filesIn, putFiles, writeArchive, type Archive } from './archive.ts';
import { content, families } from './content.ts';
import { commandOf, firstRelease, load, released, sixthRelease, spawnerOf } from './released.ts';
import { transcriptOf, type Script } from './transcript.ts';

const [commit, ...parts] = process.argv.slice(2);
if (commit === undefined)
  throw new Error('usage: node dist/test/compat/record.js <commit> [closed] [killed] [scripts] [migrations]');
const release = await released(commit);
const { connect } = await load<typeof import('../../client/index.ts')>(release, 'client/index.js');
const spawnNode = await spawnerOf<TestNode['spawn']>(release);
const isFirst = commit === firstRelease;
const folder = path.join(release.directory, '..', '..', '..', 'test', 'compat', commit);
const scratch = mkdtempSync(path.join(os.tmpdir(), 'dtp-record-'));

async function write(db: Database): Promise<void> {
  for (const [i, protocol] of (['dtp', '2pc', 'o2pc', '3pc'] as const).entries()) {
    await db.transaction(
      (tx) => {
        for (const [key, value] of content.slice(i * 50)) tx.set(key, value);
      },
      { protocol },
    );
  }
  await db.transaction((tx) => {
    tx.add('added', 7n, { max: 7n });
    tx.max('highest', 1.5);
  });
  if (isFirst) return;
  await db.transaction(async (tx) => {
    for (const [key, value] of families) tx.set(key, value);
    tx.set('lasting', await tx.next('number'), { expireAt: new Date('2100-01-01T00:00:00Z') });
    tx.set(dueLater, 'expires after the recording', { expireInMs: 120_000 });
  });
}

async function dtp(directory: string, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await runDtp(words, directory, commandOf(release));
  assert.equal(code, 0, stderr);
  return stdout.trim();
}

/** Adds a user with a password and one with a token. Later commands log in as an administrator, so backups include the users. */
async function addLogins(cluster: TestCluster): Promise<NonNullable<Archive['logins']>> {
  const rescue = await dtp(cluster.directory, 'user', 'rescue', '--node', 'n1');
  const admin = await connect({ nodes: cluster.urls.slice(0, 1), token: rescue });
  const root = await admin.access.addUser('root', { roles: ['admin'] });
  await admin.close();
  const { access } = await connect({ nodes: cluster.urls, token: root.token });
  const ann = { user: 'ann', password: 'only for this test' };
  await access.setRole('items', { read: [['item']] });
  await access.addUser(ann.user, { roles: ['items'], password: ann.password });
  const { token } = await access.addUser('robot', { roles: ['items'] });
  process.env['DTP_TOKEN'] = root.token;
  return [ann, { token }];
}

async function entriesOf(db: Database): Promise<Archive['entries']> {
  const written: readonly Key[] = [
    ...[...content, ...(isFirst ? [] : families)].map(([key]) => key),
    'added',
    'highest',
    'lasting',
    'number',
  ];
  const entries = await Promise.all(written.map(async (key) => ({ key, entry: await db.entry(key) })));
  return entries.flatMap(({ key, entry }) => (entry === undefined ? [] : [{ key, ...entry }]));
}

const dueLater = 'due later';
const deleted = Array.from({ length: 20 }, (_, i): Key => ['item', 7 * i]);
const absent = isFirst ? deleted : [...deleted, dueLater];

/** An incremental backup with its base, a backup series and both kinds of export. */
async function recordBackups(directory: string, archive: Omit<Archive, 'files'>): Promise<void> {
  await dtp(directory, 'backup', 'backups/incremental', '--since', 'backups/full');
  await dtp(directory, 'backup', 'backups/series', '--keep', '2');
  for (const file of ['all.jsonl', 'all.csv']) await dtp(directory, 'export', `backups/${file}`);
  writeArchive(path.join(folder, 'backups.data'), { ...archive, files: filesIn(path.join(directory, 'backups')) });
}

/**
 * Records a cluster that was stopped gracefully after some use. It has a recovery point, and nodes with different
 * weights and zones.
 */
async function recordClosed(): Promise<void> {
  const directory = path.join(scratch, 'closed');
  mkdirSync(directory);
  const urls = (await freePorts(4)).map((port) => `ws://127.0.0.1:${port}`);
  const nodes = urls.map((_url, i) => ({ id: `n${i + 1}`, weight: [1, 2, 0.5, 1][i], zone: ['a', 'a', 'b', 'c'][i] }));
  const config = { cluster: 'closed', partitions: 256, replicationFactor: 3, nodes };
  const cluster = new TestCluster(directory, urls, {
    ...config,
    nodes: nodes.map((node, i) => ({ ...node, url: urls[i] })),
  });
  for (const node of cluster.nodes) node.spawn = spawnNode;
  await cluster.start();
  const db = await connect({ nodes: urls });
  await untilWhole(db);
  await write(db);
  const logins = isFirst ? [] : await addLogins(cluster);
  if (!isFirst) {
    // From here on, the nodes use a stored view instead of the configuration.
    await db.changeMembers({ weights: { n4: 1.5 } });
    await db.waitForChange();
    Object.assign(nodes[3] ?? {}, { weight: 1.5 });
    await dtp(directory, 'backup', 'backups/full');
    await dtp(directory, 'backup', 'backups/series', '--keep', '2');
  }
  await db.checkpoint('n1', 'early');
  await db.transaction((tx) => deleted.forEach((key) => tx.delete(key)));
  await db.set('greeting', 'after the recovery point');
  const entries = await entriesOf(db);
  const [node] = await db.status();
  writeFileSync(path.join(folder, 'status.json'), `${JSON.stringify({ ...node, messages: {} }, null, 1)}\n`);
  const archive = { config, entries, deleted: absent, unfinished: [] };
  const added = isFirst ? {} : { logins, cursor: await cursorOf(db) };
  if (!isFirst) await recordBackups(directory, { ...archive, logins });
  delete process.env['DTP_TOKEN'];
  await db.close();
  await cluster.stop();
  writeArchive(path.join(folder, 'closed.data'), { ...archive, ...added, files: filesIn(cluster.dataDirectory) });
}

async function cursorOf(db: Database): Promise<string> {
  const list = db.list(['item'], { limit: 1 });
  await list.toArray();
  return list.cursor as string;
}

/** Fails unless the signal hit the process that had the store open, and left it no time to close it. */
async function killOutright(node: TestNode): Promise<void> {
  const starting = node.lines.findLast((line) => line.includes('"starting"')) ?? '{}';
  const { pid } = JSON.parse(starting) as { pid: number };
  assert.equal(pid, node.pid, 'the child process is the node itself');
  assert.deepEqual(await node.kill(), { code: null, signal: 'SIGKILL' });
  assert.throws(() => process.kill(pid, 0), { code: 'ESRCH' });
  assert.deepEqual(
    node.lines.filter((line) => line.includes('stop')),
    [],
  );
}

/** For each node, the number of its undecided transactions and of its commits that took two round trips. */
async function progress(db: Database): Promise<{ undecided: readonly number[]; committed: readonly number[] }> {
  const nodes = (await db.status()).map((node) => node['transactions'] as { undecided: number; slowCommits: number });
  return { undecided: nodes.map(({ undecided }) => undecided), committed: nodes.map(({ slowCommits }) => slowCommits) };
}

const onlyKnown = 'committed, and only n1 knows';

/**
 * Records a cluster whose nodes were all killed at once, with two transactions in progress. One uses 2PC, and only its
 * coordinator knows that it committed. The other has a single vote.
 */
async function recordKilled(): Promise<void> {
  const directory = path.join(scratch, 'killed');
  mkdirSync(directory);
  const cleanUps: (() => unknown)[] = [];
  const { nodes, urls, links } = await makeLinkedNodes({ directory }, cleanUps, spawnNode);
  const { nodes: members, ...rest } = JSON.parse(readFileSync(path.join(directory, 'n1.json'), 'utf8')) as {
    nodes: { id: string }[];
  };
  const db = await connect({ nodes: urls.slice(2), timeoutMs: 60_000 });
  await untilWhole(db);
  await write(db);
  await db.transaction((tx) => deleted.forEach((key) => tx.delete(key)));
  const known = keyOf('n1');
  const open = 'open';
  await db.transaction((tx) => [known, open].forEach((key) => tx.set(key, 'before')));
  const entries = await entriesOf(db);
  await eventually('no transaction is undecided', async () =>
    (await progress(db)).undecided.every((count) => count === 0),
  );

  const { committed } = await progress(db);
  for (const link of [links['n1-n2'], links['n1-n3']]) link.muteAfter(onlyKnown);
  const writes = [db.set(known, onlyKnown, { protocol: '2pc' })];
  await eventually('n1 has committed', async () => (await progress(db)).committed[0] === (committed[0] ?? 0) + 1);
  const { undecided } = await progress(db);
  writes.push(db.set(open, 'n1 alone has voted for it'));
  await eventually('n1 has voted', async () => (await progress(db)).undecided[0] === (undecided[0] ?? 0) + 1);
  const [second, first] = await db.recent(2);
  await Promise.all([db.close(), ...writes.map((each) => each.catch(() => {}))]);
  await Promise.all(nodes.map(killOutright));
  const unfinished = [
    { transaction: first?.transaction ?? '', key: known, value: onlyKnown, blocked: true },
    { transaction: second?.transaction ?? '', key: open, value: 'before', blocked: false },
  ];
  const config = { ...rest, nodes: members.map(({ id }) => ({ id })) };
  writeArchive(path.join(folder, 'killed.data'), {
    config,
    files: filesIn(path.join(directory, 'data')),
    entries,
    deleted: absent,
    unfinished,
  });
  for (const cleanUp of cleanUps) await cleanUp();
}

/** Finds a key whose first replica is this node, in a cluster of three. */
function keyOf(node: string): string {
  const members = ['n1', 'n2', 'n3'].map((id) => ({ id, url: 'ws://127.0.0.1:1', weight: 1, zone: null }));
  const placement = new Placement({ epoch: 1, cluster: 'cut', partitions: 1_024, replicationFactor: 3, members });
  for (let i = 0; ; i++)
    if (placement.groupOf(placement.partitionOf(encodeKey(`key ${i}`)))[0] === node) return `key ${i}`;
}

async function recordScripts(): Promise<void> {
  if (!existsSync(path.join(folder, 'scripts.ts'))) return;
  const { scripts } = (await import(`./${commit}/scripts.js`)) as { scripts: Record<string, Script> };
  const record = async ([name, script]: [string, Script]) => [name, await transcriptOf(script, commandOf(release))];
  const transcripts: unknown = Object.fromEntries(await Promise.all(Object.entries(scripts).map(record)));
  // One result per line. Temporary paths and tokens have no meaning on another machine.
  const text = JSON.stringify(transcripts)
    .replaceAll('{"command"', '\n{"command"')
    .replaceAll(os.tmpdir(), '.')
    .replace(/dtp_(test|rescue)_[0-9a-f]{64}/g, 'a token');
  writeFileSync(path.join(folder, 'scripts.json'), `${text}\n`);
}

/** For each moment of a kill: the directory as the kill has left it, a backup, and both kinds of export. */
async function recordMigrations(): Promise<void> {
  const program = path.join(folder, 'programs', 'kill-migration.mjs');
  if (!existsSync(program)) return;
  const directory = path.join(scratch, 'migrations');
  for (const moment of commit === sixthRelease ? ['rewriting', 'turn'] : ['rewriting']) {
    const cwd = path.join(directory, moment);
    mkdirSync(cwd, { recursive: true });
    const killed = spawnSync(process.execPath, [program, release.directory, moment], { cwd, encoding: 'utf8' });
    assert.equal(killed.signal, 'SIGKILL', killed.stderr);
    // That file only holds disk space, and has megabytes of random bytes.
    rmSync(path.join(cwd, 'data', 'n1', 'reserve'));
    const copy = path.join(scratch, `copy of ${moment}`);
    putFiles(filesIn(path.join(cwd, 'data')), copy);
    await dtp(cwd, 'backup', 'backup', '--data', copy);
    for (const file of ['all.jsonl', 'all.csv']) await dtp(cwd, 'export', file, '--data', copy);
  }
  const archive = { config: { nodes: [] }, entries: [], deleted: [], unfinished: [] };
  writeArchive(path.join(folder, 'migrations.data'), { ...archive, files: filesIn(directory) });
}

const recorders = { closed: recordClosed, killed: recordKilled, scripts: recordScripts, migrations: recordMigrations };

mkdirSync(folder, { recursive: true });
try {
  for (const [part, record] of Object.entries(recorders)) {
    if (parts.length > 0 && !parts.includes(part)) continue;
    await record();
    console.log(`recorded: ${part}`);
  }
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
