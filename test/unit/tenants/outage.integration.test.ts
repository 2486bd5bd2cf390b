/** The commands of one tenant in an encrypted cluster, of which only that tenant's replica group is up. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { spaceKeyPrefix } from '../../../client/formats/space-record.ts';
import { connect } from '../../../client/index.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { presentLagMs } from '../../../client/ranges/expired.ts';
import { routerOf } from '../../../client/router-of.ts';
import { untilWhole, useClusters } from '../../cluster/harness.ts';
import { runInProcess } from '../cli/in-process.ts';
import { patient } from '../embedded/helpers.ts';

const makeCluster = useClusters();

it('every command works with encryption while the other groups are down', async () => {
  vi.stubEnv('DTP_ENCRYPTION_KEY', randomBytes(32).toString('base64'));
  onTestFinished(() => void vi.unstubAllEnvs());
  const encryption = { key: { environment: 'DTP_ENCRYPTION_KEY' } };
  const cluster = await makeCluster({ config: { replicationFactor: 1, partitions: 16, encryption } });
  await cluster.start();
  const file = (name) => path.join(cluster.directory, name);
  writeFileSync(
    file('app.mjs'),
    `import { tenant } from '${new URL('../../../dist/client/index.js', import.meta.url)}';
    export const user = tenant('org').space('user', { version: 2, by: { mail: (u) => u.mail }, unique: ['mail'] });`,
  );
  const { user } = await import(file('app.mjs'));
  const db = await connect({ nodes: cluster.urls, ...patient });
  onTestFinished(() => db.close());
  await untilWhole(db);
  const nodeOf = (key) => routerOf(db).liveNodes(routerOf(db).partitionOf(key), '')[0].id;
  const withRecords = ['org', 'org/user'].map((name) => nodeOf(spaceKeyPrefix + name));
  const id = [...'abcdefghijklmnop'].find((each) => !withRecords.includes(nodeOf(encodeKey(user.in(each)(1)))));
  const survivor = nodeOf(encodeKey(user.in(id)(1)));
  const { version } = await db.set(user.in(id)(1), { mail: 'ann' });
  const dtp = async (...words) => {
    const { code, stdout, stderr } = await runInProcess([
      ...words,
      '--config',
      cluster.configFile,
      '--timeout',
      '60000',
    ]);
    expect(code, `${words[0]}: ${stderr}`).toBe(0);
    return stdout;
  };
  await dtp('backup', file('backup'));
  await Promise.all(cluster.nodes.filter((node) => node.id !== survivor).map((node) => node.kill()));

  const own = (...words) => dtp(...words, '--tenant', `org:${id}`);
  const defined = (...words) => own(...words, '--definitions', file('app.mjs'));
  for (const run of [own, defined]) {
    expect(await run('list')).toContain('ann');
    expect(await run('count')).toBe('1\n');
    expect(await run('watch', '--from', String(version - 1), '--limit', '1')).toContain('ann');
  }
  expect(await own('usage')).toContain('Total: 2 keys');
  const askedMs = Date.now();
  const { time } = JSON.parse(await defined('export', file('rows.jsonl'), '--json'));
  expect(Date.parse(time)).toBeGreaterThan(askedMs - presentLagMs);
  expect(await own('delete')).toContain('1 key deleted');
  expect(await defined('import', file('rows.jsonl'))).toContain('1 key added');
  for (const source of [['--at', String(version)], [file('backup')]]) {
    expect(await own('erase', '--yes')).toContain('1 row deleted');
    expect(await defined('restore-keys', ...source)).toContain('1 key put back');
  }
  expect(await db.count(user.in(id).by.mail.equals('ann'))).toBe(1);
});
