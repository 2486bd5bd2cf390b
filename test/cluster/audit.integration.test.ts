/** `dtp audit` on real nodes and files. */
import { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import path from 'node:path';
import { expect, it } from 'vitest';
import { connect, open } from '../../client/index.ts';
import { recomputed } from '../sim/audit/stage.ts';
import { Authority, user } from '../unit/tls/authority.ts';
import { Dtp, eventually, untilWhole, useClusters } from './harness.ts';
import { administer, asAdministrator, certify, certsFile, secure, succeed } from './tls/secured.ts';

const makeCluster = useClusters();
const objectsIn = (text) =>
  text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));

/** Replaces the file, as `sed -i` and most editors do. */
function rewriteAdminChain(directory, change) {
  const folder = path.join(directory, 'audit');
  const file = path.join(
    folder,
    readdirSync(folder)
      .sort()
      .find((name) => name.startsWith('admin')),
  );
  const lines = readFileSync(file, 'latin1').split('\n').slice(0, -1);
  writeFileSync(`${file}.new`, `${change(lines).join('\n')}\n`);
  renameSync(`${file}.new`, file);
}

it('records users and failed logins, survives a restore, and detects a forgery', async () => {
  const cluster = await makeCluster();
  await certify(cluster);
  const store = { journalSegmentBytes: 9 * 1_024 * 1_024 };
  secure(cluster, 'required', { partitions: 4, store, audit: { writes: ['account'] } });
  await cluster.start();
  await using db = await administer(cluster);
  await untilWhole(db);
  const follower = new Dtp(['audit', '--follow', '--json', ...asAdministrator], cluster.directory);

  const { token } = await db.access.addUser('ann', { roles: [] });
  await db.set(['account', 'a\u001b[2J'], 'a secret value');
  await succeed(cluster, 'backup', 'all', ...asAdministrator);
  await db.checkpoint('n2', 'point');
  const authority = certsFile(cluster, 'authority.pem');
  const statusOf = (page, bearer) =>
    new Promise((resolve, reject) => {
      const options = {
        ca: readFileSync(authority),
        headers: { authorization: `Bearer ${bearer}`, 'x-dtp-dashboard': '1' },
      };
      get(cluster.urls[0].replace('ws', 'https') + page, options, (answer) => resolve(answer.resume().statusCode)).on(
        'error',
        reject,
      );
    });
  const wrong = token.replace(/.{8}$/, '00000000');
  const answers = [
    await statusOf('/metrics', token),
    await statusOf('/metrics', wrong),
    await statusOf('/dashboard/overview', wrong),
  ];
  expect(answers).toEqual([200, 401, 401]);
  const { certificate, key } = await (await Authority.make()).of(user('administrator'));
  await expect(connect({ nodes: [cluster.urls[0]], tls: { authority, certificate, key } })).rejects.toThrow(
    'certificate',
  );

  await eventually('the follower has seen the certificate', () => follower.stdout.includes('tls-failed'));
  follower.child.kill('SIGINT');
  const { code, stdout } = await follower.ended;
  const brief = objectsIn(stdout).map(({ user: name = '-', action, outcome, details }) =>
    [name, action, outcome, details.page ?? []].flat().join(' '),
  );
  expect(code).toBe(0);
  expect(brief).toEqual(
    expect.arrayContaining([
      'administrator add-user done',
      'administrator write done',
      'administrator back-up requested',
      'administrator create-recovery-point done',
      'ann login done metrics',
      '- login refused metrics',
      '- login refused dashboard',
    ]),
  );
  expect([stdout.includes(token.slice(-64, -8)), stdout.includes('a secret value')]).toEqual([false, false]);

  await cluster.node('n2').kill();
  await succeed(cluster, 'restore', '--node', 'n2', '--from', 'point');
  await cluster.start();
  await untilWhole(db);
  expect(
    await succeed(cluster, 'audit', '--node', 'n2', '--action', 'start', '--since', '10m', ...asAdministrator),
  ).toMatch(/n2 admin \d+ .* start done .*dataLost="it was restored from the recovery point/);
  expect(await db.auditLog.verify()).toMatchObject({ intact: true, complete: true, former: [] });

  // The node goes on recording in a new file.
  rewriteAdminChain(path.join(cluster.dataDirectory, 'n2'), (lines) =>
    recomputed(lines.with(1, lines[1].replace('administrator', 'ann'))),
  );
  await db.removeRecoveryPoint('n2', 'point');
  expect(await cluster.dtp('audit', '--verify', ...asAdministrator)).toMatchObject({
    code: 6,
    stdout: expect.stringMatching(/^n2, admin chain: it was rewritten from entry 2 on, according to n1, n3\.\n/),
  });
  expect((await db.auditLog.entries({ action: 'remove-recovery-point' }).next()).value).toMatchObject({ node: 'n2' });
});

it('keeps the audit log of an embedded database, whichever program opens it', async () => {
  const cluster = await makeCluster({ nodes: 1 });
  const data = path.join(cluster.directory, 'embedded');
  const dtp = (...words) => cluster.dtp(...words, '--data', data);
  await (await open(data)).close();
  expect(readdirSync(path.join(data, 'n1'))).not.toContain('audit');
  expect(await dtp('audit')).toMatchObject({ code: 5, stderr: expect.stringContaining('No node keeps an audit log') });
  const db = await open(data, { audit: { writes: ['account'] } });
  await expect(open(data, { audit: false })).rejects.toThrow('open with other audit settings');
  await db.set(['account', 1], 1);
  await db.close();
  await dtp('set', '["account",2]', '2');
  const written = objectsIn((await dtp('audit', '--prefix', 'account', '--outcome', 'done', '--json')).stdout);
  expect(written.map(({ details }) => details.keys)).toEqual([[['account', 1]], [['account', 2]]]);

  const heads = path.join(cluster.directory, 'heads.json');
  writeFileSync(heads, (await dtp('audit', '--verify', '--json')).stdout);
  rewriteAdminChain(path.join(data, 'n1'), (lines) => lines.slice(0, 1));
  expect(await dtp('audit', '--verify', '--heads', heads)).toMatchObject({ code: 6 });

  await using off = await open(data, { audit: false });
  const starts = [];
  for await (const { details } of off.auditLog.entries({ action: 'start' })) starts.push(details.recording);
  expect(starts.at(-1)).toBe(false);
});
