/** What is particular to backups in format 2. */
import { expect, it } from 'vitest';
import { Backup } from '../../../client/backup/backup.ts';
import { extendSeries } from '../../../client/backup/series.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { entriesIn, entriesOf, fill, inCluster } from './scene.ts';

it('an incremental backup reads only the changed part of its base, and finds deletions without tombstones', () =>
  inCluster(async ({ db, raw, sleep }) => {
    const disk = new MemoryDisk();
    await fill(db, 1_000, (index) => Buffer.from(String(Math.sin(index)).repeat(20)));
    const since = await takeBackup(raw, disk.folder('b/full'), { segmentBytes: 200_000 });
    await db.delete(['k', 1]);
    await db.set(['k', 2], 'changed');
    const tombstones = async () => ((await db.status())[0]['tombstones'] as { kept: number }).kept;
    expect(await tombstones()).toBe(1);
    while ((await tombstones()) > 0) await sleep(60_000);
    disk.bytesRead = 0;
    const backup = await takeBackup(raw, disk.folder('b/next'), { since });
    // The directories have 20 bytes for each leaf, and may be read twice.
    expect(disk.bytesRead).toBeLessThan(2 * 20 * 1_000 + since.manifest.written.bytes / 10);
    expect(backup.manifest).toMatchObject({ format: 2, written: { values: 1, deletions: 1 } });
    expect(backup.manifest.sums).toEqual((await takeBackup(raw, disk.folder('b/again'))).manifest.sums);
    expect(await entriesIn(backup.rows())).toEqual(await entriesOf(db));
  }));

it('a leaf that is too large for one answer is backed up in pages and files of bounded size', () =>
  inCluster(
    async ({ db, raw }) => {
      const disk = new MemoryDisk();
      const options = { segmentBytes: 500_000 };
      for (let index = 0; index < 12; index++) await db.set([['big'], index], Buffer.alloc(400_000, index));
      const since = await takeBackup(raw, disk.folder('b/full'), options);
      expect(since.manifest.written.files).toBeGreaterThan(2);
      await db.delete([['big'], 3]);
      await db.set([['big'], 7], 'small');
      const backup = await takeBackup(raw, disk.folder('b/next'), { ...options, since });
      expect(backup.manifest.written).toMatchObject({ values: 1, deletions: 1 });
      await backup.verify();
      expect(JSON.stringify((await entriesIn(backup.rows())).map(({ key }) => key[1]))).toBe(
        '[0,1,2,4,5,6,7,8,9,10,11]',
      );
    },
    { nodes: 2 },
  ));

it('an incremental backup may be of an earlier time than its base', () =>
  inCluster(async ({ db, raw }) => {
    const disk = new MemoryDisk();
    const { version: at } = await db.set(['k', 0], 'then');
    await db.set(['k', 0], 'now');
    const since = await takeBackup(raw, disk.folder('b/now'));
    const backup = await takeBackup(raw, disk.folder('b/then'), { since, at });
    expect(await entriesIn(backup.rows())).toMatchObject([{ value: 'then' }]);
  }));

it('a chain keeps its format, and a series changes it with a full backup', () =>
  inCluster(async ({ db, raw }) => {
    const disk = new MemoryDisk();
    await fill(db, 3);
    const formats: number[] = [];
    for (const format of [1, undefined, undefined, 1] as const)
      formats.push((await extendSeries(raw, disk.folder('row'), { format, fullEvery: 2 })).backup.manifest.format);
    expect(formats).toEqual([1, 1, 2, 1]);
    const since = await takeBackup(raw, disk.folder('b/old'), { format: 1 });
    await expect(takeBackup(raw, disk.folder('b/new'), { since, format: 2 })).rejects.toThrow('has format 1');
    await takeBackup(raw, disk.folder('b/new'), { since });
    expect((await Backup.open(disk.folder('b/new'))).manifest.format).toBe(1);
  }));
