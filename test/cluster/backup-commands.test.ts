/** Imports and backups that must not do something else than was meant, as the command line has them. */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect, type Database } from '../../client/index.ts';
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

it('an import clashes only with values that differ, and passes over no option', async () => {
  const { cluster, db, at } = await start();
  await db.set('one', { a: 1, b: 2 });
  await db.set('two', { b: 2, a: 1 });
  writeFileSync(at('all.csv'), 'key,a,b\none,2,1\ntwo,1,2\n');
  expect((await cluster.dtp('import', 'all.csv', '--dry-run')).stdout).toMatch(/1 with another value.*needs --overwrite.*1 there already/);
  expect(await cluster.dtp('import', 'all.csv', '--first-year', '50')).toMatchObject(ending(64, 'four digits'));
  writeFileSync(at('all.jsonl'), '{"key":"a","value":1}\n{"key":"b","value":2}\n');
  expect(await cluster.dtp('import', 'all.jsonl', '--to-line', '1')).toMatchObject(ending(64, '--to-line is for CSV'));
});
