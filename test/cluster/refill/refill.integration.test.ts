import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { nodeProgram, runDtp, untilWhole, useClusters } from '../harness.ts';
import { administer, asAdministrator, certify, secure, succeed } from '../tls/secured.ts';
import { config, filled, run, tableIn, truncateTable, untilRefilled } from './damage.ts';

const makeCluster = useClusters();

it('dtp node refills a table that crashes the process, with TLS, logins and encryption', async () => {
  const cluster = await makeCluster();
  const directory = path.join(cluster.dataDirectory, 'n1');
  await certify(cluster);
  writeFileSync(path.join(cluster.directory, 'key'), randomBytes(32).toString('hex'), { mode: 0o600 });
  secure(cluster, 'required', { ...config, encryption: { key: { file: 'key' } } });
  await cluster.start();
  const db = await filled(cluster, administer(cluster));
  await db.checkpoint('n1', 'point');
  await cluster.node('n1').stop();
  expect(await runDtp(['--probe-table', directory], directory, nodeProgram)).toMatchObject({ code: 0 });
  truncateTable(directory);
  const damaged = readFileSync(tableIn(directory));

  run(cluster, 'node', '--id', 'n1');
  expect(await untilRefilled(db, 'n1')).toBe('its table crashes the process');
  expect(readFileSync(tableIn(path.join(directory, 'damaged')))).toEqual(damaged);
  expect(readdirSync(path.join(directory, 'recovery-points'))).toEqual(['point']);
  expect((await db.status())[0]?.['encryption']).toMatchObject({ plainText: [], otherKey: [] });
  expect(await succeed(cluster, 'audit', ...asAdministrator)).toMatch(/self-heal.*refill/);
  await succeed(cluster, 'audit', '--verify', ...asAdministrator);
});

it('damage that a compaction finds starts a refill', async () => {
  const cluster = await makeCluster({ config });
  await cluster.start();
  const db = await filled(cluster);
  await cluster.node('n1').stop();
  run(cluster, 'node', '--id', 'n1');
  await untilWhole(db);
  await db.checkpoint('n1', 'point');
  const file = tableIn(path.join(cluster.dataDirectory, 'n1'));
  const outOfOrder = readFileSync(file, 'latin1').replaceAll('\x02key 150\0', '\x02aey 150\0');
  writeFileSync(file, outOfOrder, { encoding: 'latin1', flag: 'r+' });
  await expect(db.compact({ node: 'n1' })).rejects.toThrow('out of order');
  expect(await untilRefilled(db, 'n1')).toBe('its table is corrupt');
});
