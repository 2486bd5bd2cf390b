/** The options `encryption` and `audit` of `open`, with the addresses of real nodes. */
import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { listBackups, type OpenOptions } from '../../client/index.ts';
import { failureOf, opened } from '../unit/embedded/helpers.ts';
import { useClusters } from './harness.ts';

const makeCluster = useClusters();
const encryption = { key: { value: randomBytes(32) } };
const refusal = (argument: string) => ({ code: 'invalid-argument', details: { argument } });

it('open rejects before it restores or writes, if the nodes neither encrypt nor audit', async () => {
  const cluster = await makeCluster({ nodes: 1 });
  await cluster.start();
  const target = path.join(cluster.directory, 'series');
  const source = await opened(':memory:', { encryption, backup: { target } });
  await source.set('card', 4111);
  await source.close();
  for (const options of [{ encryption }, { encryption, backup: { target } }])
    expect(await failureOf(opened(cluster.urls, options))).toMatchObject(refusal('encryption'));
  expect(await failureOf(opened(cluster.urls, { audit: true }))).toMatchObject(refusal('audit'));
  expect(await (await opened(cluster.urls, { audit: false })).has('card')).toBe(false);

  const db = await opened(cluster.urls, { backup: { target, encryption } });
  expect(await db.get('card')).toBe(4111);
  await db.close();
  expect((await listBackups(target, { encryption })).every(({ encrypted }) => encrypted)).toBe(true);
});

it('a user without the right to operate gets the handle if the nodes do what it asks for', async () => {
  vi.stubEnv('TEST_KEY', randomBytes(32).toString('hex'));
  onTestFinished(() => void vi.unstubAllEnvs());
  const config = {
    login: 'required',
    encryption: { key: { environment: 'TEST_KEY' } },
    audit: { writes: ['account'] },
  };
  const cluster = await makeCluster({ nodes: 1, config });
  await cluster.start();
  const admin = await opened(cluster.urls, {
    token: (await cluster.dtp('user', 'rescue', '--node', 'n1')).stdout.trim(),
  });
  await admin.access.setRole('shop', { read: [['account']] });
  const { token } = await admin.access.addUser('shop', { roles: ['shop'] });
  const outcome = (options: OpenOptions) => failureOf(opened(cluster.urls, { token, ...options }));
  expect(await outcome({ encryption, audit: true })).toBe('no error');
  expect(await outcome({ audit: { writes: ['account', ['account', 'ann']] } })).toBe('no error');
  for (const writes of [['account', 'price'], ['accounts'], [[]]])
    expect(await outcome({ audit: { writes } })).toMatchObject(refusal('audit'));
});
