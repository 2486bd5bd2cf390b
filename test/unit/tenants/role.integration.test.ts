/** The commands and the dashboard with the login of one tenant. */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Api } from '../../../client/dashboard/api.ts';
import { connect } from '../../../client/index.ts';
import { useClusters } from '../../cluster/harness.ts';
import { runInProcess } from '../cli/in-process.ts';
import { patient } from '../embedded/helpers.ts';

const makeCluster = useClusters();

it('a tenant’s role exports, imports, restores and browses its tenant, and learns nothing of another', async () => {
  const cluster = await makeCluster({ nodes: 1, config: { login: 'required', partitions: 4 } });
  await cluster.start();
  const file = (name) => path.join(cluster.directory, name);
  writeFileSync(
    file('app.mjs'),
    `import { tenant } from '${new URL('../../../dist/client/index.js', import.meta.url)}';
    export const user = tenant('org').space('user', { by: { mail: (u) => u.mail }, unique: ['mail'], global: ['mail'] });`,
  );
  const { user } = await import(file('app.mjs'));
  onTestFinished(() => void vi.unstubAllEnvs());
  const config = ['--config', file('cluster.config.json')];
  const dtp = (token, ...words) => {
    vi.stubEnv('DTP_TOKEN', token);
    return runInProcess([...words, ...config, '--timeout', '60000']);
  };
  const login = async (token) => {
    const db = await connect({ nodes: cluster.urls, token, ...patient });
    onTestFinished(() => db.close());
    return db;
  };
  const rescue = (await runInProcess(['user', 'rescue', '--node', 'n1', ...config])).stdout.trim();
  const root = (await dtp(rescue, 'user', 'add', 'root', '--role', 'admin')).stdout.trim();
  expect((await dtp(root, 'role', 'set', 'acme', '--tenant', 'org:acme', '--operate')).code).toBe(64);
  await dtp(root, 'role', 'set', 'acme', '--tenant', 'org:acme', '--read-tenant', 'org:public');
  const token = (await dtp(root, 'user', 'add', 'ann', '--role', 'acme')).stdout.trim();
  const db = await login(root);
  const ann = await login(token);
  await db.set(user.in('public')(1), { mail: 'help' });
  expect(await ann.get(user.in('public')(1))).toEqual({ mail: 'help' });
  await expect(ann.delete(user.in('public')(1))).rejects.toMatchObject({ code: 'not-allowed' });

  const seen = [];
  const own = async (...words) => {
    seen.push(await dtp(token, ...words, '--tenant', 'org:acme', '--definitions', file('app.mjs')));
    return seen.at(-1);
  };
  await ann.set(user.in('acme')(1), { mail: 'a' });
  const { version } = await ann.set(user.in('acme')(2), { mail: 'b' });
  expect(await own('export', file('acme.jsonl'))).toMatchObject({ code: 0 });
  for (const command of [
    ['restore-keys', '--at', String(version)],
    ['import', file('acme.jsonl')],
  ]) {
    expect(await own('delete')).toMatchObject({ stdout: '2 keys deleted\n' });
    await db.set(user.in('globex')(1), { mail: 'b' });
    expect(await own(...command)).toMatchObject({ code: 5, stderr: expect.stringContaining("already has 'b'") });
    await db.set(user.in('globex')(1), { mail: 'secret' });
    expect(await own(...command, '--dry-run')).toMatchObject({ code: 0 });
    expect(await db.reindex(user, { dryRun: true })).toEqual({ rows: 2, added: 0, removed: 0 });
    expect(await own(...command)).toMatchObject({ code: 0 });
    expect(await db.reindex(user, { dryRun: true })).toEqual({ rows: 4, added: 0, removed: 0 });
  }
  seen.push(await dtp(token, 'usage'));
  expect(seen.at(-1).stdout).toContain('org:acme');
  for (const command of ['list', 'export', 'status'])
    expect(await dtp(token, command)).toMatchObject({ code: 7, stdout: '' });

  const dashboard = new Api(ann);
  const { body } = await dashboard.answer('rows', 'key=[["org","acme"]]');
  expect(body.rows.map(({ key }) => key)).toEqual(['[["org","acme"],"user",1]', '[["org","acme"],"user",2]']);
  await db.set(user.in('acme', 'eu')(1), {});
  expect((await new Api(db).answer('rows', 'key=[["org","acme"]]')).body.rows).toEqual(body.rows);
  const { transaction } = await db.set(user.in('globex')(2), {});
  for (const request of [
    'rows?',
    'rows?key=org',
    'key?key=[["org","globex"],"user",1]',
    `trace?transaction=${transaction}`,
  ])
    expect((await dashboard.answer(...request.split('?'))).status).toBe(403);
  seen.push(await new Promise((send) => onTestFinished(dashboard.subscribe({ send, end: send }))));
  expect(JSON.stringify(seen)).not.toMatch(/globex|secret/);
});
