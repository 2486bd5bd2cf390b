/** The page reader depends on LMDB's file layout. These tests compare it with what the installed lmdb says of a file. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { open } from 'lmdb';
import { expect, it, onTestFinished } from 'vitest';
import { TableReader } from '../../../node/embedded/table-reader.ts';
import { newPath } from './helpers.ts';

it('is tested with the only version of lmdb that users can get', () => {
  const packageIn = (directory) => JSON.parse(readFileSync(path.join(directory, 'package.json'), 'utf8'));
  expect(packageIn('.').dependencies.lmdb).toBe(packageIn('node_modules/lmdb').version);
});

it.each([4_096, 16_384])('reads branch, leaf and overflow pages of %i bytes, by either meta page', async (pageSize) => {
  const directory = newPath();
  const table = open({ path: directory, pageSize, encoding: 'binary', keyEncoding: 'binary', overlappingSync: false });
  onTestFinished(() => table.close());
  // Keys of odd and even length, because LMDB could align what follows them.
  const keyOf = (i) => Buffer.from(String(i).padEnd(1_200 + (i % 8), '.'));
  const inText = ({ key, value }) => `${key.toString()} ${value.toString()}`;
  for (const commit of [0, 1]) {
    await table.batch(() => {
      for (let i = 0; i < 300; i++) {
        if (i % 7 === commit) void table.remove(keyOf(i));
        else void table.put(keyOf(i), Buffer.alloc(i % 50 === 0 ? 70_000 : i, `${i + commit},`));
      }
    });
    const stats = table.getStats();
    expect(stats.pageSize).toBe(pageSize);
    expect(stats.treeDepth).toBeGreaterThan(2);
    expect(stats.overflowPages).toBeGreaterThan(0);
    const reader = new TableReader(path.join(directory, 'data.mdb'));
    onTestFinished(() => reader.close());
    const rows = Array.from(reader.range(Buffer.of(0), Buffer.of(255)), inText);
    expect(rows).toHaveLength(stats.entryCount);
    expect(rows).toEqual(Array.from(table.getRange(), inText));
  }
});
