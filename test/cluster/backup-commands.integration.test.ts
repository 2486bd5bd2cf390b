/** The import and backup commands must not silently do something other than what the user intended. */
import { existsSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { RawCluster } from '../../client/backup/cluster.ts';
import { takeBackup } from '../../client/backup/take.ts';
import { DiskFolder } from '../../client/backup/disk-folder.ts';
import { connect, listBackups, type Database } from '../../client/index.ts';
import { routerOf } from '../../client/router-of.ts';
import { useClusters, type TestCluster } from './harness.ts';

const makeCluster = useClusters();

async function start(): Promise<{ cluster: TestCluster; db: Database; at: (name: string) => string }> {
  const cluster = await makeCluster({ nodes: 1 });
  await cluster.start();
  const db = await connect({ nodes: cluster.urls, timeoutMs: 30_000 });
  onTestFinished(() => db.close());
  return { cluster, db, at: (name) => path.join(cluster.directory, name) };
}

const ending = (code: number, words: string): object => ({ code, stderr: expect.stringContaining(words) });

it('an import conflicts only with different values, and ignores no option', async () => {
  const { cluster, db, at } = await start();
  await db.set('one', { a: 1, b: 2 });
  await db.set('two', { b: 2, a: 1 });
  writeFileSync(at('all.csv'), 'key,a,b\none,2,1\ntwo,1,2\n');
  expect((await cluster.dtp('import', 'all.csv', '--dry-run')).stdout).toMatch(
    /1 with another value.*needs --overwrite.*1 there already/,
  );
  expect(await cluster.dtp('import', 'all.csv', '--first-year', '50')).toMatchObject(ending(64, 'four digits'));
  writeFileSync(at('all.jsonl'), '{"key":"a","value":1}\n{"key":"b","value":2}\n');
  expect(await cluster.dtp('import', 'all.jsonl', '--to-line', '1')).toMatchObject(ending(64, '--to-line is for CSV'));
});

it('an import accepts the export of an empty range, and keeps a key as it is spelled', async () => {
  const { cluster, db, at } = await start();
  for (const file of ['none.jsonl', 'none.csv']) {
    expect(await cluster.dtp('export', file, '--prefix', 'none')).toMatchObject({ code: 0 });
    expect(await cluster.dtp('import', file)).toMatchObject(ending(0, 'contains no records'));
  }
  writeFileSync(at('releases.csv'), 'release,users\n3.10,NA\n');
  const words = ['import', 'releases.csv', '--key', 'release', '--empty', 'NA'];
  expect(await cluster.dtp(...words)).toMatchObject({ code: 0 });
  expect(await db.get('3.10')).toEqual({ release: '3.10' });
});

it('an interrupted backup of a past state resumes at its original timestamp, before the deletion', async () => {
  const { cluster, db, at } = await start();
  const { version } = await db.set('orders', 'precious');
  await db.delete('orders');
  const onProgress = (): never => {
    throw new Error('broken off');
  };
  const broken = takeBackup(new RawCluster(routerOf(db)), new DiskFolder(at('rescue')), { at: version, onProgress });
  await expect(broken).rejects.toThrow('broken off');
  expect(await cluster.dtp('backup', 'rescue', '--at', '1ms')).toMatchObject(
    ending(5, `Resume it with --at ${version}`),
  );
  expect(await cluster.dtp('backup', 'rescue', '--at', String(version))).toMatchObject(ending(0, 'resumes'));
  expect(await cluster.dtp('restore-keys', 'rescue', '--prefix', 'orders')).toMatchObject(
    ending(0, `resume with --at ${version}`),
  );
  expect(await db.get('orders')).toBe('precious');
});

it('every restore can refuse an unconfirmed time, and names the version to use instead', async () => {
  const { cluster, db, at } = await start();
  await db.set('stock', 10);
  await db.set('price', 4);
  await db.backup(at('single'));
  await (await db.backup(at('stream'), { continuous: true })).stop();
  await db.delete('stock');
  const { time } = (await listBackups(at('stream')))[0];
  const strictly = (moment, ...words) => cluster.dtp(...words, '--at', moment, '--require-confirmed-time');
  const keys = ['restore-keys', '--prefix', 'stock'];
  for (const words of [keys, ['restore-access', 'single'], ['restore-cluster', 'stream', '--data', 'copy']])
    expect(await strictly(time, ...words)).toMatchObject(ending(5, 'no second clock'));
  await expect(db.restore(at('stream'), { at: new Date(time), requireConfirmedTime: true })).rejects.toMatchObject({
    code: 'backup-refused',
    message: expect.stringContaining('the option requireConfirmedTime'),
  });
  const { stderr } = await strictly(time, ...keys, 'stream');
  expect([await db.get('stock'), existsSync(at('copy'))]).toEqual([undefined, false]);
  await strictly(/--at (\d+)/.exec(stderr)[1], ...keys, 'stream');
  expect(await db.get('stock')).toBe(10);
});
