import { mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { ReadOnlyDisk } from '../../../node/embedded/read-only-disk.ts';
import { RealDisk } from '../../../node/runtime/real-disk.ts';
import { TableDamaged, type Put, type Table } from '../../../node/runtime/runtime.ts';
import { newPath } from './helpers.ts';

/** Long keys make a deep tree, and long values get pages of their own. */
const anyKey = fc
  .tuple(fc.array(fc.constantFrom(0, 1, 128, 255), { minLength: 1, maxLength: 5 }), fc.constantFrom(0, 700))
  .map(([start, more]) => Buffer.concat([Buffer.from(start), Buffer.alloc(more, 7)]));
const anyValue = fc
  .tuple(fc.constantFrom(0, 9, 300, 2_100, 9_000), fc.nat())
  .map(([bytes, content]) => Buffer.alloc(bytes, String(content)));
const putsOf = (seed: number): Promise<Put[]> =>
  fc.sample(fc.tuple(anyKey, fc.option(anyValue)), { seed, numRuns: 400 });
const write = (table: Table, puts: Put[]) => new Promise((done) => table.write(puts, done));
const whole = [Buffer.of(0), Buffer.alloc(9, 255)] as const;

async function filled(): Promise<{ directory: string; table: Table }> {
  const directory = newPath();
  const table = new RealDisk(directory).openTable();
  onTestFinished(() => new Promise<void>((done) => table.close(done)));
  for (const seed of [1, 2]) await write(table, await putsOf(seed));
  return { directory, table };
}

function diskOf(directory: string): ReadOnlyDisk {
  const disk = new ReadOnlyDisk(directory, undefined);
  onTestFinished(() => disk.release());
  return disk;
}

it('reads what LMDB reads, also with changes in memory', async () => {
  const { directory } = await filled();
  const { table: reference } = await filled();
  const table = diskOf(directory).openTable();
  for (const each of [table, reference]) await write(each, await putsOf(3));
  for (const [key] of (await Promise.all([1, 3, 4].map(putsOf))).flat())
    expect(table.get(key)?.toString()).toBe(reference.get(key)?.toString());
  for (const [from, to, isReverse] of await fc.sample(fc.tuple(anyKey, anyKey, fc.boolean()), {
    seed: 5,
    numRuns: 30,
  })) {
    const rowsOf = (each: Table) =>
      [...each.range(from, to, isReverse)].map(({ key, value }) => key.toString('hex') + value.toString());
    expect(rowsOf(table)).toEqual(rowsOf(reference));
  }
});

it('reports impossible sizes in a page as damage', async () => {
  const directory = newPath();
  const copy = newPath();
  const table = new RealDisk(directory).openTable();
  await write(table, [
    [Buffer.from('large'), Buffer.alloc(90_000)],
    [Buffer.from('small'), Buffer.alloc(9)],
  ]);
  await new Promise<void>((done) => table.close(done));
  mkdirSync(path.join(copy, 'data'), { recursive: true });
  const intact = readFileSync(path.join(directory, 'data/data.mdb'));
  // The rows lie at the end of the third page. Its unused part may contain anything.
  const rowOf = (key: string): number => intact.lastIndexOf(key, 3 * intact.readUInt32LE(48)) - 8;
  const large = rowOf('large');
  const small = rowOf('small');
  const pageSize = 48;
  const rowCount = small - (small % intact.readUInt32LE(48)) + 20;
  for (const [at, byte] of [
    [large, 255],
    [small, 255],
    [pageSize, 0],
    [rowCount, 0],
  ] as const) {
    writeFileSync(path.join(copy, 'data/data.mdb'), Buffer.from(intact).fill(byte, at, at + 4));
    expect(
      () => [
        ...diskOf(copy)
          .openTable()
          .range(...whole),
      ],
      `byte ${at}`,
    ).toThrow(TableDamaged);
  }
});

it('reads no page after another commit, and reports a truncated file', async () => {
  const { directory, table } = await filled();
  const disk = diskOf(directory);
  expect(disk.isOutdated()).toBe(false);
  await write(table, await putsOf(3));
  expect(disk.isOutdated()).toBe(true);
  expect(() => [...disk.openTable().range(...whole)]).toThrow('another process');
  truncateSync(path.join(directory, 'data/data.mdb'), 65_536);
  expect(() => [
    ...diskOf(directory)
      .openTable()
      .range(...whole),
  ]).toThrow(TableDamaged);
});
