/** `dtp check`, and the same check before a restart. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { freePorts } from '../../bench/free-ports.ts';
import { connect } from '../../client/index.ts';
import { untilWhole, useClusters } from './harness.ts';
import { certify, certsFile, secure } from './tls/secured.ts';

const makeCluster = useClusters();

it('a node that could not start again refuses to restart, and keeps serving', async () => {
  const cluster = await makeCluster({ nodes: 1, config: { partitions: 4 } });
  const file = path.join(cluster.directory, 'cluster.config.json');
  const sound = readFileSync(file, 'utf8');
  const ended = cluster.node('n1').launch();
  await using db = await connect({ nodes: cluster.urls, connectTimeoutMs: 60_000 });
  await untilWhole(db);
  const patiently = { timeoutMs: 60_000 };

  writeFileSync(file, sound.slice(0, -5));
  const refused = await cluster.dtp('restart', 'n1', '--yes', '--nodes', cluster.urls.join());
  expect(refused).toMatchObject({ code: 5, stderr: expect.stringMatching(/keeps running.*cluster\.config\.json/) });
  for (const [change, cause] of [
    [{ partitions: 8 }, /partition count 4/],
    [{ nodes: [{ id: 'n1', url: cluster.urls[0], listen: '0.0.0.0' }] }, /requires no login/],
    [{ dataDirectory: 'mistyped' }, /mistyped.*which has none/],
    [{ tls: { certificate: 'a.pem', key: 'a.key', authority: 'b.pem' } }, /a\.pem: there is no such file/],
  ] as const) {
    writeFileSync(file, JSON.stringify({ ...JSON.parse(sound), ...change }));
    await expect(db.restart('n1', patiently)).rejects.toThrow(cause);
  }
  expect(existsSync(path.join(cluster.directory, 'mistyped'))).toBe(false);
  await db.set('still', 'serving');

  writeFileSync(file, sound);
  expect(await cluster.dtp('check')).toMatchObject({ code: 0, stdout: 'node n1 can start\n' });
  await db.restart('n1', patiently);
  expect(await ended).toEqual({ code: 75, signal: null });
});

it('dtp check reports each node, and creates nothing', async () => {
  const cluster = await makeCluster({ nodes: 2 });
  await certify(cluster);
  secure(cluster, 'required', { dataDirectory: 'unused' });
  writeFileSync(certsFile(cluster, 'n2.key'), readFileSync(certsFile(cluster, 'n1.key')));
  const { code, stdout } = await cluster.dtp('check', '--json');
  expect(code).toBe(65);
  expect(
    stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as unknown),
  ).toMatchObject([
    { node: 'n1', canStart: true, problem: null },
    { node: 'n2', canStart: false, problem: expect.stringMatching(/^node n2 cannot start: .*is not the key of/) },
  ]);
  expect(existsSync(path.join(cluster.directory, 'unused'))).toBe(false);
  expect(await cluster.dtp('check', '--id', 'n1', '--data-directory', 'cluster.config.json')).toMatchObject({
    code: 73,
    stdout: expect.stringMatching(/is not a directory/),
  });
});

it('beyond loopback, a node starts or joins only with a stated login', async () => {
  const cluster = await makeCluster({ nodes: 1, config: { partitions: 4 } });
  const file = path.join(cluster.directory, 'cluster.config.json');
  const [port] = await freePorts(1);
  const url = `ws://127.0.0.1:${port}`;
  const refusal = { code: 65, stderr: expect.stringMatching(/requires no login.*--login none/) };
  const check = async (...words) => (await cluster.dtp('check', '--id', 'n1', '--listen', ...words)).code;
  expect([await check(`:${port}`), await check('localhost'), await check('0.0.0.0', '--login', 'none')]).toEqual([
    65, 0, 0,
  ]);
  expect(await check('0.0.0.0', '--login', 'required')).toBe(64);
  expect(await cluster.dtp('node', '--data', 'embedded', '--url', url, '--listen', '0.0.0.0')).toMatchObject(refusal);

  await cluster.start();
  const join = ['node', '--join', cluster.urls[0], '--id', 'n2', '--url', url, '--listen', '0.0.0.0', '--no-url-check'];
  expect(await cluster.dtp(...join)).toMatchObject(refusal);
  await using db = await connect({ nodes: cluster.urls });
  expect((await db.members()).view.members).toHaveLength(1);

  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), login: 'none' }));
  expect(await check('0.0.0.0')).toBe(0);
});
