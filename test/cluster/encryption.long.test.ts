/** Encryption at rest with kills during a conversion, joins, several processes on one directory, and deployment files. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { freePorts } from '../../bench/free-ports.ts';
import { connect } from '../../client/index.ts';
import { newPath, opened } from '../unit/embedded/helpers.ts';
import { filesWith, keyNamed, newSecret } from '../unit/encryption/helpers.ts';
import { useProjects } from './deploy/folders.ts';
import { Dtp, eventually, runDtp, useClusters } from './harness.ts';

const makeCluster = useClusters();
const newProject = useProjects();
const [first, second] = ['first', 'second'].map((name) => keyNamed(name).toString('hex'));

it('a large table survives a kill during its conversion, and later writes leave no value in its pages', async () => {
  const keys = 60_000;
  const secret = newSecret();
  const cluster = await makeCluster({ nodes: 1 });
  const [node] = cluster.nodes;
  await node.start();
  const db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
  const write = async (count, valueOf) => {
    for (let from = 0; from < count; from += 500) {
      await db.transaction((tx) => {
        for (let n = from; n < from + 500; n++) tx.set(['k', n], valueOf(n));
      });
    }
  };
  await write(keys, () => secret);
  await node.stop();
  writeFileSync(path.join(cluster.directory, 'master.key'), first);
  cluster.writeConfig({ encryption: { key: { file: 'master.key' } } });
  void node.launch();
  await eventually('the conversion', () => node.lines.some((line) => line.includes('encrypting a table')));
  await node.kill();
  expect(existsSync(path.join(cluster.dataDirectory, 'n1/data/.encrypting'))).toBe(true);
  await node.start();
  console.info(node.lines.filter((line) => line.includes('"rows"')).join('\n'));

  // Values of many sizes fill and free overflow pages, which makes long free lists.
  for (const turn of [1, 2]) {
    await write(3_000, (n) => Buffer.concat(Array.from({ length: 1 + ((n * turn * 37) % 150) }, () => secret)));
    await db.checkpoint('n1', `point-${turn}`);
  }
  expect([await db.count(['k']), (await db.verify()).identical]).toEqual([keys, true]);

  const [port] = await freePorts(1);
  const joining = ['node', '--id', 'n2', '--url', `ws://127.0.0.1:${port}`, '--join', node.url];
  const elsewhere = newProject().folder;
  const { code, stderr } = await runDtp(joining, elsewhere);
  expect([code, stderr]).toEqual([73, expect.stringContaining('this node has no key')]);
  const joined = new Dtp([...joining, '--replicas', '2'], elsewhere, undefined, { DTP_ENCRYPTION_KEY: second });
  await eventually('the join', async () => {
    const { view } = await db.members();
    return view.members.length === 2 && view.change === null;
  });
  await db.close();
  joined.child.kill('SIGTERM');
  await Promise.all([joined.ended, node.stop()]);
  expect([...filesWith(cluster.directory, [secret]), ...filesWith(elsewhere, [secret])]).toEqual([]);
});

it('a second process needs the key of a directory, and can have the holder replace it', async () => {
  const directory = newPath();
  const cwd = path.dirname(directory);
  const file = path.join(cwd, 'master.key');
  writeFileSync(file, first);
  const db = await opened(directory, { encryption: { key: { file } } });
  await db.set('key', 'value');
  const dtp = (line, variables) => runDtp([...line.split(' '), '--data', 'data'], cwd, undefined, variables);
  const get = async (key) => (await dtp('get key', key && { DTP_ENCRYPTION_KEY: key })).code;
  expect(await Promise.all([undefined, second, first].map(get))).toEqual([73, 73, 0]);
  writeFileSync(file, second);
  const rekeyed = await dtp('rekey', { DTP_ENCRYPTION_KEY_FILE: file, DTP_FORMER_ENCRYPTION_KEY: first });
  expect([rekeyed.code, rekeyed.stdout]).toEqual([0, expect.stringContaining('n1: now uses key')]);
  expect(await Promise.all([first, second].map(get))).toEqual([73, 0]);
});

it.each([
  ['systemd', 'machines/127.0.0.1/cluster.config.json'],
  ['compose', 'compose.yaml'],
  ['kubernetes', 'kustomization.yaml'],
])('dtp init --for %s --encrypt deploys a new key', async (target, file) => {
  const project = newProject();
  const { warnings } = await project.init(target, '--encrypt', '--cluster', 'shop');
  const key = 'certs/encryption.master.key';
  expect(warnings).toContainEqual(expect.stringContaining(key));
  expect(project.read(`deploy/${target}/${file}`)).toContain(key);
  const deployed = project.path('deploy', target, path.dirname(file), key);
  expect(readFileSync(deployed, 'utf8')).toMatch(/^[0-9a-f]{64}\n$/);
  expect((await runDtp(['certs', 'list'], project.path('deploy', target))).code).toBe(0);
});
