/** Retention can remove the backup that a restore has chosen, before any of its reads. */
import { expect, it } from 'vitest';
import type { Folder } from '../../../client/backup/folder.ts';
import { extendSeries } from '../../../client/backup/series.ts';
import { pickMoment } from '../../../client/backup/stream/pick.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { entriesIn, inCluster } from './scene.ts';

/** Awaits `before` ahead of each read of the folder and of those in it. */
function interrupted(folder: Folder, before: () => Promise<void>): Folder {
  return new Proxy(folder, {
    get(target, name) {
      const member = target[name];
      if (typeof member !== 'function') return member;
      if (name === 'folder') return (path: string) => interrupted(target.folder(path), before);
      if (!['names', 'read', 'readRange'].includes(name as string)) return member.bind(target);
      return (...values: unknown[]) => before().then(() => member.apply(target, values));
    },
  });
}

it('a restore chooses again, whichever of its reads comes after the removal', () =>
  inCluster(async ({ db, raw }) => {
    const series = new MemoryDisk().folder('series');
    const replaceBackup = async (): Promise<void> => {
      await db.add('stock', 1);
      await extendSeries(raw, series, { keep: 1 });
    };
    await replaceBackup();
    let place = 0;
    for (let reads = 0; reads >= place;) {
      reads = 0;
      place++;
      const before = async (): Promise<void> => (++reads === place ? replaceBackup() : undefined);
      const check = async (backup) => expect(await entriesIn(backup.rows())).toMatchObject([{ key: 'stock' }]);
      await pickMoment(interrupted(series, before), undefined, { check });
    }
    expect(place).toBeGreaterThan(5);
  }));
