import { describe, expect, it } from 'vitest';
import { InventoriedTable } from '../../../node/store/inventory.ts';
import { bookkeepingPut, bookkeepingValue, metaKey } from '../../../node/store/rows.ts';
import { caught } from './caught.ts';
import { closeStore, openStore } from './helpers.ts';
import { MemoryRuntime, type MemoryDisk } from './memory-runtime.ts';

const key = metaKey('identity');

function labelOf(disk: MemoryDisk): Record<string, unknown> {
  const row = new MemoryRuntime(disk).disk.openTable().get(key) as Buffer;
  return JSON.parse(bookkeepingValue(key, row).toString()) as Record<string, unknown>;
}

/** Relabels the directory as another release might leave it. */
function withLabel(disk: MemoryDisk, fields: object): MemoryDisk {
  const runtime = new MemoryRuntime(disk);
  const table = new InventoriedTable(runtime.disk.openTable());
  table.write([bookkeepingPut(key, Buffer.from(JSON.stringify({ ...labelOf(disk), ...fields })))], () => {});
  runtime.settle();
  return disk;
}

describe('a data directory', () => {
  it('keeps the first release’s format until the cluster’s level rises', () => {
    const opened = openStore();
    expect(opened.store.format.level).toBe(1);
    expect(() => opened.store.format.begin('notices')).toThrow('notices is used in a directory of format 4');
    const disk = closeStore(opened);
    expect(Object.keys(labelOf(disk)).sort()).toEqual([
      'cluster',
      'format',
      'node',
      'partitions',
      'placement',
      'storeId',
    ]);
    expect(labelOf(disk)).toMatchObject({ format: 4 });
  });

  it('has the new level once its write is reported durable, and keeps it after a restart', () => {
    const opened = openStore();
    let levelWhenDone = 0;
    opened.store.format.raise(2, () => (levelWhenDone = opened.store.format.level));
    expect(opened.store.format.level).toBe(1);
    opened.runtime.settle();
    expect([levelWhenDone, labelOf(opened.runtime.store)]).toEqual([
      2,
      expect.objectContaining({ format: 5, level: 2, uses: [] }),
    ]);
    const again = openStore(closeStore(opened));
    expect(again.store.format.level).toBe(2);
  });

  it('records a feature in its label from that feature’s first row', () => {
    const opened = openStore();
    opened.store.format.raise(2, () => {});
    opened.runtime.settle();
    const puts = opened.store.format.begin('notices');
    expect(puts).toHaveLength(1);
    expect(opened.store.format.begin('notices')).toEqual([]);
    new InventoriedTable(opened.runtime.disk.openTable()).write(puts, () => {});
    opened.runtime.settle();
    expect(labelOf(opened.runtime.store)).toMatchObject({ level: 2, uses: ['notices'] });
  });

  const unsupportedLabels: [what: string, fields: object, message: RegExp][] = [
    ['another format', { format: 6 }, /has format 6; this version reads formats 4 and 5\. Nothing was touched/],
    [
      'features that it does not support',
      { format: 5, level: 2, uses: ['notices', 'index', 'sealed'] },
      /uses index, sealed, which/,
    ],
    [
      'a level that it does not support',
      { format: 5, level: 8, uses: [] },
      /belongs to a cluster at feature level 8; this version supports level 7/,
    ],
  ];
  it.each(unsupportedLabels)('with %s is left unchanged', (_what, fields, message) => {
    const disk = withLabel(closeStore(openStore()), fields);
    const before = new Map(disk.table);
    const error = caught(() => openStore(disk));
    expect([error.code, error.message]).toEqual(['other-format', expect.stringMatching(message)]);
    expect(disk.table).toEqual(before);
  });

  it('whose label lacks a field that its format requires is damaged', () => {
    expect(caught(() => openStore(withLabel(closeStore(openStore()), { format: 5 }))).code).toBe('corrupt-table');
  });
});
